//! Server selection and connection errors.

use std::net::TcpListener;
use std::time::Duration;

use ecconfigd_base::skip::skip_test;
use ecconfigd_client::{Error, Remote};
use ecconfigd_momentum::Address;

use crate::fake_server::{FakeServer, json, listen};
use crate::fixture::node::{Node, address};
use crate::fixture::{Options, Server, reserve_port};

/// Connects to these servers and returns the expected error.
#[track_caller]
fn fails(node: &Node, addresses: &[&str]) -> Error {
    let addresses: Vec<Address> = addresses.iter().map(|text| text.parse().unwrap()).collect();
    Remote::connect(&addresses, node.trust.client_config().unwrap()).err().unwrap()
}

fn closed_port() -> String {
    format!("127.0.0.1:{}", reserve_port())
}

#[test]
fn first_reachable_and_trusted_server_is_used() {
    let server = Server::start();
    let untrusted = FakeServer::responding_with(json("[]"));
    let node = Node::of(&server);
    let closed = closed_port().parse().unwrap();
    let right = address(&server);
    let addresses = [closed, untrusted.address.clone(), right.clone(), untrusted.address.clone()];
    let remote = Remote::connect(&addresses, node.trust.client_config().unwrap()).unwrap();
    assert_eq!(remote.address(), &right);
    assert_eq!(untrusted.requests(), [""; 0]);
}

#[test]
fn every_address_of_a_host_is_tried() {
    let server = Server::start();
    let node = Node::of(&server);
    // The name may resolve to an IPv6 address first, where nothing is listening.
    let localhost = format!("localhost:{}", server.address.port()).parse().unwrap();
    assert_eq!(
        Remote::connect(&[localhost], node.trust.client_config().unwrap()).unwrap().address().host,
        "localhost"
    );
}

#[test]
fn localhost_covers_ipv4_and_ipv6() {
    let Ok(probe) = TcpListener::bind("[::1]:0") else {
        return skip_test("IPv6 is unavailable");
    };
    drop(probe);
    for listen in ["127.0.0.1:0", "[::1]:0"] {
        let arguments = vec!["--listen".into(), listen.into()];
        let server = Server::with(Options { arguments, ..Options::default() });
        let localhost = format!("localhost:{}", server.address.port()).parse().unwrap();
        let trust = Node::of(&server).trust.client_config().unwrap();
        Remote::connect(&[localhost], trust).unwrap();
    }
}

#[test]
fn each_servers_failure_is_reported() {
    let node = Node::new();
    let closed = closed_port();
    let error = fails(&node, &[&closed]);
    assert_eq!(error.to_string(), format!("cannot connect to {closed}: connection refused"));
    let error = fails(&node, &["no-such-host.invalid"]);
    assert!(error.to_string().contains("cannot resolve host no-such-host.invalid"), "{error}");
    let error = fails(&node, &["no-such-host.invalid", &closed]).to_string();
    let lines: Vec<&str> = error.lines().collect();
    assert_eq!(lines[0], "cannot connect to any configuration server");
    assert!(
        lines[1].contains("cannot resolve") && lines[2].contains("connection refused"),
        "{error}"
    );
    let error = fails(&node, &[]);
    assert!(error.to_string().contains("check repo= in cluster.boot"), "{error}");
}

#[test]
fn trust_error_takes_precedence_over_connection_errors() {
    let fake = FakeServer::responding_with("");
    let error = fails(&Node::new(), &[&fake.address.to_string(), &closed_port()]);
    assert!(matches!(&error, Error::Certificate(_)), "{error}");
    assert!(error.to_string().contains("is not trusted yet"), "{error}");
    assert!(error.to_string().contains(&fake.certificate.to_string()), "{error}");
}

#[test]
fn restarting_server_is_retried() {
    let node = Node::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let free = listener.local_addr().unwrap();
    drop(listener);
    let address: Address = free.to_string().parse().unwrap();
    let restarted = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(300));
        let listener = TcpListener::bind(free).unwrap();
        // This server does not speak TLS: the error shows that it was reached.
        use std::io::Write;
        while let Ok((mut socket, _)) = listener.accept() {
            let _ = socket.write_all(b"220 mail.example.com ESMTP\r\n");
        }
    });
    let error = fails(&node, &[&address.to_string()]);
    assert!(error.to_string().contains("does not speak TLS"), "{error}");
    drop(restarted);
}

#[test]
fn other_services_on_the_port_are_reported() {
    use std::io::Write;
    let node = Node::new();
    let mail = listen(|_, mut socket| {
        let _ = socket.write_all(b"220 mail.example.com ESMTP\r\n");
    });
    let error = fails(&node, &[&mail.to_string()]);
    assert!(error.to_string().contains("does not speak TLS"), "{error}");
    let closing = listen(|_, _| {});
    let error = fails(&node, &[&closing.to_string()]);
    assert!(
        error.to_string().contains("closed the connection during the TLS handshake"),
        "{error}"
    );
}

#[test]
fn silent_server_times_out() {
    let node = Node::new();
    let mut sockets = Vec::new();
    let silent = listen(move |_, socket| sockets.push(socket));
    let error = fails(&node, &[&silent.to_string()]);
    assert!(error.to_string().contains("timed out after 5 seconds"), "{error}");
}
