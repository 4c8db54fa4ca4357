//! Tells authenticated clients who the members are, so that they can fail over. See [`member_list_tag`].

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_git::protocol::{KNOWN_MEMBERS_HEADER, member_list_tag};
use hyper::HeaderMap;
use hyper::header::HeaderValue;

use super::app::App;

/// How soon a waiting node learns of another list.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The tag of the list that a client knows.
#[derive(Clone, Copy)]
pub(super) struct MemberListTag(u64);

impl MemberListTag {
    /// `None` if the client wants no list.
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        headers.get(KNOWN_MEMBERS_HEADER)?.to_str().ok()?.parse().ok().map(Self)
    }

    /// The current list, if it is another one.
    pub(super) fn update(self, app: &App) -> Option<HeaderValue> {
        app.log.member_list().filter(|list| member_list_tag(list) != self.0)?.parse().ok()
    }
}

/// Returns when there is an update for this client. Never returns if it wants none.
pub(super) async fn outdated(app: &App, known: Option<MemberListTag>) {
    loop {
        let changed = app.members_changed.notified();
        if known.is_some_and(|known| known.update(app).is_some()) {
            return;
        }
        changed.await;
    }
}

impl App {
    /// Wakes the long polls whenever the list changes. One task compares it for all of them.
    pub async fn follow_member_list(self: Arc<Self>) {
        let mut last = self.log.member_list();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let list = self.log.member_list();
            if list != last {
                last = list;
                self.members_changed.notify_waiters();
            }
        }
    }
}
