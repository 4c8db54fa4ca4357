//! What the server adds to git's protocol, which has room for text only. git prints it and eccfg decodes it.

use std::fmt;

use ecconfigd_git::protocol::Id;

use crate::{ErrorCode, Problem};

/// git matches these reasons exactly and turns them into advice (`push_update_ref_status` in transport-helper.c).
const GIT_STALE_REASONS: [&str; 2] = ["fetch first", "non-fast forward"];

impl Problem {
    /// The rejection of a push to a branch that has moved.
    pub fn fetch_first() -> Self {
        Self::new(ErrorCode::Stale, GIT_STALE_REASONS[0])
    }

    /// The reason for an `ng` or `ERR` line: `SENTENCE [CODE]`, or one of git's own phrases.
    pub fn to_git_reason(&self) -> String {
        match self.code == ErrorCode::Stale && GIT_STALE_REASONS.contains(&&*self.detail) {
            true => self.detail.clone(),
            false => format!("{} [{}]", self.detail, self.code),
        }
    }

    /// Decodes the reason of an `ng` or `ERR` line. An unknown code stays in the sentence.
    pub fn from_git_reason(reason: &str) -> Self {
        let parts = reason.trim_end().strip_suffix(']').and_then(|rest| rest.rsplit_once(" ["));
        match parts.and_then(|(detail, code)| Some((code.parse().ok()?, detail))) {
            Some((code, detail)) => Self::new(code, detail),
            None if GIT_STALE_REASONS.contains(&reason) => Self::new(ErrorCode::Stale, reason),
            None => Self { detail: reason.to_owned(), ..Self::default() },
        }
    }
}

/// A line on the progress band of a successful push. Its wording is part of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushNotice {
    /// The push became this revision.
    Committed(u64),
    /// Other commits came first, and the server created this one in place of the pushed one.
    Rebased(Id),
}

impl PushNotice {
    /// `None` for any other line.
    pub fn parse(line: &str) -> Option<Self> {
        match line.strip_prefix("Rebased as ") {
            Some(id) => Id::from_hex(id.as_bytes()).map(Self::Rebased),
            None => {
                let number = line.strip_prefix("Committed revision ")?.strip_suffix('.')?;
                number.parse().ok().map(Self::Committed)
            }
        }
    }
}

impl fmt::Display for PushNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Committed(revision) => write!(f, "Committed revision {revision}."),
            Self::Rebased(commit) => write!(f, "Rebased as {commit}"),
        }
    }
}
