//! A client that reads.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::door::Connection;
use super::{FILE, Shared};
use crate::fixture::scaled;

/// Repeatedly reads the committed files from one member.
pub(super) struct Reader {
    shared: Arc<Shared>,
    door: usize,
    connection: Connection,
    /// The last line count of each subcluster's file.
    lines: HashMap<String, usize>,
    pub(super) reads: usize,
    /// Failed reads, and reads that went backward.
    pub(super) faults: Vec<String>,
}

impl Reader {
    pub(super) fn new(shared: Arc<Shared>, door: usize) -> Self {
        let connection = Connection::default();
        Self { shared, door, connection, lines: HashMap::new(), reads: 0, faults: Vec::new() }
    }

    pub(super) fn run(mut self) -> Self {
        let subclusters = self.shared.subclusters.clone();
        for subcluster in subclusters.iter().cycle() {
            if self.shared.is_over() {
                break;
            }
            // Reading without a pause takes all the CPU time that other tests leave.
            thread::sleep(scaled(Duration::from_millis(10), Duration::ZERO));
            let turns = self.turns();
            match self.read(subcluster) {
                Ok(lines) => self.compare(subcluster, lines),
                // The member was down during the read.
                Err(_) if turns % 2 == 1 || turns != self.turns() => {}
                Err(error) => self.faults.push(format!("member {}: {error}", self.door)),
            }
        }
        self
    }

    fn turns(&self) -> usize {
        self.shared.doors[self.door].turns()
    }

    /// Returns the number of lines in the file.
    fn read(&mut self, subcluster: &str) -> Result<usize, String> {
        let line = format!("GET /config/{subcluster}/boot/{FILE}");
        let reply = self.connection.ask(&self.shared.doors[self.door], &line, &[]);
        let reply = reply.map_err(|e| e.to_string())?;
        match reply.status {
            200 => Ok(reply.text().lines().count()),
            404 => Ok(0),
            _ => Err(format!("{reply:?}")),
        }
    }

    /// Checks that reads are monotonic.
    fn compare(&mut self, subcluster: &str, lines: usize) {
        self.reads += 1;
        let before = self.lines.insert(subcluster.to_owned(), lines).unwrap_or_default();
        if lines < before {
            self.faults.push(format!(
                "member {} went back in {subcluster} from {before} lines to {lines}",
                self.door
            ));
        }
    }
}
