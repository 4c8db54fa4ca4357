//! The rollout planner: decides which release each node should run. `docs/rollouts.md` lists its guarantees.
//!
//! Each subcluster has a *stable* release, and at most one *candidate*. A *rollout* sends the candidate to the nodes in
//! *waves*, and makes it stable. The *default plan* has two waves: one mail server, and the rest. A *direct* rollout has
//! one wave of all nodes. A rollout that fails leaves a *stop*, which holds back its changes until a person undoes or
//! retries them.
//!
//! | file | contents |
//! |---|---|
//! | `state` | the replicated state of one subcluster, and the assignment that follows from it |
//! | `change` | the commits and options of a change, and whether it is pending |
//! | `plan` | what the settings mean for a rollout: its waves, bake time and deadlines |
//! | `nodes` | the leader's table of node reports |
//! | `planner` | one planning step: the inputs, the order of decisions, and the effects |
//! | `queue` | when a rollout starts, is replaced, and ends |
//! | `stops` | what a stop holds back, and what ends it |
//! | `epoch` | how the servers notice that they have lost history |
//! | `lost` | what happens to the nodes that are ahead of them |
//! | `progress` | whether a node counts, and whether it has confirmed or failed |
//! | `waves` | when a wave reaches more nodes, passes or fails |
//! | `first_node` | which mail server goes first in the default plan, and what a manual pull gets |
//! | `gates` | whose traffic is compared, and what the verdict does to a wave |
//! | `windows` | whether a maintenance window is open, and when that changes |
//! | `command` | what administrators can request |
//! | `status` | what a rollout is waiting for |
//! | `outlook` | what the planner will do with a new commit |
//! | `series` | the time series of a rollout's traffic |

mod change;
mod command;
mod epoch;
mod first_node;
mod gates;
mod lost;
mod nodes;
mod outlook;
mod plan;
mod planner;
mod progress;
mod queue;
mod series;
mod state;
mod status;
mod stops;
#[cfg(test)]
mod tests;
mod waves;
mod windows;

pub use change::{
    ChangeLog, ChangeOptions, ChangePart, CommittedChange, PendingChange, pending_changes, reverted,
};
pub use command::{CommandError, PlannerCommand};
pub use epoch::Epoch;
pub use nodes::{MAX_TABLE_SERIES, NodeObservation, NodeTable};
pub use outlook::{Outlook, outlook};
pub use plan::groups_of;
pub use planner::{Planner, PlannerInput, PlannerStep, RolloutEvent};
pub use series::{StoredSeries, TrafficRecorder, TrafficSeries};
pub use state::{RolloutState, RolloutStates, stable_global};
pub use status::{add_window, replicated_status};
pub use stops::retried_subclusters;
pub use windows::{TimeZones, window_status};
