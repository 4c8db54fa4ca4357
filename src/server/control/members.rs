//! Admitting and removing servers, and the member list that is sent to clients so that they can fail over.
//! See [`member_list_tag`].

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::AuditAction;
use ecconfigd_git::protocol::member_list_tag;
use ecconfigd_momentum::is_node_name;
use ecconfigd_policy::access::Action;
use ecconfigd_replication::{Introduction, Log};
use ecconfigd_state::{AuditEvent, Command};
use ecconfigd_tls::KeyId;
use tokio::sync::Notify;

use crate::{App, Caller, Error};

/// The longest delay before a polling node learns of a new member list.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Detects changes to the member list, with one task for all long polls.
pub struct MemberListWatch {
    log: Arc<Log>,
    changed: Arc<Notify>,
}

impl MemberListWatch {
    pub(crate) fn new(log: Arc<Log>) -> Self {
        Self { log, changed: Arc::default() }
    }

    /// The current list, unless it has the tag `known`.
    pub fn update(&self, known: u64) -> Option<String> {
        self.log.members().for_nodes().filter(|list| member_list_tag(list) != known)
    }

    /// Returns when the list's tag differs from `known`. Never returns if `known` is `None`.
    pub async fn outdated(&self, known: Option<u64>) {
        loop {
            // Subscribed before the comparison, so that a change in between is not missed.
            let changed = self.changed.notified();
            if known.is_some_and(|known| self.update(known).is_some()) {
                return;
            }
            changed.await;
        }
    }

    pub(crate) fn follow(&self) -> impl Future<Output = ()> + use<> {
        let log = self.log.clone();
        let changed = self.changed.clone();
        async move {
            let mut last = log.members().for_nodes();
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let list = log.members().for_nodes();
                if list != last {
                    last = list;
                    changed.notify_waiters();
                }
            }
        }
    }
}

/// Allows the server with this host name and key to join the cluster, unless it is already admitted.
///
/// # Errors
/// [`Error::BadRequest`] if the name or key is malformed, and `forbidden` if only root on a member may admit it. Also
/// fails if the change cannot be committed.
pub async fn admit(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    key: &str,
) -> Result<Introduction, Error> {
    if !is_node_name(&name) {
        return Err(Error::BadRequest(format!("invalid host name {name:?}").into()));
    }
    let key: KeyId = key.parse().map_err(|()| {
        Error::BadRequest("invalid key: expected sha256// followed by 32 bytes in base64".into())
    })?;
    if let Some(introduction) = app.log.members().introduction(&name, key) {
        let what = format!("joined the admitted server {name} to the cluster with key {key}");
        let event = AuditEvent::new(AuditAction::Member, what);
        caller.submit_with(app, Some(event), Command::RecordAudit).await?;
        return Ok(introduction);
    }
    caller.authorize(app, Action::AdmitMember { name: &name, key: &key.to_string() }).await?;
    let log = app.log.clone();
    let submission = caller.submission();
    Ok(app.pools.pushes.run_for(caller, move || log.admit(submission, &name, key)).await??)
}

/// Removes a server from the cluster.
///
/// # Errors
/// If the server is not admitted, or the change cannot be committed.
pub async fn remove(app: &Arc<App>, caller: &Caller, name: String) -> Result<(), Error> {
    let log = app.log.clone();
    let submission = caller.submission();
    let revoke = move || log.members().revoke_admission(submission, &name);
    Ok(app.pools.pushes.run_for(caller, revoke).await??)
}
