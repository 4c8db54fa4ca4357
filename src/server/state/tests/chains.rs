//! Random chains of credentials are created and ended. The oracle is a list of who created what, which knows nothing of
//! how the state stores that.

use ecconfigd_accounts::{AccountEdit, Password, Rights, Role, StoredAccount, SubclusterScope};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::fixtures::*;
use crate::*;

const PEOPLE: &[&str] = &["postmaster", "netops"];
/// The account without a password.
const PROGRAM: &str = "ci";
/// How long a short-lived token is valid, in seconds.
const LIFETIME: i64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Root,
    Password,
    /// The account [`PROGRAM`], which is no credential, but which its tokens need.
    ProgramAccount,
    Login,
    ApiToken,
    JoinToken,
    NodeKey,
    Proposal,
}

#[derive(Clone, Debug)]
enum Step {
    /// The chosen item tries to create one of this kind.
    Create {
        parent: Index,
        kind: Kind,
        is_for_program: bool,
        is_short_lived: bool,
    },
    /// Revokes a token, or deletes an account and creates it again.
    End {
        item: Index,
        revokes_nodes: bool,
    },
    ResetPassword(Index),
    LogOut(Index),
    /// All short-lived tokens expire. The leader may or may not have removed them yet.
    Wait {
        removes_expired: bool,
    },
    /// Deletes `west`, and creates a new one.
    RecreateSubcluster,
}

#[derive(Clone, Debug)]
struct Item {
    kind: Kind,
    /// For a proposal, that of its submitter.
    credential: Credential,
    /// Indexes of the item's creator, and of the account that it acts for.
    parents: Vec<usize>,
    /// The names of the accounts in its chain.
    accounts: Vec<String>,
    is_short_lived: bool,
    has_ended: bool,
    /// A login that no longer works, although what it has created does.
    is_logged_out: bool,
}

struct World {
    state: State,
    now: i64,
    items: Vec<Item>,
}

impl World {
    fn new() -> Self {
        let mut world = Self { state: with_accounts(&["admin"]), now: 0, items: Vec::new() };
        world.add(Kind::Root, Credential::Host, Vec::new());
        PEOPLE.iter().chain([&PROGRAM]).for_each(|name| world.create_account(name));
        world
    }

    fn add(&mut self, kind: Kind, credential: Credential, parents: Vec<usize>) -> &mut Item {
        let accounts = parents.iter().flat_map(|parent| self.items[*parent].accounts.clone());
        self.items.push(Item {
            kind,
            credential,
            accounts: accounts.collect(),
            parents,
            is_short_lived: false,
            has_ended: false,
            is_logged_out: false,
        });
        self.items.last_mut().unwrap()
    }

    fn send_as_root(&mut self, command: Command) {
        send(&mut self.state, &Credential::Host, command, self.now).unwrap();
    }

    fn edit_account(&mut self, name: &str, edit: AccountEdit) {
        let change = edit.plan(name, self.state.accounts.get(name)).unwrap();
        self.send_as_root(Command::ChangeAccount(change));
    }

    /// Each account gets the same hash again, so only its ID tells it from its predecessor.
    fn create_account(&mut self, name: &str) {
        let number = self.items.len();
        let mut account = administrator(number as u64, name);
        account.password.take_if(|_| name == PROGRAM);
        self.edit_account(name, AccountEdit::Create(account));
        let kind = if name == PROGRAM { Kind::ProgramAccount } else { Kind::Password };
        let credential = password(&self.state, name);
        self.add(kind, credential, Vec::new()).accounts = vec![name.to_owned()];
    }

    fn is_descendant(&self, index: usize, ancestor: usize) -> bool {
        index == ancestor
            || self.items[index].parents.iter().any(|parent| self.is_descendant(*parent, ancestor))
    }

    fn end(&mut self, ancestor: usize, revokes_nodes: bool) {
        for index in 0..self.items.len() {
            let is_spared = self.items[index].kind == Kind::NodeKey && !revokes_nodes;
            self.items[index].has_ended |= !is_spared && self.is_descendant(index, ancestor);
        }
    }

    fn should_work(&self, index: usize) -> bool {
        let item = &self.items[index];
        !item.has_ended && !item.is_logged_out && item.kind != Kind::ProgramAccount
    }

    /// Whether the state accepts a request that depends on the item.
    fn works(&self, index: usize) -> bool {
        let item = &self.items[index];
        if item.kind != Kind::Proposal {
            let mut state = self.state.clone();
            return send(&mut state, &item.credential, Command::RecordAudit, self.now).is_ok();
        }
        self.state.changes.named("west", &index.to_string()).is_some_and(|record| {
            self.state.rights_as_parent(&record.change.credential, self.now).is_some()
        })
    }

    fn create(&mut self, parent: usize, kind: Kind, is_for_program: bool, is_short_lived: bool) {
        let sender = self.items[parent].credential.clone();
        let name = self.items.len().to_string();
        let mut parents = vec![parent];
        let own_account = self.state.account_of(&sender).unwrap_or(PROGRAM).to_owned();
        let (credential, command) = match (self.items[parent].kind, kind) {
            (Kind::Root | Kind::Password, Kind::Login | Kind::ApiToken) => {
                let is_login = kind == Kind::Login;
                let account = if is_for_program { PROGRAM } else { &own_account };
                if account == PROGRAM {
                    parents.extend(
                        self.items.iter().rposition(|item| item.kind == Kind::ProgramAccount),
                    );
                }
                let token = ApiToken {
                    parent: sender.clone(),
                    is_login,
                    created: self.now,
                    expires: if is_short_lived { self.now + LIFETIME } else { NEVER },
                    ..api_token(&self.state, account, &name)
                };
                let change = ApiTokenChange::Create { id: name.clone(), token: token.into() };
                (Credential::ApiToken(name), Command::ChangeApiTokens(change))
            }
            (Kind::Root | Kind::Password | Kind::Login | Kind::ApiToken, Kind::JoinToken) => {
                let token = join_token(&sender, &name);
                let change = JoinTokenChange::Create { hash: name.clone(), token };
                (Credential::JoinToken(name), Command::ChangeJoinTokens(change))
            }
            (Kind::Password | Kind::Login | Kind::ApiToken, Kind::Proposal) => {
                (sender.clone(), self.proposal(&name))
            }
            (Kind::Root | Kind::Password | Kind::Login | Kind::ApiToken, Kind::NodeKey) => {
                let change = NodeKeyChange::Register(registration(&name, &name));
                (Credential::NodeKey(name), Command::ChangeNodeKeys(change))
            }
            (Kind::JoinToken, Kind::NodeKey) => {
                if self.items.iter().any(|item| item.parents == [parent]) {
                    return;
                }
                let change = NodeKeyChange::Register(registration(&name, &parent.to_string()));
                (Credential::NodeKey(name), Command::ChangeNodeKeys(change))
            }
            _ => return,
        };
        let result = send(&mut self.state, &sender, command, self.now);
        assert_eq!(result.is_ok(), self.should_work(parent), "{result:?}");
        if result.is_ok() {
            let is_token = matches!(kind, Kind::Login | Kind::ApiToken);
            self.add(kind, credential, parents).is_short_lived = is_token && is_short_lived;
        }
    }

    /// A proposal for the current incarnation of `west`.
    fn proposal(&self, name: &str) -> Command {
        let mut command = proposal(name);
        if let Command::ChangeSubclusters { changes, .. } = &mut command
            && let Operation::Move(transaction) = &mut changes[0].change
        {
            transaction.incarnation = self.state.incarnation("west");
        }
        command
    }

    fn take(&mut self, step: Step) {
        let count = self.items.len();
        match step {
            Step::Create { parent, kind, is_for_program, is_short_lived } => {
                self.create(parent.index(count), kind, is_for_program, is_short_lived);
            }
            Step::End { item, revokes_nodes } => self.revoke(item.index(count), revokes_nodes),
            Step::ResetPassword(item) => self.reset_password(item.index(count)),
            Step::LogOut(item) => {
                let item = &mut self.items[item.index(count)];
                if let (Kind::Login, Credential::ApiToken(id)) =
                    (item.kind, item.credential.clone())
                {
                    item.is_logged_out = true;
                    self.send_as_root(Command::ChangeApiTokens(ApiTokenChange::LogOut { id }));
                }
            }
            Step::Wait { removes_expired } => self.wait(removes_expired),
            Step::RecreateSubcluster => {
                let subcluster = "west".to_owned();
                self.send_as_root(Command::DeleteSubcluster { subcluster });
                self.send_as_root(change_west(Operation::Create(RefTransaction::default())));
                for item in &mut self.items {
                    item.has_ended |=
                        matches!(item.kind, Kind::JoinToken | Kind::NodeKey | Kind::Proposal);
                }
            }
        }
    }

    fn revoke(&mut self, index: usize, revokes_nodes: bool) {
        let item = self.items[index].clone();
        match (item.kind, item.credential) {
            (Kind::Login | Kind::ApiToken, Credential::ApiToken(id)) => {
                let change = ApiTokenChange::Revoke { ids: [id].into(), revokes_nodes };
                self.send_as_root(Command::ChangeApiTokens(change));
                self.end(index, revokes_nodes);
            }
            (Kind::Password | Kind::ProgramAccount, Credential::Password { account, .. })
                if !item.has_ended =>
            {
                self.edit_account(&account, AccountEdit::Delete { revokes_nodes });
                self.end(index, revokes_nodes);
                // The account may have registered nodes with an earlier password, or before it was created again.
                for other in self.items.iter_mut().filter(|other| other.kind == Kind::NodeKey) {
                    other.has_ended |= revokes_nodes && other.accounts.contains(&item.accounts[0]);
                }
                self.create_account(&account);
            }
            _ => {}
        }
    }

    fn reset_password(&mut self, index: usize) {
        let item = self.items[index].clone();
        let Credential::Password { account, .. } = &item.credential else { return };
        if item.kind != Kind::Password || item.has_ended {
            return;
        }
        let new = Password::set_by_root(self.items.len().to_string());
        self.edit_account(account, AccountEdit::SetPassword { password: new, role: None });
        self.end(index, false);
        let credential = password(&self.state, account);
        self.add(Kind::Password, credential, Vec::new()).accounts = item.accounts;
    }

    fn wait(&mut self, removes_expired: bool) {
        self.now += LIFETIME;
        for index in 0..self.items.len() {
            match &mut self.items[index] {
                Item { is_short_lived: false, .. } => {}
                login @ Item { kind: Kind::Login, .. } => login.is_logged_out = true,
                _ => self.end(index, false),
            }
        }
        if removes_expired {
            self.send_as_root(Command::Expire { now: self.now, audit_days: None });
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    let kinds = vec![Kind::Login, Kind::ApiToken, Kind::JoinToken, Kind::NodeKey, Kind::Proposal];
    let create = (any::<Index>(), select(kinds), any::<bool>(), any::<bool>());
    let create = create.prop_map(|(parent, kind, is_for_program, is_short_lived)| {
        let is_for_program = is_for_program && kind == Kind::ApiToken;
        Step::Create { parent, kind, is_for_program, is_short_lived }
    });
    prop_oneof![
        60 => create,
        6 => any::<(Index, bool)>().prop_map(|(item, revokes_nodes)| Step::End { item, revokes_nodes }),
        3 => any::<Index>().prop_map(Step::ResetPassword),
        6 => any::<Index>().prop_map(Step::LogOut),
        2 => any::<bool>().prop_map(|removes_expired| Step::Wait { removes_expired }),
        1 => Just(Step::RecreateSubcluster),
    ]
}

proptest! {
    #[test]
    fn ending_a_credential_ends_exactly_its_descendants_except_node_keys(steps in vec(step(), 20..100)) {
        let mut world = World::new();
        for step in steps {
            let is_creation = matches!(step, Step::Create { .. });
            world.take(step);
            let first_changed = if is_creation { world.items.len() - 1 } else { 0 };
            for index in first_changed..world.items.len() {
                prop_assert_eq!(world.works(index), world.should_work(index), "{:?}", world.items[index]);
            }
        }
    }
}

fn set_rights(state: &mut State, name: &str, rights: Rights) {
    let change = AccountEdit::SetRights(rights).plan(name, state.accounts.get(name)).unwrap();
    send(state, &Credential::Host, Command::ChangeAccount(change), 0).unwrap();
}

fn add_token(state: &mut State, token: ApiToken) -> Credential {
    let id = token.name.clone();
    let parent = token.parent.clone();
    let change = ApiTokenChange::Create { id: id.clone(), token: token.into() };
    send(state, &parent, Command::ChangeApiTokens(change), 0).unwrap();
    Credential::ApiToken(id)
}

fn limited_to(names: &[&str]) -> Rights {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    Rights { subclusters: SubclusterScope::Only(names), ..Rights::ALL }
}

#[test]
fn child_has_no_more_rights_than_its_creator_or_its_account() {
    let state = &mut with_accounts(&["admin", "postmaster"]);
    state.accounts.insert(PROGRAM.into(), StoredAccount { password: None, ..administrator(9, "") });
    let token =
        ApiToken { parent: password(state, "postmaster"), ..api_token(state, PROGRAM, "a") };
    let token = add_token(state, token);
    let change = JoinTokenChange::Create { hash: "j".into(), token: join_token(&token, "mta1") };
    send(state, &token, Command::ChangeJoinTokens(change), 0).unwrap();

    set_rights(state, PROGRAM, limited_to(&["west"]));
    set_rights(state, "postmaster", Rights { role: Role::Reader, ..Rights::ALL });
    let both = Rights { role: Role::Reader, ..limited_to(&["west"]) };
    assert_eq!(state.rights_of(&token, 0), Some(both.clone()));
    set_rights(state, "postmaster", Rights::ALL);
    set_rights(state, PROGRAM, Rights::ALL);
    assert_eq!(state.rights_of(&token, 0), Some(both), "a promotion revives no API token");
    assert_eq!(state.unused_join_tokens(0).count(), 0, "a promotion revives no join token");
}

#[test]
fn undeleting_keeps_what_a_new_subcluster_of_the_same_name_does_not_inherit() {
    let mut before = with_accounts(&["admin", "postmaster"]);
    set_rights(&mut before, "postmaster", limited_to(&["west"]));
    let token =
        ApiToken { rights: limited_to(&["default", "west"]), ..api_token(&before, "admin", "a") };
    let token = add_token(&mut before, token);
    let key = SecretKeyChange {
        subcluster: "west".into(),
        recipient: "age1".into(),
        operation: SecretKeyOperation::Create { replaces: None },
        author: ecconfigd_git::refs::Author { who: "admin".into(), from: "here".into(), when: 0 },
    };
    for command in [
        Command::ChangeSecretKeys(key),
        Command::ChangeNodeKeys(NodeKeyChange::Register(registration("k", "mta1"))),
        Command::DeleteSubcluster { subcluster: "west".into() },
    ] {
        send(&mut before, &Credential::Host, command, 0).unwrap();
    }
    let after = |command| apply_command(&before, 2, &command).0;
    let create = |origin| {
        after(change_west(Operation::Create(RefTransaction { origin, ..Default::default() })))
    };
    let adopt = |refs| {
        let mut state = before.clone();
        state.adopt_repository("west", &refs, Overrides::default(), 0);
        state
    };
    let other_refs =
        Refs::from([("refs/heads/boot".into(), ecconfigd_git::protocol::Id::from_bytes([1; 20]))]);
    for (case, (state, is_same)) in [
        (create(Some(Origin::Undeleted)), true),
        (adopt(Refs::new()), true),
        (create(None), false),
        (create(Some(Origin::CopiedFrom("default".into()))), false),
        (adopt(other_refs), false),
        (after(Command::Expire { now: NEVER - 1, audit_days: None }), false),
    ]
    .into_iter()
    .enumerate()
    {
        for credential in
            [&token, &password(&state, "postmaster"), &Credential::NodeKey("k".into())]
        {
            let covers = state
                .rights_of(credential, 0)
                .is_some_and(|rights| rights.subclusters.covers("west"));
            assert_eq!(covers, is_same, "{credential:?} in case {case}");
        }
        assert_eq!(state.secret_keys.has("west", "age1"), is_same);
        assert!(state.rights_of(&token, 0).unwrap().administers("default"));
    }
}
