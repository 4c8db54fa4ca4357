//! The member list that clients get, so that they can fail over. See [`member_list_tag`].

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_git::protocol::member_list_tag;
use ecconfigd_replication::Log;
use tokio::sync::Notify;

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
