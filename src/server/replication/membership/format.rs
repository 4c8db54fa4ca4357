//! Raises the cluster's format when [`next_format`] allows it, and rejects the changes that have to wait for that.
//!
//! A member can still be downgraded or added just after the poll. It then cannot parse the entry or any later snapshot,
//! so it acknowledges neither, and stays behind with its data intact until it is upgraded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::state_format::newest_format;
use ecconfigd_base::tunable::Tunable;
use ecconfigd_state::{Command, FormatSupport, format_rejection, next_format};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::health::voters::request_status;
use crate::member::Member;
use crate::proposal::submit::{append, new_proposal};
use crate::{Error, Submission};

static INTERVAL: Tunable = Tunable::new("FORMAT_INTERVAL", Duration::from_secs(1));

/// Ends when the cluster has the newest format that this version supports.
pub(crate) async fn raise_loop(local: Arc<Member>) {
    let mut known = local.machine.state.current().format();
    while known < newest_format() {
        sleep(INTERVAL.get()).await;
        if local.is_leader()
            && let Err(error) = raise_if_supported(&local).await
        {
            tracing::debug!("cannot raise the cluster format, will retry: {error}");
        }
        let current = local.machine.state.current().format();
        if current != known {
            tracing::info!("the cluster format is now {current}");
            known = current;
        }
    }
}

async fn raise_if_supported(local: &Member) -> Result<(), Error> {
    let members = poll(local).await;
    let Some(format) = next_format(local.machine.state.current().format(), &members) else {
        tracing::trace!("not every member is ready for a newer cluster format");
        return Ok(());
    };
    let proposal = new_proposal(local, Submission::by_server(), Command::RaiseFormat { format })?;
    // One attempt, on this member. A retry through the next leader would act on an outdated poll.
    append(local, proposal).await.map(drop)
}

/// Fails unless the cluster has the format for this command. The submitting member checks, because an older leader
/// would drop the fields that it does not know. Its format may be stale, which is safe because the format never falls.
pub(crate) async fn require(local: &Member, command: &Command) -> Result<(), Error> {
    let format = command.required_format();
    if format <= local.machine.state.current().format() {
        return Ok(());
    }
    Err(Error::RejectedMembership(format_rejection(format, &poll(local).await)))
}

/// Requests the status of every member. An earlier response would not do, because of downgrades.
async fn poll(local: &Member) -> Vec<FormatSupport> {
    let mut requests = JoinSet::new();
    for (id, member) in local.members().into_iter().filter(|(id, _)| *id != local.id) {
        let request = request_status(local, &member.info);
        requests.spawn(async move { (id, request.await) });
    }
    let mut responses = BTreeMap::from_iter(requests.join_all().await);
    responses.insert(local.id, Some(local.own_status()));

    // The membership is read again, so that a server that was added meanwhile counts as unreachable.
    let mut members = Vec::new();
    for (id, member) in local.members() {
        let status = responses.remove(&id).flatten().map(|status| status.public);
        members.push(FormatSupport { name: member.info.name, status });
    }
    members
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::server::LogServer;

    #[test]
    fn command_in_a_newer_format_does_not_reach_the_log() {
        let root = tempfile::tempdir().unwrap();
        let server = LogServer::start(root.path(), "m0");
        let submit = |format| {
            server.log.submit_blocking(Submission::by_server(), Command::RaiseFormat { format })
        };
        let error = submit(newest_format() + 1).unwrap_err().to_string();
        assert!(error.contains("m0 runs ecconfigd"), "{error}");
        submit(newest_format()).unwrap();
        assert_eq!(server.log.state().format(), newest_format());
    }
}
