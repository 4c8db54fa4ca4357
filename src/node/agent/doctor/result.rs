//! The result of one check.

use std::fmt::Display;

use ecconfigd_client::sanitize;
use ecconfigd_momentum::assumptions::DoctorCheck;

use super::masking::Masker;

/// Maximum number of details that a result lists.
const MAX_DETAILS: usize = 8;

/// Whether the node behaves as assumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DoctorStatus {
    /// It does.
    Passed,
    /// It does not.
    Failed {
        /// What to do, as a phrase that starts with a verb.
        fix: String,
    },
    /// That cannot be determined without a risk, or right now.
    Unknown,
}

/// One line of `eccfg doctor`, with the lines below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DoctorResult {
    /// The check that has run.
    pub check: DoctorCheck,
    /// Its verdict.
    pub status: DoctorStatus,
    /// What it has found. Text from the files or from another program belongs in `details`, which are masked.
    pub summary: String,
    /// The evidence.
    pub details: Vec<String>,
}

impl DoctorResult {
    /// A result with [`DoctorStatus::Passed`].
    pub fn passed(check: DoctorCheck, summary: impl Display) -> Self {
        Self {
            check,
            status: DoctorStatus::Passed,
            summary: summary.to_string(),
            details: Vec::new(),
        }
    }

    /// A result with [`DoctorStatus::Failed`].
    pub fn failed(check: DoctorCheck, summary: impl Display, fix: impl Display) -> Self {
        Self {
            status: DoctorStatus::Failed { fix: fix.to_string() },
            ..Self::passed(check, summary)
        }
    }

    /// A result with [`DoctorStatus::Unknown`].
    pub fn unknown(check: DoctorCheck, summary: impl Display) -> Self {
        Self { status: DoctorStatus::Unknown, ..Self::passed(check, summary) }
    }

    /// This result, unless it has passed.
    pub(super) fn worse(self, other: Self) -> Self {
        if self.status == DoctorStatus::Passed { other } else { self }
    }

    /// Adds these lines to the details.
    #[must_use]
    pub fn with_details(mut self, details: impl IntoIterator<Item = String>) -> Self {
        self.details.extend(details);
        self
    }

    /// Adds the lines of a text that are not blank.
    #[must_use]
    pub fn with_output(self, text: &str) -> Self {
        self.with_details(text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned))
    }

    /// Masks the details as a whole before it shortens them, because a part of a secret is not recognized.
    pub(super) fn masked(self, masker: &Masker) -> Self {
        let text = masker.mask(&self.details.join("\n"));
        let omitted = text.lines().count().saturating_sub(MAX_DETAILS);
        let mut details: Vec<String> =
            text.lines().take(MAX_DETAILS).map(|line| sanitize(line.as_bytes())).collect();
        if omitted > 0 {
            details.push(format!("and {omitted} more"));
        }
        Self { details, ..self }
    }
}
