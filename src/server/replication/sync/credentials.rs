//! Changes to credentials, and the confirmation that a revocation has reached the other members.

use std::time::Duration;

use ecconfigd_state::Command;

use crate::member::Member;
use crate::proposal::submit::submit;
use crate::transport::{CATCH_UP, LinkPurpose};
use crate::{Error, Log, Submission};

/// How long a member has to confirm that it is up to date.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

/// The log's operations on credentials.
#[derive(Clone, Copy)]
pub struct CredentialLog<'a> {
    log: &'a Log,
}

impl<'a> CredentialLog<'a> {
    /// The credentials of this log.
    pub fn of(log: &'a Log) -> Self {
        Self { log }
    }

    /// Submits a small change, and returns when this member has applied it. It needs neither a worker thread nor free
    /// disk space beyond the log's reserve, so that an intruder cannot block a revocation by using those up.
    ///
    /// # Errors
    /// If the change is rejected, or there is no quorum.
    pub async fn submit(self, submission: Submission, command: Command) -> Result<(), Error> {
        let member: &Member = &self.log.member;
        member.until_stopped(submit(member, submission, command)).await
    }

    /// Makes all other members apply the committed changes. Returns the names of those that did not confirm it.
    pub async fn propagate(self) -> Vec<String> {
        let local = &self.log.member;
        let mut requests = Vec::new();
        for member in local.members_except_self() {
            let link = local.machine.peers.link(&member.info, LinkPurpose::Control);
            let call = async move { link.call(CATCH_UP, Vec::new(), CONFIRMATION_TIMEOUT).await };
            requests.push((member.info.name, tokio::spawn(call)));
        }

        let mut missed = Vec::new();
        for (name, request) in requests {
            if !matches!(request.await, Ok(Ok(_))) {
                missed.push(name);
            }
        }
        missed.sort();
        missed
    }
}
