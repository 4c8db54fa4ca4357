//! A test cluster, in which each member has its own root directory and port.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use ecconfigd_base::state_format::NEXT_VERSION_VARIABLE;
use ecconfigd_tls as tls;
use serde_json::Value;

use crate::fixture::scale::timeout;
use crate::fixture::{
    Curl, Git, Options, Raw, Reply, Server, eventually, eventually_ok, reserve_port, shortened,
    succeeds,
};

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");

/// The servers, by number.
pub struct Machines {
    pub all: Vec<Machine>,
    /// The administrator's password on all members.
    pub password: String,
}

/// One server, running or stopped.
pub struct Machine {
    pub name: String,
    port: u16,
    /// The options used for every start, except the address.
    base: fn() -> Options,
    pub server: Option<Server>,
    /// The server while it is stopped.
    stopped: Option<Server>,
}

impl Machines {
    /// Starts a cluster of `count` members, and waits until the set of voters is stable.
    #[track_caller]
    pub fn cluster(count: usize) -> Self {
        Self::cluster_with(count, Options::default)
    }

    /// Like [`Self::cluster`], with custom options for every member.
    #[track_caller]
    pub fn cluster_with(count: usize, base: fn() -> Options) -> Self {
        let mut machines = Self::standalone_with(count, base);
        machines.list(&(0..count).collect::<Vec<_>>());
        for number in 1..count {
            machines.join(number);
        }
        machines.wait_for_members(0..count);
        // The member list shows a change of voters before it is committed.
        let voters = machines.members().iter().filter(|member| member["role"] != "learner").count();
        eventually("the voters are committed", || {
            let log: String = machines.all.iter().map(Machine::log).collect();
            let mut changes = log.lines().filter_map(|line| line.split_once("voters are now: "));
            voters == 1 || changes.any(|(_, names)| names.split(", ").count() == voters)
        });
        (0..count).for_each(|number| machines.catch_up(number));
        machines
    }

    /// Starts standalone servers. Servers that join later get the first server's password.
    pub fn standalone(count: usize) -> Self {
        Self::standalone_with(count, Options::default)
    }

    fn standalone_with(count: usize, base: fn() -> Options) -> Self {
        let new = |number| Machine::new(format!("m{number}"), base);
        let all: Vec<Machine> = (0..count).map(new).collect();
        let password = all[0].running().password("admin");
        Self { all, password }
    }

    /// Adds a standalone server.
    pub fn add(&mut self, name: &str) {
        self.all.push(Machine::new(name.to_owned(), Options::default));
    }

    /// Lists these servers in `global/msgc_server.conf`.
    #[track_caller]
    pub fn list(&self, members: &[usize]) {
        succeeds(self.try_list(self.any(), &self.addresses(members)));
    }

    /// The names and ports of these servers.
    pub fn addresses(&self, members: &[usize]) -> Vec<(String, u16)> {
        let address = |&number: &usize| (self.all[number].name.clone(), self.all[number].port);
        members.iter().map(address).collect()
    }

    /// Pushes a `global/msgc_server.conf` with these names and ports through a member.
    pub fn try_list(&self, through: usize, addresses: &[(String, u16)]) -> Output {
        let lines = addresses.iter().map(|(name, port)| format!("{name} = \"127.0.0.1:{port}\"\n"));
        let content = format!("msgc_server {{\npeers = [\n{}]\n}}\n", lines.collect::<String>());
        let clone = self.git(through).clone_of("global");
        clone.write("msgc_server.conf", &content);
        clone.commit("Update the member list");
        clone.git(&["push"])
    }

    /// Changes the port of a stopped machine.
    pub fn move_to(&mut self, number: usize, port: u16) {
        self.all[number].port = port;
    }

    /// Joins a server to the first server's cluster and restarts it, as an administrator would.
    #[track_caller]
    pub fn join(&mut self, number: usize) {
        succeeds(self.try_join(number));
        self.stop(number);
        self.start(number);
    }

    /// Runs `eccfg join` on this machine.
    pub fn try_join(&self, number: usize) -> Output {
        self.try_join_through(number, 0)
    }

    /// Like [`Self::try_join`], with the member to contact.
    pub fn try_join_through(&self, number: usize, through: usize) -> Output {
        let member = self.all[through].running();
        let apache = member.certificate().parent().unwrap().to_owned();
        let fingerprint = tls::fingerprint(&apache).unwrap().to_string();
        let root = self.all[number].running().root.clone();
        let joined = Command::new(ECCFG)
            .args(["--root", root.to_str().unwrap(), "--username", "admin"])
            .args(["--password", &self.password, "join", "--fingerprint", &fingerprint])
            .arg(member.address.to_string())
            .stdin(Stdio::null())
            .output();
        joined.unwrap()
    }

    /// Any running server.
    fn any(&self) -> usize {
        self.all.iter().position(|machine| machine.server.is_some()).unwrap()
    }

    /// A git client for this member, logged in as the administrator.
    pub fn git(&self, number: usize) -> Git {
        let server = self.all[number].running();
        let url = format!("https://admin:{}@{}/config", self.password, server.address);
        Git::new(url, server.certificate())
    }

    /// A curl request to this member, logged in as the administrator.
    pub fn curl(&self, number: usize, path: &str) -> Curl {
        let server = self.all[number].running();
        let user = format!("admin:{}", self.password);
        Curl::new(&server.certificate(), &server.url(path)).args(["--user", &user])
    }

    /// Sends an in-process request as the administrator. Used for polling, where spawning curl would cost more than the
    /// request.
    fn get(&self, number: usize, path: &str) -> Option<Reply> {
        let mut raw = Raw::try_connect(self.all[number].running(), b"http/1.1").ok()?;
        let login = BASE64_STANDARD.encode(format!("admin:{}", self.password));
        let head = format!("host: localhost\r\nauthorization: Basic {login}\r\n\r\n");
        raw.try_send(format!("GET {path} HTTP/1.1\r\n{head}")).ok()?;
        raw.reply()
    }

    /// Commits a file through this member.
    pub fn push(&self, number: usize, subcluster: &str, file: &str, content: &str) -> Output {
        let clone = self.git(number).clone_of(subcluster);
        clone.write(file, content);
        clone.commit(&format!("{file} through {number}"));
        clone.git(&["push"])
    }

    /// Reads a file from this member with a linearizable read.
    #[track_caller]
    pub fn read(&self, number: usize, path: &str) -> String {
        let reply = self.curl(number, &format!("/config/{path}?consistent")).send();
        assert_eq!(reply.status, 200, "{path} at {number}: {reply:?}");
        String::from_utf8(reply.body).unwrap()
    }

    /// The member list, as any running member reports it.
    pub fn members(&self) -> Vec<Value> {
        let reply = self.get(self.any(), "/members").unwrap();
        reply.json()["members"].as_array().cloned().unwrap_or_default()
    }

    /// Waits until exactly these servers are members, with a leader and the expected number of voters.
    #[track_caller]
    pub fn wait_for_members(&self, wanted: impl IntoIterator<Item = usize>) {
        let wanted: BTreeSet<String> =
            wanted.into_iter().map(|number| self.all[number].name.clone()).collect();
        let voters = match wanted.len() {
            few @ 1..=2 => few,
            many => many - (many + 1) % 2,
        };
        eventually("the membership is as expected", || {
            let members = self.members();
            let names = members.iter().map(|member| member["name"].as_str().unwrap().to_owned());
            let votes = |member: &&Value| member["role"] != "learner";
            names.collect::<BTreeSet<_>>() == wanted
                && members.iter().filter(votes).count() == voters
                && members.iter().any(|member| member["role"] == "leader")
        });
    }

    /// Waits for a running leader and returns it.
    #[track_caller]
    pub fn leader(&self) -> usize {
        let mut leader = None;
        eventually("a running member is the leader", || {
            let members = self.members();
            let found = members.iter().find(|member| member["role"] == "leader");
            leader = found.and_then(|found| {
                let name = found["name"].as_str()?;
                self.all.iter().position(|machine| machine.name == name)
            });
            leader.is_some_and(|number| self.all[number].server.is_some())
        });
        leader.unwrap()
    }

    /// Any member other than the leader.
    pub fn follower(&self) -> usize {
        let leader = self.leader();
        (0..self.all.len()).find(|number| *number != leader).unwrap()
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self, number: usize) {
        let machine = &mut self.all[number];
        machine.server.as_mut().unwrap().kill();
        machine.mark_stopped();
    }

    /// Sends SIGTERM and waits for a clean exit.
    #[track_caller]
    pub fn stop(&mut self, number: usize) {
        let machine = &mut self.all[number];
        let server = machine.server.as_mut().unwrap();
        assert!(server.stop().success(), "{}", server.log());
        machine.mark_stopped();
    }

    pub fn start(&mut self, number: usize) {
        self.all[number].start(&[], &[]);
    }

    /// Starts a stopped server with additional arguments.
    pub fn start_with(&mut self, number: usize, arguments: &[&str]) {
        self.all[number].start(arguments, &[]);
    }

    /// Starts a stopped server as a later version, which supports one more format.
    pub fn start_upgraded(&mut self, number: usize, arguments: &[&str]) {
        self.all[number].start(arguments, &[next_version()]);
    }

    /// Like [`Self::start_upgraded`], but the server does not raise the cluster's format.
    pub fn start_upgraded_with_format_held(&mut self, number: usize) {
        let interval = timeout("FORMAT_INTERVAL", Duration::from_secs(3600));
        self.all[number].start(&[], &[next_version(), interval]);
    }

    /// Starts a stopped server whose system clock is ahead by this many seconds. Requires libfaketime.
    pub fn start_ahead(&mut self, number: usize, seconds: u64) {
        // The dynamic linker expands $LIB.
        let environment = [
            ("LD_PRELOAD".into(), "/usr/$LIB/faketime/libfaketimeMT.so.1".into()),
            ("FAKETIME".into(), format!("+{seconds}")),
            ("DONT_FAKE_MONOTONIC".into(), "1".into()),
        ];
        self.all[number].start(&[], &environment);
    }

    /// Asserts that every member has the same valid history of a subcluster.
    #[track_caller]
    pub fn assert_same(&self, subcluster: &str) {
        let mut refs = BTreeSet::new();
        for (number, machine) in self.all.iter().enumerate() {
            self.catch_up(number);
            let server = machine.running();
            refs.insert(server.bare(subcluster, &["for-each-ref"]));
            server.fsck(subcluster);
        }
        assert_eq!(refs.len(), 1, "{refs:?}");
    }

    /// Runs `ecconfigd` on this machine.
    pub fn ecconfigd(&self, number: usize, arguments: &[&str]) -> Output {
        let machine = &self.all[number];
        let mut command = crate::fixture::ecconfigd();
        command.arg("--root").arg(machine.root());
        command.args(["--listen", &format!("127.0.0.1:{}", machine.port)]).args(arguments);
        command.output().unwrap()
    }

    /// Waits until this member has applied every acknowledged change.
    #[track_caller]
    pub fn catch_up(&self, number: usize) {
        let what = format!("{} has caught up", self.all[number].name);
        eventually_ok(&what, || match self.get(number, "/members?consistent") {
            Some(reply) if reply.status == 200 => Ok(()),
            Some(reply) => Err(format!("last response: {} {}", reply.status, reply.text())),
            None => Err("the last request got no response".into()),
        });
    }
}

impl Machine {
    fn new(name: String, base: fn() -> Options) -> Self {
        let port = reserve_port();
        let node_name = Some(name.clone());
        let server = Server::with(Options { node_name, ..options(port, base) });
        Self { name, port, base, server: Some(server), stopped: None }
    }

    fn mark_stopped(&mut self) {
        self.stopped = self.server.take();
    }

    fn start(&mut self, arguments: &[&str], environment: &[(String, String)]) {
        let server = self.stopped.take().expect("the member is stopped");
        let mut options = options(self.port, self.base);
        options.arguments.extend(arguments.iter().map(|&argument| argument.to_owned()));
        options.environment.extend_from_slice(environment);
        self.server = Some(server.start_again(options));
    }

    pub fn root(&self) -> &Path {
        &self.server.as_ref().or(self.stopped.as_ref()).unwrap().root
    }

    /// The server's log output across all restarts.
    pub fn log(&self) -> String {
        self.server.as_ref().or(self.stopped.as_ref()).unwrap().log()
    }

    /// Panics if the server is stopped.
    #[track_caller]
    pub fn running(&self) -> &Server {
        self.server.as_ref().expect("the member is running")
    }
}

/// The cells of one column in the output of `ecconfigd members`.
pub fn column<'a>(table: &'a str, name: &str) -> Vec<&'a str> {
    let mut rows = table.lines().take_while(|line| !line.is_empty()).map(str::split_whitespace);
    let index = rows.next().and_then(|mut header| header.position(|cell| cell == name));
    rows.filter_map(|mut row| row.nth(index?)).collect()
}

fn next_version() -> (String, String) {
    (NEXT_VERSION_VARIABLE.into(), "1".into())
}

fn options(port: u16, base: fn() -> Options) -> Options {
    let arguments = vec!["--listen".into(), format!("127.0.0.1:{port}")];
    let mut options = Options { arguments, ..base() };
    // The leader makes one membership change per interval, and forming a cluster takes several.
    options.environment.extend(shortened("MEMBERSHIP_INTERVAL", Duration::from_millis(250)));
    options.environment.extend(shortened("FORMAT_INTERVAL", Duration::from_millis(100)));
    options
}
