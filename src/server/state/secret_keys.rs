//! The public halves of the keys that secrets are encrypted to.
//!
//! The private halves never enter the log or the state, whose old versions stay on disk for an unknown time. Each
//! member keeps them in one file, from which a destroyed key can be erased.

use ecconfigd_git::refs::Author;
use serde::{Deserialize, Serialize};

use crate::{Refs, Rejection, State, StateTable};

/// The keys of all subclusters, keyed by `SUBCLUSTER/RECIPIENT`. They outlive their subcluster, which may be undeleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretKeyTable(pub(crate) StateTable<SecretKeyRecord>);

/// One key of a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretKeyRecord {
    /// Counts the subcluster's keys from 1. The key with the highest number is the current one.
    pub serial: u64,
    /// The account that created the key.
    pub by: String,
    /// When the key was created, in Unix time.
    pub when: i64,
    /// The record of a destroyed key remains, so that a member that was offline erases its private half too.
    pub is_destroyed: bool,
    /// Whether the key belongs to an earlier subcluster of this name. Nothing is decrypted with it, but members keep
    /// its private half, because an accidental deletion and creation must not lose the secrets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_retired: bool,
}

impl SecretKeyRecord {
    fn is_usable(&self) -> bool {
        !self.is_destroyed && !self.is_retired
    }
}

/// Creates or destroys a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretKeyChange {
    /// The name of the subcluster.
    pub subcluster: String,
    /// The public key, `age1…`.
    pub recipient: String,
    /// What happens to the key.
    pub operation: SecretKeyOperation,
    /// Who requested the change.
    pub author: Author,
}

/// What a [`SecretKeyChange`] does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecretKeyOperation {
    /// Makes a new key the current one.
    Create {
        /// The recipient of the current key; `None` for the first key.
        replaces: Option<String>,
    },
    /// Destroys an old key.
    Destroy {
        /// The [`State::live_refs`] in which no secret was found to need the key.
        unchanged: Refs,
    },
}

impl SecretKeyTable {
    /// Whether no subcluster has ever had a key.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The recipients and records of a subcluster's keys that are neither destroyed nor retired, the current one first.
    pub fn of(&self, subcluster: &str) -> Vec<(String, SecretKeyRecord)> {
        let prefix = format!("{subcluster}/");
        let keys = self.0.with_prefix(&prefix).filter(|(_, record)| record.is_usable());
        let mut keys: Vec<_> = keys.map(|(key, record)| (key.to_owned(), record.clone())).collect();
        keys.sort_by_key(|(_, record)| std::cmp::Reverse(record.serial));
        keys
    }

    /// The recipients and records of all keys of all subclusters, including destroyed ones.
    pub fn all(&self) -> impl Iterator<Item = (&str, &SecretKeyRecord)> {
        self.0.iter().filter_map(|(key, record)| Some((key.split_once('/')?.1, record)))
    }

    /// Whether the subcluster has this key, and it is neither destroyed nor retired.
    pub fn has(&self, subcluster: &str, recipient: &str) -> bool {
        self.0.get(&format!("{subcluster}/{recipient}")).is_some_and(SecretKeyRecord::is_usable)
    }

    pub(crate) fn retire(&mut self, subcluster: &str) {
        for (recipient, record) in self.of(subcluster) {
            let retired = SecretKeyRecord { is_retired: true, ..record };
            self.0.insert(format!("{subcluster}/{recipient}"), retired);
        }
    }

    /// Adds the keys of another copy of the table. A key that either copy marks as destroyed or retired stays so.
    pub fn merge(&mut self, other: &Self) {
        for (row, record) in other.0.iter() {
            let is_newer = match self.0.get(row) {
                Some(own) => record.is_destroyed || (record.is_retired && own.is_usable()),
                None => true,
            };
            if is_newer {
                self.0.insert(row.clone(), record.clone());
            }
        }
    }
}

pub(crate) fn apply(state: &mut State, change: &SecretKeyChange) -> Result<(), Rejection> {
    let SecretKeyChange { subcluster, recipient, operation, author } = change;
    if !state.has_subcluster(subcluster) {
        return Err(Rejection::NoSubcluster(subcluster.clone()));
    }
    let row = format!("{subcluster}/{recipient}");
    let (current, serial) = match state.secret_keys.of(subcluster).into_iter().next() {
        Some((recipient, record)) => (Some(recipient), record.serial),
        None => (None, 0),
    };

    let record = match (operation, state.secret_keys.0.get(&row)) {
        (SecretKeyOperation::Create { .. }, Some(_)) => return Ok(()),
        (SecretKeyOperation::Create { replaces }, None) if *replaces == current => {
            SecretKeyRecord {
                serial: serial + 1,
                by: author.who.clone(),
                when: author.when,
                is_destroyed: false,
                is_retired: false,
            }
        }
        (SecretKeyOperation::Destroy { .. }, Some(known)) if known.is_destroyed => return Ok(()),
        // The current key cannot be destroyed, because new secrets are encrypted to it.
        (SecretKeyOperation::Destroy { unchanged }, Some(known)) if known.serial < serial => {
            // A commit since the check may have added a secret that needs the key.
            if *unchanged != state.live_refs(subcluster) {
                let reference = format!("subcluster {subcluster}");
                return Err(Rejection::StaleRef { subcluster: subcluster.clone(), reference });
            }
            SecretKeyRecord { is_destroyed: true, ..known.clone() }
        }
        _ => return Err(Rejection::StaleSecretKeys(subcluster.clone())),
    };
    state.secret_keys.0.insert(row, record);
    Ok(())
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::refs::BOOT;

    use ecconfigd_git::protocol::Id;
    use ecconfigd_git::refs::RefUpdate;

    use super::*;
    use crate::tests::fixtures::{password, send, with_accounts};
    use crate::{ChangeTransition, ProposalPush};
    use crate::{Command, Operation, Outcome, RefTransaction, SubclusterChange};

    fn author() -> Author {
        Author { who: "admin".into(), from: "localhost".into(), when: 0 }
    }

    fn key(recipient: &str, operation: SecretKeyOperation) -> Command {
        let subcluster = "west".into();
        let recipient = recipient.into();
        Command::ChangeSecretKeys(SecretKeyChange {
            subcluster,
            recipient,
            operation,
            author: author(),
        })
    }

    fn create(recipient: &str, replaces: Option<&str>) -> Command {
        key(recipient, SecretKeyOperation::Create { replaces: replaces.map(str::to_owned) })
    }

    fn destroy(recipient: &str, seen: &State) -> Command {
        key(recipient, SecretKeyOperation::Destroy { unchanged: seen.live_refs("west") })
    }

    /// Creates a reference whose secrets need a key.
    fn push(reference: &str, needs: &str) -> Command {
        let new = Id::from_bytes([1; 20]);
        let change = Operation::Move(RefTransaction {
            updates: vec![RefUpdate { name: reference.into(), old: Id::ZERO, new }],
            secret_keys: [needs.to_owned()].into(),
            ..RefTransaction::default()
        });
        let change = SubclusterChange { subcluster: "west".into(), change, author: author() };
        Command::ChangeSubclusters {
            changes: vec![change],
            member: "m0".into(),
            changes_rules: false,
            options: None,
            transitions: Vec::new(),
        }
    }

    #[track_caller]
    fn after(state: &State, command: &Command) -> State {
        let (next, outcome, _) = crate::apply_command(state, 1, command);
        assert_eq!(outcome, Outcome::Applied);
        next
    }

    fn is_rejected(state: &State, command: &Command) -> bool {
        matches!(crate::apply_command(state, 1, command).1, Outcome::Rejected(_))
    }

    fn rotated() -> State {
        let state = with_accounts(&["admin"]);
        after(&after(&state, &create("old", None)), &create("new", Some("old")))
    }

    fn recipients(state: &State) -> Vec<String> {
        state.secret_keys.of("west").into_iter().map(|(recipient, _)| recipient).collect()
    }

    #[test]
    fn only_the_current_key_can_be_replaced_and_only_an_old_one_destroyed() {
        let state = rotated();
        assert_eq!(recipients(&state), ["new", "old"]);
        for command in [create("x", None), create("x", Some("old")), destroy("new", &state)] {
            assert!(is_rejected(&state, &command), "{command:?}");
        }
        let state = after(&state, &destroy("old", &state));
        assert_eq!(recipients(&state), ["new"]);
        assert_eq!(after(&state, &create("old", None)), state, "a late retry revives nothing");
    }

    #[test]
    fn push_and_destruction_of_its_key_cannot_both_succeed() {
        let state = rotated();
        let sender = password(&state, "admin");
        let mut proposal = push("refs/heads/proposals/a", "old");
        if let Command::ChangeSubclusters { transitions, .. } = &mut proposal {
            let pushed = ProposalPush { name: "a".into(), ..ProposalPush::default() };
            transitions.push(ChangeTransition::Push(pushed.into()));
        }
        for push in [push(BOOT, "old"), proposal] {
            let destroy = destroy("old", &state);
            for [first, second] in [[&push, &destroy], [&destroy, &push]] {
                let state = &mut state.clone();
                send(state, &sender, first.clone(), 0).unwrap();
                send(state, &sender, second.clone(), 0).unwrap_err();
            }
        }
        after(&after(&state, &push("refs/heads/running", "new")), &destroy("old", &state));
    }

    #[test]
    fn keys_survive_a_deletion_and_a_new_log() {
        let deleted = after(&rotated(), &Command::DeleteSubcluster { subcluster: "west".into() });
        assert_eq!(recipients(&deleted.for_new_log()), ["new", "old"]);
    }
}
