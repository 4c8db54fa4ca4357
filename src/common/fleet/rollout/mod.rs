//! The rollout planner: decides which release each node should run. `docs/rollouts.md` lists its guarantees.
//!
//! | file | contents |
//! |---|---|
//! | `state` | the replicated state of one subcluster, and the assignment that follows from it |
//! | `change` | the commits and options of a change, and which other changes those cover |
//! | `plan` | the waves and limits of a rollout |
//! | `nodes` | the leader's table of node reports |
//! | `planner` | one planning step: the inputs, the order of decisions, and the effects |
//! | `releases` | when a rollout starts and completes, across subclusters |
//! | `stops` | what a stop holds back, and what ends it |
//! | `waves` | when a wave reaches more nodes, and when it passes |
//! | `majority` | when a release that all nodes get at once is confirmed, and when it has failed |
//! | `windows` | whether a maintenance window is open, and when that changes |
//! | `gates` | whose traffic is compared, and what the verdict does to a wave |
//! | `progress` | whether a node counts, and whether it has confirmed or failed |
//! | `command` | what administrators can request |
//! | `status` | what a rollout is waiting for |
//! | `series` | the time series of a rollout's traffic |

mod change;
mod command;
mod gates;
mod majority;
mod nodes;
mod plan;
mod planner;
mod progress;
mod releases;
mod series;
mod state;
mod status;
mod stops;
mod waves;
mod windows;

pub use change::{ChangeLog, ChangeOptions, ChangePart, CommittedChange, StopId, reverted};
pub use command::{CommandError, PlannerCommand};
pub use nodes::{MAX_TABLE_SERIES, NodeObservation, NodeTable};
pub use plan::{Plan, PlanError, PlanRequest, groups_of, has_gates, is_frozen};
pub use planner::{Planner, PlannerInput, PlannerStep, RolloutEvent};
pub use series::{StoredSeries, TrafficRecorder, TrafficSeries};
pub use state::{ReleaseHeads, RepositoryHead, RolloutState, RolloutStates};
pub use status::{MAX_RESTARTS, add_window, replicated_status, waiting_changes};
pub use stops::{retried_subclusters, stop_ids, stop_to_retry};
pub use windows::{TimeZones, awaits_window};
