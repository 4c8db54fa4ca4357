//! Staged rollouts: decides which revision each node should run and what happens next, based on the replicated state
//! and the nodes' reports. No I/O.
//!
//! | file | contents |
//! |---|---|
//! | `plan` | the waves of a rollout, and its failure threshold |
//! | `rollouts` | the replicated state of one subcluster, its changes, and the status that clients see |
//! | `progress` | each node's progress and timeout |
//! | `wave_end` | when a wave ends, and what else the leader does next |

mod plan;
mod progress;
mod rollouts;
#[cfg(test)]
pub(crate) mod tests;
mod wave_end;

pub use plan::{Plan, PlanError, PlanRequest, Wave, groups_of};
pub use rollouts::{
    RequestedPlan, Rollout, RolloutChange, RolloutState, Rollouts, Target, rollout_status,
};
pub use wave_end::{RolloutWatch, count_nodes};
