//! Nodes with `examples/simulated-momentum`, which behaves as the vendor's manuals describe.

mod doctor;
mod updates;

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::process::{Child, Command, Output, Stdio};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds};

const SIMULATOR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/simulated-momentum");
const MAIN: &str = "default/ecelerity.conf";
const STATS_SCRIPT: &str =
    r#"scriptlet "scriptlet" { script "stats" { source = "msys.gc_stats" } }"#;

/// A machine whose simulated mail server runs until this is dropped.
struct MomentumNode {
    machine: Machine,
    simulator: Child,
}

impl MomentumNode {
    /// A bootstrapped node that has pulled once.
    fn mail_server(server: &Server, name: &str) -> Self {
        Self::start(Machine::named(server, name), &[]).settled()
    }

    fn manager(server: &Server) -> Self {
        Self::start(Machine::named(server, "manager"), &["--manager"]).settled()
    }

    fn start(machine: Machine, options: &[&str]) -> Self {
        let mut command = Command::new("python3");
        command.arg(SIMULATOR).arg(&machine.root).args(options);
        let mut simulator = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(simulator.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let node = Self { machine, simulator };
        assert_eq!(line, "ready\n");
        node
    }

    fn settled(self) -> Self {
        succeeds(self.run("pull --auto"));
        self.take("commands");
        self
    }

    /// eccfg with the default commands.
    fn eccfg(&self, line: &str) -> Command {
        let mut command = self.machine.eccfg(&Vec::from_iter(line.split(' ')));
        command.env_remove("ECCFG_RELOAD").env_remove("ECCFG_PROBE");
        command
    }

    fn run(&self, line: &str) -> Output {
        self.eccfg(line).output().unwrap()
    }

    fn console(&self, request: &str) -> String {
        let mut command = Command::new(self.machine.root.join("opt/msys/ecelerity/bin/ec_console"));
        succeeds(command.args(["/tmp/2025", request]).output().unwrap())
    }

    fn set_quirks(&self, quirks: &str) {
        fs::write(self.machine.root.join("simulation/quirks"), quirks).unwrap();
    }

    /// Empties one of the simulator's logs, and returns its lines except for health checks.
    fn take(&self, log: &str) -> Vec<String> {
        let path = self.machine.root.join("simulation").join(log);
        let text = fs::read_to_string(&path).unwrap_or_default();
        fs::write(path, "").unwrap();
        text.lines().filter(|line| *line != "version").map(str::to_owned).collect()
    }

    fn stop(&mut self) {
        let _ = self.simulator.kill();
        self.simulator.wait().unwrap();
    }
}

impl Drop for MomentumNode {
    fn drop(&mut self) {
        self.stop();
    }
}

fn is_listening(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_ok()
}
