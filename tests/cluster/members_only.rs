//! Only members may use the member protocol.

use std::io::Read;
use std::net::TcpStream;
use std::sync::Arc;

use ecconfigd_tls::{MEMBER_PROTOCOL, trust_any_for_inspection};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};

use crate::fixture::machines::Machines;

#[test]
fn client_without_a_certificate_is_rejected() {
    let machines = Machines::cluster(2);
    let mut config = trust_any_for_inspection().unwrap();
    config.alpn_protocols = vec![MEMBER_PROTOCOL.to_vec()];
    let stream = TcpStream::connect(machines.all[0].running().address).unwrap();
    let name = ServerName::try_from("member").unwrap();
    let connection = ClientConnection::new(Arc::new(config), name).unwrap();
    let response = StreamOwned::new(connection, stream).read(&mut [0; 16]);
    assert!(response.unwrap_err().to_string().contains("CertificateRequired"));
}

#[test]
fn password_gives_no_access_to_member_requests() {
    let machines = Machines::cluster(2);
    for path in [
        "/v1/append",
        "/v1/vote",
        "/v1/propose",
        "/packs/0",
        "/objects",
        "/v1/announce",
        "/v1/successor/1",
    ] {
        assert_eq!(machines.curl(0, path).json("POST", "{}").status, 404, "{path}");
    }
}

#[test]
fn only_an_administrator_can_admit_servers() {
    let machines = Machines::standalone(1);
    let server = machines.all[0].running();
    let body = r#"{"name":"m1","key":"sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}"#;
    assert_eq!(server.curl_as("ecuser", "/members").json("POST", body).status, 403);
    let bad = r#"{"name":"m1","key":"none"}"#;
    assert_eq!(machines.curl(0, "/members").json("POST", bad).status, 400);
}
