//! Whether a release is at fault if it fails the probe without having had a trial.
//!
//! Its baseline is from before the mail server went down, so something else may have broken since, such as a database
//! that is slow to start. The same checks on the previous release serve as the control.

use ecconfigd_api::ReleaseId;
use serde::{Deserialize, Serialize};

use super::ProbeBaseline;

/// The checks to repeat once the node has reverted a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeControl {
    /// The release that has failed.
    pub release: ReleaseId,
    /// What had passed with the release before it.
    pub baseline: ProbeBaseline,
    has_failed: bool,
}

/// What a [`ProbeControl`] has shown so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlVerdict {
    /// The revert has fixed the checks.
    ReleaseIsAtFault,
    /// They fail without the release too. A trial would leave them out, so it has to wait.
    Undecided,
    /// They have recovered for another reason, and a trial can now decide.
    NeedsTrial,
}

impl ProbeControl {
    /// A control that has not run yet.
    pub fn new(release: ReleaseId, baseline: ProbeBaseline) -> Self {
        Self { release, baseline, has_failed: false }
    }

    /// Records whether the checks have passed without the release.
    pub fn observe(&mut self, has_passed: bool) -> ControlVerdict {
        if !has_passed {
            self.has_failed = true;
            ControlVerdict::Undecided
        } else if self.has_failed {
            ControlVerdict::NeedsTrial
        } else {
            ControlVerdict::ReleaseIsAtFault
        }
    }
}
