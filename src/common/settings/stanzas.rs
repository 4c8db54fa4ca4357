//! Every stanza and option. To add an option, add a field. To add a stanza, also list it in [`STANZAS`] and read it
//! in `parse`. Then run `UPDATE=1 cargo test --test documents` to regenerate the reference.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ecconfigd_base::glob;
use ecconfigd_momentum::Address;
use ecconfigd_momentum::config::{Code, Diagnostic, OptionAssignment, Span};
use ipnet::IpNet;
use lettre::message::Mailbox;
use strum::{EnumString, IntoStaticStr, VariantArray};

use crate::declaration::{
    Declared, Integer, ListOf, OneOf, OptionDeclaration, Optional, Seconds, StanzaDeclaration,
    StringOf, ValueForm, stanza,
};
use crate::pattern::EVERY_SUBCLUSTER;
use crate::rule_warnings::RuleSource;
use crate::window::{MaintenanceWindow, is_zone_name};

const DAY: u32 = ecconfigd_base::time::DAY as u32;
/// Maximum bake time of a wave, in seconds.
const MAX_BAKE: u32 = DAY;
/// Maximum number of endpoints that a node probes.
pub const MAX_PROBE_ENDPOINTS: usize = 16;
/// Maximum length of `accept` and of `reject`. Mail servers slow down a client after about ten rejections.
pub const MAX_PROBE_RECIPIENTS: usize = 8;
/// Maximum length of a domain, in bytes (RFC 5321, section 4.5.3.1.2).
const MAX_HELO_NAME: usize = 255;
/// Maximum length of an email address, in bytes: a path without its brackets (RFC 5321, section 4.5.3.1.3).
const MAX_ADDRESS: usize = 254;

/// A valid settings file. The default value represents an empty file. Named stanzas are in file order.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the type of each field documents it")]
pub struct Settings {
    pub cluster: ClusterSettings,
    pub validation: PerSubcluster<ValidationSettings>,
    pub nodes: PerSubcluster<NodeSettings>,
    pub rollout: PerSubcluster<RolloutSettings>,
    pub probe: PerSubcluster<ProbeSettings>,
    pub groups: Vec<(String, NodeGroup)>,
    pub approval: PerSubcluster<ApprovalSettings>,
    pub writers: Vec<(String, WriterSettings)>,
    pub receivers: Vec<EventReceiver>,
    pub metrics: MetricsSettings,
    /// The names of the existing and the recently deleted subclusters, which tell whether a pattern begins with a
    /// subcluster or with a directory. They are not part of the file, and only a server knows them.
    pub subclusters: BTreeSet<String>,
    /// Each `time_zone` with its position. Only a server can tell whether the zone exists.
    pub time_zones: Vec<(String, Span)>,
    /// The position of each option that needs cluster format 2. An older member would ignore the whole file.
    pub format_2_options: Vec<Span>,
    /// The subcluster that each stanza is named after, with its position. Those of `approval` are in `rule_sources`.
    pub(crate) overrides: Vec<(String, Span)>,
    pub(crate) rule_sources: Vec<RuleSource>,
}

/// All stanzas, in the order in which the reference lists them.
pub(crate) const STANZAS: &[StanzaDeclaration] = &[
    ValidationSettings::DECLARATION,
    NodeSettings::DECLARATION,
    RolloutSettings::DECLARATION,
    ProbeSettings::DECLARATION,
    NodeGroup::DECLARATION,
    ApprovalSettings::DECLARATION,
    WriterSettings::DECLARATION,
    Webhook::DECLARATION,
    Mail::DECLARATION,
    MetricsSettings::DECLARATION,
];

/// A cluster-wide stanza, and its per-subcluster overrides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PerSubcluster<T> {
    pub(crate) all: T,
    pub(crate) has_cluster_wide_stanza: bool,
    pub(crate) named: BTreeMap<String, T>,
}

impl<T> PerSubcluster<T> {
    /// The options for a subcluster, or the defaults if no stanza applies to it.
    pub fn of(&self, subcluster: &str) -> &T {
        self.named.get(subcluster).unwrap_or(&self.all)
    }

    /// The name and the options of the stanza that applies to a subcluster, if there is one.
    pub fn explicit_for(&self, subcluster: &str) -> Option<(Option<&str>, &T)> {
        let named = self.named.get_key_value(subcluster);
        named.map(|(name, options)| (Some(name.as_str()), options)).or(self.cluster_wide())
    }

    /// The name and the options of every stanza in the file.
    pub fn stanzas(&self) -> impl Iterator<Item = (Option<&str>, &T)> {
        let named = self.named.iter().map(|(name, options)| (Some(name.as_str()), options));
        named.chain(self.cluster_wide())
    }

    fn cluster_wide(&self) -> Option<(Option<&str>, &T)> {
        self.has_cluster_wide_stanza.then_some((None, &self.all))
    }
}

const ACTIONS: &[(&str, ValidationAction)] = &[
    ("refuse", ValidationAction::Reject),
    ("warn", ValidationAction::Warn),
    ("off", ValidationAction::Off),
];
const DRIFT: OneOf<bool> =
    OneOf { choices: &[("report", false), ("restore", true)], default: false };
const FILE: StringOf<String> = StringOf {
    parse: |path| path.starts_with('/').then(|| path.to_owned()),
    expected: "the absolute path of a file on each server",
};
const NETWORKS: ListOf<IpNet> = ListOf {
    parse: |text| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from)),
    expected: "addresses and networks, such as \"192.0.2.0/24\"",
    default: &[],
    default_text: "empty",
};
const EVENTS: ListOf<EventKind> = ListOf {
    parse: |word| word.parse().ok(),
    expected: "commit, rollout_stopped, gate_warning, node_failed, proposal, schedule_cancelled, \
               proposal_rejected, change_warning, drift, certificate, no_leader and server",
    default: EventKind::VARIANTS,
    default_text: "all",
};
const RISKS: ListOf<&[Code]> = ListOf {
    parse: |word| match word {
        "all" => Some(Code::RISKS),
        _ => Code::RISKS.iter().find(|code| code.name() == word).map(std::slice::from_ref),
    },
    expected: "risk codes such as open-relay, or all",
    default: &[&[Code::OpenRelay]],
    default_text: "`( open-relay )`",
};

fn texts(what: &'static str) -> ListOf<String> {
    ListOf {
        parse: |text| Some(text.to_owned()),
        expected: what,
        default: &[],
        default_text: "empty",
    }
}

stanza! {
    /// These options are written outside any stanza, and apply to the entire cluster.
    "" => ClusterSettings {
        /// Whether nodes may log in with the shared `ecuser` password. If `off`, each node needs its own key.
        "shared_node_password" => allows_shared_password: bool = OneOf {
            choices: &[("on", true), ("off", false)],
            default: true,
        },
        /// Which subclusters a node's key can access: `all`, or only `global` and the node's `own` subcluster. With
        /// `own`, run `eccfg register` again after moving a node to another subcluster.
        "node_access" => keys_access_all_subclusters: bool = OneOf {
            choices: &[("own", false), ("all", true)],
            default: false,
        },
        /// The default for `drift` in the `nodes` stanza.
        "drift" => restores_drift: bool = DRIFT,
        /// How long the records of the [audit log](audit.md) are kept.
        "audit_retention" => audit_retention: u32 = Seconds { from: 30 * DAY, to: 36_500 * DAY, default: 400 * DAY },
    }
}

impl ClusterSettings {
    /// `audit_retention` in days, rounded up so that no record is deleted early.
    pub fn audit_days(&self) -> u32 {
        self.audit_retention.div_ceil(DAY)
    }
}

stanza! {
    /// `validation ["SUBCLUSTER"] { ... }` controls which [diagnostics](diagnostics.md) reject a change. It does not
    /// apply to the settings file itself.
    "validation" => ValidationSettings {
        /// How to handle a file that the mail server cannot parse: reject the change, print a warning, or ignore it.
        "errors" => errors: ValidationAction = OneOf {
            choices: ACTIONS,
            default: ValidationAction::Reject,
        },
        /// How to handle a likely error, such as a misspelled option.
        "warnings" => warnings: ValidationAction = OneOf {
            choices: ACTIONS,
            default: ValidationAction::Warn,
        },
        /// How to handle a change that commits a [private key](diagnostics.md#private-key) in clear text. With `refuse`,
        /// `eccfg` stores it as a secret.
        "private_keys" => private_keys: ValidationAction = OneOf {
            choices: ACTIONS,
            default: ValidationAction::Reject,
        },
        /// The [risks](diagnostics.md#risks) that reject a change unless a comment acknowledges them, regardless of
        /// `errors` and `warnings`.
        "refuse_risks" => refused_risks: Arc<[&'static [Code]]> = RISKS,
        /// Files to exclude from validation, as paths in the working copy. The first matching pattern wins. A pattern
        /// that starts with `!` is an exception.
        "ignore" => ignore: Arc<[String]> = texts("patterns"),
        /// Options, stanzas and modules to accept although the vendor's manuals do not document them.
        "allow_unknown" => allow_unknown: Arc<[String]> = texts("names"),
        /// Included files, scripts and keys that exist only on the nodes and are not part of any subcluster.
        "node_local" => node_local: Arc<[String]> = texts("paths"),
    }
}

/// How validation handles an error or a warning. The strictest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValidationAction {
    /// Rejects the change that introduces it.
    Reject,
    /// Reports it and accepts the change.
    Warn,
    /// Does not report it.
    Off,
}

impl ValidationSettings {
    /// Whether `refuse_risks` covers this code.
    pub fn refuses_risk(&self, code: Code) -> bool {
        self.refused_risks.iter().any(|codes| codes.contains(&code))
    }

    /// Whether errors and warnings are disabled, and no risk is rejected.
    pub fn is_off(&self) -> bool {
        self.errors == ValidationAction::Off
            && self.warnings == ValidationAction::Off
            && self.refused_risks.is_empty()
    }

    /// Whether `allow_unknown` lists this option or stanza.
    pub fn allows_unknown(&self, name: &str) -> bool {
        self.allow_unknown.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
    }

    /// Whether `node_local` lists this path.
    pub fn is_node_local(&self, path: &str) -> bool {
        self.node_local.iter().any(|local| local == path)
    }

    /// Whether `ignore` excludes this working copy path.
    pub fn ignores(&self, path: &str) -> bool {
        for pattern in self.ignore.iter() {
            let exception = pattern.strip_prefix('!');
            if glob::covers(exception.unwrap_or(pattern), path) {
                return exception.is_none();
            }
        }
        false
    }
}

stanza! {
    /// `nodes ["SUBCLUSTER"] { ... }` controls how [nodes](nodes.md) apply a revision.
    "nodes" => NodeSettings {
        /// How long to wait for the mail server to reload a new revision, and again for it to become healthy, before the
        /// node reverts it.
        "confirm" => confirm: u32 = Seconds { from: 1, to: 600, default: 60 },
        /// How a node handles uncommitted changes. `report` shows them in `eccfg nodes`. `restore` also restores the
        /// committed files at the next automatic update, saves each changed file as `FILE.mine` and reloads the mail
        /// server. Untracked files are not removed.
        "drift" => restores_drift: bool = DRIFT,
        /// How long to wait after the last local edit before restoring the committed files.
        "restore_after" => restore_after: u32 = Seconds { from: 0, to: DAY, default: 300 },
    }
}

impl NodeSettings {
    /// Seconds to wait after the last local edit before restoring, or `None` if drift is only reported.
    pub fn restore_delay(&self) -> Option<u32> {
        self.restores_drift.then_some(self.restore_after)
    }
}

stanza! {
    /// `rollout ["SUBCLUSTER"] { ... }` controls how new revisions [reach the nodes](rollouts.md).
    "rollout" => RolloutSettings {
        /// The waves, in order. The remaining nodes update last. With an empty list, all nodes update together.
        "waves" => waves: Option<Arc<[String]>> = Optional {
            form: texts("names of nodes or groups, and percentages, such as \"10%\""),
            default_text: "one mail server, then the rest",
        },
        /// The bake time: how long a mail server must stay healthy with a release before its node confirms it.
        /// If all nodes update together, as for an urgent change, it is at most 30 seconds.
        "bake" => bake: Option<u32> = Optional {
            form: Seconds { from: 0, to: MAX_BAKE, default: 300 },
            default_text: "30s, or 5m with `waves`",
        },
        /// How many nodes may fail before a rollout in waves stops.
        "max_failed" => max_failed: u32 = Integer { from: 0, to: 20_000, default: 0 },
        /// How many nodes of a wave may update at the same time.
        "at_once" => at_once: Option<u32> = Optional {
            form: Integer { from: 1, to: 20_000, default: 20 },
            default_text: "all, or 20 with `waves`",
        },
        /// Whether new revisions are held back from all nodes, except for urgent changes, such as those with `--now`.
        "freeze" => is_frozen: bool = OneOf {
            choices: &[("yes", true), ("no", false)],
            default: false,
        },
        /// The reason for the freeze, which the status shows. `eccfg freeze` sets both options.
        "freeze_reason" => freeze_reason: Option<String> = StringOf {
            parse: |text| Some(text.to_owned()),
            expected: "text",
        },
        /// The [maintenance windows](rollouts.md#maintenance-windows), outside of which no rollout and no wave starts.
        /// Requires `time_zone`.
        "windows" => windows: Arc<[MaintenanceWindow]> = ListOf {
            parse: MaintenanceWindow::parse,
            expected: "days and times, such as \"Mon-Fri 22:00-02:00\"",
            default: &[],
            default_text: "empty",
        },
        /// The time zone of `windows`.
        "time_zone" => time_zone: Option<String> = StringOf {
            parse: |name| is_zone_name(name).then(|| name.to_owned()),
            expected: "an IANA time zone, such as \"Europe/Berlin\" or \"UTC\"",
        },
        /// Whether the [gates](mail-checks.md#gates) compare each wave's mail traffic with that of the other nodes.
        /// `report` only shows the verdict. `enforce` stops the rollout if a gate fails, and waits for a verdict.
        "gates" => gates: Option<GateMode> = Optional {
            form: OneOf {
                choices: &[("enforce", GateMode::Enforce), ("report", GateMode::Report), ("off", GateMode::Off)],
                default: GateMode::Enforce,
            },
            default_text: "a failed gate stops the rollout, but no wave waits for a verdict",
        },
        /// The smallest rise in the share of rejected messages that fails a gate, in percentage points.
        "gate_rejected" => gate_rejected: u32 = Integer { from: 1, to: 100, default: 10 },
        /// The smallest rise in the share of deferred deliveries, or in the backlog, that fails a gate, in percentage points.
        "gate_deferred" => gate_deferred: u32 = Integer { from: 1, to: 100, default: 5 },
        /// The smallest rise in the share of permanently failed deliveries, or of unaccounted mail, that fails a gate, in percentage points.
        "gate_failed" => gate_failed: u32 = Integer { from: 1, to: 100, default: 5 },
        /// How many messages the updated nodes of a wave must receive or deliver before a gate can pass.
        "gate_min_messages" => gate_min_messages: u32 = Integer { from: 1, to: 100_000_000, default: 50 },
        /// The longest extension of the bake time while the gates are inconclusive, with `gates = enforce`.
        "gate_wait" => gate_wait: u32 = Seconds { from: 0, to: MAX_BAKE, default: 300 },
        /// What the rollout does if they are still inconclusive after `gate_wait`.
        "on_inconclusive" => on_inconclusive: InconclusivePolicy = OneOf {
            choices: &[
                ("continue", InconclusivePolicy::Continue),
                ("pause", InconclusivePolicy::Pause),
                ("stop", InconclusivePolicy::Stop),
            ],
            default: InconclusivePolicy::Continue,
        },
    }
}

/// Whether a rollout has gates, and what their verdict does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateMode {
    /// Traffic is not compared.
    Off,
    /// The verdict is shown, and has no effect.
    Report,
    /// The verdict controls the rollout.
    Enforce,
}

/// What a rollout does with a wave whose gates remain inconclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InconclusivePolicy {
    /// The wave passes if its nodes are healthy.
    Continue,
    /// The rollout pauses. When it is resumed, the wave passes if its nodes are healthy.
    Pause,
    /// The rollout stops.
    Stop,
}

/// Parses a percentage such as `10%`. Returns `None` for any other word, which must then be a group name.
pub fn wave_percent(word: &str) -> Option<u8> {
    let percent: u8 = word.strip_suffix('%')?.parse().ok()?;
    (1..=100).contains(&percent).then_some(percent)
}

const RECIPIENTS: ListOf<String> = ListOf {
    parse: |text| is_probe_address(text).then(|| text.to_owned()),
    expected: "email addresses",
    default: &[],
    default_text: "empty",
};

stanza! {
    /// `probe ["SUBCLUSTER"] { ... }` adjusts how each node [tests its mail server by SMTP](mail-checks.md#the-smtp-probe).
    "probe" => ProbeSettings {
        /// Whether a node reverts a change that breaks a check. With `no`, it ignores the other options, and only
        /// reports what fails at its listeners.
        "revert" => reverts: bool = OneOf {
            choices: &[("yes", true), ("no", false)],
            default: true,
        },
        /// Up to 16 of the node's own addresses to connect to. `ECCFG_PROBE` on a node adds to them. If both are empty,
        /// all of its listeners are used.
        "endpoints" => endpoints: Arc<[SocketAddr]> = ListOf {
            parse: probe_endpoint,
            expected: "IP addresses with ports, such as \"127.0.0.1:25\"",
            default: &[],
            default_text: "empty",
        },
        /// The node's own address to connect from. To test `reject`, choose one that is not allowed to relay.
        "source" => source: Option<IpAddr> = StringOf {
            parse: |text| text.parse::<IpAddr>().ok(),
            expected: "an IP address, such as \"127.0.0.2\"",
        },
        /// The name in `EHLO`. If not set, the node's host name is used.
        "helo" => helo: Option<String> = StringOf {
            parse: |text| is_helo_name(text).then(|| text.to_owned()),
            expected: "a host name",
        },
        /// The envelope sender. If not set, the null sender is used.
        "sender" => sender: Option<String> = StringOf {
            parse: |text| is_probe_address(text).then(|| text.to_owned()),
            expected: "an email address",
        },
        /// Whether STARTTLS must succeed at every endpoint, even if a change turns it off.
        "starttls" => starttls: bool = OneOf {
            choices: &[("yes", true), ("no", false)],
            default: false,
        },
        /// Up to 8 recipients that the mail server must accept on port 25, or on the port that takes its place.
        "accept" => accept: Arc<[String]> = RECIPIENTS,
        /// Up to 8 recipients that it must reject, permanently or temporarily. Relaying is checked even without them.
        "reject" => reject: Arc<[String]> = RECIPIENTS,
    }
}

/// Parses a literal IP address with a port. Host names are not allowed, because they could lead to another machine.
pub fn probe_endpoint(text: &str) -> Option<SocketAddr> {
    text.parse().ok().filter(|endpoint: &SocketAddr| endpoint.port() != 0)
}

/// Whether the text has only the characters of a host name, and so cannot end the EHLO command.
pub fn is_helo_name(text: &str) -> bool {
    (1..=MAX_HELO_NAME).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

/// Whether the text is an email address that cannot end the SMTP command that it is put into.
pub fn is_probe_address(text: &str) -> bool {
    let has_domain = text
        .rsplit_once('@')
        .is_some_and(|(local, domain)| !local.is_empty() && !domain.is_empty());
    (has_domain || text.eq_ignore_ascii_case("postmaster"))
        && text.len() <= MAX_ADDRESS
        && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"<>".contains(&byte))
}

stanza! {
    /// `group "NAME" { ... }` names a set of nodes for use in `waves`.
    "group" => NodeGroup {
        /// The node names. Matching ignores case.
        "nodes" => nodes: Arc<[String]> = texts("patterns"),
    }
}

stanza! {
    /// `approval ["SUBCLUSTER"] { ... }` turns changes to protected files into [proposals](approvals.md#approval).
    /// Without this stanza, no file is protected.
    "approval" => ApprovalSettings {
        /// How many administrators other than the author must approve.
        "required" => required: u32 = Integer { from: 0, to: 10, default: 1 },
        /// The protected files and directories. Without this option, the stanza protects all files, even if the
        /// stanza without a name has `paths`.
        "paths" => paths: Arc<[String]> = texts("patterns"),
    }
}

stanza! {
    /// `writers "PATTERN" { ... }` restricts [who may change](approvals.md#writers) the files that the pattern matches.
    /// If several stanzas match a file, the last one applies. Each stanza also protects the settings file.
    "writers" => WriterSettings {
        /// The administrators who may change the files or propose a change. Required.
        "accounts" => accounts: Arc<[String]> = texts("account names"),
        /// The subcluster whose files the pattern matches. The pattern is then only a path in that subcluster.
        "subcluster" => subcluster: Option<String> = StringOf {
            parse: |name| {
                let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
                (is_name || name == EVERY_SUBCLUSTER).then(|| name.to_owned())
            },
            expected: "a subcluster name, or \"*\" for all of them, including global",
        },
    }
}

stanza! {
    /// `webhook ["NAME"] { ... }` sends [notifications](notifications.md) over HTTPS. It needs either `url` or
    /// `url_file`. The sending server reads the files again for each delivery.
    "webhook" => Webhook {
        /// The URL. Every account can read the settings, so use `url_file` if the URL contains a token.
        "url" => url: Option<String> = StringOf {
            parse: |url| Webhook::is_url(url).then(|| url.to_owned()),
            expected: "\"https://HOST/PATH\", without a password",
        },
        /// A file that contains the URL.
        "url_file" => url_file: Option<String> = FILE,
        /// A file that contains the key for signing requests. Surrounding whitespace is ignored.
        "secret_file" => secret_file: Option<String> = FILE,
        /// A file with the certificate authorities to trust instead of the system's.
        "ca_file" => ca_file: Option<String> = FILE,
        /// The request body: the complete event (`json`), or only `{"text": "…"}` for Slack and Mattermost (`text`).
        "format" => is_text: bool = OneOf {
            choices: &[("json", false), ("text", true)],
            default: false,
        },
        /// Loopback, link-local and metadata addresses that this webhook may connect to.
        "allow" => allow: Arc<[IpNet]> = NETWORKS,
        /// The events to send.
        "events" => events: Arc<[EventKind]> = EVENTS,
    }
}

impl Webhook {
    /// Whether the text, ignoring surrounding whitespace, is an HTTPS URL without credentials.
    pub fn is_url(text: &str) -> bool {
        let Some((scheme, rest)) = text.trim().split_once("://") else { return false };
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        scheme.eq_ignore_ascii_case("https")
            && !authority.is_empty()
            && authority.chars().all(|c| c.is_ascii_alphanumeric() || "-._~:[]%".contains(c))
            && !rest.contains(|c: char| c.is_ascii_control() || " <>".contains(c))
    }
}

stanza! {
    /// `mail ["NAME"] { ... }` sends [notifications](notifications.md) by SMTP.
    "mail" => Mail {
        /// The recipients. Required.
        "to" => to: Arc<[Mailbox]> = ListOf {
            parse: |to| to.parse::<Mailbox>().ok(),
            expected: "email addresses",
            default: &[],
            default_text: "empty",
        },
        /// The sender. If not set, `ecconfigd@HOST` is used.
        "from" => from: Option<Mailbox> = StringOf {
            parse: |from| from.parse::<Mailbox>().ok(),
            expected: "an email address",
        },
        /// The SMTP relay. If not set, `localhost:25` is used.
        "server" => server: Option<Address> = StringOf {
            parse: |server| server.parse::<Address>().ok(),
            expected: "\"HOST\" or \"HOST:PORT\"",
        },
        /// Whether to use STARTTLS. If `required`, nothing is sent unless the relay's certificate is valid for `server`.
        /// Mails contain diffs, so `auto` requires it unless the relay is on loopback.
        "starttls" => starttls: Option<bool> = OneOf {
            choices: &[("required", Some(true)), ("off", Some(false)), ("auto", None)],
            default: None,
        },
        /// A file with the certificate authorities to trust instead of the system's. Needs STARTTLS.
        "ca_file" => ca_file: Option<String> = FILE,
        /// A file with the line `HOST USER:PASSWORD` for logging in to the relay. Needs STARTTLS.
        "password_file" => password_file: Option<String> = FILE,
        /// The events to send.
        "events" => events: Arc<[EventKind]> = EVENTS,
    }
}

impl Mail {
    /// Whether nothing is sent without STARTTLS.
    pub fn requires_tls(&self) -> bool {
        self.starttls.unwrap_or(self.server.as_ref().is_some_and(|relay| !relay.is_loopback()))
    }
}

/// A `webhook` or `mail` stanza.
#[derive(Clone, Debug)]
pub struct EventReceiver {
    /// The name of the stanza, or its keyword if it has none. Unique among all receivers.
    pub name: String,
    /// The delivery method and its options.
    pub channel: EventChannel,
}

/// How an event is sent.
#[derive(Clone, Debug)]
pub enum EventChannel {
    /// By HTTPS.
    Webhook(Webhook),
    /// By SMTP.
    Mail(Mail),
}

impl EventReceiver {
    /// Whether the receiver subscribes to events of this kind.
    pub fn wants(&self, kind: EventKind) -> bool {
        let (EventChannel::Webhook(Webhook { events, .. })
        | EventChannel::Mail(Mail { events, .. })) = &self.channel;
        events.contains(&kind)
    }
}

/// The events that a receiver can subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum EventKind {
    /// A revision was committed.
    Commit,
    /// A rollout has stopped.
    RolloutStopped,
    /// Gates have failed without being enforced, or have paused a rollout.
    GateWarning,
    /// An update or a reload has failed on nodes.
    NodeFailed,
    /// A proposal awaits approval, or a change was scheduled.
    Proposal,
    /// A scheduled change was cancelled.
    ScheduleCancelled,
    /// A proposal was rejected.
    ProposalRejected,
    /// A proposal or a scheduled change is blocked by a conflict, or a scheduled change has lost its `--now`.
    ChangeWarning,
    /// Nodes have started to report drift.
    Drift,
    /// A member's certificate expires soon.
    Certificate,
    /// A member has had no leader for a while.
    NoLeader,
    /// A member is lost or back, or a server has lost data.
    Server,
}

stanza! {
    /// `metrics { ... }` controls access to the [metrics](monitoring.md).
    "metrics" => MetricsSettings {
        /// The clients that may read `/metrics` without an account.
        "allow" => allow: Arc<[IpNet]> = NETWORKS,
    }
}
