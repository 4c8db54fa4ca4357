//! The server's report on a push.

use std::io::Read;

use ecconfigd_api::{ErrorCode, Problem, PushNotice};
use ecconfigd_git::protocol::{Band, PushReport, SidebandReader};
use ecconfigd_momentum::Address;
use git2::Oid;

use crate::http::problem::not_an_ecconfigd;
use crate::http::request::{RequestContent, RequestError};
use crate::http::response::protocol_error;
use crate::sanitize::sanitize_line;
use crate::{Error, ServerRefusalKind, TransferProgress};

/// The branch whose commits have revision numbers.
const BOOT: &str = "boot";

/// The result of a successful push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushResult {
    /// The number of the new revision; `None` on other branches than `boot`.
    pub revision: Option<u64>,
    /// The commit that the server has made in place of the pushed one, if others came first.
    pub rebased: Option<Oid>,
}

/// The update of a branch that is pushed.
pub(crate) struct BranchUpdate<'a> {
    pub(crate) subcluster: &'a str,
    pub(crate) branch: &'a str,
    /// The new commit of the branch.
    pub(crate) new: Oid,
    /// The body of the request.
    pub(crate) content: RequestContent,
}

/// What the server answers to a push.
pub(crate) struct ServerReport {
    report: PushReport,
    /// The number of the new revision, if the server names it.
    pub(crate) revision: Option<u64>,
    pub(crate) rebased: Option<Oid>,
}

/// Reads the answer to a push. `progress` gets the server's messages.
pub(crate) fn read_report(
    mut bands: SidebandReader<impl Read>,
    address: &Address,
    progress: &mut dyn FnMut(TransferProgress<'_>),
) -> Result<ServerReport, RequestError> {
    let unreadable = |error| RequestError::ConnectionLost(protocol_error(address, error));
    let (mut report, mut revision, mut rebased) = (Vec::new(), None, None);
    while let Some((band, content)) = bands.packet().map_err(unreadable)? {
        match band {
            Band::Data => report.extend_from_slice(content),
            Band::Fatal => {
                let error = ServerRefusalKind::Failed { status: None }.failure_of(address, content);
                return Err(RequestError::ConnectionLost(error));
            }
            Band::Progress => {
                for line in String::from_utf8_lossy(content).lines() {
                    let line = sanitize_line(line);
                    match PushNotice::parse(&line) {
                        Some(PushNotice::Rebased(id)) => {
                            rebased = Some(id.into());
                            continue;
                        }
                        Some(PushNotice::Committed(number)) => revision = Some(number),
                        None => {}
                    }
                    progress(TransferProgress::Server(&line));
                }
            }
        }
    }
    let report = PushReport::parse(&report).map_err(unreadable)?;
    Ok(ServerReport { report, revision, rebased })
}

impl BranchUpdate<'_> {
    /// Fails if the report says that the server has not taken the update.
    pub(crate) fn check(&self, report: &ServerReport, address: &Address) -> Result<(), Error> {
        let report = &report.report;
        if let Err(why) = &report.unpack {
            return Err(ServerRefusalKind::Unpack.failure_of(address, why));
        }
        let refused = report.results.iter().find_map(|result| result.refused.as_deref());
        let Some(Problem { code, detail, .. }) = refused.map(Problem::from_git_reason) else {
            return if report.results.is_empty() { Err(not_an_ecconfigd(address)) } else { Ok(()) };
        };
        let kind = ServerRefusalKind::Commit { subcluster: self.subcluster.to_owned() };
        Err(match code {
            ErrorCode::Stale => self.stale(),
            ErrorCode::ApprovalRequired => Error::NeedsApproval(kind.by(address, detail)),
            ErrorCode::SubclusterInConflict => Error::Conflict(kind.by(address, detail)),
            ErrorCode::OutcomeUnknown => kind.failure_of(address, detail),
            _ => Error::Refused(kind.by(address, detail)),
        })
    }

    /// The error for a branch that has moved meanwhile.
    pub(crate) fn stale(&self) -> Error {
        Error::Stale { subcluster: self.subcluster.to_owned() }
    }

    /// The result if the server has taken the update.
    pub(crate) fn result(&self, revision: Option<u64>) -> PushResult {
        PushResult { revision: revision.filter(|_| self.branch == BOOT), rebased: None }
    }
}
