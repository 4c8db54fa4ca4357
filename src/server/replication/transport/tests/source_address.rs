//! A member starts its log, and may win an election, before it knows the port on which it listens.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use crate::membership::Addresses;
use crate::raft::MemberInfo;
use crate::tests::server::{LogServer, tls};
use crate::transport::link::PeerLink;
use crate::transport::wire::STATUS;

#[test]
fn port_is_learned_from_a_later_request_on_the_same_connection() {
    let root = tempfile::tempdir().unwrap();
    let server = LogServer::start(root.path(), "m0");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    server.serve_members(listener);

    // The server's own key is that of a member.
    let local = &server.log.member;
    let member = MemberInfo { name: "m0".into(), address, key: local.key.clone() };
    let port = Arc::new(AtomicU16::new(0));
    let link = PeerLink::new(member.clone(), Addresses::new(port.clone()).into(), tls(root.path()));
    for advertised in [0, 2027] {
        port.store(advertised, Ordering::Relaxed);
        server.runtime.block_on(link.call(STATUS, b"0".into(), Duration::from_secs(60))).unwrap();
    }
    assert_eq!(local.machine.peers.addresses.of(&member), [&member.address, "127.0.0.1:2027"]);
}
