//! Decides what a node loads, and when it reverts. `docs/nodes.md` lists the guarantees.
//!
//! A node keeps a *snapshot* of each tree that its mail server has run. Every load is a *trial*, whether of a new tree
//! or of a snapshot, and a tree that fails one is *rejected*. Once its release is stable and has been healthy for the
//! bake time, a snapshot is *confirmed*, and the older ones are dropped.
//!
//! | file | contents |
//! |---|---|
//! | `tree` | what identifies the content of the live directory |
//! | `health` | turns single health checks into the health over time |
//! | `memory` | what the node stores, and how an assignment changes that |
//! | `decide` | what the node does next |
//! | `trial` | what the start and the end of a trial record |
//! | `report` | what the node tells the servers |
//!
//! Times are milliseconds since the machine has booted. `tests/node_search` checks every order of events.

mod decide;
mod health;
mod memory;
mod report;
mod tree;
mod trial;

pub use decide::{BuildAbility, MailServerControl, NodeAction, NodeFacts};
pub use memory::{AssignedFiles, NodeMemory};
pub use tree::{NodeTree, TreeEdits};
pub use trial::{StartedTrial, TrialOutcome};
