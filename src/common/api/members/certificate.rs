//! When a server's certificate changes, and how that is announced.

use ecconfigd_base::time::format_utc;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A renewal or an expiry is announced this many days ahead.
const NOTICE_DAYS: i64 = 30;
const DAY: i64 = 86_400;

/// The dates of a server's certificate, in Unix seconds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CertificateDates {
    /// The end of its validity.
    pub expires: i64,
    /// When the server renews it; absent if an administrator has to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renews: Option<i64>,
}

/// The announcement in the log, the console and notifications.
#[derive(Debug)]
pub struct CertificateNotice {
    /// Full days until the event; negative once it has passed.
    pub days_left: i64,
    /// Completes "The certificate …", such as `expires on 2027-01-31 08:00 UTC`.
    pub event: String,
    /// What to do, in full sentences.
    pub advice: &'static str,
}

impl CertificateDates {
    /// The announcement, if the certificate will be renewed or expire within 30 days of `now`.
    pub fn notice(self, now: i64) -> Option<CertificateNotice> {
        let expires = if now < self.expires { "expires" } else { "expired" };
        let (time, verb, advice) = match self.renews {
            // A renewal is given a day before it counts as failed.
            Some(time) if now < time.saturating_add(DAY) => (
                time,
                "will be renewed",
                "Clients that trust a copy of server.crt will then need the new file. Nodes and clients that pin the \
                 key are not affected.",
            ),
            Some(_) => (self.expires, expires, "The server has failed to renew it; see its log."),
            None => (self.expires, expires, "Install a new one in /var/ecconfigd/apache."),
        };

        let seconds_left = time.saturating_sub(now);
        if seconds_left > NOTICE_DAYS * DAY {
            return None;
        }
        Some(CertificateNotice {
            days_left: seconds_left.div_euclid(DAY),
            event: format!("{verb} on {}", format_utc("%F %R UTC", time)),
            advice,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_event_is_announced_thirty_days_ahead() {
        let event = |renews, day| {
            let dates = CertificateDates { expires: 40 * DAY, renews };
            dates.notice(day * DAY).map(|notice| notice.event).unwrap_or_default()
        };
        let automatic = Some(33 * DAY);
        assert_eq!(event(automatic, 2), "");
        assert_eq!(event(automatic, 3), "will be renewed on 1970-02-03 00:00 UTC");
        assert_eq!(event(automatic, 34), "expires on 1970-02-10 00:00 UTC");
        assert_eq!(event(None, 9), "");
        assert_eq!(event(None, 10), "expires on 1970-02-10 00:00 UTC");
        assert_eq!(event(None, 41), "expired on 1970-02-10 00:00 UTC");
    }
}
