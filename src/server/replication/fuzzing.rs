//! This crate's fuzz target: see `src/fuzzing.rs`.

use ecconfigd_state::Authority;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::host::HostRequest;
use super::raft::{MemberInfo, Types};
use super::transport::wire::{
    ANNOUNCE, APPEND, AppendResponse, FORWARD, HOST, LOG_POSITION, LogPosition, MissingObjects,
    OBJECTS, PRE_VOTE, PROPOSE, PeerStatus, Propose, Proposed, READ, ReadIndex, SNAPSHOT, STATUS,
    SUCCESSOR, SnapshotRequest, VOTE,
};

/// Parses a message between members: the request path on the first line, then the JSON of a request or response.
pub fn member_message(data: &[u8]) {
    let Some(end) = data.iter().position(|&byte| byte == b'\n') else { return };
    let path = &data[..end];
    let json = &data[end + 1..];
    match std::str::from_utf8(path).unwrap_or_default() {
        APPEND => {
            check_round_trip::<AppendEntriesRequest<Types>>(json);
            check_round_trip::<AppendResponse>(json);
        }
        SUCCESSOR => check_round_trip::<TransferLeaderRequest<Types>>(json),
        PRE_VOTE | VOTE => {
            check_round_trip::<VoteRequest<Types>>(json);
            check_round_trip::<VoteResponse<Types>>(json);
        }
        SNAPSHOT => check_round_trip::<SnapshotRequest>(json),
        PROPOSE => {
            check_round_trip::<Propose>(json);
            check_round_trip::<Proposed>(json);
        }
        FORWARD => check_round_trip::<Propose>(json),
        OBJECTS => check_round_trip::<MissingObjects>(json),
        LOG_POSITION => check_round_trip::<LogPosition>(json),
        STATUS => check_round_trip::<PeerStatus>(json),
        READ => check_round_trip::<ReadIndex>(json),
        HOST => check_round_trip::<(Authority, HostRequest)>(json),
        ANNOUNCE => {
            check_round_trip::<u64>(json);
            check_round_trip::<Vec<MemberInfo>>(json);
        }
        _ => {}
    }
}

/// Checks that a parsed value survives a round trip, because members forward the messages that they parse.
fn check_round_trip<T: Serialize + DeserializeOwned>(json: &[u8]) {
    let Ok(value) = serde_json::from_slice::<T>(json) else { return };
    let written = serde_json::to_vec(&value).expect("a parsed value serializes");
    let again: T = serde_json::from_slice(&written).expect("a serialized value parses");
    assert_eq!(serde_json::to_vec(&again).ok(), Some(written));
}
