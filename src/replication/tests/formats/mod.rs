//! The formats of entries, rows, snapshots and member messages, as released versions write them.
//!
//! Never change a line of these files to make a test pass: servers have such data on disk, and the next version must
//! read it. Add lines for new cases, and a file with a higher number for a new format.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;

use ecconfigd_state::{State, apply};
use openraft::Vote;
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::{MemberInfo, Types};
use crate::state_machine::state::{SNAPSHOT_VERSION, SnapshotManifest};
use crate::transport::wire::*;

const ENTRIES_V1: &str = include_str!("entries-v1.jsonl");
/// Begins with the entries of [`ENTRIES_V1`], converted.
const ENTRIES_V2: &str = include_str!("entries-v2.jsonl");
/// Entries with the rollout states of version 5.1 and of version 6.
const ROLLOUTS_V2: &str = include_str!("rollouts-v2.jsonl");
/// The state after [`ENTRIES_V2`].
const SNAPSHOT_V3: &str = include_str!("snapshot-v3.json");
/// The same state, as `TABLE KEY VALUE` lines.
const ROWS_V2: &str = include_str!("rows-v2.txt");
/// Member messages, as `PATH request|response BODY` lines.
const MESSAGES_V2: &str = include_str!("messages-v2.txt");

/// Audit text that has been reworded since the fixtures were written. It is free text, not part of the format.
const REWORDED: [(&str, &str); 7] = [
    ("made the subcluster", "created subcluster"),
    ("put the subcluster", "put subcluster"),
    ("ended the CONFLICT", "resolved the CONFLICT"),
    ("made m2 the MASTER of subcluster west", "pinned the leader of subcluster west to m2"),
    ("ended the override of the MASTER", "unpinned the leader"),
    ("had the invalid commit 2222222 of", "forced invalid commit 2222222 of subcluster"),
    (" go live (", " ("),
];

/// A fixture as this version writes it.
fn reworded(fixture: &str) -> String {
    REWORDED.iter().fold(fixture.to_owned(), |text, (old, new)| text.replace(old, new))
}

fn entries(lines: &str) -> Vec<Proposal> {
    lines.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

fn rewritten<T: Serialize + DeserializeOwned>(json: &str) -> String {
    serde_json::to_string(&serde_json::from_str::<T>(json).expect(json)).unwrap()
}

fn final_state() -> State {
    let log = (1..).zip(entries(ENTRIES_V2));
    log.fold(State::default(), |state, (index, entry)| apply(&state, index, &entry.command).0)
}

#[test]
fn entries_round_trip() {
    ENTRIES_V2.lines().for_each(|line| assert_eq!(rewritten::<Proposal>(line), line));
    let kinds: HashSet<_> =
        entries(ENTRIES_V2).iter().map(|entry| discriminant(&entry.command)).collect();
    assert_eq!(kinds.len(), 10);
}

#[test]
fn secret_key_entries_round_trip() {
    for line in include_str!("secret-keys-v2.jsonl").lines() {
        assert_eq!(rewritten::<Proposal>(line), line);
    }
}

#[test]
fn api_token_entries_round_trip() {
    for line in include_str!("api-tokens-v2.jsonl").lines() {
        assert_eq!(rewritten::<Proposal>(line), line);
    }
}

#[test]
fn traffic_entry_round_trips() {
    let line = include_str!("traffic-v2.jsonl").trim_end();
    assert_eq!(rewritten::<Proposal>(line), line);
}

#[test]
fn rollout_entries_round_trip() {
    ROLLOUTS_V2.lines().for_each(|line| assert_eq!(rewritten::<Proposal>(line), line));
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
fn entries_of_version_4_are_converted() {
    for (old, new) in ENTRIES_V1.lines().zip(ENTRIES_V2.lines()) {
        assert_eq!(rewritten::<Proposal>(old), new);
    }
}

#[test]
fn entries_refer_to_their_packs() {
    const PACK: &str = "0123456789abcdef0123456789abcdef01234567";
    let entries = entries(ENTRIES_V1);
    assert_eq!(entries.iter().flat_map(Proposal::large_packs).collect::<Vec<_>>(), [PACK]);
    assert_eq!(entries.iter().flat_map(|entry| entry.packs.keys()).collect::<Vec<_>>(), [PACK]);
}

#[test]
fn snapshot_round_trips() {
    let snapshot = SnapshotManifest { version: SNAPSHOT_VERSION, state: final_state() };
    assert_eq!(serde_json::to_string_pretty(&snapshot).unwrap(), reworded(SNAPSHOT_V3.trim_end()));
    assert_eq!(serde_json::from_str::<SnapshotManifest>(&reworded(SNAPSHOT_V3)).unwrap(), snapshot);
    let released: SnapshotManifest = serde_json::from_str(SNAPSHOT_V3).unwrap();
    assert_eq!(serde_json::to_string_pretty(&released).unwrap(), SNAPSHOT_V3.trim_end());
}

#[test]
fn rows_round_trip() {
    let rows = final_state().take_changed_rows().unwrap().into_iter().filter_map(|row| {
        Some(format!("{} {} {}\n", row.table, row.key, String::from_utf8(row.value?).unwrap()))
    });
    assert_eq!(rows.collect::<String>(), reworded(ROWS_V2));
    let tables: BTreeSet<_> = ROWS_V2.lines().map(|line| line.split(' ').next()).collect();
    assert_eq!(tables.len(), 11, "every table has a row");
    let rows_of = |table: &str| {
        let rows = ROWS_V2.lines().filter_map(|line| line.strip_prefix(&format!("{table} ")));
        rows.filter_map(|row| row.split_once(' ')).map(|(k, v)| (k.into(), v.into())).collect()
    };
    let released: SnapshotManifest = serde_json::from_str(SNAPSHOT_V3).unwrap();
    assert_eq!(State::from_rows(rows_of).unwrap(), released.state);
}

#[test]
fn member_messages_round_trip() {
    type Raft<T> = Result<T, RaftError<u64>>;
    for line in MESSAGES_V2.lines() {
        let [path, direction, json] = line.splitn(3, ' ').collect::<Vec<_>>().try_into().unwrap();
        let rewritten = match (path, direction) {
            (APPEND, "request") => rewritten::<AppendEntriesRequest<Types>>,
            (APPEND, "response") => rewritten::<Raft<AppendEntriesResponse<u64>>>,
            (VOTE, "request") => rewritten::<VoteRequest<u64>>,
            (VOTE, "response") => rewritten::<Raft<VoteResponse<u64>>>,
            (SNAPSHOT, "request") => rewritten::<SnapshotRequest>,
            (SNAPSHOT, "response") => rewritten::<Result<Vote<u64>, String>>,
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
