//! Host failures: late mounts, a stalled log, thread limits and repeated crashes.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use ecconfigd_base::skip::skip_test;
use nix::sys::stat::Mode;
use nix::unistd::{geteuid, mkfifo};

use crate::fixture::{
    BINARY, Options, Raw, Server, TIMEOUT, authorization, private_mounts, scratch_dir, text,
};

const EX_OSERR: i32 = 71;
const EX_TEMPFAIL: i32 = 75;

/// Runs a server that is expected to fail.
fn start_on(root: &Path) -> Output {
    let mut command = Command::new("timeout");
    command.args(["60", BINARY, "--listen", "127.0.0.1:0", "--root"]).arg(root).output().unwrap()
}

#[test]
fn nothing_is_created_below_a_mount_point_that_is_not_mounted_yet() {
    if !Path::new("/etc/fstab").exists() {
        return skip_test("this host has no /etc/fstab");
    }
    let Some(unshare) = private_mounts() else { return };
    let dir = scratch_dir();
    let root = dir.path().join("root");
    let fstab = dir.path().join("fstab");
    let state = root.join("var/ecconfigd");
    let etc = root.join("opt/msys/ecelerity/etc");
    [&state, &etc].iter().for_each(|dir| fs::create_dir_all(dir).unwrap());
    let run = |point: &Path, mount: &str, program: &str, arguments: &[&str]| {
        fs::write(&fstab, format!("/dev/late {} xfs nofail 0 0\n", point.display())).unwrap();
        let script = format!("mount --bind \"$0\" /etc/fstab && {mount} && exec timeout 60 \"$@\"");
        let mut command = Command::new(&unshare[0]);
        command.args(&unshare[1..]).args(["sh", "-c", &script]).arg(&fstab).env("POINT", point);
        command.args([program, "--root"]).arg(&root).args(arguments).output().unwrap()
    };
    let eccfg = env!("CARGO_BIN_EXE_eccfg");
    for (point, program, arguments, code) in [
        (&state, BINARY, &["--listen", "127.0.0.1:0"][..], EX_TEMPFAIL),
        (&root.join("var"), BINARY, &["passwd", "admin"], EX_TEMPFAIL),
        (&etc, eccfg, &["bootstrap"], 1),
    ] {
        // The second case imitates the service's sandbox.
        for mount in ["true", "mount --bind $POINT $POINT"] {
            let output = run(point, mount, program, arguments);
            assert_eq!(output.status.code(), Some(code), "{}", text(&output));
            assert!(text(&output).contains(&format!("{} is not mounted", point.display())));
        }
    }
    assert_eq!([&state, &etc].map(|dir| fs::read_dir(dir).unwrap().count()), [0, 0]);
    let output = run(&state, "mount -t tmpfs none $POINT", BINARY, &["users"]);
    assert!(!text(&output).contains("not mounted"), "{}", text(&output));
}

#[test]
fn server_exits_and_creates_no_new_data_when_its_directory_is_replaced() {
    let mut server = Server::start();
    fs::create_dir_all(server.root.join("run/ecconfigd")).unwrap();
    let state = server.root.join("var/ecconfigd");
    let away = server.root.join("var/away");
    fs::rename(&state, &away).unwrap();
    fs::create_dir(&state).unwrap();
    server.wait_for_log("was moved, unmounted or covered by a mount");
    assert_eq!(server.wait().code(), Some(EX_TEMPFAIL));

    let output = start_on(&server.root);
    assert_eq!(output.status.code(), Some(EX_TEMPFAIL), "{}", text(&output));
    assert!(text(&output).contains("has had a site"), "{}", text(&output));
    assert_eq!(fs::read_dir(&state).unwrap().count(), 0);

    fs::remove_dir_all(&state).unwrap();
    fs::rename(&away, &state).unwrap();
    assert_eq!(server.start_again(Options::default()).revision("default"), 1);
}

#[test]
fn stalled_log_does_not_block_requests_and_drops_are_reported() {
    let dir = scratch_dir();
    let fifo = dir.path().join("fifo");
    mkfifo(&fifo, Mode::S_IRWXU).unwrap();
    // Opened for writing too, so that this does not wait for the server.
    let log = fs::File::options().read(true).write(true).open(&fifo).unwrap();
    let wrapper = ["sh", "-c", "exec \"$@\" 2>\"$0\"", fifo.to_str().unwrap()];
    let wrapper = wrapper.map(String::from).to_vec();
    let server = Server::with(Options { wrapper, level: Some(6), ..Options::default() });
    let mut client = Raw::connect(&server);
    let login = authorization(&server, "admin");
    let mut get = |path: &str| {
        client.send(format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n{login}\r\n"));
        let reply = client.reply().unwrap();
        assert_eq!(reply.status, 200);
        reply.text()
    };
    (0..4000).for_each(|_| drop(get("/config/")));
    let metrics = get("/metrics");
    let dropped =
        metrics.lines().find_map(|line| line.strip_prefix("ecconfigd_log_messages_dropped_total "));
    assert!(dropped.unwrap().parse::<u64>().unwrap() > 0);

    let (found, report) = std::sync::mpsc::channel();
    let mut lines = BufReader::new(log).lines().map(Result::unwrap);
    std::thread::spawn(move || found.send(lines.find(|line| line.contains(" WARN dropped "))));
    assert!(report.recv_timeout(TIMEOUT).unwrap().unwrap().contains("log messages because"));
}

#[test]
fn thread_limit_causes_an_error_instead_of_a_panic() {
    // The limit does not apply to root, and counts all processes of a user.
    const UNUSED_USER: &str = "64871";
    let dir = scratch_dir();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
    let limits = if geteuid().is_root() {
        1..=10
    } else {
        skip_test("higher limits need root, to become a user without other processes");
        1..=1
    };
    for limit in limits {
        let mut command = Command::new("timeout");
        command.arg("60");
        if geteuid().is_root() {
            command.args([
                "setpriv",
                "--reuid",
                UNUSED_USER,
                "--regid",
                UNUSED_USER,
                "--clear-groups",
            ]);
        }
        // Run it through a descriptor, because that user may not have access to the build directory.
        command.args(["prlimit", &format!("--nproc={limit}"), "/proc/self/fd/0"]);
        command.stdin(fs::File::open(BINARY).unwrap()).args(["--listen", "127.0.0.1:0", "--root"]);
        let output = command.arg(dir.path()).output().unwrap();
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(EX_OSERR), "{limit}: {printed}");
        assert!(printed.contains("thread") || printed.contains("cannot watch"), "{printed}");
    }
}

#[test]
fn repeated_crashes_delay_the_start_until_a_clean_stop() {
    const WAITING: &str = "waiting 2 s before starting, because the last 3 runs failed";
    let mut server = Server::start();
    fs::create_dir_all(server.root.join("run/ecconfigd")).unwrap();
    for _ in 0..4 {
        assert!(!server.log().contains(WAITING));
        server = server.start_again(Options::default());
    }
    assert!(server.log().contains(WAITING), "{}", server.log());
    assert_eq!(server.restart().log().matches("before starting").count(), 1);
}

#[test]
fn configuration_error_closes_pending_connections_on_the_passed_socket() {
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = TcpStream::connect(socket.local_addr().unwrap()).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "LISTEN_PID=$$ LISTEN_FDS=1 exec \"$0\" --no-such-option 3<&0", BINARY]);
    let output = command.stdin(OwnedFd::from(socket.try_clone().unwrap())).output().unwrap();
    assert_eq!(output.status.code(), Some(64), "{}", text(&output));
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
}

#[test]
fn initial_passwords_are_read_from_the_credential_store_without_systemd() {
    let prepare: Option<fn(&Path)> = Some(|root| {
        fs::create_dir_all(root.join("etc/credstore")).unwrap();
        fs::write(root.join("etc/credstore/admin-password"), "chosen in advance\n").unwrap();
    });
    let server = Server::with(Options { prepare, ..Options::default() });
    let curl = server.curl_anonymous("/config/").args(["--user", "admin:chosen in advance"]);
    assert_eq!(curl.send().status, 200);
}
