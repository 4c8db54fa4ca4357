use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_git::tree_files::{FILE, FileVersion, read_tree, write_tree};
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository::{Author, BOOT, Quarantine};
use ecconfigd_state::{
    Authority, ChangeTransition, ClusterTime, Command, Credential, LogRequest, Operation, Outcome,
    ProposalPush, RefTransaction, RequestId, State, SubclusterChange, TransitionStep,
    WaitingChange,
};
use git2::{Repository, Signature};
use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::{ConfigStore, prepare};

const WEST: &str = "west";
const RELAY: &str = "relay.conf";
const BASE: &str = "closed\n2\n3\n4\n";

/// A server's repositories and state, without its rules.
struct Site {
    store: ConfigStore,
    state: State,
    requests: u64,
    dir: TempDir,
}

fn author() -> Author {
    Author { who: "admin".into(), from: "localhost".into(), when: 0 }
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("repo")).unwrap();
        let store = ConfigStore::open(dir.path().join("repo")).unwrap();
        let account = json!({
            "id": 1,
            "rights": { "role": "administrator", "subclusters": null },
            "password": { "hash": "", "known_to": [], "ancestors": [] },
            "demotions": 0,
        });
        let mut state = State::default();
        state.accounts = serde_json::from_value(json!({ "admin": account })).unwrap();
        let mut site = Self { store, state, requests: 0, dir };
        site.send(Operation::Create(RefTransaction::default()), None, Vec::new());
        site.commit(RELAY, BASE);
        site
    }

    fn send(
        &mut self,
        change: Operation,
        pack: Option<&Quarantine>,
        transitions: Vec<ChangeTransition>,
    ) {
        let change = SubclusterChange { subcluster: WEST.into(), change, author: author() };
        self.store.apply(&change, pack).unwrap();
        self.requests += 1;
        let id = self.state.accounts.get("admin").unwrap().password_id();
        let credential = Credential::Password { account: "admin".into(), id };
        let request = LogRequest {
            id: RequestId { after: self.requests, nonce: 0 },
            authority: Authority::new("admin", "localhost", credential),
            events: Vec::new(),
            command: Command::ChangeSubclusters {
                changes: vec![change],
                member: String::new(),
                changes_rules: false,
                options: None,
                transitions,
            },
        };
        let (state, outcome, _) =
            ecconfigd_state::apply(&self.state, 0, ClusterTime::default(), &request);
        assert_eq!(outcome, Outcome::Applied);
        self.state = state;
    }

    fn update(
        &mut self,
        commands: Vec<RefCommand>,
        pack: Option<&Quarantine>,
        all: Vec<ChangeTransition>,
    ) {
        let transaction = RefTransaction {
            updates: commands,
            pack: pack.and_then(Quarantine::pack).map(str::to_owned),
            ..RefTransaction::default()
        };
        self.send(Operation::Move(transaction), pack, all);
    }

    fn repository(&self) -> Repository {
        Repository::open_bare(self.store.get(WEST).unwrap().path()).unwrap()
    }

    fn head(&self) -> Id {
        self.state.value_of(WEST, BOOT)
    }

    fn write(&self, parent: Id, path: &str, content: &str) -> Id {
        let repository = self.repository();
        let parent = (!parent.is_zero()).then(|| repository.find_commit(parent.into()).unwrap());
        let mut files = read_tree(&repository, parent.as_ref().map(|last| last.tree_id())).unwrap();
        let id = repository.blob(content.as_bytes()).unwrap();
        files.insert(path.into(), FileVersion { id, mode: FILE });
        let tree = repository.find_tree(write_tree(&repository, &files).unwrap()).unwrap();
        let who = Signature::now("admin", "admin@localhost").unwrap();
        let message = self.requests.to_string();
        repository
            .commit(None, &who, &who, &message, &tree, &Vec::from_iter(&parent))
            .unwrap()
            .into()
    }

    fn commit(&mut self, path: &str, content: &str) {
        let old = self.head();
        let new = self.write(old, path, content);
        self.update(vec![RefCommand { name: BOOT.into(), old, new }], None, Vec::new());
    }

    fn push(&mut self, name: &str, at: Option<i64>, commit: Id) -> Id {
        let subcluster = self.store.get(WEST).unwrap();
        let ancestry =
            ProposalAncestry::of(&self.state, &subcluster, None, "admin", commit).unwrap();
        let builds_on = Vec::from_iter(ancestry.predecessor.filter(|_| at.is_some()));
        let push = ProposalPush { name: name.into(), at, builds_on, ..ProposalPush::default() };
        let branch = RefCommand { name: format!("{PROPOSALS}{name}"), old: Id::ZERO, new: commit };
        self.update(vec![branch], None, vec![ChangeTransition::Push(push.into())]);
        commit
    }

    fn schedule(&mut self, name: &str, at: i64, parent: Id, content: &str) -> Id {
        self.push(name, Some(at), self.write(parent, RELAY, content))
    }

    fn record(&self, name: &str) -> WaitingChange {
        self.state.changes.named(WEST, name).unwrap().clone()
    }

    fn review(&self, name: &str) -> Review {
        Review::of(&self.store, &self.record(name)).unwrap()
    }

    /// The first line of the change's conflict; empty if it has none.
    fn conflict(&self, name: &str) -> String {
        let forecast = ForecastInput::of(&self.state, 0).forecast(&self.store).unwrap();
        forecast.conflict(&self.record(name)).map(|conflict| conflict.summary()).unwrap_or_default()
    }

    fn cancel(&mut self, name: &str, is_deployed: bool) {
        let record = self.record(name);
        let step = TransitionStep::Cancel { reason: String::new(), is_deployed };
        let updates = record.branch_updates(&self.state, WEST, &step);
        self.update(updates, None, vec![record.transition(step)]);
    }

    /// Returns the new content of [`RELAY`].
    fn deploy(&mut self, name: &str) -> String {
        let Review { record, halves, .. } = self.review(name);
        let merged = prepare::merge(&record, &halves[0], &author(), self.dir.path());
        let (boot, pack) = merged.unwrap();
        let mut updates = record.branch_updates(&self.state, WEST, &TransitionStep::Commit);
        updates.push(boot);
        self.update(updates, pack.as_ref(), vec![record.transition(TransitionStep::Commit)]);
        let repository = self.repository();
        let blob = repository.revparse_single(&format!("{}:{RELAY}", self.head())).unwrap();
        String::from_utf8(blob.as_blob().unwrap().content().to_vec()).unwrap()
    }
}

#[test]
fn scheduled_changes_merge_by_line_but_proposals_do_not() {
    let mut site = Site::new();
    let base = site.head();
    site.schedule("first", 1, base, "open\n2\n3\n4\n");
    site.schedule("second", 2, base, "closed\ntwo\n3\n4\n");
    site.push("proposal", None, site.write(base, RELAY, "closed\n2\nthree\n4\n"));
    let digest = site.review("second").facts.digest;
    assert_eq!(site.conflict("proposal"), "");
    site.commit(RELAY, "closed\n2\n3\nfour\n");
    assert_eq!(site.conflict("first") + &site.conflict("second"), "");
    assert!(site.conflict("proposal").contains("relay.conf has changed"));
    assert_eq!(site.deploy("first"), "open\n2\n3\nfour\n");
    assert_eq!(site.review("second").facts.digest, digest);
    assert_eq!(site.deploy("second"), "open\ntwo\n3\nfour\n");
}

#[test]
fn later_of_two_changes_to_one_line_is_blocked_in_advance() {
    let mut site = Site::new();
    let base = site.head();
    site.schedule("late", 2, base, "late\n2\n3\n4\n");
    site.schedule("early", 1, base, "early\n2\n3\n4\n");
    assert_eq!(site.conflict("early"), "");
    assert!(site.conflict("late").contains("conflicts in relay.conf with change early"));
    site.cancel("early", false);
    assert_eq!(site.conflict("late"), "");
    site.commit(RELAY, "now\n2\n3\n4\n");
    assert!(site.conflict("late").contains("relay.conf has changed"));
}

#[test]
fn change_can_undo_the_one_that_it_builds_on() {
    for has_moved in [false, true] {
        let mut site = Site::new();
        let open = site.schedule("open", 1, site.head(), "open\n2\n3\n4\n");
        site.schedule("close", 2, open, BASE);
        let end = if has_moved { "four\n" } else { "4\n" };
        if has_moved {
            site.commit(RELAY, "closed\n2\n3\nfour\n");
        }
        let shown = site.review("close");
        assert_eq!((shown.facts.files, site.conflict("close")), (1, String::new()));
        assert_eq!(site.deploy("open"), format!("open\n2\n3\n{end}"));
        let due = site.review("close");
        assert_eq!((due.facts.digest, due.base_moved), (shown.facts.digest, false));
        assert_eq!(site.deploy("close"), format!("closed\n2\n3\n{end}"));
    }
}

#[test]
fn change_never_brings_the_lines_or_commits_of_its_predecessor() {
    let mut site = Site::new();
    let hidden = site.write(site.head(), RELAY, "hidden\n");
    let open = site.schedule("open", 1, hidden, "open\n2\n3\n4\n");
    site.push("note", Some(2), site.write(open, "note.txt", "harmless\n"));
    assert_eq!(site.review("note").entries[0].len(), 1);
    let outcome = site.review("note").merge_outcome().unwrap();
    assert!(matches!(outcome, MergeOutcome::Conflict(_)));
    site.deploy("open");
    site.deploy("note");
    assert!(!site.repository().graph_descendant_of(site.head().into(), hidden.into()).unwrap());
}

#[test]
fn change_outlives_its_predecessor_only_if_that_was_live_already() {
    for is_deployed in [false, true] {
        let mut site = Site::new();
        let open = site.schedule("open", 1, site.head(), "open\n2\n3\n4\n");
        site.schedule("close", 2, open, BASE);
        site.commit(RELAY, "open\n2\n3\n4\n");
        assert_eq!(site.review("open").merge_outcome().unwrap(), MergeOutcome::Unchanged);
        site.cancel("open", is_deployed);
        assert_eq!(site.conflict("close").contains("builds on change open"), !is_deployed);
    }
}

#[test]
fn secrets_and_directories_are_never_merged() {
    let mut site = Site::new();
    site.commit("key.age", BASE);
    let base = site.head();
    site.push("secret", Some(1), site.write(base, "key.age", "1\n2\n3\n4\n"));
    site.push("file", Some(1), site.write(base, "lua", "file\n"));
    site.commit("key.age", "closed\n2\n3\nfour\n");
    site.commit("lua/policy.lua", "\n");
    assert!(site.conflict("secret").contains("key.age has changed"));
    assert!(site.conflict("file").contains("lua has changed"));
}
