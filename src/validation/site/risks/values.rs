//! Values that are dangerous by themselves, and values that are dangerous as a replacement for a safer one.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;

use ecconfigd_evaluate::{
    Configuration, MergedOption, MergedStanza, NodeSet, Setting, network, normalize,
};
use ecconfigd_momentum::config::Code::{self, BlockedMail, ExtremeValue, LostMail, WeakSecurity};

use self::Reach::{AllMail, Anywhere, SomeMail};
use self::Values::{Between, Is, Lacks, Loopback, OneOf, Where, WithoutGateway};
use super::listeners::huge_network;
use super::{Change, Risk, label};

/// Where a value is dangerous.
#[derive(Clone, Copy)]
enum Reach {
    /// At the top level, or in a top-level `Domain` that matches every domain.
    AllMail,
    /// In any stanza of the core server.
    Anywhere,
    /// In any stanza of the core server that does not cover all mail.
    SomeMail,
}

/// Which values are dangerous. A list is dangerous if it has an item that is, unless stated otherwise.
#[derive(Clone, Copy)]
enum Values {
    Is(bool),
    OneOf(&'static [&'static str]),
    /// The numbers from the first to the second.
    Between(i64, i64),
    Where(fn(&str) -> bool),
    /// All items name this machine's own SMTP port.
    Loopback,
    /// No item is this word.
    Lacks(&'static str),
    /// Like `Where`, but only if the stanza delivers directly to the recipients' hosts.
    WithoutGateway(fn(&str) -> bool),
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

const CONNECTIONS: &str = "max_outbound_connections server_max_outbound_connections \
    scope_max_outbound_connections cluster_max_outbound_connections cluster_server_max_outbound_connections";
const THROTTLES: &str = "outbound_throttle_messages outbound_throttle_connections \
    cluster_outbound_throttle_messages cluster_outbound_throttle_connections";
const TIMEOUTS: &str = "connect_timeout ehlo_timeout mailfrom_timeout rcptto_timeout body_timeout";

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
    rule("server_max_outbound_connections", AllMail, Between(1, 2), BlockedMail,
        "lets one slow host stop all delivery"),
    rule(THROTTLES, AllMail, Where(is_trickle), BlockedMail, "slows all delivery to one a minute or less"),
    rule(TIMEOUTS, AllMail, Between(1, 2), BlockedMail,
        "aborts delivery to every host that responds slowly (the unit is seconds)"),
    rule("bind_address", AllMail, Where(is_loopback), BlockedMail, "cannot reach any other host"),
    rule("prohibited_hosts", AllMail, OneOf(&["0.0.0.0/0", "0/0"]), BlockedMail, "prohibits delivery to every host"),
    rule("ehlo_hostname", Anywhere, OneOf(&["localhost", "localhost.localdomain"]), BlockedMail,
        "makes many receivers reject the mail"),
    rule("max_message_size", Anywhere, Between(1, 1024), BlockedMail,
        "rejects almost every message (the unit is bytes)"),
    rule("retry_interval max_retry_interval", Anywhere, Between(0, 1), ExtremeValue,
        "retries without delay, which receivers treat as abuse"),
    rule("retry_interval", AllMail, Between(2, 10), ExtremeValue,
        "retries within seconds, which receivers treat as abuse"),
    rule("retry_interval", AllMail, Between(86_400, i64::MAX), ExtremeValue,
        "delays all deferred mail by a day or more"),
    rule("message_expiration", AllMail, Between(31 * 86_400, i64::MAX), ExtremeValue,
        "keeps undeliverable mail in the spool for more than a month"),
    rule("max_outbound_connections", Anywhere, Between(5000, i64::MAX), ExtremeValue,
        "allows so many connections to one domain that it will block the sender"),
    rule("server_max_file_descriptors", AllMail, Between(1, 256), ExtremeValue,
        "leaves too few file descriptors for connections and the spool"),
    rule("debug", Anywhere, OneOf(&["all"]), ExtremeValue,
        "logs everything, which slows the server and fills the disk"),
    rule("user", Anywhere, OneOf(&["root", "0"]), WeakSecurity,
        "gives anyone who exploits the mail server control of the machine"),
    rule("tls_protocols", Anywhere, Where(enables_ssl), WeakSecurity, "enables a protocol whose encryption is broken"),
    rule("tls_ciphers", Anywhere, Where(enables_broken_cipher), WeakSecurity,
        "enables ciphers that do not protect the connection"),
];

/// Rules that apply only if the option had one of these values in the same stanza, or had it by default.
#[rustfmt::skip]
const DOWNGRADES: &[(Values, Rule)] = &[
    (OneOf(&["required"]),
     rule("tls", Anywhere, Where(is_off), WeakSecurity, "sends mail in clear text that had to be encrypted")),
    (OneOf(&["required"]),
     rule("tls", SomeMail, OneOf(&["ifavailable"]), WeakSecurity,
        "allows clear text for mail that had to be encrypted")),
    (OneOf(&["starttls"]),
     rule("smtp_extensions", Anywhere, Lacks("starttls"), WeakSecurity,
        "no longer offers STARTTLS, so clients send mail and passwords in clear text")),
    (Where(|it| network(it).is_some()),
     rule("relay_hosts", Anywhere, Where(|it| huge_network(it).is_some()), WeakSecurity,
        "trusts a large part of the internet, so any client that this stanza applies to can relay")),
    (Where(is_off),
     rule("blackhole", SomeMail, Where(|it| !is_off(it)), LostMail, "discards mail that is delivered today")),
    (Where(|it| !it.is_empty()),
     rule("gateway routes", SomeMail, Loopback, LostMail, "sends mail back to this server, where it loops")),
    (Where(|it| it.parse::<IpAddr>().is_ok()),
     rule("bind_address", SomeMail, Where(is_loopback), BlockedMail, "cannot reach any other host")),
    (Where(str::is_empty),
     rule("gateway", AllMail, Where(|it| !it.is_empty() && !Loopback.has(it)), BlockedMail,
        "sends all mail through one host, so delivery stops unless that host relays it")),
    (Between(25, 25),
     rule("remote_smtp_port", AllMail, WithoutGateway(|it| it != "25"), BlockedMail,
        "stops all delivery, because receivers listen on port 25")),
    (OneOf(&["", "smtp", "esmtp"]),
     rule("delivery_method", AllMail, WithoutGateway(|it| OneOf(&["lmtp", "ecstream"]).has(it)), BlockedMail,
        "stops all delivery, because receivers expect SMTP")),
    (OneOf(&["ifavailable"]), rule("tls", AllMail, Where(is_off), WeakSecurity, "sends all mail in clear text")),
    (OneOf(&["ca", "host"]),
     rule("tls_verify", Anywhere, OneOf(&["no", "optional"]), WeakSecurity,
        "delivers to hosts with a forged certificate")),
    (OneOf(&["require"]),
     rule("tls_verify_mode", Anywhere, OneOf(&["none"]), WeakSecurity, "accepts clients without a certificate")),
    (Is(true), rule("enable_authentication", Anywhere, Is(false), WeakSecurity, "accepts clients without a password")),
    (Is(true), rule("enable_authorization", Anywhere, Is(false), WeakSecurity, "lets every user run every command")),
    (Is(true),
     rule("opendkim_sign dkim", AllMail, Is(false), WeakSecurity,
        "sends mail without a DKIM signature, so it can fail DMARC")),
    (Where(|it| rate(it).is_some_and(|it| it.0 > 0)),
     rule(THROTTLES, Anywhere, Where(|it| rate(it).is_some_and(|it| it.0 == 0)), ExtremeValue,
        "removes the limit instead of stopping delivery")),
];

impl Values {
    fn has(self, text: &str) -> bool {
        match self {
            Is(value) => normalize("enable", text) == value.to_string(),
            OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(text)),
            Between(min, max) => text.parse().is_ok_and(|it: i64| (min..=max).contains(&it)),
            Where(test) | WithoutGateway(test) => test(text),
            Lacks(word) => !word.eq_ignore_ascii_case(text),
            Loopback => {
                let host = text.strip_prefix("smtp://").unwrap_or(text);
                let (host, parameters) = host.split_once('?').unwrap_or((host, ""));
                is_loopback(host.strip_suffix(":25").unwrap_or(host))
                    && !parameters.contains("port=")
            }
        }
    }

    fn matches(self, setting: Setting<'_>) -> bool {
        let mut items = setting.value().items().filter_map(|item| item.text()).peekable();
        let is_set = |option| setting.stanza().ancestors().any(|it| it.option(option).is_some());
        match self {
            // Another port or protocol leads to a local filter or mailbox server.
            Loopback if is_set("remote_smtp_port") || is_set("delivery_method") => false,
            Loopback => items.peek().is_some() && items.all(|item| self.has(item)),
            Lacks(_) => items.all(|item| self.has(item)),
            WithoutGateway(_) if is_set("gateway") || is_set("routes") => false,
            _ => items.any(|item| self.has(item)),
        }
    }
}

impl Rule {
    /// The options that the rule applies to.
    fn options<'c>(&self, index: &Index<'c>) -> Vec<MergedOption<'c>> {
        let named = self.options.split(' ').filter_map(|name| index.get(name)).flatten().copied();
        let is_in_reach = |option: &MergedOption<'_>| match self.reach {
            AllMail => covers_all_mail(option.stanza()),
            SomeMail if covers_all_mail(option.stanza()) => false,
            Anywhere | SomeMail => {
                option.stanza().scope().is_some_and(|it| it.is_core()) && option.spec().is_some()
            }
        };
        named.filter(is_in_reach).collect()
    }

    fn risks<'c>(&self, option: MergedOption<'c>) -> impl Iterator<Item = Risk<'c>> {
        let winners = option.winners().into_iter();
        winners.filter(|(setting, _)| self.values.matches(*setting)).map(move |(setting, nodes)| {
            let stanza = Some(option.stanza()).filter(|it| it.parent().is_some());
            let place =
                stanza.map_or("at the top level".to_owned(), |it| format!("in {}", label(it)));
            Risk {
                code: self.code,
                identity: (option.key(), format!("{:.200}", setting.normalized())),
                message: format!(
                    "{} = {:.60} {place} {}",
                    setting.name(),
                    setting.masked(),
                    self.effect
                ),
                places: vec![setting.location()],
                is_removal: false,
                nodes,
            }
        })
    }
}

type Index<'c> = HashMap<&'static str, Vec<MergedOption<'c>>>;

/// Collects the options that these rules are about, in one pass over the tree.
fn index<'c>(
    configuration: &'c Configuration,
    rules: impl Iterator<Item = &'static Rule>,
) -> Index<'c> {
    let mut index: Index<'c> =
        rules.flat_map(|rule| rule.options.split(' ')).map(|name| (name, Vec::new())).collect();
    let mut name = String::new();
    for option in configuration.options() {
        option.name().clone_into(&mut name);
        name.make_ascii_lowercase();
        if let Some(options) = index.get_mut(name.as_str()) {
            options.push(option);
        }
    }
    index
}

/// Finds the values that are dangerous by themselves.
pub(super) fn find(configuration: &Configuration) -> Vec<Risk<'_>> {
    let index = index(configuration, RULES.iter());
    let of_rule =
        |rule: &'static Rule| rule.options(&index).into_iter().flat_map(|it| rule.risks(it));
    RULES.iter().flat_map(of_rule).collect()
}

/// Finds the values that replace a safer one.
pub(super) fn downgrades<'c>(change: &Change<'c>) -> Vec<Risk<'c>> {
    let Some(before) = change.before else { return Vec::new() };
    let index = index(change.after, DOWNGRADES.iter().map(|(_, rule)| rule));
    let mut found = Vec::new();
    for (safer, rule) in DOWNGRADES {
        for option in rule.options(&index) {
            let mut risks = rule.risks(option).peekable();
            if risks.peek().is_none() {
                continue;
            }
            let (old, mut was_safer) = (before.option(option.key()), NodeSet::default());
            if option.spec().is_some_and(|spec| safer.has(spec.default)) {
                // A new stanza replaces nothing.
                let stanza = before.stanza(option.stanza().key());
                was_safer = stanza.map_or(NodeSet::EMPTY, |it| it.nodes())
                    - &old.map(|it| it.nodes()).unwrap_or_default();
            }
            for (setting, nodes) in old.into_iter().flat_map(|it| it.winners()) {
                if safer.matches(setting) && !rule.values.matches(setting) {
                    was_safer |= &nodes;
                }
            }
            let was_safer = change.same_nodes(&was_safer);
            found.extend(risks.map(|risk| Risk { nodes: &risk.nodes & &was_safer, ..risk }));
        }
    }
    found
}

fn covers_all_mail(stanza: MergedStanza<'_>) -> bool {
    let Some(parent) = stanza.parent() else { return true };
    parent.parent().is_none()
        && stanza.is("domain")
        && stanza.pattern().is_some_and(matches_everything)
}

/// Recognizes the usual ways to match every domain.
fn matches_everything(pattern: &str) -> bool {
    let inner = pattern.trim_start_matches(['^', '(']).trim_end_matches(['$', ')']);
    ["", ".", "^", "$", "^.", ".$", r"\.", "[.]"].contains(&pattern)
        || [".*", ".+", ".*?", r"\S+", r".*\..*", r".+\..+"].contains(&inner)
}

fn is_off(text: &str) -> bool {
    text.eq_ignore_ascii_case("no") || Is(false).has(text)
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

fn is_temporary(path: &str) -> bool {
    ["/tmp", "/var/tmp", "/dev/shm", "/run"].iter().any(|it| Path::new(path).starts_with(it))
}

/// Parses a throttle into its count and its seconds.
fn rate(text: &str) -> Option<(u64, u64)> {
    let (count, seconds) = text.split_once('/').unwrap_or((text, "1"));
    count.parse().ok().zip(seconds.parse().ok())
}

/// A count of zero means no limit.
fn is_trickle(text: &str) -> bool {
    rate(text).is_some_and(|(count, seconds)| count > 0 && seconds / count >= 60)
}

fn enables_ssl(protocols: &str) -> bool {
    let mut names = protocols.split(':').map(|name| name.trim_start_matches('+'));
    names.any(|name| OneOf(&["sslv2", "sslv3"]).has(name))
}

fn enables_broken_cipher(ciphers: &str) -> bool {
    ciphers.split([':', ',', ' ']).any(|name| OneOf(&["null", "enull", "exp", "export"]).has(name))
}
