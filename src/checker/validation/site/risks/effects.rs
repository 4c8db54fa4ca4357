//! Checks the effective values that change: switches and routes by the table here, and numbers by that of `limits`.

use std::borrow::Cow;
use std::cell::{Cell, OnceCell};
use std::collections::HashSet;
use std::net::IpAddr;

use ecconfigd_evaluate::options::OptionScope::{Binding, BindingGroup, Domain, Host, Peer};
use ecconfigd_evaluate::{
    ChangedValue, Configuration, DomainPattern, MergedStanza, NodeId, Resolved, Setting,
};
use ecconfigd_momentum::config::Code::{self, BlockedMail, LostMail, RemovedFeature, WeakSecurity};

use self::Reach::{AllDomains, AllMail, Anywhere, Internet, SomeMail};
use super::limits::Limit;
use super::listeners::{huge_network, is_private};
use super::losses::{LossMessage, LossOrigin, Losses};
use super::values::Values::{self, Is, Loopback, OneOf, Where};
use super::values::{covers_all_mail, is_loopback, is_off, matches_everything};
use super::{Change, Risk, position, statement};

/// Maximum number of harmful changes that are put into words.
const MAX_DESCRIBED: usize = 1000;
/// Maximum number of regular expressions that are tested against [`PROVIDERS`], and against a site's own domains.
const MAX_PATTERNS: usize = 100;

/// Every site sends mail to these domains, whether or not it has stanzas for them.
const PROVIDERS: [&str; 6] =
    ["aol.com", "gmail.com", "hotmail.com", "icloud.com", "outlook.com", "yahoo.com"];

/// For which mail a change is harmful.
#[derive(Clone, Copy)]
enum Reach {
    Anywhere,
    AllMail,
    /// Anywhere, except for all mail.
    SomeMail,
    /// Unless it is for particular domains, whose needs the administrator knows.
    AllDomains,
    /// For all domains, or for one of [`PROVIDERS`], whose needs are well known.
    Internet,
}

/// What happens to a value.
#[derive(Clone, Copy)]
enum Outcome {
    /// It is one of these, and was not before.
    Becomes(Values),
    /// The stanza no longer sets it, whatever takes its place.
    Removed,
}

/// A harmful change of a value.
struct Transition {
    /// The names of the options, separated by spaces.
    options: &'static str,
    from: Values,
    to: Outcome,
    reach: Reach,
    /// The options that make the change harmless, if the stanza or one around it has them.
    unless: &'static str,
    code: Code,
    /// Completes "OPTION = VALUE ..." and "removing OPTION ...".
    effect: &'static str,
}

const ANY: Values = Where(|_| true);
const SET: Values = Where(|text| !text.is_empty());
const OFF: Values = Where(|text| text.is_empty() || is_off(text));
const ON: Values = Where(|text| !OFF.has(text));

const fn becomes(
    options: &'static str,
    to: Values,
    code: Code,
    effect: &'static str,
) -> Transition {
    Transition {
        options,
        from: ANY,
        to: Outcome::Becomes(to),
        reach: Anywhere,
        unless: "",
        code,
        effect,
    }
}

const fn removed(options: &'static str, code: Code, effect: &'static str) -> Transition {
    Transition {
        options,
        from: SET,
        to: Outcome::Removed,
        reach: Anywhere,
        unless: "",
        code,
        effect,
    }
}

impl Transition {
    const fn was(self, from: Values) -> Self {
        Self { from, ..self }
    }

    const fn only(self, reach: Reach) -> Self {
        Self { reach, ..self }
    }

    const fn unless(self, unless: &'static str) -> Self {
        Self { unless, ..self }
    }

    fn matches(&self, value: &ChangedValue<'_>) -> bool {
        let has_outcome = match self.to {
            Outcome::Becomes(to) => has(to, value.after) && !has(to, value.before),
            Outcome::Removed => match (value.before.setting(), value.after.setting()) {
                (Some(old), Some(new)) => is_wider(new.stanza(), old.stanza()),
                (Some(_), None) => true,
                (None, _) => false,
            },
        };
        has_outcome && has(self.from, value.before)
    }

    fn is_for(&self, option: &str) -> bool {
        self.options.split(' ').any(|name| name == option)
    }
}

const ROUTED: &str = "gateway routes";
const NO_ROUTE: &str = "sends that mail to another host or port, which may not accept it";
const STRICT: &str = "stops delivery to every host that does not meet this requirement";

/// The first match counts.
#[rustfmt::skip]
const TRANSITIONS: &[Transition] = &[
    // Delivery.
    becomes("blackhole", ON, LostMail, "discards mail that is delivered today"),
    becomes("never_retry", ON, LostMail, "bounces mail at its first temporary failure"),
    becomes("suspend_delivery", ON, BlockedMail, "stops that delivery, so the mail is queued until it expires"),
    becomes("default_binding", OneOf(&["none", "suspended"]), BlockedMail,
        "stops the mail that policy assigns to no binding"),
    becomes("generate_bounces", OFF, LostMail, "no longer tells senders about failed mail").only(AllMail),
    becomes("tls xclient", OneOf(&["required"]), BlockedMail, STRICT).only(AllDomains).unless(ROUTED),
    becomes("tls_verify", OneOf(&["ca", "host"]), BlockedMail, STRICT).only(AllDomains).unless(ROUTED),
    becomes("adaptive_enabled", OFF, RemovedFeature, "no longer slows delivery when receivers object").only(AllDomains),
    // Routes and addresses.
    becomes(ROUTED, Loopback, LostMail, "sends mail back to this server, where it loops"),
    becomes("gateway", Where(|host| !host.is_empty() && !is_loopback(host)), BlockedMail,
        "sends that mail through one host, so delivery stops unless that host relays it")
        .was(Where(str::is_empty)).only(Internet),
    becomes("remote_smtp_port", Where(|port| port != "25"), BlockedMail,
        "stops that delivery, because receivers listen on port 25").only(Internet).unless(ROUTED),
    becomes("delivery_method", OneOf(&["lmtp", "ecstream"]), BlockedMail,
        "stops that delivery, because receivers expect SMTP").only(Internet).unless(ROUTED),
    removed("gateway", BlockedMail, NO_ROUTE).unless("routes"),
    removed("routes", BlockedMail, NO_ROUTE).unless("gateway"),
    removed("remote_smtp_port", BlockedMail, NO_ROUTE).only(SomeMail).unless("routes"),
    removed("delivery_method", BlockedMail, NO_ROUTE).was(Where(|method| !OneOf(&["", "smtp", "esmtp"]).has(method))),
    removed("outbound_smtp_auth_key outbound_smtp_auth_user outbound_smtp_auth_pass", BlockedMail, NO_ROUTE),
    becomes("bind_address", Where(is_loopback), BlockedMail, "cannot reach any other host"),
    becomes("bind_address", Where(is_private_address), BlockedMail, "cannot reach the internet without NAT")
        .was(Where(|text| text.parse::<IpAddr>().is_ok())).unless(ROUTED),
    becomes("ehlo_hostname", OneOf(&["__hostname__"]), BlockedMail,
        "greets with the node's own name, which receivers can reject for that address").only(SomeMail),
    becomes("enable_duravip", OFF, RemovedFeature, "no longer brings the address up or moves it when a node fails"),
    // Encryption, authentication and signing.
    becomes("tls", OFF, WeakSecurity, "sends mail in clear text that had to be encrypted").was(OneOf(&["required"])),
    becomes("tls", OneOf(&["ifavailable"]), WeakSecurity, "allows clear text for mail that had to be encrypted")
        .was(OneOf(&["required"])).only(SomeMail),
    becomes("tls", OFF, WeakSecurity, "sends mail in clear text that is encrypted today").only(Internet),
    becomes("tls_verify", OneOf(&["no", "optional"]), WeakSecurity, "delivers to hosts with a forged certificate"),
    becomes("tls_verify_mode", OneOf(&["none"]), WeakSecurity, "accepts clients without a certificate"),
    becomes("enable_authentication", OFF, WeakSecurity, "accepts clients without a password").was(Is(true)),
    becomes("enable_authorization", OFF, WeakSecurity, "lets every user run every command"),
    becomes("opendkim_sign dkim", OFF, WeakSecurity, "sends mail without a DKIM signature, so it can fail DMARC"),
    becomes("relay_hosts", Where(|item| huge_network(item).is_some()), WeakSecurity,
        "trusts a large part of the internet, so any client that this stanza applies to can relay").was(SET),
];

/// Whether a change of this option can be harmful.
pub(super) fn is_examined(option: &str) -> bool {
    Limit::of(option).is_some() || TRANSITIONS.iter().any(|transition| transition.is_for(option))
}

/// Returns the risks of new and edited lines, and adds those of removed lines to `losses`.
pub(super) fn find<'c>(
    change: &Change<'c>,
    before: &'c Configuration,
    values: &[ChangedValue<'c>],
    losses: &mut Losses<'_, 'c>,
) -> Vec<Risk<'c>> {
    let assessor = Assessor {
        before: Side::new(before),
        after: Side::new(change.after),
        providers: Providers::default(),
    };
    let harms = values.iter().filter_map(|value| Some((value, assessor.harm(value)?)));
    let mut risks = Vec::new();
    for (value, harm) in harms.take(MAX_DESCRIBED) {
        let Some(node) = value.nodes.first() else { continue };
        let Some(old_node) = change.old_node(node) else { continue };
        let edited = value.after.setting().filter(|new| !is_read(*new, before, old_node));
        if let Some(new) = edited {
            let was = if harm.is_limit { replaced(value.before, new) } else { String::new() };
            risks.push(Risk {
                code: harm.code,
                identity: (new.option().key(), String::new()),
                message: format!("{}{was} {}", statement(new), harm.effect),
                places: vec![new.location()],
                is_removal: false,
                nodes: &value.nodes - &change.unknown_before,
            });
        } else {
            let deleted = value.before.setting().filter(|old| !is_read(*old, change.after, node));
            add_loss(value, deleted, &harm, losses);
        }
    }
    risks
}

/// Records a harm that no new statement causes. `deleted` is the old statement, if it is no longer read.
fn add_loss<'c>(
    value: &ChangedValue<'c>,
    deleted: Option<Setting<'c>>,
    harm: &Harm,
    losses: &mut Losses<'_, 'c>,
) {
    let end = format!(" {}", harm.effect);
    if let Some(old) = deleted {
        let mut name = format!("{} {}", old.name(), position(old.stanza()));
        if harm.is_limit {
            name += &format!(" (was {}, now {})", amount(value.before), amount(value.after));
        }
        let origin = LossOrigin::Removed { stanza: old.stanza(), file: Some(old.location().file) };
        losses.add(LossMessage::new(harm.code, "removing ", end), name, origin, &value.nodes);
    } else if let Some(setting) = value.after.setting().or(value.before.setting())
        && !harm.is_limit
    {
        // No statement has changed, so a binding has another group or an endpoint another pathway. That is how
        // limits are meant to change, for example after a warm-up.
        let start = format!("the different {} that now applies to ", setting.name());
        let name = format!("{:.120}", value.example);
        let origin = LossOrigin::stanza(setting.stanza());
        losses.add(LossMessage::new(harm.code, start, end), name, origin, &value.nodes);
    }
}

/// Whether a node of the other revision reads the same statement in the same stanza, even if it is overridden there.
fn is_read(setting: Setting<'_>, other: &Configuration, node: NodeId) -> bool {
    let value = setting.normalized();
    let option = other.option(setting.option().key());
    let mut settings = option.into_iter().flat_map(|option| option.settings());
    settings.any(|other| other.readers().contains(node) && other.normalized() == value)
}

/// The value that a limit had, and where, if that was another stanza.
fn replaced(old: Resolved<'_>, new: Setting<'_>) -> String {
    match old.setting().map(Setting::stanza).filter(|stanza| *stanza != new.stanza()) {
        Some(stanza) => format!(" (was {} {})", amount(old), position(stanza)),
        None => format!(" (was {})", amount(old)),
    }
}

fn amount(value: Resolved<'_>) -> String {
    value.masked().map_or("no limit".to_owned(), |text| format!("{text:.60}"))
}

struct Harm {
    code: Code,
    effect: String,
    is_limit: bool,
}

struct Assessor<'c> {
    before: Side<'c>,
    after: Side<'c>,
    providers: Providers,
}

impl<'c> Assessor<'c> {
    fn harm(&self, value: &ChangedValue<'c>) -> Option<Harm> {
        let setting = value.after.setting().or(value.before.setting())?;
        // A module may have an unrelated option of the same name.
        if !setting.option().spec()?.is_core() {
            return None;
        }
        let harm = match Limit::of(&value.option) {
            Some(limit) => self.of_limit(limit, value)?,
            None => self.of_transition(value)?,
        };
        // A stanza for a domain, host or peer that the site did not know is an addition.
        let is_addition =
            value.after.setting().is_some_and(|new| !self.has_mail(&self.before, new.stanza()));
        (!is_addition).then_some(harm)
    }

    /// Whether one revision shows that there is mail for a stanza of the other.
    fn has_mail(&self, side: &Side<'c>, stanza: MergedStanza<'c>) -> bool {
        !is_particular(stanza) || side.names(stanza) || self.providers.has(stanza)
    }

    fn of_limit(&self, limit: &Limit, value: &ChangedValue<'c>) -> Option<Harm> {
        let jump = limit.jump(value.before, value.after)?;
        let is_first_pace = limit.is_pace
            && jump.is_lower
            && value.after.setting().is_some_and(|new| self.is_first_own_value(new));
        // A domain's limits are deleted together with its stanza, but a whole file is rarely dropped on purpose.
        let is_cleanup = value.before.setting().is_some_and(|old| {
            let is_file_read =
                self.after.configuration.readers(old.location().file).intersects(&value.nodes);
            is_file_read && !self.has_mail(&self.after, old.stanza())
        });
        if is_first_pace || is_cleanup {
            return None;
        }
        Some(Harm { code: jump.code, effect: jump.effect, is_limit: true })
    }

    fn of_transition(&self, value: &ChangedValue<'c>) -> Option<Harm> {
        let settings = [value.before, value.after].into_iter().filter_map(Resolved::setting);
        let stanzas: Vec<_> = settings.map(Setting::stanza).collect();
        let transition = TRANSITIONS.iter().find(|transition| {
            transition.is_for(&value.option)
                && self.is_in_reach(transition.reach, &stanzas)
                && transition.matches(value)
                && !transition
                    .unless
                    .split_whitespace()
                    .any(|name| self.is_set_around(&stanzas, name))
        })?;
        Some(Harm { code: transition.code, effect: transition.effect.to_owned(), is_limit: false })
    }

    /// Whether the setting is in a new stanza, or in one for a domain, host, peer or binding that inherited its value.
    fn is_first_own_value(&self, new: Setting<'_>) -> bool {
        let stanza = new.stanza();
        let before = self.before.configuration;
        let is_new_stanza = before.stanza(stanza.key()).is_none() && !covers_all_mail(stanza);
        let is_narrow = is_particular(stanza) || stanza.scope() == Some(Binding);
        is_new_stanza || (is_narrow && before.option(new.option().key()).is_none())
    }

    fn is_in_reach(&self, reach: Reach, stanzas: &[MergedStanza<'c>]) -> bool {
        let mut stanzas = stanzas.iter().copied();
        match reach {
            Anywhere => true,
            AllMail => stanzas.all(covers_all_mail),
            SomeMail => !stanzas.all(covers_all_mail),
            AllDomains => !stanzas.any(is_particular),
            Internet => stanzas.all(|stanza| !is_particular(stanza) || self.providers.has(stanza)),
        }
    }

    /// Whether, after the change, one of the stanzas or one around them has the option.
    fn is_set_around(&self, stanzas: &[MergedStanza<'c>], option: &str) -> bool {
        stanzas
            .iter()
            .flat_map(|stanza| stanza.ancestors())
            .filter_map(|stanza| self.after.configuration.stanza(stanza.key()))
            .any(|stanza| stanza.option(option).is_some())
    }
}

fn has(values: Values, value: Resolved<'_>) -> bool {
    match value {
        Resolved::Set(setting) => values.matches(setting),
        Resolved::Default(text) => values.has(text),
        Resolved::Unset => values.has(""),
    }
}

/// Whether `outer` is for more mail than `inner`, so that it takes effect only if `inner` has no value.
fn is_wider(outer: MergedStanza<'_>, inner: MergedStanza<'_>) -> bool {
    let is_pool = |stanza: MergedStanza<'_>| matches!(stanza.scope(), Some(Binding | BindingGroup));
    inner.ancestors().skip(1).any(|stanza| stanza == outer)
        || covers_all_mail(outer) && (is_pool(inner) || is_particular(inner))
}

/// Whether a stanza is for particular domains, hosts or peers.
fn is_particular(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(Domain | Host | Peer))
        && !stanza.pattern().is_some_and(matches_everything)
}

fn is_private_address(text: &str) -> bool {
    text.parse()
        .is_ok_and(|address: IpAddr| !address.is_unspecified() && is_private(address.into()))
}

/// One revision, and the domains, hosts and peers that it has stanzas for.
struct Side<'c> {
    configuration: &'c Configuration,
    arguments: OnceCell<HashSet<Cow<'c, str>>>,
    patterns: PatternBudget,
}

impl<'c> Side<'c> {
    fn new(configuration: &'c Configuration) -> Self {
        Self { configuration, arguments: OnceCell::new(), patterns: PatternBudget::default() }
    }

    /// Whether there is a stanza for the same domain, host or peer anywhere, or for one that this pattern matches.
    fn names(&self, stanza: MergedStanza<'c>) -> bool {
        let arguments = self.arguments.get_or_init(|| {
            let particular = self.configuration.stanzas().filter(|stanza| is_particular(*stanza));
            particular.filter_map(MergedStanza::normalized_argument).collect()
        });
        if stanza.normalized_argument().is_some_and(|argument| arguments.contains(&argument)) {
            return true;
        }
        let Some(pattern) = stanza.pattern() else { return false };
        let names = arguments.iter().map(|name| &**name).filter(|name| !name.starts_with('/'));
        self.patterns.matches_any(pattern, names)
    }
}

#[derive(Default)]
struct Providers {
    patterns: PatternBudget,
}

impl Providers {
    /// Whether a stanza applies to one of [`PROVIDERS`].
    fn has(&self, stanza: MergedStanza<'_>) -> bool {
        let Some(pattern) = stanza.pattern() else {
            return stanza.normalized_argument().is_some_and(|name| PROVIDERS.contains(&&*name));
        };
        self.patterns.matches_any(pattern, PROVIDERS)
    }
}

/// Compiles at most [`MAX_PATTERNS`] regular expressions. Later ones match nothing.
#[derive(Default)]
struct PatternBudget {
    used: Cell<usize>,
}

impl PatternBudget {
    fn matches_any<'n>(&self, pattern: &str, names: impl IntoIterator<Item = &'n str>) -> bool {
        self.used.update(|count| count + 1);
        if self.used.get() > MAX_PATTERNS {
            return false;
        }
        let Ok(pattern) = DomainPattern::new(pattern) else { return false };
        names.into_iter().any(|name| pattern.is_match(name))
    }
}
