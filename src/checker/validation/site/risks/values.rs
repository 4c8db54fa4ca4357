//! Values that are dangerous by themselves.

use std::net::IpAddr;
use std::path::Path;

use ecconfigd_evaluate::{Configuration, MergedOption, MergedStanza, Setting, normalize};
use ecconfigd_momentum::config::Code::{self, BlockedMail, ExtremeValue, LostMail, WeakSecurity};

use self::Reach::{AllMail, Anywhere};
use self::Values::{Between, Is, Loopback, OneOf, Where};
use super::{Risk, statement};

/// Where a value is dangerous.
#[derive(Clone, Copy)]
enum Reach {
    /// At the top level, or in a top-level `Domain` that matches every domain.
    AllMail,
    /// In any stanza of the core server.
    Anywhere,
}

/// Which values are dangerous. A list is dangerous if it has an item that is, unless stated otherwise.
#[derive(Clone, Copy)]
pub(super) enum Values {
    Is(bool),
    OneOf(&'static [&'static str]),
    /// The numbers from the first to the second.
    Between(i64, i64),
    Where(fn(&str) -> bool),
    /// All items name this machine's own SMTP port.
    Loopback,
}

struct Rule {
    /// The names of the options, separated by spaces.
    options: &'static str,
    reach: Reach,
    values: Values,
    code: Code,
    /// Completes "OPTION = VALUE ...".
    effect: &'static str,
}

const fn rule(
    options: &'static str,
    reach: Reach,
    values: Values,
    code: Code,
    effect: &'static str,
) -> Rule {
    Rule { options, reach, values, code, effect }
}

pub(super) const CONNECTIONS: &str = "max_outbound_connections server_max_outbound_connections \
    scope_max_outbound_connections cluster_max_outbound_connections cluster_server_max_outbound_connections";
pub(super) const THROTTLES: &str = "outbound_throttle_messages outbound_throttle_connections \
    cluster_outbound_throttle_messages cluster_outbound_throttle_connections";

#[rustfmt::skip]
const RULES: &[Rule] = &[
    rule("blackhole", AllMail, Is(true), LostMail, "discards all mail"),
    rule("blackhole", AllMail, OneOf(&["inline", "internal"]), LostMail, "discards all mail"),
    rule("never_retry", AllMail, Is(true), LostMail, "bounces all mail at its first temporary failure"),
    rule("max_retries", AllMail, Between(0, 0), LostMail, "bounces all mail at its first temporary failure"),
    rule("message_expiration", Anywhere, Between(0, 9), LostMail, "expires mail before it can be retried"),
    rule("message_expiration", AllMail, Between(10, 599), LostMail,
        "expires all mail within minutes (the unit is seconds)"),
    rule("gateway routes", AllMail, Loopback, LostMail, "sends all mail back to this server, where it loops"),
    rule("_unsafe_spool", AllMail, Is(true), LostMail, "allows accepted mail to be lost in a crash"),
    rule("spoolbase", AllMail, Where(is_temporary), LostMail, "keeps the queue where a reboot or cleanup deletes it"),
    rule("suspend_delivery", AllMail, Is(true), BlockedMail, "stops all delivery, so mail is queued until it expires"),
    rule("tls", AllMail, OneOf(&["required"]), BlockedMail, "stops delivery to every host that does not offer TLS"),
    rule("xclient", AllMail, OneOf(&["required"]), BlockedMail,
        "stops delivery to every host that does not offer XCLIENT"),
    rule(CONNECTIONS, Anywhere, Between(0, 0), BlockedMail,
        "allows no connections, so mail is queued until it expires"),
    rule(THROTTLES, Anywhere, Where(is_standstill), BlockedMail, "slows delivery to one an hour or less"),
    rule("bind_address", AllMail, Where(is_loopback), BlockedMail, "cannot reach any other host"),
    rule("prohibited_hosts", AllMail, OneOf(&["0.0.0.0/0", "0/0"]), BlockedMail, "prohibits delivery to every host"),
    rule("ehlo_hostname", Anywhere, OneOf(&["localhost", "localhost.localdomain"]), BlockedMail,
        "makes many receivers reject the mail"),
    rule("max_message_size", Anywhere, Between(1, 1024), BlockedMail,
        "rejects almost every message (the unit is bytes)"),
    rule("retry_interval max_retry_interval", Anywhere, Between(0, 1), ExtremeValue,
        "retries without delay, which receivers treat as abuse"),
    rule("message_expiration", AllMail, Between(31 * 86_400, i64::MAX), ExtremeValue,
        "keeps undeliverable mail in the spool for more than a month"),
    rule("max_outbound_connections", Anywhere, Between(5000, i64::MAX), ExtremeValue,
        "allows so many connections to one domain that it will block the sender"),
    rule("match_cache_size", AllMail, Between(0, 0), ExtremeValue, "makes the server's behavior undefined"),
    rule("debug", Anywhere, OneOf(&["all"]), ExtremeValue,
        "logs everything, which slows the server and fills the disk"),
    rule("user", Anywhere, OneOf(&["root", "0"]), WeakSecurity,
        "gives anyone who exploits the mail server control of the machine"),
    rule("tls_protocols", Anywhere, Where(enables_ssl), WeakSecurity, "enables a protocol whose encryption is broken"),
    rule("tls_ciphers", Anywhere, Where(enables_broken_cipher), WeakSecurity,
        "enables ciphers that do not protect the connection"),
];

impl Values {
    pub(super) fn has(self, text: &str) -> bool {
        match self {
            Is(value) => normalize("enable", text) == value.to_string(),
            OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(text)),
            Between(min, max) => {
                text.parse().is_ok_and(|number: i64| (min..=max).contains(&number))
            }
            Where(test) => test(text),
            Loopback => {
                let host = text.strip_prefix("smtp://").unwrap_or(text);
                let (host, parameters) = host.split_once('?').unwrap_or((host, ""));
                is_loopback(host.strip_suffix(":25").unwrap_or(host))
                    && !parameters.contains("port=")
            }
        }
    }

    pub(super) fn matches(self, setting: Setting<'_>) -> bool {
        let mut items = setting.value().items().filter_map(|item| item.text()).peekable();
        let is_set =
            |option| setting.stanza().ancestors().any(|stanza| stanza.option(option).is_some());
        match self {
            // Another port or protocol leads to a local filter or mailbox server.
            Loopback if is_set("remote_smtp_port") || is_set("delivery_method") => false,
            Loopback => items.peek().is_some() && items.all(|item| self.has(item)),
            _ => items.any(|item| self.has(item)),
        }
    }
}

impl Rule {
    /// The options that the rule applies to.
    fn options<'c>(&self, configuration: &'c Configuration) -> Vec<MergedOption<'c>> {
        let named = self.options.split(' ').flat_map(|name| configuration.options_named(name));
        let is_in_reach = |option: &MergedOption<'_>| match self.reach {
            AllMail => covers_all_mail(option.stanza()),
            Anywhere => {
                option.stanza().scope().is_some_and(|scope| scope.is_core())
                    && option.spec().is_some()
            }
        };
        named.filter(is_in_reach).collect()
    }

    fn risks<'c>(&self, option: MergedOption<'c>) -> impl Iterator<Item = Risk<'c>> {
        let winners = option.winners().into_iter();
        winners.filter(|(setting, _)| self.values.matches(*setting)).map(move |(setting, nodes)| {
            Risk {
                code: self.code,
                identity: (option.key(), format!("{:.200}", setting.normalized())),
                message: format!("{} {}", statement(setting), self.effect),
                places: vec![setting.location()],
                is_removal: false,
                nodes,
            }
        })
    }
}

/// Finds the values that are dangerous by themselves.
pub(super) fn find(configuration: &Configuration) -> Vec<Risk<'_>> {
    let mut risks = Vec::new();
    for rule in RULES {
        for option in rule.options(configuration) {
            risks.extend(rule.risks(option));
        }
    }
    risks
}

pub(super) fn covers_all_mail(stanza: MergedStanza<'_>) -> bool {
    let Some(parent) = stanza.parent() else { return true };
    parent.parent().is_none()
        && stanza.is("domain")
        && stanza.pattern().is_some_and(matches_everything)
}

/// Recognizes the usual ways to match every domain.
pub(super) fn matches_everything(pattern: &str) -> bool {
    let inner = pattern.trim_start_matches(['^', '(']).trim_end_matches(['$', ')']);
    ["", ".", "^", "$", "^.", ".$", r"\.", "[.]"].contains(&pattern)
        || [".*", ".+", ".*?", r"\S+", r".*\..*", r".+\..+"].contains(&inner)
}

pub(super) fn is_off(text: &str) -> bool {
    text.eq_ignore_ascii_case("no") || Is(false).has(text)
}

pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn is_temporary(path: &str) -> bool {
    ["/tmp", "/var/tmp", "/dev/shm", "/run"]
        .iter()
        .any(|directory| Path::new(path).starts_with(directory))
}

/// Parses a throttle into its count and its seconds.
pub(super) fn rate(text: &str) -> Option<(u64, u64)> {
    let (count, seconds) = text.split_once('/').unwrap_or((text, "1"));
    Some((count.parse().ok()?, seconds.parse().ok()?))
}

/// A count of zero means no limit. The first day of a warm-up can be as slow, but allows more than a few messages.
fn is_standstill(text: &str) -> bool {
    rate(text).is_some_and(|(count, seconds)| (1..10).contains(&count) && seconds / count >= 3600)
}

fn enables_ssl(protocols: &str) -> bool {
    let mut names = protocols.split(':').map(|name| name.trim_start_matches('+'));
    names.any(|name| OneOf(&["sslv2", "sslv3"]).has(name))
}

fn enables_broken_cipher(ciphers: &str) -> bool {
    ciphers.split([':', ',', ' ']).any(|name| OneOf(&["null", "enull", "exp", "export"]).has(name))
}
