//! Graceful shutdown: requests in flight complete, and new connections are refused.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_http::limits::DRAIN_TIMEOUT;
use nix::sys::signal::Signal;

use crate::fixture::{
    ANONYMOUS_DRAIN_TIMEOUT, Curl, Options, Raw, Server, TIMEOUT, authorization, eventually,
    scratch_dir, succeeds,
};

/// Larger than the kernel's socket buffers.
const LARGE: usize = 16 << 20;
/// Longer than a stopping member waits for its peers. That timeout must not apply to a standalone server.
const SLOW_CLIENT: Duration = Duration::from_secs(4);

#[test]
fn sigterm_and_sigint_exit_successfully() {
    for (signal, name) in [(Signal::SIGTERM, "SIGTERM"), (Signal::SIGINT, "SIGINT")] {
        let mut server = Server::start();
        server.signal(signal);
        assert!(server.wait().success());
        assert!(server.next_notification(TIMEOUT).unwrap().contains("STOPPING=1"));
        assert!(server.log().contains(&format!("received {name}, stopping")));
        assert!(server.log().lines().last().unwrap().contains("stopped"));
    }
}

#[test]
fn server_can_restart_immediately_on_the_same_address() {
    // No other test uses this address, so none can take the port in between.
    let listen = |address: &str| Options {
        arguments: vec!["--listen".into(), address.into()],
        ..Options::default()
    };
    let mut server = Server::with(listen("127.0.27.1:0"));
    for _ in 0..3 {
        // The certificate is not valid for this address.
        assert_eq!(server.curl("/livez").args(["--insecure"]).send().status, 200);
        let address = server.address;
        assert!(server.stop().success());
        server = server.start_again(listen(&address.to_string()));
        assert_eq!(server.address, address);
    }
}

#[test]
fn download_in_progress_completes() {
    let mut server = Server::start();
    let content = random(LARGE);
    server.git().clone_of("default").push_file("large", &content);
    let certificate = server.certificate();
    let password = server.password("admin");
    let output = stop_during(&mut server, Side::Server, move |gate| {
        let curl = Curl::new(&certificate, &format!("https://{gate}/config/default/boot/large"));
        curl.args(["--user", &format!("admin:{password}"), "--no-include"]).command()
    });
    assert!(output.status.success() && output.stdout == content, "{:?}", output.status);
}

#[test]
fn clone_in_progress_completes() {
    let mut server = Server::start();
    let commit = server.git().clone_of("default").push_file("large", random(LARGE));
    let dir = scratch_dir();
    let path = dir.path().join("clone");
    let git = server.git();
    let password = server.password("admin");
    let output = stop_during(&mut server, Side::Server, |gate| {
        let url = format!("https://admin:{password}@{gate}/config/default");
        let mut command = git.command(dir.path());
        command.args(["clone", "--quiet", &url]).arg(&path);
        command
    });
    succeeds(output);
    assert_eq!(succeeds(server.git().run_in(&path, &["rev-parse", "HEAD"])).trim(), commit);
}

#[test]
fn push_in_progress_completes_and_is_durable() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("large", random(4 << 20));
    let commit = clone.commit("Large");
    let password = server.password("admin");
    let output = stop_during(&mut server, Side::Client, |gate| {
        let url = format!("https://admin:{password}@{gate}/config/default");
        let mut command = clone.git.command(&clone.path);
        command.args(["push", "--quiet", &url, "boot"]);
        command
    });
    succeeds(output);
    server = server.start_again(Options::default());
    assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
}

#[test]
fn second_signal_aborts_requests_in_flight() {
    let mut server = Server::start();
    let mut upload = begin_upload(&server);
    let start = Instant::now();
    eventually("the server exits", || {
        server.signal(Signal::SIGTERM);
        !server.is_running()
    });
    assert!(server.wait().success());
    assert!(start.elapsed() < DRAIN_TIMEOUT, "{:?}", start.elapsed());
    assert_eq!(upload.rest(), b"");
    assert!(server.log().contains("received a second SIGTERM, aborting requests in flight"));
}

#[test]
fn duplicate_signal_is_ignored() {
    let mut server = Server::start();
    let mut upload = begin_upload(&server);
    server.signal(Signal::SIGTERM);
    server.wait_for("STOPPING=1");
    server.signal(Signal::SIGTERM);
    server.wait_for_log("ignoring a duplicate SIGTERM");
    upload.send("0000");
    assert_eq!(upload.reply().unwrap().status, 200);
    assert!(server.wait().success());
}

/// A push whose last four bytes have not been sent yet.
fn begin_upload(server: &Server) -> Raw {
    let mut raw = Raw::connect(server);
    raw.send(format!(
        "POST /config/default/git-receive-pack HTTP/1.1\r\nHost: x\r\n{}Expect: 100-continue\r\n\
         Content-Type: application/x-git-receive-pack-request\r\nContent-Length: 4\r\n\r\n",
        authorization(server, "admin"),
    ));
    assert_eq!(raw.reply().unwrap().status, 100, "the server did not start reading the body");
    raw
}

#[test]
fn idle_connection_does_not_delay_shutdown() {
    let mut server = Server::start();
    let mut idle = Command::new("openssl")
        .args(["s_client", "-connect", &server.address.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut printed = [0; 1 << 10];
    // openssl prints this when the handshake is complete.
    while !String::from_utf8_lossy(&printed).contains("SSL handshake") {
        assert_ne!(idle.stdout.as_mut().unwrap().read(&mut printed).unwrap(), 0);
    }
    let start = Instant::now();
    assert!(server.stop().success());
    assert!(start.elapsed() < Duration::from_secs(15), "{:?}", start.elapsed());
    idle.kill().unwrap();
    idle.wait().unwrap();
}

#[test]
fn incomplete_handshakes_and_requests_do_not_delay_the_stop() {
    let environment = vec![(ANONYMOUS_DRAIN_TIMEOUT.into(), String::new())];
    let mut server = Server::with(Options { environment, ..Options::default() });
    let mut handshake = TcpStream::connect(server.address).unwrap();
    handshake.write_all(b"\x16\x03\x01").unwrap();
    let mut clients = [(); 3].map(|()| Raw::connect(&server));
    let [head, body, after_long_poll] = &mut clients;
    head.send("GET / HTTP/1.1\r\n");
    body.send("POST /console/login HTTP/1.1\r\nhost: localhost\r\ncontent-length: 99\r\n\r\nname=");
    // After a long poll, hyper gets a new connection that has not seen a request yet.
    let poll = |more: &str| {
        let login = authorization(&server, "admin");
        format!("GET /subclusters?wait=1 HTTP/1.1\r\nhost: localhost\r\n{login}{more}\r\n")
    };
    after_long_poll.send(poll(""));
    let etag = after_long_poll.reply().unwrap().header("etag").unwrap().to_owned();
    after_long_poll.send(poll(&format!("if-none-match: {etag}\r\n")));
    assert_eq!(after_long_poll.reply().unwrap().status, 304);
    after_long_poll.send("GET / HTTP/1.1\r\n");

    let start = Instant::now();
    assert!(server.stop().success());
    // Shorter than any other timeout that could have closed them. tests/system measures the two seconds.
    assert!(start.elapsed() < Duration::from_secs(7), "{:?}", start.elapsed());
}

/// Sends SIGTERM to the server in the middle of this command's transfer, and returns the command's output.
#[track_caller]
fn stop_during(
    server: &mut Server,
    from: Side,
    command: impl FnOnce(SocketAddr) -> Command,
) -> Output {
    let gate = Gate::before(server.address, from);
    let mut command = command(gate.address);
    let client = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    gate.reached.recv().unwrap();
    server.signal(Signal::SIGTERM);
    server.wait_for("STOPPING=1");
    let address = server.address;
    eventually("connections are refused", || TcpStream::connect(address).is_err());
    if from == Side::Client {
        thread::sleep(SLOW_CLIENT);
    }
    assert!(server.is_running());
    drop(gate.open_on_drop);
    let output = client.wait_with_output().unwrap();
    assert!(server.wait().success(), "{}", server.log());
    output
}

/// The side whose bytes are delayed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Client,
    Server,
}

/// A proxy between a client and the server. After an initial amount, it holds back one side's bytes until
/// `open_on_drop` is dropped.
struct Gate {
    address: SocketAddr,
    reached: Receiver<()>,
    open_on_drop: Sender<()>,
}

struct GateState {
    passed: AtomicUsize,
    reached: Sender<()>,
    opened: Mutex<Receiver<()>>,
}

impl Gate {
    fn before(server: SocketAddr, side: Side) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (reached_sender, reached) = channel();
        let (open_on_drop, opened) = channel();
        let gate_state = Arc::new(GateState {
            passed: AtomicUsize::new(0),
            reached: reached_sender,
            opened: Mutex::new(opened),
        });
        thread::spawn(move || {
            for client in listener.incoming() {
                let client = client.unwrap();
                let server = TcpStream::connect(server).unwrap();
                let ways = [
                    (Side::Client, client.try_clone().unwrap(), server.try_clone().unwrap()),
                    (Side::Server, server, client),
                ];
                for (from, source, target) in ways {
                    let gate_state = (from == side).then(|| gate_state.clone());
                    thread::spawn(move || pass(source, target, gate_state));
                }
            }
        });
        Self { address, reached, open_on_drop }
    }
}

fn pass(mut source: TcpStream, mut target: TcpStream, gate_state: Option<Arc<GateState>>) {
    let mut buffer = [0; 16 << 10];
    while let Ok(length @ 1..) = source.read(&mut buffer) {
        if let Some(gate_state) = &gate_state {
            gate_state.count(length);
        }
        if target.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    let _ = target.shutdown(Shutdown::Write);
}

impl GateState {
    /// More bytes than all requests or responses before the delayed one.
    const BEFORE: usize = 1 << 20;

    fn count(&self, length: usize) {
        if self.passed.fetch_add(length, Ordering::Relaxed) + length < Self::BEFORE {
            return;
        }
        let _ = self.reached.send(());
        // Returns once the gate has been opened.
        let _ = self.opened.lock().unwrap().recv();
    }
}

/// Incompressible bytes.
fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).unwrap();
    bytes
}
