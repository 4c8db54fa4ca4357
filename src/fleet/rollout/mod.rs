//! Changes that go out in waves: which revision each node is to run, and what happens next. Only decisions, from the
//! replicated state and from what nodes report; nothing here reads or sends anything.
//!
//! | file | what it knows |
//! |---|---|
//! | `plan` | in which waves a revision goes out, and what stops it |
//! | `rollouts` | the replicated state of one subcluster, and how orders change it |
//! | `decide` | what the leader does next |

mod decide;
mod plan;
mod rollouts;
#[cfg(test)]
mod tests;

pub use decide::{NodeState, Progress, Step, decide, over};
pub use plan::{Plan, PlanRequest, Wave};
pub use rollouts::{Order, RequestedPlan, Rollout, RolloutState, Rollouts, Target};
