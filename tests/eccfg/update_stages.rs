//! Stops eccfg at a given stage of an update, recognized by its changes to the files around the working copy.

use std::fs;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::process::{Child, Command, Output, Stdio};
use std::time::Instant;

use inotify::{EventMask, Inotify, WatchMask};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::Signal::{SIGCONT, SIGSTOP};
use nix::sys::signal::kill;
use nix::unistd::Pid;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{TIMEOUT, scaled};

/// The file whose swap is detected in a single-file update.
pub const ONE: &str = "one.conf";

/// How many times to try to stop a process in time: on a busy machine the signal is usually late.
pub const ATTEMPTS: usize = 100;

/// A stage of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateStage {
    /// The old tree has been scanned, and the new tree or file is being written.
    Building,
    /// The new tree or file is complete but has not been swapped in yet.
    BeforeExchange,
    /// The swap is done, but concurrent edits have not been carried over yet.
    AfterExchange,
    /// Everything is done except the removal of the old tree.
    Cleanup,
}

impl UpdateStage {
    pub const ALL: [Self; 4] =
        [Self::Building, Self::BeforeExchange, Self::AfterExchange, Self::Cleanup];

    fn is_signaled_by(self, mask: EventMask, name: &str) -> bool {
        match self {
            Self::Building => mask.contains(EventMask::CREATE) && name == ".conf.new",
            Self::BeforeExchange => mask.contains(EventMask::MOVED_TO) && name == "pending",
            Self::AfterExchange => {
                mask.contains(EventMask::MOVED_TO) && ["conf", ONE].contains(&name)
            }
            Self::Cleanup => mask.contains(EventMask::DELETE) && name == "pending",
        }
    }
}

/// Runs eccfg without the `timeout` wrapper, so that signals reach it directly.
pub fn without_timeout(machine: &Machine, arguments: &[&str]) -> Command {
    let with_timeout = machine.eccfg(arguments);
    let mut command = Command::new(ECCFG);
    for (name, value) in with_timeout.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.args(with_timeout.get_args().skip(2));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The steps at which to kill a pull, as arguments of [`WatchedProcess::wait_for_changes`]. A pull has dozens, and each
/// takes a push and three pulls, so a quick run tries every fourth.
pub fn steps_to_kill_at() -> impl Iterator<Item = usize> {
    (1..).step_by(scaled(4, 1))
}

/// A running eccfg whose file changes are being watched.
pub struct WatchedProcess {
    pub child: Child,
    events: Inotify,
}

impl WatchedProcess {
    pub fn begin(machine: &Machine, arguments: &[&str]) -> Self {
        Self::begin_with(machine, arguments, &[])
    }

    /// The same with these environment variables.
    pub fn begin_with(
        machine: &Machine,
        arguments: &[&str],
        variables: &[(&str, &String)],
    ) -> Self {
        let events = Inotify::init().unwrap();
        let mask =
            WatchMask::CREATE | WatchMask::CLOSE_WRITE | WatchMask::MOVED_TO | WatchMask::DELETE;
        for directory in ["", ".eccfg/conf", "conf/default"] {
            events.watches().add(machine.etc(directory), mask).unwrap();
        }
        let mut command = without_timeout(machine, arguments);
        Self { child: command.envs(variables.iter().copied()).spawn().unwrap(), events }
    }

    /// Waits for this stage. Returns false if the process exits first.
    pub fn wait_for(&mut self, stage: UpdateStage) -> bool {
        self.wait_until(&format!("{stage:?}"), |mask, name| stage.is_signaled_by(mask, name))
    }

    /// Waits for this many file changes. Returns false if the process exits first.
    pub fn wait_for_changes(&mut self, mut count: usize) -> bool {
        self.wait_until("another change", |_, _| {
            count -= 1;
            count == 0
        })
    }

    fn wait_until(
        &mut self,
        what: &str,
        mut is_reached: impl FnMut(EventMask, &str) -> bool,
    ) -> bool {
        let deadline = Instant::now() + TIMEOUT;
        let mut buffer = [0; 4096];
        loop {
            let has_exited = self.child.try_wait().unwrap().is_some();
            let found = match self.events.read_events(&mut buffer) {
                Ok(mut all) => all.any(|event| {
                    let name = event.name.and_then(|name| name.to_str()).unwrap_or_default();
                    is_reached(event.mask, name)
                }),
                Err(_) => false,
            };
            if found || has_exited {
                return found;
            }
            assert!(Instant::now() < deadline, "timed out waiting for {what}");
            // An event ends the wait immediately. The timeout, in milliseconds, is for noticing an exit.
            let _ = poll(&mut [PollFd::new(self.events.as_fd(), PollFlags::POLLIN)], 10_u8);
        }
    }
}

/// An eccfg that was stopped with SIGSTOP. It is killed when this is dropped.
pub struct StoppedProcess {
    child: Child,
}

impl StoppedProcess {
    /// Starts a command and stops it at a stage. `None` if it never reached the stage, or had already passed it.
    pub fn at(machine: &Machine, arguments: &[&str], stage: UpdateStage) -> Option<Self> {
        let before = inodes(machine);
        let mut watched = WatchedProcess::begin(machine, arguments);
        if !watched.wait_for(stage) {
            return None;
        }
        // The process may have exited before the test noticed that it had reached the stage.
        kill(pid(&watched.child), SIGSTOP).ok()?;
        wait_until_stopped(&watched.child);
        let this = Self { child: watched.child };
        this.is_still_at(machine, stage, before).then_some(this)
    }

    fn is_still_at(&self, machine: &Machine, stage: UpdateStage, before: [u64; 2]) -> bool {
        let is_exchanged = inodes(machine) != before;
        let pending = machine.etc(".eccfg/conf/pending").exists();
        let other_tree = machine.etc(".conf.new").exists();
        match stage {
            UpdateStage::Building => !is_exchanged && !pending && other_tree,
            UpdateStage::BeforeExchange => !is_exchanged && pending,
            UpdateStage::AfterExchange => is_exchanged && pending,
            UpdateStage::Cleanup => is_exchanged && !pending && other_tree,
        }
    }

    /// Lets the process run to completion.
    pub fn resume(mut self) -> Output {
        kill(pid(&self.child), SIGCONT).unwrap();
        let out = self.child.stdout.take().unwrap();
        let err = self.child.stderr.take().unwrap();
        let stdout = read_all(out);
        let stderr = read_all(err);
        Output { status: self.child.wait().unwrap(), stdout, stderr }
    }
}

impl Drop for StoppedProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_all(mut stream: impl std::io::Read) -> Vec<u8> {
    let mut all = Vec::new();
    stream.read_to_end(&mut all).unwrap();
    all
}

/// The inodes of the tree and of the file [`ONE`], which show what was exchanged.
pub fn inodes(machine: &Machine) -> [u64; 2] {
    let file = machine.conf.join("default").join(ONE);
    [&machine.conf, &file].map(|path| fs::metadata(path).map_or(0, |metadata| metadata.ino()))
}

fn pid(child: &Child) -> Pid {
    Pid::from_raw(child.id().cast_signed())
}

fn wait_until_stopped(child: &Child) {
    let stat = format!("/proc/{}/stat", child.id());
    crate::fixture::eventually("the process is stopped", || {
        let text = fs::read_to_string(&stat).unwrap_or_default();
        let state = text.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
        matches!(state, None | Some('T' | 'Z'))
    });
}
