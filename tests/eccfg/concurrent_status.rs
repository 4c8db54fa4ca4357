//! `eccfg status` takes no lock, so an update can replace the files that it is reading.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use ecconfigd_base::skip::skip_test;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, eventually, succeeds};

#[test]
fn update_during_status_is_not_listed_as_a_local_change() {
    if !Command::new("strace").arg("true").output().is_ok_and(|output| output.status.success()) {
        return skip_test("strace is not available");
    }
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let machine = Machine::of(&server);
    machine.write("mine", "mine\n");
    // A new file is swapped with the whole tree, and a modified one by itself.
    for content in ["new", "modified"] {
        clone.push_file("default/notes.txt", content);
        let trace = machine.root.join(format!("trace-{content}"));
        // It has opened the working copy by the time it first lists a directory.
        let mut strace = Command::new("strace");
        strace.args(["-e", "inject=getdents64:signal=STOP:when=1", "-o"]).arg(&trace);
        strace.args([ECCFG, "--root"]).arg(&machine.root).arg("status");
        let status = strace.process_group(0).stdout(Stdio::piped()).spawn().unwrap();
        eventually("eccfg status is suspended", || {
            fs::read_to_string(&trace).is_ok_and(|calls| calls.contains("stopped by SIGSTOP"))
        });

        let pulled = machine.run("pull");
        killpg(Pid::from_raw(status.id() as i32), Signal::SIGCONT).unwrap();

        succeeds(pulled);
        assert_eq!(succeeds(status.wait_with_output().unwrap()), "?    mine\n", "{content}");
    }
}
