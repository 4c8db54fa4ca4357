//! Proposals: changes of the live configuration that wait for the approval of other administrators.
//!
//! | file | what it knows |
//! |---|---|
//! | `branches` | the branches that hold a proposal, and who has pushed and approved it |
//! | `review` | what a proposal changes |
//! | `merge` | the revision that an approved proposal becomes |
//!
//! [`ecconfigd_policy::approval`] decides which changes need approval.

mod branches;
mod review;

pub(super) use branches::{APPROVALS, is_proposal_name};
pub(super) use review::base_of;
pub use review::{Review, patch, review};
