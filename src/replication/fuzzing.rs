//! This crate's fuzz target: see [`crate::fuzzing`].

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
    let address = &data[..end];
    let json = &data[end + 1..];
    match std::str::from_utf8(address).unwrap_or_default() {
        APPEND => {
            read::<AppendEntriesRequest<Types>>(json);
            read::<AppendResponse>(json);
        }
        SUCCESSOR => read::<TransferLeaderRequest<Types>>(json),
        PRE_VOTE | VOTE => {
            read::<VoteRequest<Types>>(json);
            read::<VoteResponse<Types>>(json);
        }
        SNAPSHOT => read::<SnapshotRequest>(json),
        PROPOSE => {
            read::<Propose>(json);
            read::<Proposed>(json);
        }
        FORWARD => read::<Propose>(json),
        OBJECTS => read::<MissingObjects>(json),
        LOG_POSITION => read::<LogPosition>(json),
        STATUS => read::<PeerStatus>(json),
        READ => read::<ReadIndex>(json),
        HOST => read::<(Authority, HostRequest)>(json),
        ANNOUNCE => {
            read::<u64>(json);
            read::<Vec<MemberInfo>>(json);
        }
        _ => {}
    }
}

/// Checks that a parsed value survives a round trip, because members forward the messages that they parse.
fn read<T: Serialize + DeserializeOwned>(json: &[u8]) {
    let Ok(value) = serde_json::from_slice::<T>(json) else { return };
    let written = serde_json::to_vec(&value).expect("a parsed value serializes");
    let again: T = serde_json::from_slice(&written).expect("a serialized value parses");
    assert_eq!(serde_json::to_vec(&again).ok(), Some(written));
}
