//! Credentials and commands for tests. Nodes and proposals are in the subcluster `west`.

use ecconfigd_accounts::{AccountId, Password, Rights, StoredAccount};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::{Author, PROPOSALS, RefUpdate};

use crate::*;

/// A Unix time that no test reaches.
pub(crate) const NEVER: i64 = 1 << 40;

pub(crate) fn administrator(id: u64, hash: &str) -> StoredAccount {
    let password = Some(Password::set_by_root(hash.into()));
    StoredAccount { id: AccountId(id), rights: Rights::ALL, password, demotions: 0 }
}

/// A state with these administrators, and with the subclusters `default` and `west`.
pub(crate) fn with_accounts(names: &[&str]) -> State {
    let mut state = State::default();
    for subcluster in ["default", "west"] {
        state.set_subcluster(subcluster, &Refs::new(), Overrides::default());
    }
    for (id, name) in (0..).zip(names) {
        state.accounts.insert((*name).to_owned(), administrator(id, name));
    }
    state
}

pub(crate) fn password(state: &State, account: &str) -> Credential {
    let id = state.accounts.get(account).unwrap().password_id();
    Credential::Password { account: account.into(), id }
}

/// A program's token that the account creates for itself.
pub(crate) fn api_token(state: &State, account: &str, name: &str) -> ApiToken {
    ApiToken {
        hash: name.into(),
        account: account.into(),
        password_id: state.accounts.get(account).unwrap().password_id(),
        parent: password(state, account),
        name: name.into(),
        is_login: false,
        rights: Rights::ALL,
        permissions: Default::default(),
        created: 0,
        expires: NEVER,
        last_used: None,
    }
}

pub(crate) fn join_token(parent: &Credential, node: &str) -> JoinToken {
    JoinToken {
        node: node.into(),
        subcluster: "west".into(),
        parent: parent.clone(),
        by: "postmaster".into(),
        expires: NEVER,
        used_by: None,
    }
}

pub(crate) fn registration(key: &str, node: &str) -> NodeRegistration {
    let subcluster = Some("west".to_owned());
    NodeRegistration { key: key.into(), node: node.into(), subcluster, replaces: None }
}

pub(crate) fn change_west(change: Operation) -> Command {
    let author = Author { who: "admin".into(), from: "here".into(), when: 0 };
    let changes = vec![SubclusterChange { subcluster: "west".into(), change, author }];
    Command::ChangeSubclusters {
        changes,
        member: "m0".into(),
        changes_rules: false,
        options: None,
        transitions: Vec::new(),
    }
}

pub(crate) fn create_refs(names: Vec<String>) -> Command {
    let create = |name| RefUpdate { name, old: Id::ZERO, new: Id::from_bytes([1; 20]) };
    let updates = names.into_iter().map(create).collect();
    change_west(Operation::Move(RefTransaction { updates, ..RefTransaction::default() }))
}

pub(crate) fn proposal(name: &str) -> Command {
    let mut command = create_refs(vec![format!("{PROPOSALS}{name}")]);
    if let Command::ChangeSubclusters { transitions, .. } = &mut command {
        let push = ProposalPush { name: name.into(), ..ProposalPush::default() };
        transitions.push(ChangeTransition::Push(push.into()));
    }
    command
}

/// Applies a new request at this Unix time.
pub(crate) fn send(
    state: &mut State,
    sender: &Credential,
    command: Command,
    now: i64,
) -> Result<(), Rejection> {
    let authority = Authority::new("sender", "here", sender.clone());
    let request = LogRequest { id: RequestId::default(), authority, events: Vec::new(), command };
    let time = ClusterTime { now, latest: now, is_confirmed: true };
    let (next, outcome, _) = apply(state, 1, time, &request);
    *state = next;
    state.outcomes = Outcomes::default();
    match outcome {
        Outcome::Rejected(rejection) => Err(rejection),
        Outcome::Applied | Outcome::AlreadyApplied => Ok(()),
    }
}
