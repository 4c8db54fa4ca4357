//! Decides what a node loads, and when it reverts. `docs/nodes.md` lists the guarantees.
//!
//! A node keeps a *snapshot* of each tree that its daemons have run. Every load is a *trial*, whether of a new tree
//! or of a snapshot, and a tree that fails one is *rejected*. Once its release is stable and has been healthy for the
//! bake time, a snapshot is *confirmed*, and the older ones are dropped.
//!
//! [`run`] takes [`NodeEvent`]s, and has a [`NodeHost`] carry out the actions. `tests/node_search` runs it on a fake
//! host, in every order of events.
//!
//! | file | contents |
//! |---|---|
//! | `host` | the actions, and their results |
//! | `run` | the events, and the loop |
//! | `load` | how a trial is carried out, for each daemon |
//! | `decide` | what the node does next |
//! | `trial` | what the start and the end of a trial record |
//! | `memory` | what the node stores, and how an assignment changes that |
//! | `tree` | what identifies the content of the live directory |
//! | `health` | turns single health checks into the health over time |
//! | `report` | what the node tells the servers |
//!
//! Times are milliseconds since the machine has booted.

mod decide;
mod health;
mod host;
mod load;
mod memory;
mod report;
mod run;
mod tree;
mod trial;

pub use decide::LiveFacts;
pub use host::{
    BaselineSource, Daemon, FailingEdits, FetchedAssignment, HealthCheck, InstallError,
    Installation, LoadMethod, NodeHost, RunNotice,
};
pub use memory::{AssignedFiles, NodeMemory};
pub use run::{NodeEvent, RunEnd, RunMode, run};
pub use tree::{NodeTree, TreeEdits};
