//! git's wire protocol, without sockets, repositories or threads. All input is treated as hostile.
//!
//! Most modules implement the server side. `client_request` and `server_response` implement the client side, for eccfg
//! and other members.
//!
//! See `gitprotocol-common(5)`, `gitprotocol-pack(5)`, `gitprotocol-v2(5)` and `gitprotocol-http(5)`.

mod advertisement;
mod client_request;
mod error;
mod fetch;
mod fetch_v0;
mod fetch_v2;
mod id;
mod joint_push;
pub mod limits;
mod ls_refs;
mod member_list;
mod negotiation;
pub mod pkt;
mod push;
mod report;
mod server_response;
mod sideband;

pub use advertisement::{Advertised, Service, Version, advertise, advertise_v2};
pub use client_request::{PUSH_OPTIONS, encode_fetch, encode_ls_refs, encode_push_head};
pub use error::Error;
pub use fetch::{Deepen, FetchRequest, MultiAck};
pub use fetch_v0::{BatchEnd, parse as parse_fetch_v0};
pub use fetch_v2::{V2Command, parse as parse_v2};
pub use id::Id;
pub use joint_push::{JOINT_PUSH_TYPE, encode_joint_head, parse_joint_head};
pub use ls_refs::LsRefs;
pub use member_list::{
    FAILOVER_HEADER, KNOWN_MEMBERS_HEADER, MEMBERS_HEADER, member_list, member_list_tag,
};
pub use negotiation::{Negotiated, ObjectLookup, ShallowUpdate, negotiate_v0, negotiate_v2};
pub use pkt::{Pkt, PktReader};
pub use push::{
    ALLOW, AT, FORCE_INVALID, NOW, PushRequest, RESTORES, RETRY, RefCommand, Reporting,
};
pub use report::{RefResult, report};
pub use server_response::{PushReport, SidebandReader, read_refs};
pub use sideband::{Band, Sideband};

/// The name and version of this program, as sent in the `agent=` capability.
pub const AGENT: &str = concat!("ecconfigd/", env!("CARGO_PKG_VERSION"));
