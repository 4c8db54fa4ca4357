//! Proposals and scheduled changes: what their commits would do to the live configuration.
//!
//! Their records are [`ecconfigd_state::WaitingChange`]s. [`ecconfigd_policy::approval`] decides which changes need
//! approval, and [`ecconfigd_policy::proposal`] which approvals count.
//!
//! | file | purpose |
//! |---|---|
//! | `ancestry` | what a pushed commit has in common with other waiting changes |
//! | `review` | what a change would change now |
//! | `merge` | whether and how it applies to files that have changed since |
//! | `forecast` | which changes will conflict when their turn comes |

mod ancestry;
mod forecast;
mod merge;
mod review;
#[cfg(test)]
mod tests;

pub use self::ancestry::ProposalAncestry;
pub(crate) use self::forecast::ForecastCache;
pub use self::forecast::{ConflictForecast, ForecastInput};
pub use self::merge::MergeOutcome;
pub(crate) use self::merge::MergedFiles;
pub use self::review::{ProposalHalf, Review, base_of, no_proposal, option_list, propose_again};
