//! A fetch request, independent of the protocol version.

use super::limits::{MAX_DEEPEN_NOT, MAX_HAVES, MAX_REF_NAME, MAX_SHALLOWS, MAX_WANTS};
use super::{Error, Id, Sideband};

/// One request for a pack.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FetchRequest {
    /// The objects that the client wants, including everything reachable from them.
    pub wants: Vec<Id>,
    /// The objects that the client has, including everything reachable from them.
    pub haves: Vec<Id>,
    /// The client wants the pack now, without further negotiation.
    pub done: bool,
    /// Version 2: the client ends the negotiation itself with `done`.
    pub wait_for_done: bool,
    /// Commits whose parents the client does not have.
    pub shallow: Vec<Id>,
    /// The requested shallow boundary.
    pub deepen: Option<Deepen>,
    /// The client also wants annotated tags of the commits that are sent.
    pub include_tag: bool,
    /// The client wants no progress messages.
    pub no_progress: bool,
    /// The side-band format of the response.
    pub sideband: Sideband,
    /// Version 0: the format of acknowledgments.
    pub multi_ack: MultiAck,
    /// Version 0: the pack may follow `ready` without `done`.
    pub no_done: bool,
}

/// Where a shallow history ends.
#[derive(Debug, PartialEq, Eq)]
pub enum Deepen {
    /// This many commits deep, counting from the wants.
    Depth(u32),
    /// This many commits beyond the client's current shallow boundary.
    Relative(u32),
    /// By date, by excluded refs, or both.
    Limits {
        /// Excludes commits older than this Unix timestamp.
        since: Option<i64>,
        /// Excludes commits that are reachable from these refs.
        not: Vec<String>,
    },
}

/// The depth that `--unshallow` sends to request the full history (`INFINITE_DEPTH` in git's shallow.h).
pub(super) const INFINITE_DEPTH: u32 = 0x7fff_ffff;

impl Deepen {
    /// Whether the client asks for the complete history.
    pub fn is_infinite(&self) -> bool {
        matches!(self, Self::Depth(depth) | Self::Relative(depth) if *depth >= INFINITE_DEPTH)
    }
}

/// How a version 0 client wants its haves acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MultiAck {
    /// Only the first common object is acknowledged.
    #[default]
    Single,
    /// Each common object is acknowledged with `continue`.
    Continue,
    /// Each common object is acknowledged with `common`, and `ready` is sent once the server can build a pack.
    Detailed,
}

impl FetchRequest {
    pub(super) fn push_want(&mut self, hex: &[u8], line: &[u8]) -> Result<(), Error> {
        push_id(&mut self.wants, hex, line, "wants", MAX_WANTS)
    }

    pub(super) fn push_have(&mut self, hex: &[u8], line: &[u8]) -> Result<(), Error> {
        push_id(&mut self.haves, hex, line, "haves", MAX_HAVES)
    }

    /// Parses a `shallow` or `deepen` line. Any other line is an error.
    pub(super) fn parse_restriction(&mut self, line: &[u8]) -> Result<(), Error> {
        if let Some(hex) = line.strip_prefix(b"shallow ") {
            return push_id(&mut self.shallow, hex, line, "shallow commits", MAX_SHALLOWS);
        }
        // The capability is not advertised, so git sends no filter, but another client might.
        if line.starts_with(b"filter ") {
            return Err(Error::Unsupported("partial clone (--filter)".into()));
        }
        let rest = line.strip_prefix(b"deepen").ok_or_else(|| Error::unexpected(line))?;
        let rest = std::str::from_utf8(rest).map_err(|_| Error::unexpected(line))?;
        if let Some(depth) = rest.strip_prefix(' ') {
            let depth = depth.parse().ok().filter(|&depth| depth > 0);
            let depth = depth.ok_or_else(|| Error::unexpected(line))?;
            // `deepen-relative` may come before or after the depth.
            self.deepen = Some(match self.deepen {
                Some(Deepen::Relative(_)) => Deepen::Relative(depth),
                _ => Deepen::Depth(depth),
            });
        } else if rest == "-relative" {
            self.make_relative();
        } else if let Some(since) = rest.strip_prefix("-since ") {
            let time = since.parse().map_err(|_| Error::unexpected(line))?;
            let (oldest, _) = self.limits();
            *oldest = Some(time);
        } else if let Some(name) = rest.strip_prefix("-not ")
            && name.len() <= MAX_REF_NAME
        {
            let (_, not) = self.limits();
            if not.len() == MAX_DEEPEN_NOT {
                return Err(Error::TooMany { what: "deepen-not refs", limit: MAX_DEEPEN_NOT });
            }
            not.push(name.to_owned());
        } else {
            return Err(Error::unexpected(line));
        }
        Ok(())
    }

    /// Makes the depth relative to the client's shallow boundary.
    pub(super) fn make_relative(&mut self) {
        self.deepen = Some(match self.deepen {
            Some(Deepen::Depth(depth) | Deepen::Relative(depth)) => Deepen::Relative(depth),
            _ => Deepen::Relative(0),
        });
    }

    fn limits(&mut self) -> (&mut Option<i64>, &mut Vec<String>) {
        if !matches!(self.deepen, Some(Deepen::Limits { .. })) {
            self.deepen = Some(Deepen::Limits { since: None, not: Vec::new() });
        }
        match &mut self.deepen {
            Some(Deepen::Limits { since, not }) => (since, not),
            _ => unreachable!("set to limits above"),
        }
    }

    /// Normalizes the request: `deepen-relative` without a depth has no effect.
    pub(super) fn finish(mut self) -> Self {
        if self.deepen == Some(Deepen::Relative(0)) {
            self.deepen = None;
        }
        self
    }
}

fn push_id(
    ids: &mut Vec<Id>,
    hex: &[u8],
    line: &[u8],
    what: &'static str,
    limit: usize,
) -> Result<(), Error> {
    if ids.len() == limit {
        return Err(Error::TooMany { what, limit });
    }
    ids.push(Id::from_hex(hex).ok_or_else(|| Error::unexpected(line))?);
    Ok(())
}
