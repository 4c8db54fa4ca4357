//! Socket activation.

use std::fs::File;
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tempfile::tempdir;

use crate::fixture::{BINARY, Curl, Options, Server, text};

/// Standard input and output become descriptors 3 and 4, where systemd passes sockets.
const PASS_SOCKETS: [&str; 4] =
    ["sh", "-c", "export LISTEN_PID=$$; exec \"$@\" 3<&0 4<&1 </dev/null >&2", "sh"];

#[test]
fn passed_socket_is_served() {
    let socket = listener();
    let server = Server::with(passing(&[&socket], "config"));
    assert_eq!(server.address, socket.local_addr().unwrap());
    assert_eq!(server.curl("/config/").send().status, 200);
}

#[test]
fn several_sockets_are_all_served() {
    let one = listener();
    let other = listener();
    let server = Server::with(passing(&[&one, &other], "public:local"));
    let addresses = [one, other].map(|socket| socket.local_addr().unwrap());
    let [first, second] = addresses.map(|address| address.to_string());
    assert!(server.log().contains(&format!("listening on {first}, {second};")));
    for address in addresses {
        let reply = Curl::new(&server.certificate(), &format!("https://{address}/livez")).send();
        assert_eq!(reply.status, 200, "{reply:?}");
    }
}

#[test]
fn listen_is_ignored_with_a_warning_when_sockets_are_passed() {
    // The address is in use, so the server starts only if it ignores the option.
    let socket = listener();
    let other = listener();
    let address = other.local_addr().unwrap();
    let mut options = passing(&[&socket], "config");
    options.arguments = vec!["--listen".into(), address.to_string()];
    let server = Server::with(options);
    let log = server.log();
    let warning = log.lines().rfind(|line| line.contains(" WARN ")).unwrap();
    assert!(warning.contains(&format!("--listen {address} is ignored")), "{warning}");
    assert!(warning.contains("config"), "{warning}");
}

#[test]
fn sockets_meant_for_another_process_are_ignored() {
    let socket = listener();
    let environment = vec![("LISTEN_PID".into(), "1".into()), ("LISTEN_FDS".into(), "1".into())];
    let server = Server::with(Options { environment, ..Options::default() });
    assert_ne!(server.address, socket.local_addr().unwrap());
    assert_eq!(server.curl("/livez").send().status, 200);
}

#[test]
fn descriptor_that_is_not_a_tcp_listener_is_reported_by_number() {
    let dir = tempdir().unwrap();
    let tcp = listener();
    let connected = TcpStream::connect(tcp.local_addr().unwrap()).unwrap();
    for (what, descriptor) in [
        ("a file", OwnedFd::from(File::open("/dev/null").unwrap())),
        ("a connection", connected.into()),
        ("a datagram socket", UdpSocket::bind("127.0.0.1:0").unwrap().into()),
        ("a Unix socket", UnixListener::bind(dir.path().join("socket")).unwrap().into()),
    ] {
        let output = Command::new("timeout")
            .arg("60")
            .args(PASS_SOCKETS)
            .args([BINARY, "--root"])
            .arg(dir.path())
            .env("LISTEN_FDS", "2")
            .stdin(duplicate(&tcp))
            .stdout(Stdio::from(descriptor))
            .output()
            .unwrap();
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(78), "{what}: {printed}");
        assert!(
            printed.contains("descriptor 4") && printed.contains("ecconfigd.socket"),
            "{what}: {printed}"
        );
    }
    assert!(!dir.path().join("var").exists(), "files were created before the error");
}

#[test]
fn passed_socket_loses_no_connections_across_restarts() {
    const RESTARTS: usize = 4;
    let socket = listener();
    let mut server = Server::with(passing(&[&socket], "config"));
    let address = socket.local_addr().unwrap();
    let certificate = server.certificate();
    let ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let spawn_client = |_| {
            let certificate = &certificate;
            let ended = &ended;
            scope.spawn(move || request_until(ended, certificate, address))
        };
        let clients = [0, 1, 2, 3].map(spawn_client);
        for _ in 0..RESTARTS {
            assert!(server.stop().success(), "{}", server.log());
            server = server.start_again(passing(&[&socket], "config"));
        }
        ended.store(true, Ordering::Relaxed);
        let served: usize = clients.into_iter().map(|client| client.join().unwrap()).sum();
        assert!(served > RESTARTS, "only {served} requests were served");
    });
}

#[test]
fn all_sockets_share_the_connection_slots() {
    const SLOTS: usize = 16;
    let sockets = [listener(), listener()];
    let mut options = passing(&[&sockets[0], &sockets[1]], "public:local");
    // The descriptors that the server reserves for other uses, and the minimum for connections.
    let limit = format!("ulimit -n {} && exec \"$@\"", 256 + SLOTS);
    options.wrapper.splice(0..0, ["sh", "-c", &limit, "sh"].map(String::from));
    let server = Server::with(options);
    let addresses = sockets.map(|socket| socket.local_addr().unwrap());
    let connect = |_| addresses.map(|address| TcpStream::connect(address).unwrap());
    let connections: Vec<_> = (0..SLOTS * 3 / 4).map(connect).collect();
    server.wait_for_log("connection limit reached");
    drop(connections);
    for address in addresses {
        let reply = Curl::new(&server.certificate(), &format!("https://{address}/livez")).send();
        assert_eq!(reply.status, 200, "{reply:?}");
    }
}

/// Sends requests, each on a new connection, until `ended` is set. All must succeed.
fn request_until(ended: &AtomicBool, certificate: &Path, address: SocketAddr) -> usize {
    let mut served = 0;
    while !ended.load(Ordering::Relaxed) {
        let curl = Curl::new(certificate, &format!("https://{address}/livez"));
        let reply = curl.send();
        assert_eq!(reply.status, 200, "after {served} responses: {reply:?}");
        served += 1;
    }
    served
}

fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

fn duplicate(socket: &TcpListener) -> Stdio {
    socket.as_fd().try_clone_to_owned().unwrap().into()
}

/// Options that pass one or two sockets to the server.
fn passing(sockets: &[&TcpListener], names: &str) -> Options {
    let environment = [("LISTEN_FDS", sockets.len().to_string()), ("LISTEN_FDNAMES", names.into())];
    Options {
        wrapper: PASS_SOCKETS.map(String::from).to_vec(),
        environment: environment.map(|(name, value)| (name.to_owned(), value)).to_vec(),
        stdin: Some(duplicate(sockets[0])),
        stdout: sockets.get(1).map(|socket| duplicate(socket)),
        ..Options::default()
    }
}
