//! Admitting and removing servers, and the member list that clients get so that they can fail over.
//! See [`member_list_tag`].

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_git::protocol::member_list_tag;
use ecconfigd_momentum::is_node_name;
use ecconfigd_replication::{Introduction, Log};
use ecconfigd_tls::KeyId;
use tokio::sync::Notify;

use crate::{App, Caller, Error};

/// How soon a waiting node learns of another list.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Notices changes of the list. One task compares it for all long polls.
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

    /// Returns when the list has another tag than `known`. Never returns for a client that wants no list.
    pub async fn outdated(&self, known: Option<u64>) {
        loop {
            let changed = self.changed.notified();
            if known.is_some_and(|known| self.update(known).is_some()) {
                return;
            }
            changed.await;
        }
    }

    pub(crate) fn follow(&self) -> impl Future<Output = ()> + use<> {
        let (log, changed) = (self.log.clone(), self.changed.clone());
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

/// Lets the server with this host name and key join, on the authority of an administrator.
///
/// # Errors
/// [`Error::BadRequest`] if the name or the key is malformed, and if the change could not be committed.
pub async fn admit(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    key: &str,
) -> Result<Introduction, Error> {
    if !is_node_name(&name) {
        return Err(Error::BadRequest("this is no host name".into()));
    }
    let key: KeyId = key.parse().map_err(|()| {
        Error::BadRequest("this is no key: it is written sha256//, and 32 bytes in base64".into())
    })?;
    let (worker, server) = (app.clone(), name.clone());
    let introduction =
        app.pools.pushes.run_for(caller, move || worker.log.admit(&server, key)).await??;
    let what = format!("let the server {name} with the key {key} into the cluster");
    app.log.audit(caller.audit_record(what));
    Ok(introduction)
}

/// Removes a server from the cluster.
///
/// # Errors
/// [`Error::Forbidden`] for all but administrators, and if the change could not be committed.
pub async fn remove(app: &Arc<App>, caller: &Caller, name: String) -> Result<(), Error> {
    caller.require_administrator("only administrators may put servers out of the cluster")?;
    let (worker, server) = (app.clone(), name.clone());
    app.pools
        .pushes
        .run_for(caller, move || worker.log.members().revoke_admission(&server))
        .await??;
    let what = format!("put the server {name} out of the cluster");
    app.log.audit(caller.audit_record(what));
    Ok(())
}
