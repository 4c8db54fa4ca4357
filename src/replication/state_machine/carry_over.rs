//! Logs of earlier programs, which kept all of the replicated state in one value.

use std::collections::BTreeMap;
use std::io;

use ecconfigd_accounts::StoredAccounts;
use ecconfigd_repository::Overrides;
use serde::Deserialize;
use serde_json::Value;

use super::snapshot::SubclusterState;
use super::state::{AppliedState, Refs};
use crate::log::{Database, IDENTITY, STATE_BEFORE_TABLES, fact};
use crate::membership::Admissions;
use crate::raft::{LogId, Membership};

/// The fact in which earlier programs kept what this member is.
const IDENTITY_BEFORE_TABLES: &str = "self";
/// What an earlier program finds in the facts that it reads first. It cannot use the state in tables, ends
/// before it has changed anything, and prints this in its message.
const REFUSAL: &str =
    "this cluster's log was written by a later version of ecconfigd: install that version again";

/// The state as earlier programs have written it.
#[derive(Deserialize)]
struct StateBeforeTables {
    applied: Option<LogId>,
    membership: Membership,
    #[serde(rename = "roster")]
    admissions: Admissions,
    refs: BTreeMap<String, Refs>,
    #[serde(default, rename = "orders")]
    overrides: BTreeMap<String, Overrides>,
    accounts: StoredAccounts,
}

impl From<StateBeforeTables> for AppliedState {
    fn from(mut before: StateBeforeTables) -> Self {
        let subclusters = before.refs.into_iter().map(|(name, refs)| SubclusterState {
            overrides: before.overrides.remove(&name).unwrap_or_default(),
            refs: refs.into_iter().collect(),
            name,
        });
        Self {
            applied: before.applied,
            membership: before.membership,
            admissions: before.admissions,
            accounts: before.accounts.into(),
            ..Self::of_subclusters(subclusters.collect())
        }
    }
}

/// Carries a log over that an earlier program has written, and has earlier programs refuse it from then on.
/// Must be called before anything else is read from a log that has been opened. Blocks.
///
/// # Errors
/// If the state has a form that no program has written.
pub(crate) fn carry_over(database: &Database) -> io::Result<()> {
    let identity: Option<Value> = database.get(IDENTITY_BEFORE_TABLES)?;
    if identity.as_ref().is_some_and(|identity| *identity == REFUSAL) {
        return Ok(());
    }
    if let Some(state) = database.get::<Value>(STATE_BEFORE_TABLES)?.filter(Value::is_object) {
        let mut state: AppliedState = serde_json::from_value::<StateBeforeTables>(state)?.into();
        // Those of a server that went back to the earlier program before this was complete.
        let leftover = AppliedState::load(database)?;
        state.replace(leftover.clone());
        // On the disk before the facts are replaced: an earlier program that replays the journal knows the
        // facts only.
        database.put(&state.take_changed(&leftover)?);
        tracing::info!(
            "the cluster's log in {} was written by an earlier version of ecconfigd and has been carried over: that version cannot use it any more",
            database.path().display(),
        );
    }
    let mut facts =
        vec![fact(IDENTITY_BEFORE_TABLES, &REFUSAL)?, fact(STATE_BEFORE_TABLES, &REFUSAL)?];
    if let Some(identity) = identity {
        facts.push(fact(IDENTITY, &identity)?);
    }
    database.put(&facts);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use ecconfigd_accounts::Role;
    use flate2::read::GzDecoder;
    use tempfile::TempDir;

    use super::*;

    /// See the README beside it.
    const LOG: &[u8] = include_bytes!("../../../tests/cluster/logs/before-tables.tar.gz");

    /// What an earlier program reads first.
    #[derive(Debug, Deserialize)]
    struct IdentityBeforeTables {
        id: u64,
        name: String,
    }

    fn earlier_log() -> (TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        tar::Archive::new(GzDecoder::new(LOG)).unpack(dir.path()).unwrap();
        let path = dir.path().join("cluster/log");
        (dir, path)
    }

    #[test]
    fn the_state_of_an_earlier_program_is_carried_over() {
        let (_dir, path) = earlier_log();
        let database = Database::open(&path).unwrap();
        let identity: IdentityBeforeTables = database.get(IDENTITY_BEFORE_TABLES).unwrap().unwrap();
        assert_eq!(identity.name, "m0");
        carry_over(&database).unwrap();
        let carried = AppliedState::load(&database).unwrap();
        drop(database);

        let database = Database::open(&path).unwrap();
        carry_over(&database).unwrap();
        let state = AppliedState::load(&database).unwrap();
        assert_eq!(state, carried);
        assert_eq!(database.get::<Value>(IDENTITY).unwrap().unwrap()["id"], identity.id);
        assert_eq!(state.applied.unwrap().index, 9);
        assert_eq!(state.membership.nodes().count(), 1);
        let subclusters: Vec<&String> = state.subclusters.iter().map(|(name, ())| name).collect();
        assert_eq!(subclusters, ["default", "global", "west"]);
        let refs: Vec<String> = state.refs_of("default").unwrap().into_keys().collect();
        assert_eq!(refs, ["refs/heads/boot", "refs/heads/test", "refs/heads/west"]);
        assert_eq!(state.overrides_of("default").master.as_deref(), Some("m0"));
        assert_eq!(state.overrides_of("west"), Overrides::default());
        assert_eq!(state.accounts.get("jane").unwrap().role, Role::Reader);
        let admitted: Vec<(&String, bool)> =
            state.admissions.0.iter().map(|(name, listed)| (name, listed.id.is_some())).collect();
        assert_eq!(admitted, [(&"m0".to_owned(), true), (&"m1".to_owned(), false)]);
    }

    #[test]
    fn an_earlier_program_refuses_the_log_with_a_sentence() {
        let dir = tempfile::tempdir().unwrap();
        let (_dir, earlier) = earlier_log();
        for path in [earlier, dir.path().join("log")] {
            let database = Database::open(&path).unwrap();
            carry_over(&database).unwrap();
            let read = database.get::<IdentityBeforeTables>(IDENTITY_BEFORE_TABLES);
            let error = read.unwrap_err().to_string();
            assert!(error.contains("install that version again"), "{error}");
            database.get::<StateBeforeTables>(STATE_BEFORE_TABLES).err().unwrap();
        }
    }

    /// It was killed between the two writes, and an earlier program went on.
    #[test]
    fn what_was_carried_over_in_part_is_carried_over_again() {
        let (_dir, path) = earlier_log();
        let database = Database::open(&path).unwrap();
        let facts = [IDENTITY_BEFORE_TABLES, STATE_BEFORE_TABLES];
        let facts = facts.map(|name| (name, database.get::<Value>(name).unwrap().unwrap()));
        carry_over(&database).unwrap();
        let mut facts = facts.map(|(name, value)| fact(name, &value).unwrap()).to_vec();
        let mut state: Value = serde_json::from_slice(facts[1].value.as_ref().unwrap()).unwrap();
        state["accounts"].as_object_mut().unwrap().remove("jane").unwrap();
        facts[1] = fact(STATE_BEFORE_TABLES, &state).unwrap();
        database.put(&facts);
        carry_over(&database).unwrap();
        let state = AppliedState::load(&database).unwrap();
        assert!(!state.accounts.contains_key("jane") && !state.accounts.is_empty());
        assert_eq!(state.subclusters.iter().count(), 3);
    }
}
