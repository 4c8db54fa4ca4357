//! One sample of each format: entries, rows, snapshots and member messages.
//!
//! If a sample has to change, the format has changed. See "Formats" in docs/architecture.md.
//! `UPDATE=1` rewrites the snapshot and the rows, which follow from the entries.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;
use std::path::Path;
use std::{env, fs};

use ecconfigd_base::state_format::NEWEST_FORMAT;
use ecconfigd_state::{Command, State, apply};

use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::vote::leader_id_adv::LeaderId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::{LogId, MemberInfo, RaftEntry, Types, Vote};
use crate::state_machine::state::{SnapshotManifest, record_entry};
use crate::transport::wire::*;

const ENTRIES: &str = include_str!("entries.jsonl");
/// Member messages, as `PATH request|response BODY` lines.
const MESSAGES: &str = include_str!("messages.txt");

#[track_caller]
fn assert_matches_sample(name: &str, actual: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/formats").join(name);
    if env::var_os("UPDATE").is_some() {
        fs::write(&path, actual).unwrap();
    }
    assert_eq!(actual, fs::read_to_string(path).unwrap());
}

fn entries(lines: &str) -> Vec<Proposal> {
    lines.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

fn rewritten<T: Serialize + DeserializeOwned>(json: &str) -> String {
    serde_json::to_string(&serde_json::from_str::<T>(json).expect(json)).unwrap()
}

fn final_state() -> State {
    state_after(entries(ENTRIES))
}

fn state_after(entries: impl IntoIterator<Item = Proposal>) -> State {
    let log = (1..).zip(entries);
    log.fold(State::default(), |mut state, (index, entry)| {
        let log_id = LogId::new(LeaderId { term: 1, node_id: 2 }, index);
        let payload = EntryPayload::Normal(entry.clone());
        record_entry(&mut state.history, &RaftEntry { log_id, payload });
        apply(&state, index, entry.time, &entry.request).0
    })
}

#[test]
fn entries_round_trip() {
    ENTRIES.lines().for_each(|line| assert_eq!(rewritten::<Proposal>(line), line));
    let kinds: HashSet<_> =
        entries(ENTRIES).iter().map(|entry| discriminant(&entry.request.command)).collect();
    assert_eq!(kinds.len(), 15);
}

#[test]
fn epoch_is_kept_in_rows_and_snapshots_but_not_by_a_new_log() {
    let mut state = final_state();
    assert_eq!(state.epoch(), 0);
    state.begin_epoch(u64::MAX);
    assert_eq!(serde_json::json!(state)["origin"].to_string(), r#"{"epoch":9007199254740991}"#);
    let rows =
        |table: &str| Vec::from_iter((table == "origin").then(|| ("epoch".into(), "7".into())));
    assert_eq!((State::from_rows(rows).unwrap().epoch(), state.for_new_log().epoch()), (7, 0));
}

#[test]
fn entries_refer_to_their_packs() {
    const PACK: &str = "0123456789abcdef0123456789abcdef01234567";
    let entries = entries(ENTRIES);
    assert_eq!(entries.iter().flat_map(Proposal::large_packs).collect::<Vec<_>>(), [PACK]);
    assert_eq!(entries.iter().flat_map(|entry| entry.packs.keys()).collect::<Vec<_>>(), [PACK]);
}

#[test]
fn snapshot_round_trips() {
    let snapshot = SnapshotManifest { format: NEWEST_FORMAT, state: final_state() };
    let json = serde_json::to_string_pretty(&snapshot).unwrap() + "\n";
    assert_matches_sample("snapshot.json", &json);
    assert_eq!(serde_json::from_str::<SnapshotManifest>(&json).unwrap(), snapshot);
}

#[test]
fn entries_of_format_1_still_give_its_snapshot() {
    let is_in_format_1 = |entry: &Proposal| entry.request.command.required_format() == 1;
    let state = state_after(entries(ENTRIES).into_iter().take_while(is_in_format_1));
    let snapshot = SnapshotManifest { format: 1, state };
    let stored = include_str!("snapshot-1.json");
    assert_eq!(serde_json::to_string_pretty(&snapshot).unwrap() + "\n", stored);
    assert_eq!(serde_json::from_str::<SnapshotManifest>(stored).unwrap(), snapshot);
}

#[test]
fn entry_and_snapshot_with_a_later_format_are_unreadable() {
    let format = NEWEST_FORMAT + 1;
    let command = serde_json::json!(Command::RaiseFormat { format });
    assert!(serde_json::from_value::<Command>(command).is_err());
    let snapshot = serde_json::json!(SnapshotManifest { format, state: final_state() });
    assert!(serde_json::from_value::<SnapshotManifest>(snapshot).is_err());
}

#[test]
fn paths_begin_with_the_format_that_introduced_them() {
    for path in [APPEND, PRE_VOTE, VOTE, SUCCESSOR, SNAPSHOT, PROPOSE, FORWARD, ANNOUNCE] {
        assert!(path.starts_with("/v1/"), "{path}");
    }
}

#[test]
fn rows_round_trip() {
    let rows = final_state().take_changed_rows().unwrap().into_iter().filter_map(|row| {
        Some(format!("{} {} {}\n", row.table, row.key, String::from_utf8(row.value?).unwrap()))
    });
    let lines: String = rows.collect();
    assert_matches_sample("rows.txt", &lines);
    for (name, table) in serde_json::json!(final_state()).as_object().unwrap() {
        assert!(
            name == "origin" || *table != serde_json::json!(State::default())[name],
            "no entry fills {name}"
        );
    }
    let tables: BTreeSet<_> = lines.lines().map(|line| line.split(' ').next()).collect();
    assert_eq!(tables.len(), 24, "every table but `origin` has a row");
    let rows_of = |table: &str| {
        let rows = lines.lines().filter_map(|line| line.strip_prefix(&format!("{table} ")));
        rows.filter_map(|row| row.split_once(' ')).map(|(k, v)| (k.into(), v.into())).collect()
    };
    assert_eq!(State::from_rows(rows_of).unwrap(), final_state());
}

#[test]
fn member_messages_round_trip() {
    for line in MESSAGES.lines() {
        let [path, direction, json] = line.splitn(3, ' ').collect::<Vec<_>>().try_into().unwrap();
        let rewritten = match (path, direction) {
            (APPEND, "request") => rewritten::<AppendEntriesRequest<Types>>,
            (APPEND, "response") => rewritten::<AppendResponse>,
            (VOTE, "request") => rewritten::<VoteRequest<Types>>,
            (VOTE, "response") => rewritten::<VoteResponse<Types>>,
            (SUCCESSOR, "request") => rewritten::<TransferLeaderRequest<Types>>,
            (SNAPSHOT, "request") => rewritten::<SnapshotRequest>,
            (SNAPSHOT, "response") => rewritten::<Result<Vote, String>>,
            (PROPOSE | FORWARD, "request") => rewritten::<Propose>,
            (PROPOSE, "response") => rewritten::<Proposed>,
            (FORWARD, "response") => rewritten::<(CommandResult, u64)>,
            (ANNOUNCE, "request") => rewritten::<u64>,
            (ANNOUNCE, "response") => rewritten::<Vec<MemberInfo>>,
            (LOG_POSITION, "response") => rewritten::<LogPosition>,
            (READ, "response") => rewritten::<ReadIndex>,
            (OBJECTS, "request") => rewritten::<MissingObjects>,
            _ => panic!("{path} is no longer a member request"),
        };
        assert_eq!(rewritten(json), json);
    }
}
