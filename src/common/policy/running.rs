//! How much nodes may store on the `running` branch.
//!
//! Its history cannot be rewritten, so a limit on the total would one day stop a node permanently. What is limited is
//! the size of the newest commit, and how fast the history grows. Nodes with keys have allowances of their own, which
//! the shared password cannot use up.

use std::collections::HashMap;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::message::{Message, ToMessage};

/// Maximum number of files and subdirectories in a node's directory.
pub const MAX_NODE_FILES: usize = 100;
/// Maximum total size of those files, in bytes.
const MAX_NODE_BYTES: u64 = 16 << 20;
/// The size of the top-level tree object, in bytes, above which nodes without a key cannot add a directory. Every
/// change stores that object again, at the cost of its sender.
const MAX_ROOT_BYTES: usize = 512 << 10;
/// The least that a change counts for, in bytes, because each one creates files on the server.
const MIN_CHARGE: u64 = 4 << 10;
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

// How fast the history may grow, as docs/limits.md lists it: for one node, and for the nodes of one subcluster.
const NODE_BYTES_PER_DAY: u64 = 32 << 20;
const KEYED_NODES_BYTES_PER_DAY: u64 = 1 << 30;
const KEYLESS_NODES_BYTES_PER_DAY: u64 = 256 << 20;

/// The content of a node's directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DirectorySize {
    /// Files and subdirectories. Counting may stop above [`MAX_NODE_FILES`].
    pub files: usize,
    /// The uncompressed size of the files that were counted.
    pub bytes: u64,
}

/// A top-level entry of the branch that a change adds or modifies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedDirectory {
    /// The entry's name. That of a node with a key is in lower case.
    pub node: String,
    /// Whether the branch had no such entry.
    pub is_new: bool,
    /// Its size after the change.
    pub size: DirectorySize,
}

/// An update of the branch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunningChange {
    /// The entries that are added or modified.
    pub changed: Vec<ChangedDirectory>,
    /// The size of the top-level tree object after the change, in bytes.
    pub root_bytes: usize,
    /// The disk space of the new objects, in bytes.
    pub stored_bytes: u64,
}

/// Whose allowance a change uses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Allowance {
    /// In all subclusters together.
    Node { name: String, has_key: bool },
    /// The nodes with keys, or those without.
    Subcluster { name: String, has_key: bool },
}

impl Allowance {
    fn bytes_per_day(&self) -> u64 {
        match self {
            Self::Node { .. } => NODE_BYTES_PER_DAY,
            Self::Subcluster { has_key: true, .. } => KEYED_NODES_BYTES_PER_DAY,
            Self::Subcluster { has_key: false, .. } => KEYLESS_NODES_BYTES_PER_DAY,
        }
    }

    /// The error for a change of `bytes`, of which `excess` do not fit.
    fn exceeded(&self, bytes: u64, excess: u64) -> Problem {
        let who = match self {
            Self::Node { name, .. } => format!("node {}", name.escape_debug()),
            Self::Subcluster { name, has_key: true } => format!("the nodes of {name}"),
            Self::Subcluster { name, .. } => format!("the nodes without a key in {name}"),
        };
        let limit = self.bytes_per_day();
        let note = if bytes > limit {
            "this change alone exceeds the limit".to_owned()
        } else {
            let minutes = (excess * (SECONDS_PER_DAY / 60)).div_ceil(limit);
            format!("this change will fit in {minutes} min")
        };
        let limit = limit >> 20;
        rejected(
            Message::new(format!(
                "{who} cannot add more than {limit} MiB a day to the branch running"
            ))
            .note(note),
        )
    }
}

/// What one change has taken from each allowance, in bytes.
#[derive(Debug, Default)]
pub struct RunningCharge(HashMap<Allowance, u64>);

impl RunningCharge {
    fn add(&mut self, subcluster: &str, node: Option<&str>, has_key: bool, bytes: u64) {
        let bytes = bytes.max(MIN_CHARGE);
        if let Some(node) = node {
            *self.0.entry(Allowance::Node { name: node.to_owned(), has_key }).or_default() += bytes;
        }
        let shared = Allowance::Subcluster { name: subcluster.to_owned(), has_key };
        *self.0.entry(shared).or_default() += bytes;
    }
}

/// The allowances that are partly used. Each refills evenly within a day.
#[derive(Debug, Default)]
pub struct RunningBudget {
    /// In bytes times [`SECONDS_PER_DAY`], so that a refill needs no rounding.
    used: HashMap<Allowance, u64>,
    /// The Unix time of the last refill.
    refilled: i64,
}

impl RunningBudget {
    /// Admits a change at the Unix time `now`. `sender` is the node whose key made it. Otherwise it is charged to the
    /// nodes whose directories it changes, by their size.
    ///
    /// # Errors
    /// `rejected` if the change exceeds a limit. Nothing is charged then.
    pub fn charge(
        &mut self,
        subcluster: &str,
        change: &RunningChange,
        sender: Option<&str>,
        has_key: impl Fn(&str) -> bool,
        now: i64,
    ) -> Result<RunningCharge, Problem> {
        for directory in &change.changed {
            check_size(directory)?;
            if directory.is_new && change.root_bytes > MAX_ROOT_BYTES && !has_key(&directory.node) {
                return Err(rejected(
                    Message::new(format!(
                        "the branch running of {subcluster} has too many directories (limit {} \
                         KiB of names)",
                        MAX_ROOT_BYTES >> 10
                    ))
                    .hint("to exempt this node, give it a key with `eccfg register`"),
                ));
            }
        }
        let charge = split(subcluster, change, sender, has_key);
        self.refill(now);
        let mut charges = Vec::from_iter(&charge.0);
        // The error of a node is more specific than that of its subcluster.
        charges.sort_by_key(|(allowance, _)| allowance.bytes_per_day());
        for (allowance, &bytes) in charges {
            let used = self.used.get(allowance).map_or(0, |used| used.div_ceil(SECONDS_PER_DAY));
            let excess = (used + bytes).saturating_sub(allowance.bytes_per_day());
            if excess > 0 {
                return Err(allowance.exceeded(bytes, excess));
            }
        }

        // Only after all checks, so that a rejected change uses up no allowance.
        for (allowance, bytes) in &charge.0 {
            *self.used.entry(allowance.clone()).or_default() += bytes * SECONDS_PER_DAY;
        }
        Ok(charge)
    }

    /// Returns the charge of a change that an outage has kept out of the log.
    pub fn refund(&mut self, charge: RunningCharge) {
        for (allowance, bytes) in charge.0 {
            if let Some(used) = self.used.get_mut(&allowance) {
                *used = used.saturating_sub(bytes * SECONDS_PER_DAY);
            }
        }
    }

    fn refill(&mut self, now: i64) {
        // A clock that is set back refills nothing.
        let seconds = u64::try_from(now - self.refilled).unwrap_or(0).min(SECONDS_PER_DAY);
        self.refilled = now;
        self.used.retain(|allowance, used| {
            *used = used.saturating_sub(seconds * allowance.bytes_per_day());
            *used > 0
        });
    }
}

fn check_size(directory: &ChangedDirectory) -> Result<(), Problem> {
    let DirectorySize { files, bytes } = directory.size;
    if files <= MAX_NODE_FILES && bytes <= MAX_NODE_BYTES {
        return Ok(());
    }
    Err(rejected(
        Message::new(format!(
            "{}/ would be too large on the branch running (limit {MAX_NODE_FILES} files and {} \
             MiB)",
            directory.node.escape_debug(),
            MAX_NODE_BYTES >> 20
        ))
        .hint("to make room, delete files from that directory and push the branch with git"),
    ))
}

/// Divides the bytes of a change among the allowances that pay for it.
fn split(
    subcluster: &str,
    change: &RunningChange,
    sender: Option<&str>,
    has_key: impl Fn(&str) -> bool,
) -> RunningCharge {
    let mut charge = RunningCharge::default();

    if sender.is_some() || change.changed.is_empty() {
        charge.add(subcluster, sender, sender.is_some(), change.stored_bytes);
    } else {
        // The extra byte keeps the total above zero if all files are empty.
        let weight = |directory: &ChangedDirectory| directory.size.bytes + 1;
        let total: u64 = change.changed.iter().map(weight).sum();
        for directory in &change.changed {
            let share = change.stored_bytes * weight(directory) / total;
            let node = directory.node.to_ascii_lowercase();
            charge.add(subcluster, Some(&node), has_key(&node), share);
        }
    }
    charge
}

fn rejected(detail: impl ToMessage) -> Problem {
    Problem::new(ErrorCode::Rejected, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// A change that stores files of these sizes without compression.
    fn change(files: &[(&str, u64)]) -> RunningChange {
        let changed = files.iter().map(|&(node, bytes)| ChangedDirectory {
            node: node.into(),
            is_new: true,
            size: DirectorySize { files: 1, bytes },
        });
        let stored_bytes = files.iter().map(|(_, bytes)| bytes).sum();
        RunningChange { changed: changed.collect(), root_bytes: 0, stored_bytes }
    }

    /// The nodes whose names start with `mta` have keys.
    fn charge(
        budget: &mut RunningBudget,
        change: &RunningChange,
        now: i64,
    ) -> Result<RunningCharge, String> {
        let has_key = |node: &str| node.starts_with("mta");
        budget.charge("west", change, None, has_key, now).map_err(|problem| format!("{problem:?}"))
    }

    #[test]
    fn node_uses_only_its_own_allowance_which_refills() {
        let mut budget = RunningBudget::default();
        let large = change(&[("mta1", 16 * MIB)]);
        charge(&mut budget, &large, 0).unwrap();
        let failed = charge(&mut budget, &large, 0).unwrap();
        budget.refund(failed);
        charge(&mut budget, &large, 0).unwrap();
        let error = charge(&mut budget, &large, 0).unwrap_err();
        assert!(error.contains("node mta1") && error.contains("720 min"), "{error}");
        charge(&mut budget, &change(&[("mta2", MIB), ("mta1", MIB)]), 0).unwrap_err();
        charge(&mut budget, &change(&[("mta2", 16 * MIB)]), 0).unwrap();
        charge(&mut budget, &large, 720 * 60 - 1).unwrap_err();
        charge(&mut budget, &large, 720 * 60).unwrap();
    }

    #[test]
    fn forged_names_cannot_use_up_the_allowance_of_nodes_with_keys() {
        let mut budget = RunningBudget::default();
        let forged = |number: &u32| change(&[(&format!("forged{number}"), 8 * MIB)]);
        let admitted = (0..100).filter(|number| charge(&mut budget, &forged(number), 0).is_ok());
        assert_eq!(admitted.count(), 32);
        let crowded =
            |node| RunningChange { root_bytes: MAX_ROOT_BYTES + 1, ..change(&[(node, 1)]) };
        charge(&mut budget, &crowded("mta1"), 0).unwrap();
        let error = charge(&mut budget, &crowded("forged"), 0).unwrap_err();
        assert!(error.contains("too many directories"), "{error}");
    }

    #[test]
    fn objects_that_change_no_file_are_charged_to_their_sender() {
        let mut budget = RunningBudget::default();
        let hidden = RunningChange { stored_bytes: 20 * MIB, ..RunningChange::default() };
        budget.charge("west", &hidden, Some("mta1"), |_| true, 0).unwrap();
        budget.charge("global", &hidden, Some("mta1"), |_| true, 0).unwrap_err();
        assert_eq!((0..100).filter(|_| charge(&mut budget, &hidden, 0).is_ok()).count(), 12);
    }
}
