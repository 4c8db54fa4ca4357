//! Members with outdated states send requests, which reach the log late, repeatedly and in any order. The oracle is a
//! map of facts that changes only as the outcomes claim.

use std::collections::BTreeMap;

use ecconfigd_accounts::{AccountEdit, Password, Rights, Role};
use ecconfigd_api::{ANY_KEY, AuditRecord};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::{Author, BOOT, RefUpdate};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::FileFailurePersistence::WithSource;

use super::fixtures::{administrator, api_token, password, registration};
use crate::*;

const ACCOUNTS: &[&str] = &["admin", "postmaster"];
const MEMBERS: usize = 3;
const TOKEN_LIFETIME: i64 = 1_000;

/// What users can observe, such as `role/admin` or `boot/west`.
type Facts = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug)]
enum Wish {
    Commit,
    ChangeRules,
    SetPassword,
    SetRole(Role),
    DeleteAccount,
    CreateToken,
    RevokeToken,
    RegisterNode,
    RevokeNode,
    RotateKey,
    DestroyKey,
}

#[derive(Clone, Debug)]
enum Step {
    Send {
        member: usize,
        sender: Index,
        approver: Option<Index>,
        wish: Wish,
        account: &'static str,
    },
    DeliverNewest,
    DeliverAny(Index),
    CatchUp(usize),
    Wait(i64),
    /// From now on, one clock is ahead by this many seconds, and it may be the right one.
    Dispute(i64),
}

/// A credential, with the facts and the time that it depends on.
#[derive(Clone)]
struct Login {
    credential: Credential,
    rights: Rights,
    needs: Vec<String>,
    expires: i64,
}

struct Sent {
    request: LogRequest,
    /// The facts that authorized the request.
    needs: Facts,
    expires: i64,
    /// The facts that it is meant to set or remove.
    sets: Vec<(String, Option<String>)>,
    first_outcome: Option<Outcome>,
}

#[derive(Clone, Default)]
struct View {
    index: u64,
    state: State,
}

#[derive(Default)]
struct Cluster {
    log: View,
    members: [View; MEMBERS],
    now: i64,
    disputed: i64,
    sent: Vec<Sent>,
    expected: Facts,
    records: u64,
}

fn facts(state: &State) -> Facts {
    let mut facts = Facts::new();
    for name in state.subcluster_names() {
        facts.insert(format!("boot/{name}"), state.value_of(name, BOOT).to_string());
    }
    for (name, account) in state.accounts.iter() {
        facts.insert(format!("role/{name}"), account.rights.role.to_string());
        facts.insert(format!("password/{name}"), account.hash().unwrap().to_owned());
    }
    // Each token is named after the password that has created it.
    for (id, token) in state.api_tokens.iter().filter(|(id, _)| has_intact_chain(state, id)) {
        facts.insert(format!("token/{id}"), token.hash.clone());
        if token.rights.role == Role::Administrator {
            facts.insert(format!("token/{id}/administers"), token.hash.clone());
        }
    }
    facts.extend(state.node_keys.valid().map(|(id, _)| ("node".to_owned(), id.clone())));
    facts.extend(
        state
            .secret_keys
            .of("west")
            .into_iter()
            .map(|(key, _)| (format!("key/{key}"), String::new())),
    );
    facts
}

/// Everybody whom a member with this state lets in.
fn logins(state: &State) -> Vec<Login> {
    let login = |credential, needs, expires| {
        let rights = state.rights_of(&credential, 0).unwrap();
        Login { credential, rights, needs, expires }
    };
    let mut logins = vec![login(Credential::Host, Vec::new(), i64::MAX)];
    for (name, _) in state.accounts.iter() {
        let needs = vec![format!("role/{name}"), format!("password/{name}")];
        logins.push(login(password(state, name), needs, i64::MAX));
    }
    for (id, token) in state.api_tokens.iter().filter(|(id, _)| has_intact_chain(state, id)) {
        let needs = vec![format!("token/{id}"), format!("token/{id}/administers")];
        logins.push(login(Credential::ApiToken(id.clone()), needs, token.expires));
    }
    for (id, _) in state.node_keys.valid() {
        logins.push(login(Credential::NodeKey(id.clone()), vec!["node".into()], i64::MAX));
    }
    logins
}

type Plan = (Command, Vec<(String, Option<String>)>);

/// The command for a wish, and what it is meant to do. `number` is unique.
fn plan(
    state: &State,
    sender: &Credential,
    wish: Wish,
    name: &str,
    number: u8,
    now: i64,
) -> Option<Plan> {
    let unique = number.to_string();
    let author = Author { who: "admin".into(), from: "here".into(), when: now };
    let from = state.accounts.get(name).cloned();
    let keys = state.secret_keys.of("west");
    let commit = |subcluster: &str| {
        let new = Id::from_bytes([number; 20]);
        let updates =
            vec![RefUpdate { name: BOOT.into(), old: state.value_of(subcluster, BOOT), new }];
        let change = Operation::Move(RefTransaction { updates, ..RefTransaction::default() });
        let changes = vec![SubclusterChange {
            subcluster: subcluster.into(),
            change,
            author: author.clone(),
        }];
        let command = Command::ChangeSubclusters {
            options: None,
            transitions: Vec::new(),
            changes,
            member: "m0".into(),
            changes_rules: subcluster == "global",
        };
        (command, vec![(format!("boot/{subcluster}"), Some(new.to_string()))])
    };
    let edit_account = |edit: AccountEdit| {
        let change = edit.plan(name, from.as_ref()).ok()?;
        let account = change.planned();
        let role = account.as_ref().map(|account| account.rights.role.to_string());
        let mut sets = vec![(format!("role/{name}"), role)];
        if !matches!(change.edit, AccountEdit::SetRights(_)) {
            let hash = account.and_then(|account| Some(account.password?.hash));
            sets.push((format!("password/{name}"), hash));
        }
        Some((Command::ChangeAccount(change), sets))
    };
    let set_key = |recipient: String, operation, fact| {
        let sets = vec![(format!("key/{recipient}"), fact)];
        (
            Command::ChangeSecretKeys(SecretKeyChange {
                subcluster: "west".into(),
                recipient,
                operation,
                author: author.clone(),
            }),
            sets,
        )
    };
    Some(match wish {
        Wish::Commit => commit("west"),
        Wish::ChangeRules => commit("global"),
        Wish::SetPassword if from.is_none() => {
            edit_account(AccountEdit::Create(administrator(number.into(), &unique)))?
        }
        Wish::SetPassword => {
            let password = Password::set_by_root(unique);
            edit_account(AccountEdit::SetPassword { password, role: Some(Role::Administrator) })?
        }
        Wish::SetRole(role) => {
            edit_account(AccountEdit::SetRights(Rights { role, ..Rights::ALL }))?
        }
        Wish::DeleteAccount => edit_account(AccountEdit::Delete { revokes_nodes: false })?,
        Wish::CreateToken => {
            let Credential::Password { account, .. } = sender else { return None };
            let hash = state.accounts.get(account)?.hash()?.to_owned();
            let rights = state.accounts.get(account)?.rights.clone();
            let administers = (rights.role == Role::Administrator).then(|| hash.clone());
            let sets = vec![
                (format!("token/{unique}"), Some(hash.clone())),
                (format!("token/{unique}/administers"), administers),
            ];
            let token = ApiToken {
                hash,
                rights,
                created: now,
                expires: now + TOKEN_LIFETIME,
                ..api_token(state, account, &unique)
            };
            (
                Command::ChangeApiTokens(ApiTokenChange::Create {
                    id: unique,
                    token: token.into(),
                }),
                sets,
            )
        }
        Wish::RevokeToken => {
            let (id, _) = state.api_tokens.iter().find(|(id, _)| has_intact_chain(state, id))?;
            let change = ApiTokenChange::Revoke { ids: [id.clone()].into(), revokes_nodes: false };
            let ended = [format!("token/{id}"), format!("token/{id}/administers")];
            (Command::ChangeApiTokens(change), ended.map(|fact| (fact, None)).into())
        }
        Wish::RegisterNode => {
            let replaces = Some(ANY_KEY.into());
            let registration = NodeRegistration { replaces, ..registration(&unique, "mta1") };
            let change = NodeKeyChange::Register(registration);
            (Command::ChangeNodeKeys(change), vec![("node".into(), Some(unique))])
        }
        Wish::RevokeNode => {
            let change = NodeKeyChange::Revoke { node: "mta1".into(), key: Some(ANY_KEY.into()) };
            (Command::ChangeNodeKeys(change), vec![("node".into(), None)])
        }
        Wish::RotateKey => {
            let replaces = keys.first().map(|(recipient, _)| recipient.clone());
            set_key(unique, SecretKeyOperation::Create { replaces }, Some(String::new()))
        }
        Wish::DestroyKey => set_key(
            keys.get(1)?.0.clone(),
            SecretKeyOperation::Destroy { unchanged: state.live_refs("west") },
            None,
        ),
    })
}

impl Cluster {
    fn new() -> Self {
        let mut state = State::default();
        for name in ["global", "west"] {
            state.set_subcluster(name, &Refs::new(), Overrides::default());
        }
        for name in ACCOUNTS {
            state.accounts.insert((*name).into(), administrator(0, name));
        }
        let expected = facts(&state);
        let log = View { index: 0, state };
        Self { members: std::array::from_fn(|_| log.clone()), log, expected, ..Self::default() }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Send { member, sender, approver, wish, account } => {
                let logins = logins(&self.members[member].state);
                let used =
                    [sender].into_iter().chain(approver).map(|index| index.get(&logins).clone());
                self.send(member, &Vec::from_iter(used), wish, account);
            }
            Step::DeliverNewest | Step::DeliverAny(_) if self.sent.is_empty() => {}
            Step::DeliverNewest => self.deliver(self.sent.len() - 1),
            Step::DeliverAny(which) => self.deliver(which.index(self.sent.len())),
            Step::CatchUp(member) => self.members[member] = self.log.clone(),
            Step::Wait(seconds) => self.now += seconds,
            Step::Dispute(seconds) => self.disputed = seconds,
        }
    }

    /// The first login is the sender's.
    fn send(&mut self, member: usize, logins: &[Login], wish: Wish, account: &str) {
        let View { index, state } = &self.members[member];
        let number = self.sent.len() as u8 + 1;
        let Some((command, sets)) =
            plan(state, &logins[0].credential, wish, account, number, self.now)
        else {
            return;
        };
        let mut authority =
            Authority::new(number.to_string(), "here", logins[0].credential.clone());
        authority.rights = Some(logins[0].rights.clone());
        let grant = |login: &Login| Grant {
            credential: login.credential.clone(),
            rights: login.rights.clone(),
        };
        authority.relies_on = logins[1..].iter().map(grant).collect();
        authority.rules = Some(state.rules_generation());
        let mut needs = facts(state);
        needs.retain(|fact, _| {
            fact == "boot/global" || logins.iter().any(|login| login.needs.contains(fact))
        });
        let id = RequestId { after: *index, nonce: number.into() };
        let request =
            LogRequest { id, authority, events: describe(state, &command, Vec::new()), command };
        let expires = logins.iter().map(|login| login.expires).min().unwrap();
        self.sent.push(Sent { request, needs, expires, sets, first_outcome: None });
    }

    fn deliver(&mut self, which: usize) {
        let sent = &mut self.sent[which];
        let index = self.log.index + 1;
        let time = ClusterTime {
            now: self.now,
            latest: self.now + self.disputed,
            is_confirmed: self.disputed == 0,
        };
        let (state, outcome, effects) = apply(&self.log.state, index, time, &sent.request);
        let before = self.expected.clone();
        let is_authorized = time.latest < sent.expires
            && sent.needs.iter().all(|(fact, value)| before.get(fact) == Some(value));
        match (&sent.first_outcome, &outcome) {
            (_, Outcome::Rejected(Rejection::Expired)) => {
                assert!(self.now > 600, "expired too early")
            }
            (Some(Outcome::Applied), retry) => assert_eq!(*retry, Outcome::AlreadyApplied),
            (Some(first), retry) => assert_eq!(retry, first),
            (None, Outcome::Applied) => {
                assert!(is_authorized, "took effect after its authority had ended");
                sent.sets
                    .iter()
                    .for_each(|(fact, value)| set_fact(&mut self.expected, fact, value.clone()));
            }
            (None, Outcome::AlreadyApplied) => panic!("the first attempt was taken for a retry"),
            (None, Outcome::Rejected(reason)) => {
                let is_denial = matches!(
                    reason,
                    Rejection::CredentialEnded
                        | Rejection::SupportingCredentialEnded
                        | Rejection::StaleRules
                );
                assert_eq!(is_denial, !is_authorized, "{reason}");
                if let (Rejection::StaleAccount(name), Command::ChangeAccount(change)) =
                    (reason, &sent.request.command)
                {
                    let kind = |account: &ecconfigd_accounts::StoredAccount| {
                        (account.id, account.rights.role)
                    };
                    let current = self.log.state.accounts.get(name).map(kind);
                    assert_ne!(
                        current,
                        change.from.as_ref().map(kind),
                        "a new password blocked it"
                    );
                }
            }
        }
        assert_eq!(facts(&state), self.expected, "{outcome:?} is not true");
        assert!(self.expected.values().any(|value| value == "administrator"));

        let records = audit_records(&effects);
        // A token that has ended stays on the list until it is revoked, so that is an effect too.
        let has_effect = self.expected != before
            || state.api_tokens.iter().count() != self.log.state.api_tokens.iter().count();
        assert_eq!(records.len(), usize::from(has_effect), "{records:?}");
        for record in records {
            self.records += 1;
            assert_eq!(
                (record.serial, record.when, &record.who),
                (self.records, self.now, &sent.request.authority.who)
            );
        }
        sent.first_outcome.get_or_insert(outcome);
        self.log = View { index, state };
    }
}

/// False for a token that has ended with its password, and is only kept for the nodes that it has registered.
fn has_intact_chain(state: &State, id: &str) -> bool {
    state.rights_of(&Credential::ApiToken(id.to_owned()), i64::MIN).is_some()
}

fn set_fact(facts: &mut Facts, fact: &str, value: Option<String>) {
    let old = facts.remove(fact);
    // Tokens end with their password.
    if fact.starts_with("password/") && old != value {
        facts.retain(|other, hash| !other.starts_with("token/") || Some(&*hash) != old.as_ref());
    }
    // A demotion reduces their rights permanently.
    if let Some(name) = fact.strip_prefix("role/")
        && value.as_deref() == Some("reader")
    {
        let password = facts.get(&format!("password/{name}")).cloned();
        facts.retain(|other, hash| {
            !other.ends_with("/administers") || Some(&*hash) != password.as_ref()
        });
    }
    facts.extend(value.map(|value| (fact.to_owned(), value)));
}

fn audit_records(effects: &[Effect]) -> Vec<AuditRecord> {
    let lines = effects.iter().flat_map(|effect| match effect {
        Effect::AppendAudit(append) => append.text.lines(),
        _ => "".lines(),
    });
    lines.map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn step() -> impl Strategy<Value = Step> {
    use Wish::*;
    let wishes = vec![
        Commit,
        Commit,
        ChangeRules,
        SetPassword,
        SetRole(Role::Reader),
        SetRole(Role::Administrator),
        DeleteAccount,
        CreateToken,
        CreateToken,
        RevokeToken,
        RegisterNode,
        RevokeNode,
        RotateKey,
        RotateKey,
        DestroyKey,
    ];
    let send =
        (0..MEMBERS, any::<Index>(), any::<Option<Index>>(), select(wishes), select(ACCOUNTS));
    let send = send.prop_map(|(member, sender, approver, wish, account)| Step::Send {
        member,
        sender,
        approver,
        wish,
        account,
    });
    prop_oneof![
        8 => send,
        8 => Just(Step::DeliverNewest),
        5 => any::<Index>().prop_map(Step::DeliverAny),
        6 => (0..MEMBERS).prop_map(Step::CatchUp),
        1 => (0..700_i64).prop_map(Step::Wait),
        1 => select(vec![0, 0, TOKEN_LIFETIME]).prop_map(Step::Dispute),
    ]
}

proptest! {
    // By default, proptest would keep the seeds of past failures outside this crate.
    #![proptest_config(ProptestConfig::with_failure_persistence(WithSource("regressions")))]

    #[test]
    fn requests_take_effect_at_most_once_while_authorized_with_one_record(steps in vec(step(), 50..200)) {
        let mut cluster = Cluster::new();
        steps.into_iter().for_each(|step| cluster.take(step));
    }
}
