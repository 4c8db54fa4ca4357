//! Converts object ids between libgit2 and the wire protocol.

use ecconfigd_git::protocol::Id;
use git2::Oid;

pub(super) fn to_id(oid: Oid) -> Id {
    let bytes = oid.as_bytes().try_into().expect("ids of SHA-1 repositories have 20 bytes");
    Id::from_bytes(bytes)
}

pub(super) fn to_oid(id: Id) -> Oid {
    Oid::from_bytes(id.as_bytes()).expect("20 bytes are an id")
}
