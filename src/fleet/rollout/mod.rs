//! Changes that go out in waves: which revision each node is to run, and what happens next. Only decisions, from the
//! replicated state and from what nodes report; nothing here reads or sends anything.
//!
//! | file | what it knows |
//! |---|---|
//! | `plan` | in which waves a revision goes out, and what stops it |
//! | `rollouts` | the replicated state of one subcluster, how orders change it, and what clients see of it |
//! | `progress` | how far each node is, and when it has timed out |
//! | `wave_end` | when a wave ends, and what else the leader does next |

mod plan;
mod progress;
mod rollouts;
#[cfg(test)]
pub(crate) mod tests;
mod wave_end;

pub use plan::{Plan, PlanError, PlanRequest, Wave, groups_of};
pub use rollouts::{Order, RequestedPlan, Rollout, RolloutState, Rollouts, Target, rollout_status};
pub use wave_end::{RolloutWatch, count_nodes};
