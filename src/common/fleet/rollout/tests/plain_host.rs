//! A host on which every action succeeds, unless its mail server is down.

use ecconfigd_api::{Assignment, NodeFailure};
use ecconfigd_git::protocol::Id;

use crate::node::{
    AssignedFiles, BaselineSource, Daemon, FailingEdits, FetchedAssignment, HealthCheck,
    InstallError, Installation, LiveFacts, LoadMethod, NodeHost, NodeMemory, NodeTree, RunNotice,
};
use crate::probe::ProbeBaseline;

pub(super) struct PlainHost {
    pub now: u64,
    pub is_up: bool,
    pub live: NodeTree,
    pub assignment: Assignment,
    pub files: AssignedFiles,
}

type Result<T, E = FailingEdits> = std::result::Result<T, E>;

impl PlainHost {
    pub fn fetch(&self) -> FetchedAssignment<FailingEdits> {
        let assignment = self.assignment.clone();
        let files = self.files;
        FetchedAssignment {
            subcluster: "west".into(),
            assignment,
            files,
            error: None,
            has_written: false,
        }
    }
}

impl NodeHost for PlainHost {
    type Error = FailingEdits;

    fn now(&self) -> u64 {
        self.now
    }

    fn daemons(&self) -> &[Daemon] {
        &[Daemon { reads_live: true, can_restart: false }]
    }

    fn live(&self, _: &NodeMemory) -> LiveFacts {
        LiveFacts {
            tree: self.live,
            is_checked_out: true,
            templates: None,
            are_found_files_pending: false,
            overrides_candidate: false,
        }
    }

    fn scan(&mut self, _: &NodeMemory) -> Result<()> {
        Ok(())
    }

    fn poll(&mut self, _: &NodeMemory) -> Result<Option<FetchedAssignment<FailingEdits>>> {
        Ok(Some(self.fetch()))
    }

    fn ensure_mergeable(&mut self, _: &NodeMemory) -> Result<()> {
        Ok(())
    }

    fn install(
        &mut self,
        intent: &NodeMemory,
        _: NodeTree,
    ) -> Result<Installation, InstallError<FailingEdits>> {
        self.live = intent.current();
        Ok(Installation::default())
    }

    fn is_interrupted(&self) -> bool {
        false
    }

    fn recognize(&mut self, _: &NodeMemory, tree: NodeTree) -> Result<Option<NodeTree>> {
        Ok(Some(tree))
    }

    fn check_out(&mut self, _: &NodeMemory) -> Result<()> {
        Ok(())
    }

    fn fails_check(&mut self) -> bool {
        false
    }

    fn take_snapshot(&mut self) -> Result<Option<Id>> {
        Ok(Some(self.live.files))
    }

    fn store_snapshot(&mut self, _: Id) -> Result<()> {
        Ok(())
    }

    fn merge_back(&mut self, _: bool) -> bool {
        true
    }

    fn baseline(
        &mut self,
        _: &NodeMemory,
        _: NodeTree,
        _: BaselineSource,
    ) -> Result<Option<ProbeBaseline>> {
        Ok(None)
    }

    fn is_placeholder(&self, _: NodeTree) -> bool {
        false
    }

    fn copy_files(&mut self, _: &[usize]) -> Result<()> {
        Ok(())
    }

    fn load(&mut self, _: usize, _: LoadMethod) -> Result<(), Box<NodeFailure>> {
        if self.is_up { Ok(()) } else { Err(Box::default()) }
    }

    fn run_hook(&mut self) -> Result<bool, Box<NodeFailure>> {
        Ok(false)
    }

    fn check_health(&mut self) -> HealthCheck {
        if self.is_up { HealthCheck::Passed } else { HealthCheck::Failed(vec![0], Box::default()) }
    }

    fn verify(&mut self, _: LoadMethod, _: Option<&ProbeBaseline>) -> HealthCheck {
        self.check_health()
    }

    fn notify(&mut self, _: &NodeMemory, _: RunNotice<FailingEdits>) {}
}
