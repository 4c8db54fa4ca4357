//! Reads the audit log. Each file is compared with its checksum, and repaired from another member if it differs.

use std::time::Duration;

use ecconfigd_api::{AuditPage, AuditQuery, AuditRecord, MAX_AUDIT_PAGE};
use ecconfigd_state::AuditFile;
use tokio::time::timeout;

use crate::Log;
use crate::member::Member;
use crate::transport::LinkPurpose;
use crate::transport::wire::AUDIT_FILE;

/// How long a query waits for the newest records. The audit log must be readable during an outage.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
const FETCH_TIMEOUT: Duration = Duration::from_secs(20);

/// The audit log of a cluster. All methods block.
#[derive(Clone, Copy)]
pub struct AuditLog<'a> {
    local: &'a Member,
}

impl<'a> AuditLog<'a> {
    /// The records that this log's entries have written.
    pub fn of(log: &'a Log) -> Self {
        Self { local: &log.member }
    }

    /// Searches the records of all acknowledged requests, or warns that it could not.
    pub fn query(self, query: &AuditQuery) -> AuditPage {
        let caught_up = self
            .local
            .runtime
            .block_on(async { timeout(CATCH_UP_TIMEOUT, self.local.catch_up()).await });
        let mut page = self.query_applied(query);
        if !matches!(caught_up, Ok(Ok(()))) {
            page.warnings.push(
                "the newest records may be missing, because this server is behind or has no quorum"
                    .into(),
            );
        }
        page
    }

    /// Searches the records of the entries that this member has applied. Returns the newest matches, oldest first.
    pub fn query_applied(self, query: &AuditQuery) -> AuditPage {
        let count = query.count.min(MAX_AUDIT_PAGE);
        let state = self.local.machine.state.current();
        let mut page = AuditPage::default();
        for (name, file) in state.audit.files().rev() {
            let wanted = count - page.records.len();
            let is_too_new = query.before.is_some_and(|before| before <= file.first_serial);
            if wanted == 0 || is_too_new || !query.overlaps(file.earliest, file.latest) {
                continue;
            }
            let content = read_or_repair(self.local, name, file).unwrap_or_else(|damaged| {
                page.warnings.push(format!(
                    "audit file {name} on {} is damaged or was edited, so its records may be missing or wrong",
                    self.local.name
                ));
                damaged
            });
            // A file that was removed and then appended to begins with zeros.
            let lines =
                content.rsplit(|byte| matches!(byte, b'\n' | 0)).filter(|line| !line.is_empty());
            let records = lines.filter_map(|line| serde_json::from_slice::<AuditRecord>(line).ok());
            page.records.extend(records.filter(|record| query.matches(record)).take(wanted));
        }
        page.records.reverse();
        page
    }
}

/// Reads an audit file. If it does not match its checksum, replaces it with another member's copy. If no reachable
/// member has an intact one, `Err` holds the damaged content. Blocks.
pub(crate) fn read_or_repair(
    local: &Member,
    name: &str,
    file: &AuditFile,
) -> Result<Vec<u8>, Vec<u8>> {
    let machine = &local.machine;
    let own = machine.audit.read(name, file.length);
    if file.matches(&own) {
        return Ok(own);
    }
    let request =
        serde_json::to_vec(&(name, file.length)).expect("a name and a number can be serialized");
    for member in local.others() {
        let link = machine.peers.link(&member, LinkPurpose::Bulk);
        let fetched = local.runtime.block_on(link.call(AUDIT_FILE, request.clone(), FETCH_TIMEOUT));
        let Some(content) = fetched.ok().filter(|content| file.matches(content)) else { continue };
        let written = machine.audit.write(name, 0, &content);
        // Only a checkpoint may sync the file.
        match written.and_then(|()| local.runtime.block_on(machine.checkpoint())) {
            Ok(()) if has_only_gaps(&own, &content) => {}
            Ok(()) => tracing::warn!(
                "audit file {name} was damaged or edited, and has been repaired from {}",
                member.name
            ),
            Err(error) => tracing::warn!("cannot repair the audit log: {error}"),
        }
        return Ok(content.into());
    }
    Err(own)
}

/// Whether a file lacks records but has no wrong ones, as on a member that has skipped entries with a snapshot.
fn has_only_gaps(own: &[u8], complete: &[u8]) -> bool {
    own.iter().zip(complete).all(|(found, expected)| found == expected || *found == 0)
}
