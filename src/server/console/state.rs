//! The console's in-memory state on one server: sessions, and the key for CSRF tokens.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use sha2::Sha256;

/// A session expires after this long without a page view.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// A session always expires this long after login.
const MAX_LIFETIME: Duration = Duration::from_secs(12 * 60 * 60);
/// Maximum number of sessions per account. The least recently used session is evicted first.
const MAX_SESSIONS: usize = 32;
const MAX_USED_FORMS: usize = 10_000;

pub(crate) struct ConsoleState {
    mac: Hmac<Sha256>,
    /// Keyed by the MAC of the cookie, so that lookup timing reveals nothing about cookies.
    sessions: Mutex<HashMap<String, ConsoleSession>>,
    /// The tags of the latest forms that must not take effect twice, oldest first.
    used_forms: Mutex<VecDeque<String>>,
}

/// What has caused a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    User,
    /// A script. This does not extend the session, or an open page would defeat [`IDLE_TIMEOUT`].
    Automatic,
}

#[derive(Clone)]
pub(crate) struct ConsoleSession {
    pub(crate) account: String,
    /// Identifies the password that the session was created with.
    pub(crate) stamp: String,
    started: Instant,
    used: Instant,
}

impl ConsoleState {
    pub(crate) fn new() -> Self {
        let mac = Hmac::new_from_slice(&random()).expect("HMAC accepts keys of any length");
        Self { mac, sessions: Mutex::default(), used_forms: Mutex::default() }
    }

    /// Whether the form with this [tag](Self::tag) has taken effect.
    pub(crate) fn is_used(&self, form: &str) -> bool {
        self.used_forms.lock().iter().any(|used| used == form)
    }

    pub(crate) fn mark_used(&self, form: String) {
        let mut forms = self.used_forms.lock();
        if forms.len() == MAX_USED_FORMS {
            forms.pop_front();
        }
        forms.push_back(form);
    }

    /// A MAC of `text` under this process's key, with `purpose` for domain separation.
    pub(crate) fn tag(&self, purpose: &str, text: &str) -> String {
        URL_SAFE_NO_PAD.encode(
            self.mac.clone().chain_update(format!("{purpose}\0{text}")).finalize().into_bytes(),
        )
    }

    /// Creates a session and returns its cookie.
    pub(crate) fn begin(&self, account: &str, stamp: &str, now: Instant) -> String {
        let mut sessions = self.sessions.lock();
        sessions.retain(|_, session| session.is_valid(now));
        let own = sessions.iter().filter(|(_, session)| session.account == account);
        if own.clone().count() >= MAX_SESSIONS {
            let oldest = own.min_by_key(|(_, session)| session.used).map(|(tag, _)| tag.clone());
            sessions.remove(&oldest.unwrap_or_default());
        }
        let cookie = URL_SAFE_NO_PAD.encode(random());
        let session = ConsoleSession {
            account: account.to_owned(),
            stamp: stamp.to_owned(),
            started: now,
            used: now,
        };
        sessions.insert(self.tag("session", &cookie), session);
        cookie
    }

    /// Looks up a session that has not expired.
    pub(crate) fn session(
        &self,
        cookie: &str,
        activity: Activity,
        now: Instant,
    ) -> Option<ConsoleSession> {
        let mut sessions = self.sessions.lock();
        let session = sessions
            .get_mut(&self.tag("session", cookie))
            .filter(|session| session.is_valid(now))?;
        if activity == Activity::User {
            session.used = now;
        }
        Some(session.clone())
    }

    pub(crate) fn end(&self, cookie: &str) {
        self.sessions.lock().remove(&self.tag("session", cookie));
    }
}

impl ConsoleSession {
    fn is_valid(&self, now: Instant) -> bool {
        now < self.used + IDLE_TIMEOUT && now < self.started + MAX_LIFETIME
    }
}

fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)
        .expect("the system's random number generator should work, since TLS has already used it");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_expires_after_30_idle_minutes_or_12_hours() {
        let state = ConsoleState::new();
        let now = Instant::now();
        let minutes = |activity| {
            let cookie = state.begin("admin", "", now);
            (1..).find(|minute| {
                state.session(&cookie, activity, now + Duration::from_secs(minute * 60)).is_none()
            })
        };
        assert_eq!([minutes(Activity::Automatic), minutes(Activity::User)], [Some(30), Some(720)]);
    }

    #[test]
    fn many_logins_evict_only_sessions_of_the_same_account() {
        let state = ConsoleState::new();
        let now = Instant::now();
        let cookie = state.begin("admin", "", now);
        (0..100).for_each(|_| drop(state.begin("reader", "", now)));
        assert!(state.session(&cookie, Activity::User, now).is_some());
        assert_eq!(state.sessions.lock().len(), MAX_SESSIONS + 1);
    }
}
