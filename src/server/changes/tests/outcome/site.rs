//! A server without its log and its network: real repositories, push rules and planner.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{AgentReport, NumberedCommit, Release, ReleaseId, RolloutAction, Timestamp};
use ecconfigd_changes::proposals::Review;
use ecconfigd_changes::{
    ConfigStore, NewFiles, PreparedChange, PushPart, Pusher, active_settings, authorize_creation,
    prepare, secrets, validate_push,
};
use ecconfigd_fleet::rollout::{
    ChangeLog, ChangeOptions, ChangePart, CommittedChange, NodeObservation, NodeTable, Planner,
    PlannerCommand, PlannerInput, RolloutState, RolloutStates, replicated_status, stable_global,
};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Actor;
use ecconfigd_policy::approval::ChangeProposal;
use ecconfigd_policy::proposal::{PatchDigest, People, Reviewed};
use ecconfigd_policy::roles::PushRights;
use ecconfigd_policy::{ChangeSource, authorize_deletion};
use ecconfigd_repository::{
    Author, BOOT, Head, Quarantine, RemovedRepository, SubclusterName, browse,
};
use ecconfigd_state::{
    Change, ChangeStatus, Contribution, Credential, DeletedSubcluster, Operation, RefTransaction,
    State, SubclusterChange, WaitingChange,
};
use git2::build::TreeUpdateBuilder;
use git2::{FileMode, ObjectType, Oid, Repository, Signature, Time, TreeWalkMode, TreeWalkResult};
use tempfile::TempDir;

use crate::requests::{FileEdit, Merge, Request, Rules, SETTINGS, SUBCLUSTERS};

const ATTACKER: &str = "admin";
const APPROVER: &str = "postmaster";
const PROPOSAL: &str = "refs/heads/proposals/change";

/// The blob at each path.
pub type SiteTree = BTreeMap<String, Oid>;
/// The changes that an approver has seen. `None` is a deletion.
pub type Shown = Vec<(String, Option<Oid>)>;

/// A proposal as the approver has read it.
struct ReadProposal {
    commit: Id,
    digest: PatchDigest,
    shown: Shown,
}

pub struct TestSite {
    pub templates: SiteTree,
    store: ConfigStore,
    /// All commits that the attacker has created in each subcluster, even if they were rejected.
    commits: BTreeMap<&'static str, Vec<Id>>,
    /// Makes each written file unique.
    writes: u32,
    read: BTreeMap<&'static str, ReadProposal>,
    /// The record of the last push to each subcluster's proposal.
    proposals: RefCell<BTreeMap<String, WaitingChange>>,
    /// The commits that were pushed with `now`.
    urgent: Vec<Id>,
    planner: Planner,
    states: RolloutStates,
    nodes: NodeTable,
    now: Timestamp,
    files: RefCell<BTreeMap<Id, SiteTree>>,
    dir: TempDir,
}

/// Takes each range of revisions for one change, with the options of its last commit.
struct PushLog<'a> {
    store: &'a ConfigStore,
    urgent: &'a [Id],
}

impl ChangeLog for PushLog<'_> {
    fn changes(&self, subcluster: &str, parent: Id, commit: Id) -> Vec<CommittedChange> {
        let parts = vec![ChangePart { subcluster: subcluster.to_owned(), parent, commit }];
        let options =
            ChangeOptions { now: self.urgent.contains(&commit), ..ChangeOptions::default() };
        Vec::from_iter((parent != commit).then_some(CommittedChange { number: 0, parts, options }))
    }

    fn revision(&self, name: &str, commit: Id) -> Option<u64> {
        self.store.get(name).ok()?.revision_of(commit)
    }

    fn unaffected_nodes(&self, _: &str, _: ReleaseId, _: ReleaseId) -> Arc<BTreeSet<String>> {
        Arc::default()
    }

    fn changed_files(&self, name: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        let subcluster = self.store.get(name).ok()?;
        secrets::changed_plaintexts(&subcluster, None, from, to, Default::default).ok()
    }
}

fn author(who: &str) -> Author {
    Author { who: who.into(), from: "localhost".into(), when: 0 }
}

fn name_of(name: &str) -> SubclusterName {
    SubclusterName::new(name).unwrap()
}

fn pick(commits: &[Id], index: usize) -> Option<Id> {
    commits.get(index.checked_rem(commits.len())?).copied()
}

fn node(subcluster: &str, number: usize) -> String {
    format!("{subcluster}{number}")
}

impl TestSite {
    pub fn new() -> Self {
        // Creating a repository syncs it, which would take most of the time on a disk.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        fs::create_dir(dir.path().join("repo")).unwrap();
        let mut site = Self {
            templates: SiteTree::new(),
            store: ConfigStore::open(dir.path().join("repo")).unwrap(),
            commits: BTreeMap::new(),
            writes: 0,
            read: BTreeMap::new(),
            proposals: RefCell::default(),
            urgent: Vec::new(),
            planner: Planner::default(),
            states: RolloutStates::new(),
            nodes: NodeTable::default(),
            now: Timestamp::default(),
            files: RefCell::default(),
            dir,
        };
        for name in [GLOBAL, "default", "test"] {
            site.perform(&Request::Create(name)).unwrap();
        }
        site.apply("east", Operation::Create(RefTransaction::default()), None).unwrap();
        site.templates = site.files("default", site.head("default").unwrap().commit);
        site
    }

    /// Commits the rules, as the administrators have agreed.
    pub fn enact(&mut self, rules: Rules, has_waves: bool) {
        let waves = if has_waves { r#"rollout { waves = ( "50%" "100%" ) }"# } else { "" };
        let text = format!("{}\n{waves}\n", rules.text());
        let old = self.head(GLOBAL).unwrap().commit;
        let new = self.commit(GLOBAL, &[old], Some(old), Some((SETTINGS, Some(&text))));
        let boot = RefCommand { name: BOOT.into(), old, new };
        self.push(GLOBAL, APPROVER, ChangeSource::Push, &[boot], None).unwrap();
        assert_eq!(active_settings(&self.store).unwrap().problem, None);
        self.plan(None, false);
    }

    /// Returns `None` if the request is rejected.
    pub fn perform(&mut self, request: &Request) -> Option<Shown> {
        let spool = &self.dir.path().to_owned();
        let attacker = &author(ATTACKER);
        let mut shown = Shown::new();
        match *request {
            Request::Push { to, branch, base, ref edits, merge, now } => {
                let name = format!("refs/heads/{branch}");
                let snapshot = self.store.get(to).ok()?.snapshot();
                let old = snapshot.get(&name).map_or(Id::ZERO, |reference| reference.target);
                let new = self.write_commits(to, base, edits, merge)?;
                if now {
                    self.urgent.push(new);
                }
                self.push(
                    to,
                    ATTACKER,
                    ChangeSource::Push,
                    &[RefCommand { name, old, new }],
                    None,
                )?;
            }
            Request::Read(name) => _ = self.read.insert(name, self.read_proposal(name)?),
            Request::Approve(name) => shown = self.approve(name)?,
            Request::Rollback { of, revision } => {
                let subcluster = self.store.get(of).ok()?;
                let newest = self.head(of)?.revision;
                let history = prepare::ChangeHistory { store: &self.store, record: &|_, _| None };
                let selection = history.after(of, 1 + revision as u64 % newest).ok()?;
                let files = NewFiles::Undone(selection.parts.first()?);
                let (boot, pack) =
                    prepare::commit(&subcluster, newest, files, attacker, "Undo", spool).ok()??;
                self.push(of, ATTACKER, ChangeSource::Push, &[boot], Some(&pack))?;
            }
            Request::Overlay { from, to } => {
                let source = self.store.get(from).ok()?;
                let target = self.store.get(to).ok()?;
                let commit = source.head().ok()?.commit;
                let copied =
                    prepare::OverlaidFiles { source: &source, commit, secrets: Default::default() };
                let files = prepare::NewFiles::Overlaid(&copied);
                let parent = target.snapshot().head.map_or(0, |head| head.revision);
                let (boot, pack) =
                    prepare::commit(&target, parent, files, attacker, "Copy\n", spool).ok()??;
                self.push(to, ATTACKER, ChangeSource::Server, &[boot], Some(&pack))?;
            }
            Request::Copy { from, to } => {
                self.create(to, |store| prepare::copy(store, &*store.get(from).ok()?, spool).ok())?
            }
            Request::Create(name) => self.create(name, |store| {
                prepare::from_templates(store, &name_of(name), attacker).ok()
            })?,
            Request::Undelete(name) => self.create(name, |store| {
                let removed = RemovedRepository::all(store.dir())
                    .into_iter()
                    .find(|removed| removed.name == name_of(name))?;
                prepare::restore(store, &removed.open(store).ok()?, spool).ok()
            })?,
            Request::Delete(name) => {
                self.store.get(name).ok()?;
                authorize_deletion(&active_settings(&self.store).unwrap(), name, ATTACKER).ok()?;
                self.store.remove(name).unwrap();
                let deleted = DeletedSubcluster {
                    when: 0,
                    refs: Default::default(),
                    overrides: Default::default(),
                };
                let removed = RemovedRepository::all(self.store.dir()).into_iter();
                let mut state = State::default();
                state.deleted =
                    removed.map(|removed| (removed.name.to_string(), deleted.clone())).collect();
                self.store.set_deleted(&state);
                self.states.remove(name);
                self.commits.remove(name);
            }
            Request::Control(first, action) => {
                let mut names = [first].into_iter().chain(SUBCLUSTERS);
                names.find_map(|name| self.control(name, action))?;
            }
            Request::Hold { of, reported } => {
                self.forge_report(of, reported);
                let hold = PlannerCommand::Hold {
                    subcluster: of.into(),
                    node: node(of, 1),
                    by: "admin".into(),
                    reason: None,
                    expires_in: None,
                };
                return self.plan(Some(hold), false).map(|()| shown);
            }
            Request::Unhold(of) => {
                self.plan(Some(PlannerCommand::Unhold { node: node(of, 1) }), false)?;
            }
            Request::Wait => {
                self.now = self.now.plus(Duration::from_secs(600));
                self.plan(None, true);
            }
        }
        self.plan(None, false);
        Some(shown)
    }

    fn review(&self, name: &str) -> Option<Review> {
        self.store.get(name).ok()?.snapshot().get(PROPOSAL)?;
        Some(Review::of(&self.store, self.proposals.borrow().get(name)?).unwrap())
    }

    /// What the approver sees now. The files are taken from the text of the diff.
    fn read_proposal(&self, name: &str) -> Option<ReadProposal> {
        let review = self.review(name)?;
        let commit = review.halves[0].proposal.commit;
        let files = self.files(name, commit);
        let patch = review.patch(false, |_| Default::default()).unwrap().text();
        let paths =
            patch.lines().filter_map(|line| line.strip_prefix("diff --git a/")?.split(' ').next());
        let paths = paths.map(|path| path.strip_prefix("global/").unwrap_or(path));
        let shown = paths.map(|path| (path.to_owned(), files.get(path).copied())).collect();
        Some(ReadProposal { commit, digest: review.facts.digest, shown })
    }

    fn approve(&mut self, name: &str) -> Option<Shown> {
        let read = self.read.remove(name).or_else(|| self.read_proposal(name))?;
        if name == GLOBAL && read.shown.iter().any(|(path, _)| path == SETTINGS) {
            return None;
        }
        let Review { record, halves, facts, .. } = self.review(name)?;
        let people = People { account: &|_| None };
        facts
            .authorize_approval(APPROVER, read.commit, Reviewed::Digest(&read.digest), people)
            .ok()?;
        let (boot, pack) =
            prepare::merge(&record, &halves[0], &author(APPROVER), self.dir.path()).ok()?;
        let proposal =
            ChangeProposal { approved_by: vec![APPROVER.into()], ..halves[0].proposal.clone() };
        let deletion = RefCommand { name: PROPOSAL.into(), old: proposal.commit, new: Id::ZERO };
        let commands = [boot, deletion];
        let source = ChangeSource::Approved(&proposal);
        self.push(name, APPROVER, source, &commands, pack.as_ref()).map(|()| read.shown)
    }

    fn create(
        &self,
        name: &str,
        prepare: impl FnOnce(&ConfigStore) -> Option<PreparedChange>,
    ) -> Option<()> {
        self.store.get(name).err()?;
        let prepared = prepare(&self.store)?;
        match authorize_creation(&self.store, &name_of(name), ATTACKER, &prepared).unwrap() {
            Some(_) => None,
            None => {
                self.apply(name, Operation::Create(prepared.change), Some(&prepared.quarantine))
            }
        }
    }

    fn push(
        &self,
        name: &str,
        account: &str,
        source: ChangeSource<'_>,
        commands: &[RefCommand],
        pack: Option<&Quarantine>,
    ) -> Option<()> {
        let subcluster = self.store.get(name).unwrap();
        let force_invalid = Some("urgent");
        let pusher = Pusher {
            account,
            actor: Actor::Root,
            rights: PushRights::All,
            force_invalid,
            allowed_risks: &Default::default(),
            scheduled: None,
            source,
            cluster: None,
        };
        let part = PushPart { subcluster: &subcluster, quarantine: pack, commands, pusher };
        if validate_push(&self.store, &[part], &|| true).unwrap()[0].has_rejection() {
            return None;
        }
        let change = RefTransaction {
            updates: commands.to_vec(),
            pack: pack.and_then(Quarantine::pack).map(str::to_owned),
            ..RefTransaction::default()
        };
        self.apply(name, Operation::Move(change), pack)?;
        if commands[0].name == PROPOSAL {
            self.record_proposal(name, account, commands[0].new);
        }
        Some(())
    }

    fn record_proposal(&self, name: &str, account: &str, commit: Id) {
        let parent = self.head(name).map_or(Id::ZERO, |head| head.commit);
        let push = Contribution { account: account.into(), subcluster: name.into(), commit };
        let record = WaitingChange {
            name: "change".into(),
            version: 0,
            change: Change {
                parts: vec![ChangePart { subcluster: name.into(), parent, commit }],
                author: account.into(),
                credential: Credential::Password { account: account.into(), id: 0 },
                options: Default::default(),
                name: None,
                status: ChangeStatus::Waiting,
            },
            account: Some(account.into()),
            conditions: Default::default(),
            pushes: [push].into(),
            contributions: BTreeSet::new(),
        };
        self.proposals.borrow_mut().insert(name.into(), record);
    }

    fn apply(&self, name: &str, change: Operation, pack: Option<&Quarantine>) -> Option<()> {
        let entry = SubclusterChange { subcluster: name.into(), change, author: author(ATTACKER) };
        self.store.apply(&entry, pack).ok().map(drop)
    }

    /// Returns the tip of the new commits.
    fn write_commits(
        &mut self,
        name: &'static str,
        base: Option<usize>,
        edits: &[FileEdit],
        merge: Option<Merge>,
    ) -> Option<Id> {
        let head = self.head(name).map(|head| head.commit);
        let mut tip = base.map_or(head, |index| pick(&self.known_commits(name), index));
        for edit in edits {
            self.writes += 1;
            let text = format!("# {}\n", self.writes);
            let (files, change) = match *edit {
                FileEdit::Write(path) => (tip, (path, Some(&*text))),
                FileEdit::Remove(path) => (tip, (path, None)),
                FileEdit::Disguise => (head, ("default/note.txt", Some(&*text))),
            };
            tip = Some(self.commit(name, tip.as_slice(), files, Some(change)));
        }
        Some(match (merge, head, tip?) {
            (Some(_), Some(head), tip) if tip == head => tip,
            (Some(Merge::HeadFirst), Some(live), tip) => {
                self.commit(name, &[live, tip], head, None)
            }
            (Some(Merge::HeadSecond), Some(live), tip) => {
                self.commit(name, &[tip, live], head, None)
            }
            (_, _, tip) => tip,
        })
    }

    /// Writes a commit that has the files of the commit `files`, with one of them written or removed.
    fn commit(
        &mut self,
        name: &'static str,
        parents: &[Id],
        files: Option<Id>,
        change: Option<(&str, Option<&str>)>,
    ) -> Id {
        let repository = self.repository(name);
        let find = |id: &Id| repository.find_commit((*id).into()).unwrap();
        let empty = || repository.treebuilder(None).unwrap().write().unwrap();
        let tree =
            repository.find_tree(files.map_or_else(empty, |id| find(&id).tree_id())).unwrap();
        let mut update = TreeUpdateBuilder::new();
        match change {
            Some((path, Some(text))) => {
                update
                    .upsert(path, repository.blob(text.as_bytes()).unwrap(), FileMode::Blob)
                    .unwrap();
            }
            Some((path, None)) if tree.get_path(path.as_ref()).is_ok() => _ = update.remove(path),
            _ => {}
        }
        let tree =
            repository.find_tree(update.create_updated(&repository, &tree).unwrap()).unwrap();
        let who = Signature::new(ATTACKER, "admin@localhost", &Time::new(0, 0)).unwrap();
        let parents: Vec<_> = parents.iter().map(find).collect();
        let commit = repository.commit(None, &who, &who, "Tidy", &tree, &Vec::from_iter(&parents));
        let commit = commit.unwrap().into();
        self.commits.entry(name).or_default().push(commit);
        commit
    }

    fn known_commits(&self, name: &str) -> Vec<Id> {
        [self.revisions(name), self.commits.get(name).cloned().unwrap_or_default()].concat()
    }

    fn forge_report(&mut self, name: &str, commit: usize) {
        let Some(own) = pick(&self.known_commits(name), commit) else { return };
        let global = pick(&self.known_commits(GLOBAL), commit).unwrap();
        self.nodes.record(NodeObservation {
            node: node(name, 1),
            subcluster: name.into(),
            seen: self.now,
            has_key: false,
            agent: AgentReport::running(ReleaseId { own, global }),
            needs_restart: false,
            error: None,
            failure: None,
            traffic: None,
        });
    }

    fn control(&mut self, name: &str, action: RolloutAction) -> Option<()> {
        let settings = &active_settings(&self.store).unwrap().settings;
        let status = replicated_status(&self.states, |name| self.newest(name), settings, name);
        let subcluster = name.into();
        let release = status.target(action)?.id();
        let by = ATTACKER.into();
        self.plan(
            Some(PlannerCommand::Control {
                subcluster,
                action,
                release,
                accepts: false,
                allows_older: false,
                stop_time: None,
                by,
            }),
            false,
        )
    }

    /// Takes a planning step. Unless `has_reports` is set, no wave advances.
    fn plan(&mut self, command: Option<PlannerCommand>, has_reports: bool) -> Option<()> {
        let head = |name: &str| {
            let Head { commit, revision } = self.head(name)?;
            Some((name.to_owned(), NumberedCommit { commit, revision }))
        };
        let heads: BTreeMap<_, _> = SUBCLUSTERS.into_iter().filter_map(head).collect();
        let active = active_settings(&self.store).unwrap();
        let input = PlannerInput {
            can_store_losses: true,
            has_safe_defaults: false,
            zones: &Default::default(),
            now: self.now,
            epoch: 0,
            key_of: &|_, _| None,
            states: &self.states,
            heads: &heads,
            settings: &active.settings,
            nodes: &self.nodes,
            is_clock_confirmed: true,
            leading_since: Default::default(),
            has_asked_all_members: has_reports,
            has_heard_all_members: has_reports,
            keys: &BTreeMap::new(),
            requires_keys: false,
            log: &PushLog { store: &self.store, urgent: &self.urgent },
        };
        let step = match command {
            Some(command) => self.planner.execute(&input, &command).ok()?,
            None => self.planner.step(&input),
        };
        self.states.extend(step.changes);
        Some(())
    }

    /// The releases that are assigned to two nodes of each subcluster.
    pub fn assignments(&self) -> Vec<(&'static str, Release)> {
        let mut releases = Vec::new();
        for name in self.names().into_iter().filter(|name| *name != GLOBAL) {
            let Some(newest) = self.newest(name) else { continue };
            let global = stable_global(self.states.values()).unwrap_or(newest.global);
            let stand_in = RolloutState::new(Release { global, ..newest });
            let state = self.states.get(name).unwrap_or(&stand_in);
            releases.extend([1, 2].map(|n| (name, state.assignment(&node(name, n), None).release)));
        }
        releases
    }

    pub fn names(&self) -> Vec<&'static str> {
        SUBCLUSTERS.into_iter().filter(|name| self.store.get(name).is_ok()).collect()
    }

    /// Oldest first.
    pub fn revisions(&self, name: &str) -> Vec<Id> {
        let Ok(subcluster) = self.store.get(name) else { return Vec::new() };
        let numbers = 1..=self.head(name).map_or(0, |head| head.revision);
        numbers.map(|number| browse::revision_info(&subcluster, number).unwrap().commit).collect()
    }

    pub fn files(&self, name: &str, commit: Id) -> SiteTree {
        let read = || {
            let repository = self.repository(name);
            let mut files = SiteTree::new();
            let tree = repository.find_commit(commit.into()).unwrap().tree().unwrap();
            let walked = tree.walk(TreeWalkMode::PreOrder, |dir, entry| {
                if entry.kind() == Some(ObjectType::Blob) {
                    files.insert(format!("{dir}{}", entry.name().unwrap()), entry.id());
                }
                TreeWalkResult::Ok
            });
            walked.map(|()| files).unwrap()
        };
        self.files.borrow_mut().entry(commit).or_insert_with(read).clone()
    }

    fn head(&self, name: &str) -> Option<Head> {
        self.store.get(name).ok()?.snapshot().head
    }

    fn newest(&self, name: &str) -> Option<Release> {
        let head = |name| {
            self.head(name).map(|Head { commit, revision }| NumberedCommit { commit, revision })
        };
        Some(Release { own: head(name)?, global: head(GLOBAL)? })
    }

    fn repository(&self, name: &str) -> Repository {
        Repository::open_bare(self.store.dir().join(name)).unwrap()
    }
}
