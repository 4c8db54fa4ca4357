//! Limits and lifetimes, and when a change of one is large enough to be a wrong unit or a lost line.

use ecconfigd_evaluate::Resolved;
use ecconfigd_momentum::config::Code::{self, ExtremeValue, LostMail};

use super::values::{CONNECTIONS, THROTTLES, rate};

/// The smallest change that is reported. The messages of [`Limit::jump`] repeat this number.
const FACTOR: f64 = 20.0;

pub(super) struct Limit {
    /// The names of the options, separated by spaces.
    options: &'static str,
    /// The values that mean no limit. The empty text stands for an option that is not set.
    unlimited: &'static [&'static str],
    /// There is no factor between no limit and a first one, so that is reported up to this value.
    too_low: f64,
    /// Whether it is routine to give a domain or binding a first, much lower value of its own.
    pub is_pace: bool,
    /// The code for a decrease.
    code: Code,
    /// What follows from a decrease and from an increase. An empty text means that it is harmless.
    if_lower: &'static str,
    if_higher: &'static str,
}

const PACE: Limit = Limit {
    options: "",
    unlimited: &["0", ""],
    too_low: 0.0,
    is_pace: true,
    code: ExtremeValue,
    if_lower: "mail can pile up in the queue",
    if_higher: "receivers can defer or block the mail",
};
const INBOUND: Limit = Limit {
    if_lower: "clients can be rejected",
    if_higher: "one client can overload the server",
    ..PACE
};
const TIME: Limit = Limit { unlimited: &[], is_pace: false, ..PACE };

const LIMITS: &[Limit] = &[
    Limit { options: CONNECTIONS, unlimited: &["-1", ""], too_low: 1.0, ..PACE },
    Limit { options: THROTTLES, too_low: 1.0 / 60.0, ..PACE },
    Limit {
        options: "max_deliveries_per_connection max_recipients_per_connection \
                  max_recipients_per_batch",
        ..PACE
    },
    Limit {
        options: "retry_interval max_retry_interval",
        unlimited: &[],
        if_lower: "receivers can treat the retries as abuse",
        if_higher: "deferred mail is late or expires",
        ..PACE
    },
    Limit {
        options: "message_expiration",
        code: LostMail,
        if_lower: "deferred mail bounces before it can be delivered (the unit is seconds)",
        if_higher: "undeliverable mail fills the spool",
        ..TIME
    },
    Limit {
        options: "max_retries",
        unlimited: &["auto", "none", ""],
        too_low: 1.0,
        code: LostMail,
        if_lower: "deferred mail bounces before it can be delivered",
        if_higher: "",
        ..TIME
    },
    Limit {
        options: "connect_timeout ehlo_timeout mailfrom_timeout rcptto_timeout body_timeout \
                  rset_timeout",
        if_lower: "delivery to slow hosts fails (the unit is seconds)",
        if_higher: "slow hosts tie up the connections",
        ..TIME
    },
    Limit {
        options: "server_max_file_descriptors max_resident_messages",
        if_lower: "the server can stall under load",
        if_higher: "the server can run out of memory",
        ..TIME
    },
    Limit { options: "inbound_throttle_messages", too_low: 1.0 / 60.0, ..INBOUND },
    Limit {
        options: "max_recipients_per_message max_receptions_per_connection listener_sessions \
                  service_sessions",
        too_low: 1.0,
        ..INBOUND
    },
    Limit { options: "idle_time", unlimited: &["0"], too_low: 5.0, ..INBOUND },
    Limit {
        options: "max_message_size max_request_size",
        unlimited: &["0"],
        too_low: 512.0 * 1024.0,
        is_pace: false,
        if_lower: "ordinary messages are rejected (the unit is bytes)",
        ..INBOUND
    },
];

/// A change by a large factor.
pub(super) struct Jump {
    pub code: Code,
    /// Completes "OPTION = VALUE ...".
    pub effect: String,
    pub is_lower: bool,
}

impl Limit {
    pub(super) fn of(option: &str) -> Option<&'static Self> {
        LIMITS.iter().find(|limit| limit.options.split(' ').any(|name| name == option))
    }

    /// The value, per second for a rate. No limit is infinite.
    fn amount(&self, value: Resolved<'_>) -> Option<f64> {
        let text = match value {
            Resolved::Set(setting) => setting.value().text()?,
            Resolved::Default(text) => text,
            Resolved::Unset => "",
        };
        let count = text.split('/').next().unwrap_or_default();
        if self.unlimited.iter().any(|word| word.eq_ignore_ascii_case(count)) {
            return Some(f64::INFINITY);
        }
        let (count, seconds) = rate(text).filter(|(_, seconds)| *seconds > 0)?;
        Some(count as f64 / seconds as f64)
    }

    pub(super) fn jump(&self, before: Resolved<'_>, after: Resolved<'_>) -> Option<Jump> {
        let old = self.amount(before)?;
        let new = self.amount(after)?;
        let is_lower = new < old;
        // Rates are rounded, and a factor of exactly 20 must count.
        let is_large = old.max(new) / old.min(new) >= FACTOR - 1e-9;
        // A limit of zero allowed nothing, so raising it is a repair.
        let is_repair = old == 0.0;
        let is_plausible_first_limit = old.is_infinite() && new > self.too_low;
        if !is_large || is_repair || is_plausible_first_limit {
            return None;
        }
        let change = if old.is_infinite() {
            "sets a very low limit"
        } else if new.is_infinite() {
            "lifts the limit"
        } else if is_lower {
            "lowers the value by a factor of 20 or more"
        } else {
            "raises the value by a factor of 20 or more"
        };
        let consequence = if is_lower { self.if_lower } else { self.if_higher };
        let code = if is_lower { self.code } else { ExtremeValue };
        let effect = format!("{change}, so {consequence}");
        (!consequence.is_empty()).then_some(Jump { code, effect, is_lower })
    }
}
