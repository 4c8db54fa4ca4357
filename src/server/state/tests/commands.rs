//! Properties of [`apply_command`] for random logs. Few names and values are used, so that commands often collide.

use std::collections::BTreeMap;

use ecconfigd_accounts::{AccountChange, AccountEdit};
use ecconfigd_api::{ANY_KEY, Event};
use ecconfigd_base::state_format::{NEWEST_FORMAT, OLDEST_FORMAT};
use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::{Author, BOOT, RefUpdate};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::{option, strategy::LazyJust};

use super::fixtures::{administrator, api_token, join_token, registration, with_accounts};
use crate::*;

const SUBCLUSTERS: &[&str] = &["global", "west", "west-2"];
const REFS: &[&str] = &[BOOT, "refs/heads/a", "refs/heads/a/b"];
const HOSTS: &[&str] = &["m0", "m0.example.com", "m1"];
const WORDS: &[&str] = &["a", "b"];

fn one_of(texts: &'static [&'static str]) -> impl Strategy<Value = String> {
    select(texts).prop_map(str::to_owned)
}

fn id() -> impl Strategy<Value = Id> {
    (0..2_u8).prop_map(|byte| Id::from_bytes([byte; 20]))
}

fn transaction() -> impl Strategy<Value = RefTransaction> {
    let origin = prop_oneof![
        vec(id(), 1..3).prop_map(Origin::Pushed),
        vec(id(), 1..3).prop_map(|commits| Origin::Approved {
            commits,
            pusher: "postmaster".into(),
            approved_by: vec!["admin".into()],
        }),
        one_of(SUBCLUSTERS).prop_map(Origin::CopiedFrom),
    ];
    (btree_map(one_of(REFS), (id(), id()), 0..3), option::of(origin), option::of(one_of(WORDS)))
        .prop_map(|(updates, origin, forced)| {
            let updates =
                updates.into_iter().map(|(name, (old, new))| RefUpdate { name, old, new });
            RefTransaction { updates: updates.collect(), origin, forced, ..Default::default() }
        })
}

fn subcluster_change() -> impl Strategy<Value = SubclusterChange> {
    let rollout = |serial| {
        let half = serde_json::json!({ "commit": "1".repeat(40), "revision": 1 });
        let stable =
            serde_json::from_value(serde_json::json!({ "own": half, "global": half })).unwrap();
        let mut state = RolloutState::new(stable);
        state.serial = serial;
        Operation::SetRollout(state.into())
    };
    let operation = prop_oneof![
        8 => transaction().prop_map(Operation::Move),
        4 => transaction().prop_map(Operation::Create),
        1 => LazyJust::new(|| Operation::BeginConflict),
        2 => LazyJust::new(|| Operation::EndConflict),
        1 => one_of(HOSTS).prop_map(|node| Operation::Pin { node }),
        2 => one_of(HOSTS).prop_map(|node| Operation::Resume { node }),
        3 => (0..3_u64).prop_map(rollout),
    ];
    (one_of(SUBCLUSTERS), operation, one_of(WORDS)).prop_map(|(subcluster, change, who)| {
        SubclusterChange {
            subcluster,
            change,
            author: Author { who, from: "here".into(), when: 0 },
        }
    })
}

fn node_command() -> impl Strategy<Value = Command> {
    let word = || one_of(WORDS);
    let key = || option::of(one_of(&["a", ANY_KEY]));
    prop_oneof![
        (word(), word(), key()).prop_map(|(key, node, replaces)| {
            let registration = NodeRegistration { replaces, ..registration(&key, &node) };
            Command::ChangeNodeKeys(NodeKeyChange::Register(registration))
        }),
        (word(), key())
            .prop_map(|(node, key)| Command::ChangeNodeKeys(NodeKeyChange::Revoke { node, key })),
        word().prop_map(|node| Command::ChangeJoinTokens(JoinTokenChange::Revoke { node })),
        (word(), word()).prop_map(|(hash, node)| {
            let token = JoinToken { expires: 50, ..join_token(&Credential::Server, &node) };
            Command::ChangeJoinTokens(JoinTokenChange::Create { hash, token })
        }),
    ]
}

fn api_token_change() -> impl Strategy<Value = ApiTokenChange> {
    (0..4, one_of(WORDS), one_of(WORDS), select(&[0_i64, 50, 10_000][..])).prop_map(
        |(kind, id, name, when)| match kind {
            0 => {
                let token = ApiToken {
                    parent: Credential::Server,
                    created: when,
                    expires: when + 100,
                    ..api_token(&with_accounts(&["a"]), "a", &name)
                };
                ApiTokenChange::Create { id, token: token.into() }
            }
            1 => ApiTokenChange::Revoke { ids: [id].into(), revokes_nodes: true },
            2 => ApiTokenChange::LogOut { id },
            _ => ApiTokenChange::RecordUse { id, when },
        },
    )
}

fn account_change() -> impl Strategy<Value = AccountChange> {
    (one_of(WORDS), any::<bool>()).prop_map(|(name, is_new)| {
        let account = administrator(0, &name);
        if is_new {
            return AccountChange { name, from: None, edit: AccountEdit::Create(account) };
        }
        AccountChange {
            name,
            from: Some(account),
            edit: AccountEdit::Delete { revokes_nodes: true },
        }
    })
}

fn secret_key_change() -> impl Strategy<Value = SecretKeyChange> {
    let operation = prop_oneof![
        option::of(one_of(WORDS)).prop_map(|replaces| SecretKeyOperation::Create { replaces }),
        btree_map(one_of(REFS), id(), 0..2)
            .prop_map(|unchanged| SecretKeyOperation::Destroy { unchanged }),
    ];
    (one_of(SUBCLUSTERS), one_of(WORDS), operation).prop_map(
        |(subcluster, recipient, operation)| {
            let author = Author { who: "admin".into(), from: "here".into(), when: 0 };
            SecretKeyChange { subcluster, recipient, operation, author }
        },
    )
}

fn outbox_change() -> impl Strategy<Value = OutboxChange> {
    prop_oneof![
        (one_of(WORDS), option::of(one_of(WORDS))).prop_map(|(key, to)| {
            let observations = vec![Observation { key, from: None, to }];
            OutboxChange::Notice(observations, vec![Event::default()], vec!["chat".into()])
        }),
        (1..8_u64, option::of(one_of(WORDS)), any::<bool>()).prop_map(
            |(at, failure, is_finished)| {
                OutboxChange::Attempt { key: format!("{at:020}-0000"), failure, is_finished }
            }
        ),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    let member = prop_oneof![
        (one_of(HOSTS), one_of(WORDS)).prop_map(|(name, key)| Command::AdmitMember { name, key }),
        one_of(HOSTS).prop_map(|name| Command::RemoveMember { name }),
        (one_of(WORDS), 0..3_u64).prop_map(|(key, id)| Command::AnnounceMember { key, id }),
        (OLDEST_FORMAT..=NEWEST_FORMAT).prop_map(|format| Command::RaiseFormat { format }),
    ];
    prop_oneof![
        16 => (vec(subcluster_change(), 1..3), one_of(HOSTS))
            .prop_map(|(changes, member)| Command::ChangeSubclusters { changes, member, changes_rules: false, options: None, transitions: Vec::new() }),
        1 => one_of(SUBCLUSTERS).prop_map(|subcluster| Command::DeleteSubcluster { subcluster }),
        2 => account_change().prop_map(Command::ChangeAccount),
        4 => node_command(),
        3 => api_token_change().prop_map(Command::ChangeApiTokens),
                4 => secret_key_change().prop_map(Command::ChangeSecretKeys),
        3 => outbox_change().prop_map(Command::ChangeNotifications),
        2 => (one_of(SUBCLUSTERS), 0..3_u64, 0..3_u64)
            .prop_map(|(name, started, end)| traffic::tests::record(&name, started, end)),
        3 => member,
        1 => select(&[0_i64, 10_000, 20_000_000][..]).prop_map(|now| Command::Expire { now, audit_days: Some(30) }),
    ]
}

fn log() -> impl Strategy<Value = Vec<(u64, Command)>> {
    vec(command(), 1..40).prop_map(|commands| (1..).zip(commands).collect())
}

fn replay(state: State, log: &[(u64, Command)]) -> State {
    log.iter().fold(state, |state, (index, command)| apply_command(&state, *index, command).0)
}

fn round_trip<T: serde::Serialize + serde::de::DeserializeOwned>(value: &T) -> T {
    serde_json::from_slice(&serde_json::to_vec(value).unwrap()).unwrap()
}

proptest! {

    #[test]
    fn snapshot_plus_remaining_entries_equals_full_replay(log in log(), at: Index) {
        let (first, rest) = log.split_at(at.index(log.len()));
        let snapshot = round_trip(&replay(State::default(), first));
        prop_assert_eq!(replay(snapshot, rest), replay(State::default(), &log));
    }

    /// One member keeps its state in memory. The other receives each command serialized, stores the changed rows,
    /// and occasionally restarts from them.
    #[test]
    fn members_agree(log in log(), restarts in vec(any::<bool>(), 40)) {
        let mut leader = State::default();
        let mut follower = State::default();
        let mut disk = BTreeMap::<String, BTreeMap<String, Vec<u8>>>::new();
        for ((index, command), restarts) in log.iter().zip(restarts) {
            let on_leader = apply_command(&leader, *index, command);
            let on_follower = apply_command(&follower, *index, &round_trip(command));
            prop_assert_eq!(&on_leader, &on_follower);
            (leader, follower) = (on_leader.0, on_follower.0);
            for StateRow { table, key, value } in follower.take_changed_rows().unwrap() {
                let table = disk.entry(table).or_default();
                match value {
                    Some(value) => table.insert(key, value),
                    None => table.remove(&key),
                };
            }
            if restarts {
                let rows = |table: &str| disk.get(table).cloned().into_iter().flatten().collect();
                follower = State::from_rows(rows).unwrap();
            }
        }
    }

    /// Repositories that receive only the effects end up with the state's references, and git can store them.
    #[test]
    fn effects_reproduce_the_state(log in log()) {
        let mut state = State::default();
        let mut repositories = BTreeMap::<String, Refs>::new();
        for (index, command) in &log {
            let effects;
            (state, _, effects) = apply_command(&state, *index, command);
            for effect in effects {
                match effect {
                    Effect::ChangeRepository(change) => {
                        let refs = repositories.entry(change.subcluster.clone()).or_default();
                        let updates = change.transaction().into_iter().flat_map(|transaction| &transaction.updates);
                        refs.extend(updates.map(|update| (update.name.clone(), update.new)));
                        refs.retain(|_, id| !id.is_zero());
                        prop_assert!(!(refs.contains_key(REFS[1]) && refs.contains_key(REFS[2])));
                    }
                    Effect::RemoveRepository(name) => drop(repositories.remove(&name)),
                    Effect::ReportDropped(_) | Effect::AppendAudit(_) | Effect::RecordFormat(_) => {}
                }
            }
            for name in SUBCLUSTERS {
                prop_assert_eq!(state.refs_of(name), repositories.get(*name).cloned());
            }
        }
    }
}
