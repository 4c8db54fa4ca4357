//! Keys and certificates that the mail server cannot use, by themselves or together.
//!
//! A warning points to the option that names the file, so that it never shows a line of a key.

use std::collections::HashMap;

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MergedStanza, NodeSet, Resolver, TreeKey};
use ecconfigd_momentum::config::Code;

use super::{Risk, label, openings};
use crate::Site;
use crate::foreign::{Algorithm, Flaw, KeyFileSummary};
use crate::site::cross::{KeyRole, KeyUse, key_uses};

const CERTIFICATE: &str = "tls_certificate";
const KEY: &str = "tls_key";

/// The budget for pairing certificates with keys, in operations on sets of nodes. Further scopes are not checked.
const MAX_WORK: usize = 2_000_000;
/// Maximum number of problems that are collected for pairs.
const MAX_RISKS: usize = 10_000;

pub(super) fn find(site: &Site) -> Vec<Risk<'_>> {
    let uses = key_uses(site);
    let mut risks: Vec<_> = uses.iter().filter_map(|used| unusable(site, used)).collect();
    risks.extend(uses.iter().filter_map(|used| expired(site, used)));
    risks.extend(Pairs::new(site, &uses).find());
    risks
}

/// Finds the signing keys that are replaced in place. Their DNS record cannot change at the same moment.
pub(super) fn replaced<'c>(before: &Site, after: &'c Site) -> Vec<Risk<'c>> {
    if !after.key_files.keys().any(|file| is_replaced(before, after, file)) {
        return Vec::new();
    }
    let mut risks = Vec::new();
    for used in key_uses(after) {
        if used.role == KeyRole::SigningKey && is_replaced(before, after, used.file) {
            let message = format!(
                "{} is another key under the same selector, so signatures fail until DNS has its \
                 public key",
                named(&used)
            );
            // A comment that stays in the file must not excuse the next replacement.
            risks.push(Risk { is_removal: true, ..risk(Code::WrongKey, &used, message) });
        }
    }
    risks
}

fn is_replaced(before: &Site, after: &Site, file: &str) -> bool {
    let key_in = |site: &Site| site.key_file(file)?.private_key.ok();
    let (Some(old), Some(new)) = (key_in(before), key_in(after)) else { return false };
    new.algorithm == old.algorithm && new.differs_from(old)
}

/// Reports a file that does not contain what its option needs.
fn unusable<'c>(site: &Site, used: &KeyUse<'c>) -> Option<Risk<'c>> {
    let content = site.key_file(used.file)?;
    let problem = match used.role {
        KeyRole::Certificate | KeyRole::Authorities => {
            describe(content.certificate.err()?, "certificate")
        }
        KeyRole::Key | KeyRole::SigningKey => match content.private_key {
            Err(flaw) => describe(flaw, "private key"),
            Ok(key) if used.role == KeyRole::SigningKey && key.algorithm != Algorithm::Rsa => {
                "is not an RSA key".to_owned()
            }
            Ok(_) => return None,
        },
    };
    let consequence = match used.role {
        KeyRole::Certificate | KeyRole::Key => "TLS connections fail".to_owned(),
        KeyRole::Authorities => "certificates cannot be verified".to_owned(),
        KeyRole::SigningKey => format!("{} cannot sign mail with it", label(used.stanza)),
    };
    Some(risk(Code::WrongKey, used, format!("{} {problem}, so {consequence}", named(used))))
}

fn describe(flaw: Flaw, expected: &str) -> String {
    match flaw {
        Flaw::Empty => "is empty".to_owned(),
        Flaw::Damaged => format!("contains a truncated or damaged {expected}"),
        Flaw::Passphrase => "is protected by a passphrase".to_owned(),
        Flaw::Contains(other) => format!("contains {other} instead of a {expected}"),
        Flaw::Unrecognized => format!("is not a {expected} in PEM format"),
        Flaw::Undisclosed => format!("is a secret without a usable {expected} in PEM format"),
    }
}

fn expired<'c>(site: &Site, used: &KeyUse<'c>) -> Option<Risk<'c>> {
    let certificate = site.key_file(used.file)?.certificate.ok()?;
    if used.role != KeyRole::Certificate || certificate.expiry >= unix_now() {
        return None;
    }
    let when = if site.configuration().is_secret(used.file) {
        "has expired".to_owned()
    } else {
        format!("expired on {}", format_utc("%F", certificate.expiry))
    };
    let message = format!("{} {when}, so peers that verify it refuse to connect", named(used));
    Some(risk(Code::ExpiredCertificate, used, message))
}

/// The option and its file, for a message.
fn named(used: &KeyUse<'_>) -> String {
    format!("{} \"{:.200}\"", used.setting.name(), used.file)
}

fn risk<'c>(code: Code, used: &KeyUse<'c>, message: String) -> Risk<'c> {
    let mut places = vec![used.setting.location()];
    // A domain that inherits the path has its own warning, which can be acknowledged by itself.
    if used.stanza != used.setting.stanza() {
        places.splice(..0, openings(used.stanza, &used.nodes));
    }
    let identity = (used.stanza.key(), message.to_ascii_lowercase());
    Risk { code, identity, message, places, is_removal: false, nodes: used.nodes.clone() }
}

/// Compares the effective certificate of each scope with its effective key.
struct Pairs<'u, 'c> {
    site: &'c Site,
    by_option: HashMap<TreeKey, Vec<&'u KeyUse<'c>>>,
    work: usize,
    risks: Vec<Risk<'c>>,
}

/// The file that an option has in a scope, on some nodes.
struct Effective<'u, 'c> {
    used: &'u KeyUse<'c>,
    /// The number of stanzas that the option is inherited through.
    distance: usize,
    nodes: NodeSet,
}

/// The values of an option in a scope. The nodes on which it names no file of the repository are in neither part.
struct Resolution<'u, 'c> {
    files: Vec<Effective<'u, 'c>>,
    unset: NodeSet,
}

impl<'u, 'c> Pairs<'u, 'c> {
    fn new(site: &'c Site, uses: &'u [KeyUse<'c>]) -> Self {
        let mut by_option = HashMap::<_, Vec<_>>::new();
        for used in uses {
            if matches!(used.role, KeyRole::Certificate | KeyRole::Key) {
                by_option.entry(used.setting.option().key()).or_default().push(used);
            }
        }
        Self { site, by_option, work: 0, risks: Vec::new() }
    }

    fn find(mut self) -> Vec<Risk<'c>> {
        if self.by_option.is_empty() {
            return Vec::new();
        }
        let configuration = self.site.configuration();
        let resolver = Resolver::new(configuration);
        for scope in configuration.stanzas().filter(|&stanza| has_own_pair(stanza)) {
            let Some(node) = scope.nodes().first() else { continue };
            let chain: Vec<_> = resolver.chain_of(scope, node).stanzas().collect();
            for certificate in self.resolve(&chain, CERTIFICATE, scope.nodes()).files {
                if self.work > MAX_WORK || self.risks.len() > MAX_RISKS {
                    return self.risks;
                }
                self.check(scope, &chain, &certificate);
            }
        }
        self.risks
    }

    fn resolve(
        &mut self,
        chain: &[MergedStanza<'c>],
        name: &str,
        nodes: &NodeSet,
    ) -> Resolution<'u, 'c> {
        let mut resolution = Resolution { files: Vec::new(), unset: nodes.clone() };
        for (distance, stanza) in chain.iter().enumerate() {
            let Some(option) = stanza.option(name) else { continue };
            let uses = self.by_option.get(&option.key()).map_or(&[][..], Vec::as_slice);
            self.work += uses.len() + option.settings().len();
            if self.work > MAX_WORK {
                // The remaining nodes were not examined, so they must not be reported as lacking a key.
                resolution.unset = NodeSet::default();
            }
            if resolution.unset.is_empty() {
                break;
            }
            for &used in uses.iter().filter(|used| used.nodes.intersects(&resolution.unset)) {
                let nodes = &used.nodes & &resolution.unset;
                resolution.files.push(Effective { used, distance, nodes });
            }
            resolution.unset = &resolution.unset - &option.nodes();
        }
        resolution
    }

    fn check(
        &mut self,
        scope: MergedStanza<'c>,
        chain: &[MergedStanza<'c>],
        certificate: &Effective<'u, 'c>,
    ) {
        let content = self.site.key_file(certificate.used.file);
        let Some(KeyFileSummary { certificate: Ok(_), private_key }) = content else { return };
        let keys = self.resolve(chain, KEY, &certificate.nodes);
        for key in keys.files {
            // A key in the certificate's file makes one that was set for a wider scope unnecessary.
            let uses_own_key = private_key.is_ok() && key.distance > certificate.distance;
            let source = if uses_own_key { certificate.used } else { key.used };
            self.compare(certificate.used, source, key.nodes);
        }

        // The option may be in text that cannot be read, or in a subcluster that `global` is used with.
        let without_option = &keys.unset - &scope.incomplete();
        if without_option.is_empty() || self.site.has_only_global() {
            return;
        }
        if private_key.is_ok() {
            self.compare(certificate.used, certificate.used, without_option);
        } else if scope.parent().is_some() {
            // At the top level, the certificate may be meant only for listeners that set the key.
            let message = format!(
                "{} contains no usable private key and TLS_Key is not set, so TLS connections fail",
                named(certificate.used)
            );
            let found = risk(Code::WrongKey, certificate.used, message);
            self.risks.push(Risk { nodes: without_option, ..found });
        }
    }

    fn compare(&mut self, certificate: &KeyUse<'c>, key: &KeyUse<'c>, nodes: NodeSet) {
        let content = |used: &KeyUse<'_>| self.site.key_file(used.file);
        let Some(KeyFileSummary { certificate: Ok(expected), .. }) = content(certificate) else {
            return;
        };
        let Some(KeyFileSummary { private_key: Ok(actual), .. }) = content(key) else { return };
        if !expected.key.differs_from(actual) {
            return;
        }
        let partner = if key.file == certificate.file {
            "the private key in the same file".to_owned()
        } else {
            named(key)
        };
        let message =
            format!("{} does not match {partner}, so TLS connections fail", named(certificate));
        let mut found = risk(Code::WrongKey, certificate, message);
        found.places.push(key.setting.location());
        // An attempt to repair the pair with another wrong file is a new problem.
        let identity = (certificate.stanza.key(), format!("{:?} {actual:?}", expected.key));
        self.risks.push(Risk { identity, nodes, ..found });
    }
}

/// Whether connections use a certificate and a key as they are in this stanza, and no wider scope stands for it. A
/// stanza that only passes one of them on may leave the other to the stanzas inside.
fn has_own_pair(stanza: MergedStanza<'_>) -> bool {
    use OptionScope::{Binding, BindingGroup, Domain, Global, Listen, Peer};
    use OptionScope::{EcstreamListener, EsmtpListener, HttpListener, XmppListener};

    let sets = |stanza: MergedStanza<'_>, name| stanza.option(name).is_some();
    let sets_either = |stanza: MergedStanza<'_>| sets(stanza, CERTIFICATE) || sets(stanza, KEY);
    let parent = stanza.parent().and_then(MergedStanza::scope);
    match stanza.scope() {
        _ if sets(stanza, CERTIFICATE) && sets(stanza, KEY) => true,
        Some(Listen) => {
            matches!(parent, Some(EsmtpListener | EcstreamListener | HttpListener | XmppListener))
        }
        Some(Global | Binding | Domain | Peer) => sets_either(stanza),
        Some(BindingGroup) => sets_either(stanza) && !stanza.children_in(Binding).all(sets_either),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
