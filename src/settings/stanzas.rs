//! Every stanza and option. To add an option, add a field. To add a stanza, also list it in [`STANZAS`] and read it
//! in `parse`. Then run `UPDATE=1 cargo test --test documents` to regenerate the reference.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::glob;
use ecconfigd_git::commit_signature::public_key;
use ecconfigd_momentum::Address;
use ecconfigd_momentum::config::{Assignment, Diagnostic};
use ipnet::IpNet;
use lettre::message::Mailbox;
use ssh_key::public::KeyData;
use strum::{EnumString, IntoStaticStr, VariantArray};

use crate::declaration::{
    Declared, Integer, ListOf, OneOf, OptionDeclaration, StanzaDeclaration, TextOf, ValueForm,
    stanza,
};

/// Maximum bake time of a wave, in seconds.
pub const MAX_BAKE: u32 = 86_400;

/// A valid settings file. The default is an empty one. Named stanzas are in the order of the file.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the type of each field documents it")]
pub struct Settings {
    pub cluster: ClusterSettings,
    pub validation: PerSubcluster<ValidationSettings>,
    pub nodes: PerSubcluster<NodeSettings>,
    pub rollout: PerSubcluster<RolloutSettings>,
    pub groups: Vec<(String, NodeGroup)>,
    pub approval: PerSubcluster<ApprovalSettings>,
    pub writers: Vec<(String, WriterSettings)>,
    pub signers: Vec<(String, SignerSettings)>,
    pub receivers: Vec<EventReceiver>,
    pub metrics: MetricsSettings,
}

/// All stanzas, in the order of the reference.
pub(crate) const STANZAS: &[StanzaDeclaration] = &[
    ValidationSettings::DECLARATION,
    NodeSettings::DECLARATION,
    RolloutSettings::DECLARATION,
    NodeGroup::DECLARATION,
    ApprovalSettings::DECLARATION,
    WriterSettings::DECLARATION,
    SignerSettings::DECLARATION,
    Webhook::DECLARATION,
    Mail::DECLARATION,
    MetricsSettings::DECLARATION,
];

/// A stanza for all subclusters, and those that override some of its options for one subcluster.
#[derive(Clone, Debug, Default)]
pub struct PerSubcluster<T> {
    pub(crate) all: T,
    pub(crate) is_written_for_all: bool,
    pub(crate) named: BTreeMap<String, T>,
}

impl<T> PerSubcluster<T> {
    /// The options of a subcluster; the defaults if no stanza applies to it.
    pub fn of(&self, subcluster: &str) -> &T {
        self.named.get(subcluster).unwrap_or(&self.all)
    }

    /// The options of a subcluster; `None` if no stanza applies to it.
    pub fn written_for(&self, subcluster: &str) -> Option<&T> {
        self.named.get(subcluster).or(self.is_written_for_all.then_some(&self.all))
    }

    /// The options of every stanza in the file.
    pub fn written(&self) -> impl Iterator<Item = &T> {
        self.named.values().chain(self.is_written_for_all.then_some(&self.all))
    }
}

const ACTIONS: &[(&str, Action)] =
    &[("refuse", Action::Refuse), ("warn", Action::Warn), ("off", Action::Off)];
const DRIFT: OneOf<bool> = OneOf(&[("report", false), ("restore", true)], false);
const FILE: TextOf<String> = TextOf(
    |path| path.starts_with('/').then(|| path.to_owned()),
    "the full path of a file on each server",
);
const NETWORKS: ListOf<IpNet> = ListOf(
    |text| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from)),
    "addresses and networks, such as \"192.0.2.0/24\"",
    &[],
);
const EVENTS: ListOf<EventKind> = ListOf(
    |word| word.parse().ok(),
    "commit, rollout_stopped, node_failed, certificate and no_leader",
    EventKind::VARIANTS,
);

fn texts(what: &'static str) -> ListOf<String> {
    ListOf(|text| Some(text.to_owned()), what, &[])
}

stanza! {
    /// These options apply to the whole cluster. See [Security](security.md) and [Approvals](approvals.md#signatures).
    "" => ClusterSettings {
        /// Whether nodes may use the password of `ecuser`, which they all share. If not, each node needs its own key.
        "shared_node_password" => allows_shared_password: bool = OneOf(&[("on", true), ("off", false)], true),
        /// Whether the key of a node gives access to `all` subclusters, or only to `global` and the one it was
        /// registered with. A node that moves to another one then needs `eccfg register`.
        "node_access" => keys_open_all: bool = OneOf(&[("own", false), ("all", true)], false),
        /// Whether each commit must be signed with the key of a `signer`.
        "signatures" => requires_signatures: bool = OneOf(&[("required", true), ("optional", false)], false),
        /// The default of `drift` in the stanza `nodes`.
        "drift" => restores_drift: bool = DRIFT,
    }
}

stanza! {
    /// `validation ["SUBCLUSTER"] { ... }` controls which [diagnostics](diagnostics.md) reject a change. It does not
    /// apply to the settings file itself.
    "validation" => ValidationSettings {
        /// What to do about a file that the mail server cannot read: reject the change, print a warning, or nothing.
        "errors" => errors: Action = OneOf(ACTIONS, Action::Refuse),
        /// What to do about a likely error.
        "warnings" => warnings: Action = OneOf(ACTIONS, Action::Warn),
        /// Files in the working copy for which nothing is reported. The first pattern that matches decides, and one
        /// that starts with `!` makes an exception.
        "ignore" => ignore: Arc<[String]> = texts("patterns"),
        /// Options, stanzas and modules that exist although the vendor's manuals do not describe them.
        "allow_unknown" => allow_unknown: Arc<[String]> = texts("names"),
        /// Included files that exist on the nodes but in no subcluster.
        "node_local" => node_local: Arc<[String]> = texts("paths"),
    }
}

/// What validation does about an error or a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Rejects the change that introduces it.
    Refuse,
    /// Reports it and accepts the change.
    Warn,
    /// Does not report it.
    Off,
}

impl ValidationSettings {
    /// Whether nothing at all is reported.
    pub fn is_off(&self) -> bool {
        (self.errors, self.warnings) == (Action::Off, Action::Off)
    }

    /// Whether `allow_unknown` lists this option or stanza.
    pub fn allows_unknown(&self, name: &str) -> bool {
        self.allow_unknown.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
    }

    /// Whether `node_local` lists this path of an include.
    pub fn is_node_local(&self, path: &str) -> bool {
        self.node_local.iter().any(|local| local == path)
    }

    /// Whether nothing is reported for the file at this path of the working copy.
    pub fn ignores(&self, path: &str) -> bool {
        let decide = |pattern: &String| match pattern.strip_prefix('!') {
            Some(exception) => glob::covers(exception, path).then_some(false),
            None => glob::covers(pattern, path).then_some(true),
        };
        self.ignore.iter().find_map(decide).unwrap_or(false)
    }
}

stanza! {
    /// `nodes ["SUBCLUSTER"] { ... }` controls how [nodes](troubleshooting.md) apply a revision.
    "nodes" => NodeSettings {
        /// Seconds that the mail server has to become healthy with a new revision, before the node reverts it.
        "confirm" => confirm: u32 = Integer { from: 1, to: 600, default: 60 },
        /// Whether a node only lists uncommitted changes in `eccfg nodes`, or also restores the committed files at its
        /// next automatic update. It then keeps each change as `FILE.mine` and reloads the mail server. New files stay.
        "drift" => restores_drift: bool = DRIFT,
        /// Seconds for which all changed files must be untouched before they are restored.
        "restore_after" => restore_after: u32 = Integer { from: 0, to: 86_400, default: 300 },
    }
}

impl NodeSettings {
    /// How long the mail server has to become healthy.
    pub fn confirm_timeout(&self) -> Duration {
        Duration::from_secs(self.confirm.into())
    }

    /// How long changed files must be untouched before they are restored; `None` if they are only reported.
    pub fn restore_delay(&self) -> Option<Duration> {
        self.restores_drift.then(|| Duration::from_secs(self.restore_after.into()))
    }
}

stanza! {
    /// `rollout ["SUBCLUSTER"] { ... }` sends new revisions to the nodes [in waves](rollouts.md).
    "rollout" => RolloutSettings {
        /// The waves, in order. All remaining nodes follow the last one. Without waves, all nodes update at once.
        "waves" => waves: Arc<[String]> = texts("groups and shares of the nodes, such as \"10%\""),
        /// Seconds for which the health of a wave is watched after all of its nodes run the revision.
        "bake" => bake: u32 = Integer { from: 0, to: MAX_BAKE, default: 300 },
        /// The rollout stops when more nodes than this have failed.
        "max_failed" => max_failed: u32 = Integer { from: 0, to: 20_000, default: 0 },
        /// How many nodes may update at the same time.
        "at_once" => at_once: u32 = Integer { from: 1, to: 20_000, default: 20 },
        /// Whether the nodes that have the revision revert it (`back`) or keep it (`stop`) when the rollout stops.
        "on_failure" => reverts_on_failure: bool = OneOf(&[("back", true), ("stop", false)], true),
        /// Whether new revisions are held back from all nodes. `--now` overrides it.
        "freeze" => is_frozen: bool = OneOf(&[("yes", true), ("no", false)], false),
    }
}

/// The percentage of a wave such as `10%`; `None` if the word can only name a group.
pub fn wave_share(word: &str) -> Option<u8> {
    let percent: u8 = word.strip_suffix('%')?.parse().ok()?;
    (1..=100).contains(&percent).then_some(percent)
}

stanza! {
    /// `group "NAME" { ... }` names a set of nodes for use in `waves`.
    "group" => NodeGroup {
        /// The names of its nodes, ignoring case.
        "nodes" => nodes: Arc<[String]> = texts("patterns"),
    }
}

stanza! {
    /// `approval ["SUBCLUSTER"] { ... }` turns changes of protected files into [proposals](approvals.md#approval).
    /// Without this stanza, no file is protected.
    "approval" => ApprovalSettings {
        /// How many administrators other than the author must approve.
        "required" => required: u32 = Integer { from: 0, to: 10, default: 1 },
        /// The protected files and directories. An empty list protects all files.
        "paths" => paths: Arc<[String]> = texts("patterns"),
    }
}

stanza! {
    /// `writers "PATTERN" { ... }` restricts [who may change](approvals.md#writers) the files that the pattern matches.
    /// If several stanzas match a file, the last one applies.
    "writers" => WriterSettings {
        /// The administrators who may change the files or propose a change. Required.
        "accounts" => accounts: Arc<[String]> = texts("account names"),
    }
}

stanza! {
    /// `signer "NAME" { ... }` lists the keys of one person who [signs commits](approvals.md#signatures).
    "signer" => SignerSettings {
        /// The lines of the person's `.pub` files. Required.
        "keys" => keys: Arc<[KeyData]> = ListOf(
            public_key,
            "SSH public keys: Ed25519, ECDSA of 256 or 384 bits, or RSA of 2048 to 4096 bits",
            &[],
        ),
    }
}

stanza! {
    /// `webhook ["NAME"] { ... }` sends [notifications](notifications.md) over HTTPS. It needs either `url` or
    /// `url_file`. Its files are read each time, on the server that sends.
    "webhook" => Webhook {
        /// The address. Every account can read the settings, so use `url_file` if it contains a token.
        "url" => url: Option<String> = TextOf(
            |url| Webhook::is_url(url).then(|| url.to_owned()),
            "\"https://HOST/PATH\", without a password",
        ),
        /// A file that contains the address.
        "url_file" => url_file: Option<String> = FILE,
        /// A file that contains the key for signing requests. White space around the key is ignored.
        "secret_file" => secret_file: Option<String> = FILE,
        /// A file with the certificate authorities to trust instead of the system's.
        "ca_file" => ca_file: Option<String> = FILE,
        /// Whether the body is only `{"text": "…"}`, as Slack and Mattermost expect (`text`), or the whole event.
        "format" => is_text: bool = OneOf(&[("json", false), ("text", true)], false),
        /// Loopback, link-local and metadata addresses that this webhook may connect to.
        "allow" => allow: Arc<[IpNet]> = NETWORKS,
        /// The events to send.
        "events" => events: Arc<[EventKind]> = EVENTS,
    }
}

impl Webhook {
    /// Whether the text, without the white space around it, is an HTTPS address without a password.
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
        "to" => to: Arc<[Mailbox]> = ListOf(|to| to.parse::<Mailbox>().ok(), "mail addresses", &[]),
        /// The sender, instead of `ecconfigd@HOST`.
        "from" => from: Option<Mailbox> = TextOf(|from| from.parse::<Mailbox>().ok(), "a mail address"),
        /// A mail server that relays without TLS or a password, instead of `localhost:25`.
        "server" => server: Option<Address> = TextOf(|server| server.parse::<Address>().ok(), "\"HOST\" or \"HOST:PORT\""),
        /// The events to send.
        "events" => events: Arc<[EventKind]> = EVENTS,
    }
}

/// A `webhook` or `mail` stanza.
#[derive(Clone, Debug)]
pub struct EventReceiver {
    /// The name of the stanza, or its keyword if it has none. Unique among all receivers.
    pub name: String,
    /// Its options.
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
    /// Whether events of this kind are sent to it.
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
    /// There is a new revision.
    Commit,
    /// A rollout has stopped.
    RolloutStopped,
    /// An update or a reload has failed on nodes.
    NodeFailed,
    /// The certificate of a member expires soon.
    Certificate,
    /// A member has had no leader for a while.
    NoLeader,
}

stanza! {
    /// `metrics { ... }` controls access to the [metrics](monitoring.md).
    "metrics" => MetricsSettings {
        /// The clients that may read `/metrics` without an account.
        "allow" => allow: Arc<[IpNet]> = NETWORKS,
    }
}
