//! Converts an extracted backup of version 1.0.0-rc.1, which numbered its format 14, to format 1.
//!
//! The repositories, accounts, credentials, keys and audit records are the same in both. The rollouts were rewritten.

use std::fs;
use std::io;
use std::path::Path;

use ecconfigd_base::files::if_present;
use ecconfigd_base::state_format::OLDEST_FORMAT;
use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::SubclusterName;
use ecconfigd_state::State;
use serde_json::{Map, Value, json};

use super::file_rules::{DELETED, INITIAL_STATE, LIVE};

/// Converts the files in `directory`, which stands for `/var/ecconfigd`.
pub(super) fn convert(directory: &Path) -> io::Result<()> {
    let file = directory.join(INITIAL_STATE);
    let mut state = object(serde_json::to_value(State::default())?)?;
    state.extend(object(serde_json::from_slice(&fs::read(&file)?)?)?);
    let mut state = Value::Object(state);

    let save = |parent: &str, name: &str, overrides: &mut Value| {
        convert_overrides(name, overrides)?;
        let name = SubclusterName::new(name).ok_or(io::ErrorKind::InvalidData)?;
        let file = directory.join(parent).join(name.as_str()).join("ecconfigd-orders.json");
        if_present(fs::write(file, overrides.to_string())).map(drop)
    };
    for (name, overrides) in table(&mut state, "/overrides")? {
        save(LIVE, name, overrides)?;
    }
    for (name, deleted) in table(&mut state, "/deleted")? {
        save(DELETED, name, deleted.get_mut("overrides").ok_or(io::ErrorKind::InvalidData)?)?;
    }
    for change in table(&mut state, "/changes/committed")?.values_mut() {
        table(change, "/status/committed")?.entry("time").or_insert(0.into());
    }
    for waiting in table(&mut state, "/changes/waiting")?.values_mut() {
        table(waiting, "/conditions")?.insert("timeline".to_owned(), 0.into());
    }
    table(&mut state, "/changes")?.insert("committers".to_owned(), json!({}));
    table(&mut state, "/generations")?.insert("format".to_owned(), OLDEST_FORMAT.into());

    fs::write(&file, state.to_string())?;
    fs::write(directory.join("format"), format!("{OLDEST_FORMAT}\n"))?;
    // The nodes report again within a minute.
    if_present(fs::remove_file(directory.join("nodes"))).map(drop)
}

/// Keeps the stable release, the holds and the history. A restore stops the pending changes anyway.
fn convert_overrides(name: &str, overrides: &mut Value) -> io::Result<()> {
    let overrides = table(overrides, "")?;
    let old = overrides.remove("rollout").unwrap_or_default();
    let track = &old["track"];
    if name == GLOBAL || track.is_null() {
        return Ok(());
    }
    // Without waves, the nodes ran the newest release before it was confirmed.
    let stable = if track["follows_newest"] == true { &track["newest"] } else { &track["stable"] };
    let mut new =
        object(serde_json::to_value(RolloutState::new(serde_json::from_value(stable.clone())?))?)?;
    let held = old["held"].as_object().into_iter().flatten();
    let held = held.map(|(node, hold)| (node.clone(), hold["details"].clone()));
    let records = old["history"].as_array().map_or(&[][..], Vec::as_slice);
    let history =
        (0..records.len()).map(|index| convert_record(&records[index], &records[index + 1..]));
    new.insert("newest".to_owned(), track["newest"].clone());
    new.insert("held".to_owned(), Value::Object(held.collect()));
    new.insert("history".to_owned(), history.collect());
    overrides.insert("rollout".to_owned(), new.into());
    Ok(())
}

/// A finished rollout. The `older` ones, newest first, show which release was stable before it.
fn convert_record(record: &Value, older: &[Value]) -> Value {
    let outcome = |record: &Value| match record["outcome"].as_str() {
        Some("complete" | "promoted" | "immediate" | "undo") => "complete".into(),
        Some("superseded") => "replaced".into(),
        _ => record["outcome"].clone(),
    };
    let base = older.iter().find(|other| outcome(other) == "complete").unwrap_or(record);
    json!({
        "release": record["release"],
        "base": base["release"],
        "started": record["started"],
        "ended": record["ended"],
        "waves": record.get("waves").unwrap_or(&json!([])),
        "outcome": outcome(record),
        "reason": record["reason"],
        "stopped_in": record["stopped_in"],
    })
}

fn object(value: Value) -> io::Result<Map<String, Value>> {
    Ok(serde_json::from_value(value)?)
}

/// The object at a JSON pointer.
fn table<'a>(value: &'a mut Value, pointer: &str) -> io::Result<&'a mut Map<String, Value>> {
    let found = value.pointer_mut(pointer).and_then(Value::as_object_mut);
    found.ok_or_else(|| io::Error::other(format!("it has no table at \"{pointer}\"")))
}

#[cfg(test)]
mod tests {
    use ecconfigd_state::Overrides;

    use super::*;

    #[test]
    fn history_and_the_release_that_nodes_ran_are_kept() {
        let release = |revision: u64| {
            let half = json!({ "commit": revision.to_string().repeat(40), "revision": revision });
            json!({ "own": half, "global": half })
        };
        let record = |revision, outcome| json!({ "release": release(revision), "started": 1, "ended": 2, "outcome": outcome });
        let track = json!({ "stable": release(3), "newest": release(4), "follows_newest": true });
        let history = [record(3, "promoted"), record(2, "superseded"), record(1, "complete")];
        let mut overrides = json!({ "conflict": null, "master": null, "rollout": { "track": track, "history": history } });
        convert_overrides("west", &mut overrides).unwrap();
        let state = serde_json::from_value::<Overrides>(overrides).unwrap().rollout.unwrap();
        assert_eq!(state.stable.own.revision, 4);
        let history = state
            .history
            .iter()
            .map(|record| (record.base.own.revision, <&str>::from(record.outcome)));
        assert_eq!(Vec::from_iter(history), [(1, "complete"), (1, "replaced"), (1, "complete")]);
    }
}
