//! Kills eccfg at arbitrary moments. Readers always see one complete revision with the local edits, nothing is lost,
//! and the next command works.
//!
//! `ECCONFIGD_TEST_ROUNDS` sets how many times a pull is killed at a random moment, and
//! `ECCONFIGD_TEST_SEED` the seed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::fixture::machine::Machine;
use crate::fixture::{Clone, Random, Server, rounds, succeeds, text};
use crate::update_stages::{
    ATTEMPTS, StoppedProcess, UpdateStage, WatchedProcess, inodes, without_timeout,
};

/// Number of files that every large revision changes.
const MARKED: usize = 40;
/// The file that a small revision changes.
const ONE: &str = "default/one.conf";
/// One in this many revisions is small.
const ONE_IN: u64 = 3;
/// The writer creates a new file after this many edits.
const NEW: usize = 100;

#[test]
fn killed_pull_leaves_one_revision_and_all_local_edits() {
    let rounds = rounds(8, 30);
    let mut random = Random::new();
    let site = Site::new();
    let stop = AtomicBool::new(false);
    let reads = AtomicUsize::new(0);
    let mut phases = BTreeMap::new();
    let written = thread::scope(|scope| {
        // The other threads must stop if this one panics.
        let _end = StopOnDrop(&stop);
        scope.spawn(|| read_until(&site.machine.conf, &stop, &reads));
        let writer = scope.spawn(|| write_until(&site.machine, &stop));
        let mut full_time = site.usual_time();
        for round in 0..rounds {
            match round % ONE_IN {
                0 => site.publish_one(),
                _ => site.publish(),
            }
            let before = inodes(&site.machine);
            let mut pull = WatchedProcess::begin(&site.machine, &["pull"]);
            // A pull spends most of its time on the network, before it writes anything.
            if round % 4 > 0 {
                pull.wait_for(UpdateStage::Building);
            }
            let part = if round % 4 > 0 { 0.4 } else { 1.0 };
            // The kill must come at a random moment, so there is no condition to wait for.
            thread::sleep(full_time.mul_f64(random.fraction() * part));
            let is_finished = pull.child.try_wait().unwrap().is_some();
            pull.child.kill().unwrap();
            pull.child.wait().unwrap();
            *phases.entry(phase(&site.machine, before, is_finished)).or_insert(0) += 1;
            let start = Instant::now();
            site.check_next_pull(&format!("round {round}"));
            // Track the pull's duration, which varies with the machine's load.
            full_time = full_time.mul_f64(0.7) + start.elapsed().mul_f64(0.3);
        }
        drop(_end);
        writer.join().unwrap()
    });
    written.check(&site.machine);
    println!("{rounds} kills: {phases:?}; {} trees read; {written:?}", reads.load(Relaxed));
    assert!(reads.load(Relaxed) as u64 > rounds);
}

#[test]
fn next_command_recovers_a_pull_killed_at_any_stage() {
    let site = Site::new();
    for stage in UpdateStage::ALL {
        for next in ["pull", "status", "commit --add-all -m Mine", "revert default/late.conf"] {
            let context = format!("{stage:?}, {next}");
            site.machine.write("default/late.conf", "before\n");
            site.machine.run("commit --add-all -m Before");
            site.kill_at(stage);
            let edited = format!("late {context}\n");
            let tree = if stage == UpdateStage::AfterExchange { ".conf.new" } else { "conf" };
            let late = site.machine.etc(tree).join("default/late.conf");
            replace(&site.machine, &late, &edited);
            let output = site.machine.run(next);
            assert!(output.status.success(), "{context}: {}", text(&output));
            if next != "status" {
                site.machine.assert_no_leftovers();
            }
            site.check_next_pull(&context);
            let expected = if next.starts_with("revert") { "before\n" } else { &edited };
            assert_eq!(site.machine.read("default/late.conf"), *expected, "{context}");
        }
    }
}

#[test]
fn next_command_deletes_an_incomplete_intent_record() {
    let site = Site::new();
    for torn in ["", "{\"generation\":"] {
        site.machine.write_etc(".eccfg/conf/pending", torn);
        site.machine.ok(&format!("revert '{}'", site.machine.conf.display()));
        site.machine.assert_no_leftovers();
    }
}

#[test]
fn killed_commands_can_be_rerun() {
    let rounds = rounds(4, 10);
    let mut random = Random::new();
    let site = Site::new();
    let machine = &site.machine;
    let mut full_time = BTreeMap::new();
    for round in 0..rounds {
        machine.write("default/mine.conf", format!("mine {round}\n"));
        machine.write(&format!("default/mine-{round}"), "mine\n");
        for arguments in [
            &["commit", "--add-all", "--delete-all", "-m", "Mine"][..],
            &["delete", "default/mine.conf"],
            &["revert", "default/mine.conf"],
        ] {
            let full_time = full_time.entry(arguments[0]).or_insert(Duration::ZERO);
            kill_at_random(machine, arguments, *full_time, &mut random);
            let context = format!("round {round}, {arguments:?}");
            let start = Instant::now();
            let output = machine.eccfg(arguments).output().unwrap();
            *full_time = (*full_time).max(start.elapsed());
            let printed = text(&output);
            // If the killed command has deleted the file, deleting it again fails.
            let is_done = output.status.success() || arguments[0] == "delete";
            assert!(is_done, "{context}: {printed}");
        }
        assert_eq!(machine.read("default/mine.conf"), format!("mine {round}\n"));
        machine.assert_no_leftovers();
        machine.ok("pull");
    }
    site.server.fsck("default");
}

#[test]
fn killed_resolve_can_be_rerun() {
    let rounds = rounds(4, 10);
    let mut random = Random::new();
    let site = Site::new();
    let machine = &site.machine;
    let mut full_time = Duration::ZERO;
    for round in 0..rounds {
        site.upstream.push_file("default/both.conf", format!("theirs {round}\n"));
        machine.write("default/both.conf", format!("mine {round}\n"));
        assert_eq!(machine.run("pull --manual").status.code(), Some(1));
        machine.write("default/both.conf", format!("fixed {round}\n"));
        let arguments = ["resolve", "default/both.conf"];
        kill_at_random(machine, &arguments, full_time, &mut random);
        let start = Instant::now();
        machine.ok("resolve default/both.conf");
        full_time = full_time.max(start.elapsed());
        machine.ok("commit -m Fixed default/both.conf");
        succeeds(site.upstream.git(&["pull", "--quiet", "--rebase"]));
        assert_eq!(site.upstream.read("default/both.conf"), format!("fixed {round}\n"));
    }
}

#[test]
fn killed_bootstrap_can_be_rerun() {
    let rounds = rounds(4, 10);
    let mut random = Random::new();
    let site = Site::new();
    let mut phases = BTreeMap::new();
    let mut full_time = Duration::from_millis(300);
    for round in 0..rounds {
        let machine = Machine::new(&site.server);
        let arguments = ["bootstrap", "--fingerprint", &machine.fingerprint, &machine.server];
        kill_at_random(&machine, &arguments, full_time, &mut random);
        *phases.entry(machine.conf.exists()).or_insert(0) += 1;
        let start = Instant::now();
        let output = machine.eccfg(&arguments).output().unwrap();
        if output.status.success() {
            full_time = full_time.mul_f64(0.5) + start.elapsed().mul_f64(0.5);
        }
        let printed = text(&output);
        let was_done =
            printed.contains("a working copy already exists") && machine.has("default/39.conf");
        assert!(output.status.success() || was_done, "round {round}: {printed}");
        machine.ok("pull");
        machine.assert_clean();
        let boot = fs::read_to_string(machine.etc("cluster.boot")).unwrap();
        assert!(boot.contains("cluster_name=default"), "round {round}: {boot}");
    }
    println!("{rounds} kills; working copy existed: {phases:?}");
}

/// A server, a clone for creating revisions, and a machine with every kind of local edit.
struct Site {
    server: Server,
    upstream: Clone,
    machine: Machine,
    revision: AtomicUsize,
}

impl Site {
    fn new() -> Self {
        let server = Server::start();
        let upstream = server.git().clone_of("default");
        upstream.write("default/edited.conf", "revision 0\n\n\n\n\nlast\n");
        upstream.write("default/appended.conf", "");
        upstream.write("default/replaced.conf", "0\n");
        upstream.write("default/both.conf", "0\n");
        upstream.write(ONE, one(0));
        let machine = Machine::new(&server);
        let site = Self { server, upstream, machine, revision: AtomicUsize::new(0) };
        site.publish();
        site.machine.bootstrap("");
        let edited = site.machine.read("default/edited.conf").replace("last", "last, edited here");
        site.machine.write("default/edited.conf", edited);
        site.machine.write("default/untracked", "untracked\n");
        site
    }

    /// Pushes a revision that changes all marked files and no others.
    fn publish(&self) {
        let revision = self.revision.fetch_add(1, Relaxed) + 1;
        let upstream = &self.upstream;
        if revision > 1 {
            succeeds(upstream.git(&["pull", "--quiet", "--rebase"]));
        }
        for number in 0..MARKED {
            upstream.write(&format!("default/{number:02}.conf"), marker(revision));
        }
        let edited = upstream.read("default/edited.conf");
        let (_, rest) = edited.split_once('\n').unwrap();
        upstream.push_file("default/edited.conf", marker(revision) + rest);
    }

    /// Pushes a revision that changes one file.
    fn publish_one(&self) {
        let revision = self.revision.fetch_add(1, Relaxed) + 1;
        succeeds(self.upstream.git(&["pull", "--quiet", "--rebase"]));
        self.upstream.push_file(ONE, one(revision));
    }

    /// How long a pull takes.
    fn usual_time(&self) -> Duration {
        self.publish();
        let start = Instant::now();
        let output = self.machine.run("pull");
        assert!(output.status.success(), "{}", text(&output));
        start.elapsed()
    }

    #[track_caller]
    fn check_next_pull(&self, context: &str) {
        let output = self.machine.run("pull");
        assert!(output.status.success(), "{context}: {}", text(&output));
        let tree = File::open(&self.machine.conf).unwrap();
        let marker = read_tree(&self.machine.conf, &tree).unwrap();
        assert_eq!(marker, self.upstream.read("default/00.conf").trim(), "{context}");
        assert_eq!(self.machine.read(ONE), self.upstream.read(ONE), "{context}");
        self.machine.assert_no_leftovers();
    }

    fn kill_at(&self, stage: UpdateStage) {
        for _ in 0..ATTEMPTS {
            self.publish();
            if StoppedProcess::at(&self.machine, &["pull"], stage).is_some() {
                return;
            }
        }
        panic!("no pull could be stopped in time: {stage:?}");
    }
}

fn marker(revision: usize) -> String {
    format!("revision {revision}\n")
}

/// Content too large for a single write call.
fn one(revision: usize) -> String {
    marker(revision).repeat(5000)
}

/// Kills a command at a random moment. `full_time` is its expected duration.
fn kill_at_random(machine: &Machine, arguments: &[&str], full_time: Duration, random: &mut Random) {
    let mut child = without_timeout(machine, arguments).spawn().unwrap();
    thread::sleep(full_time.mul_f64(random.fraction()));
    child.kill().unwrap();
    child.wait().unwrap();
}

fn replace(machine: &Machine, path: &Path, content: &str) {
    let replacement = machine.root.join("replacement");
    fs::write(&replacement, content).unwrap();
    retry_not_found(|| fs::rename(&replacement, path));
}

/// Retries on `NotFound`, which a process gets if it looked up a directory just before the old tree was removed.
fn retry_not_found<T>(mut work: impl FnMut() -> io::Result<T>) -> T {
    const MAX_ATTEMPTS: usize = 5;
    for _ in 1..MAX_ATTEMPTS {
        match work() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            done => return done.unwrap(),
        }
    }
    work().unwrap()
}

/// The phase in which a pull was killed.
fn phase(machine: &Machine, before: [u64; 2], is_finished: bool) -> &'static str {
    let is_exchanged = inodes(machine) != before;
    let pending = machine.etc(".eccfg/conf/pending").exists();
    match (is_exchanged, pending, machine.etc(".conf.new").exists()) {
        _ if is_finished => "6 finished",
        (false, false, false) => "1 before writing",
        (false, false, true) => "2 building",
        (false, true, _) => "3 before the swap",
        (true, true, _) => "4 after the swap",
        (true, false, _) => "5 cleaning up",
    }
}

struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

fn read_until(conf: &Path, stop: &AtomicBool, reads: &AtomicUsize) {
    while !stop.load(Relaxed) {
        let tree = File::open(conf).expect("the tree always exists");
        if read_tree(conf, &tree).is_some() {
            reads.fetch_add(1, Relaxed);
        }
    }
}

/// Reads an entire tree and returns its marker, or `None` if the tree was swapped out and removed meanwhile.
fn read_tree(conf: &Path, tree: &File) -> Option<String> {
    let top = Path::new("/proc/self/fd").join(tree.as_raw_fd().to_string()).join("default");
    let is_current = || fs::metadata(conf).unwrap().ino() == tree.metadata().unwrap().ino();
    let mut markers = BTreeSet::new();
    let names = (0..MARKED).map(|number| format!("{number:02}.conf"));
    for name in names.chain(["edited.conf".to_owned()]) {
        match fs::read_to_string(top.join(&name)) {
            Ok(text) => markers.extend(text.lines().next().map(str::to_owned)),
            Err(error) => {
                assert!(!is_current(), "{name}: {error}");
                return None;
            }
        }
    }
    match fs::read_to_string(top.join("one.conf")) {
        Ok(text) => {
            let first = text.lines().next().expect("the file is never empty");
            assert!(text == format!("{first}\n").repeat(5000), "half of {first}");
        }
        Err(error) => {
            assert!(!is_current(), "one.conf: {error}");
            return None;
        }
    }
    let edits = ["edited.conf", "untracked"].map(|name| fs::read_to_string(top.join(name)));
    let [Ok(edited), Ok(untracked)] = edits else {
        assert!(!is_current(), "{edits:?}");
        return None;
    };
    assert_eq!(markers.len(), 1, "the tree mixes revisions");
    assert!(edited.ends_with("\nlast, edited here\n"), "{edited}");
    assert_eq!(untracked, "untracked\n");
    markers.pop_first()
}

/// The edits made while pulls were running and being killed.
#[derive(Debug)]
struct Written {
    last: usize,
}

/// Edits files in every common way: in place, by replacing them, and by creating them.
fn write_until(machine: &Machine, stop: &AtomicBool) -> Written {
    let mut number = 0;
    while !stop.load(Relaxed) {
        number += 1;
        let appended = machine.conf.join("default/appended.conf");
        let mut file = retry_not_found(|| File::options().append(true).open(&appended));
        writeln!(file, "{number}").unwrap();
        let replaced = machine.conf.join("default/replaced.conf");
        replace(machine, &replaced, &format!("{number}\n"));
        if number % NEW == 0 {
            let new = machine.conf.join("default/new");
            retry_not_found(|| {
                fs::create_dir_all(&new)?;
                fs::write(new.join(number.to_string()), number.to_string())
            });
        }
        thread::sleep(Duration::from_millis(1));
    }
    Written { last: number }
}

impl Written {
    #[track_caller]
    fn check(&self, machine: &Machine) {
        let numbers = (1..=self.last).map(|number| format!("{number}\n"));
        assert_eq!(machine.read("default/appended.conf"), numbers.collect::<String>());
        assert_eq!(machine.read("default/replaced.conf"), format!("{}\n", self.last));
        for number in (NEW..=self.last).step_by(NEW) {
            assert_eq!(machine.read(&format!("default/new/{number}")), number.to_string());
        }
    }
}
