//! The machine on which a node runs: what it tells a run, and what a run has it do.

use ecconfigd_api::{Assignment, NodeFailure};
use ecconfigd_git::protocol::Id;

use super::decide::LiveFacts;
use super::memory::{AssignedFiles, NodeMemory};
use super::tree::NodeTree;
use crate::probe::ProbeBaseline;

/// A program that loads the node's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Daemon {
    /// Whether it reads the live directory, as Momentum does. Otherwise it has its own copy of its files.
    pub reads_live: bool,
    /// If not, a person has to start it once it is dead.
    pub can_restart: bool,
}

/// How a daemon gets its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum LoadMethod {
    Reload,
    Restart,
}

/// The result of one health check of all daemons, and of the SMTP probe if that applies.
#[derive(Clone, Debug)]
pub enum HealthCheck {
    /// Also the result on a node without daemons.
    Passed,
    /// The daemons with these indexes are down. If there are none, the probe gets no service. Either may be a restart,
    /// and so has the `confirm` time.
    Failed(Vec<usize>, Box<NodeFailure>),
    /// A check of the probe that passed before the release no longer does, and no restart explains that.
    ProbeFailed(Box<NodeFailure>),
}

impl HealthCheck {
    /// Runs the `next` check if this one has passed.
    #[must_use]
    pub fn and_then(self, next: impl FnOnce() -> Self) -> Self {
        if matches!(self, Self::Passed) { next() } else { self }
    }
}

/// An assignment whose release the host has tried to fetch.
#[expect(missing_docs, reason = "the names describe the other fields")]
pub struct FetchedAssignment<E> {
    pub subcluster: String,
    pub assignment: Assignment,
    pub files: AssignedFiles,
    /// Why the release or its secrets are missing.
    pub error: Option<E>,
    /// Whether the host has rewritten plaintexts in the live directory.
    pub has_written: bool,
}

/// A tree that has just been put into the live directory.
#[derive(Clone, Copy, Debug, Default)]
pub struct Installation {
    /// Whether it changes an option that a reload does not apply.
    pub needs_restart: bool,
    /// Whether a snapshot has replaced local edits.
    pub has_removed_edits: bool,
}

/// Why a tree was not installed.
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum InstallError<E> {
    LostSnapshot,
    FailedCheck(Box<NodeFailure>),
    Other(E),
}

impl<E> From<E> for InstallError<E> {
    fn from(error: E) -> Self {
        Self::Other(error)
    }
}

/// The local edits fail the configuration check, so the node cannot test a release.
pub struct FailingEdits(pub Box<NodeFailure>);

/// Where the probe's baseline comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BaselineSource {
    /// The last results from before the release.
    Earlier,
    /// A probe of the running mail server.
    Now {
        /// Whether the release may restrict a public port to loopback addresses.
        may_hide: bool,
    },
}

/// Something that the user or the servers should know about.
pub enum RunNotice<E> {
    /// A daemon has become unhealthy, and no release is at fault.
    Unhealthy(Box<NodeFailure>),
    /// The node has rejected a tree, and is about to revert it.
    Rejected(NodeTree, Box<NodeFailure>),
    /// New local edits have failed their trial.
    EditsFailed(Box<NodeFailure>),
    /// A trial has failed, and that has rejected nothing.
    LoadFailed(Box<NodeFailure>),
    /// A trial has passed, and these checks of the probe have to keep passing.
    Passed(Option<ProbeBaseline>),
    /// The tree that was last installed stays.
    Installed(NodeTree),
    /// A tree that has passed gets no snapshot.
    NoSnapshot(E),
}

/// The actions of a run. A daemon is named by its index in [`Self::daemons`].
pub trait NodeHost {
    /// Why an action cannot be carried out.
    type Error: From<FailingEdits>;

    /// Milliseconds since the machine has booted.
    fn now(&self) -> u64;

    /// In the order in which they load, so the mail server is last. Empty if updates reload nothing.
    fn daemons(&self) -> &[Daemon];

    /// The live directory as of the last scan or action.
    fn live(&self, memory: &NodeMemory) -> LiveFacts;

    /// Finds out again which tree the live directory has.
    fn scan(&mut self, memory: &NodeMemory) -> Result<(), Self::Error>;

    /// Stores and reports `memory`, and gets the assignment again. `None` in a run without a server.
    fn poll(
        &mut self,
        memory: &NodeMemory,
    ) -> Result<Option<FetchedAssignment<Self::Error>>, Self::Error>;

    /// Fails if local edits rule out an update to the assigned release.
    fn ensure_mergeable(&mut self, memory: &NodeMemory) -> Result<(), Self::Error>;

    /// Stores `intent`, and replaces the `previous` tree with its current one: by a rename if that has a snapshot,
    /// even if nothing can be stored, and otherwise by building and checking it.
    fn install(
        &mut self,
        intent: &NodeMemory,
        previous: NodeTree,
    ) -> Result<Installation, InstallError<Self::Error>>;

    /// Whether an error has left a swap unfinished, which only the next command can recover from.
    fn is_interrupted(&self) -> bool;

    /// Records that the live directory is the installed `tree`, and returns that tree without the edits that the release
    /// has taken over. `None` if somebody has edited it since the installation.
    fn recognize(
        &mut self,
        memory: &NodeMemory,
        tree: NodeTree,
    ) -> Result<Option<NodeTree>, Self::Error>;

    /// Checks out the assigned release, which has the files of the live directory.
    fn check_out(&mut self, memory: &NodeMemory) -> Result<(), Self::Error>;

    /// Whether the live directory fails the configuration check.
    fn fails_check(&mut self) -> bool;

    /// Copies the live directory, and returns the name of the copy. `None` if somebody is editing it.
    fn take_snapshot(&mut self) -> Result<Option<Id>, Self::Error>;

    /// Copies a snapshot if it exists only as the live directory.
    fn store_snapshot(&mut self, copy: Id) -> Result<(), Self::Error>;

    /// Puts back the edits that the last installation has removed, if it `may_merge` and they do not conflict.
    /// Otherwise sets them aside, and returns false.
    fn merge_back(&mut self, may_merge: bool) -> bool;

    /// The checks that `tree` has to keep passing. `None` if the probe may not revert it, or there are no results.
    fn baseline(
        &mut self,
        memory: &NodeMemory,
        tree: NodeTree,
        source: BaselineSource,
    ) -> Result<Option<ProbeBaseline>, Self::Error>;

    /// Whether the node has made up the commit of this tree, for the files that it had before its first release.
    fn is_placeholder(&self, tree: NodeTree) -> bool;

    /// Gives these daemons their own copies of the files in the live directory, unless they read that.
    fn copy_files(&mut self, daemons: &[usize]) -> Result<(), Self::Error>;

    /// Has a daemon load its files.
    fn load(&mut self, daemon: usize, method: LoadMethod) -> Result<(), Box<NodeFailure>>;

    /// Runs the hook if it has paths to process, and returns whether it has run. After a failure they stay queued.
    fn run_hook(&mut self) -> Result<bool, Box<NodeFailure>>;

    /// Checks each daemon once.
    fn check_health(&mut self) -> HealthCheck;

    /// After a load, repeats the health check and the probe until they pass, the probe fails or the `confirm` time ends.
    fn verify(&mut self, method: LoadMethod, baseline: Option<&ProbeBaseline>) -> HealthCheck;

    /// Passes on a notice.
    fn notify(&mut self, memory: &NodeMemory, notice: RunNotice<Self::Error>);
}
