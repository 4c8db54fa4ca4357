//! Proposals: changes to the live configuration that await approval by other administrators.
//!
//! A proposal is the branch `proposals/NAME`. A *joint* proposal is that branch in both a subcluster and `global`.
//! [`ecconfigd_policy::approval`] decides which changes need approval, and [`ecconfigd_policy::proposal`] which
//! approvals count.
//!
//! | file | purpose |
//! |---|---|
//! | `records` | the refs that record who pushed and who approved |
//! | `schedule` | the refs that record when a scheduled change is due, or why it was cancelled |
//! | `review` | what a proposal would change now |

mod records;
mod review;
mod schedule;

pub(crate) use self::records::{APPROVALS, is_proposal_name};
pub use self::records::{ProposalRefs, approved_by, records};
pub use self::review::{OpenProposal, ProposalHalf, Review, no_proposal, propose_again};
pub(crate) use self::review::{base_of, outdated};
pub use self::schedule::{ScheduleEntry, ScheduleRefs, pending_changes};
