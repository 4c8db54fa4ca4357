//! A client that reads.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::endpoint::Connection;
use super::{FILE, Shared};
use crate::fixture::scaled;

/// Repeatedly reads the committed files from one member.
pub(super) struct Reader {
    shared: Arc<Shared>,
    endpoint: usize,
    connection: Connection,
    /// The line count last seen in each subcluster's file.
    lines: HashMap<String, usize>,
    pub(super) reads: usize,
    /// Failed reads, and reads that went backward.
    pub(super) errors: Vec<String>,
}

impl Reader {
    pub(super) fn new(shared: Arc<Shared>, endpoint: usize) -> Self {
        let connection = Connection::default();
        Self { shared, endpoint, connection, lines: HashMap::new(), reads: 0, errors: Vec::new() }
    }

    pub(super) fn run(mut self) -> Self {
        let subclusters = self.shared.subclusters.clone();
        for subcluster in subclusters.iter().cycle() {
            if self.shared.is_stopped() {
                break;
            }
            // A busy loop would use up all spare CPU time.
            thread::sleep(scaled(Duration::from_millis(10), Duration::ZERO));
            let generation = self.generation();
            match self.read(subcluster) {
                Ok(lines) => self.compare(subcluster, lines),
                // The member was down during the read.
                Err(_) if generation % 2 == 1 || generation != self.generation() => {}
                Err(error) => self.errors.push(format!("member {}: {error}", self.endpoint)),
            }
        }
        self
    }

    fn generation(&self) -> usize {
        self.shared.endpoints[self.endpoint].generation()
    }

    /// Returns the number of lines in the file.
    fn read(&mut self, subcluster: &str) -> Result<usize, String> {
        let line = format!("GET /config/{subcluster}/boot/{FILE}");
        let reply = self.connection.request(&self.shared.endpoints[self.endpoint], &line, &[]);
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
            self.errors.push(format!(
                "member {} went backward in {subcluster} from {before} lines to {lines}",
                self.endpoint
            ));
        }
    }
}
