//! Finds the files that the configuration uses as keys and certificates.

use std::collections::BTreeSet;

use ecconfigd_evaluate::{MergedOption, MergedStanza, NodeSet, Setting};
use ecconfigd_momentum::answers::Product;

use super::in_working_copy;
use super::keys::{self, SigningKey};
use super::survey::Survey;
use crate::Site;

/// Maximum number of uses. Further ones are not checked.
const MAX_USES: usize = 50_000;
/// In bytes (RFC 1035).
const MAX_DOMAIN_LENGTH: usize = 253;

/// What a file must contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyRole {
    Certificate,
    Key,
    Authorities,
    SigningKey,
}

const TLS_OPTIONS: [(&str, KeyRole); 4] = [
    ("tls_certificate", KeyRole::Certificate),
    ("tls_key", KeyRole::Key),
    ("tls_ca", KeyRole::Authorities),
    ("tls_client_ca", KeyRole::Authorities),
];

/// A file that a setting names on some nodes.
pub(crate) struct KeyUse<'s> {
    pub role: KeyRole,
    pub setting: Setting<'s>,
    /// The setting's stanza, or that of a domain which inherits it.
    pub stanza: MergedStanza<'s>,
    /// The path in the working copy. That of a secret lacks the suffix.
    pub file: &'s str,
    pub nodes: NodeSet,
}

/// The uses of files that are in the repository.
pub(crate) fn key_uses(site: &Site) -> Vec<KeyUse<'_>> {
    let mut collector =
        Collector { survey: Survey::empty(site, Product::MailServer), uses: Vec::new() };
    for option in site.configuration().options() {
        collector.tls_option(option);
    }
    for module in site.configuration().root().children() {
        keys::survey(&mut collector.survey, module);
    }
    for key in std::mem::take(&mut collector.survey.signing_keys) {
        collector.signing_key(&key);
    }
    collector.uses
}

struct Collector<'s> {
    survey: Survey<'s>,
    uses: Vec<KeyUse<'s>>,
}

impl<'s> Collector<'s> {
    fn tls_option(&mut self, option: MergedOption<'s>) {
        let Some(&(_, role)) = TLS_OPTIONS.iter().find(|(name, _)| option.is(name)) else { return };
        // In another scope, the option has no effect or belongs to a module.
        if option.spec().is_none() {
            return;
        }
        for (setting, nodes) in option.winners() {
            let Some(path) = setting.value().text() else { continue };
            for (file, nodes) in self.survey.locate(path, &nodes) {
                self.add(KeyUse { role, setting, stanza: option.stanza(), file, nodes });
            }
        }
    }

    fn signing_key(&mut self, key: &SigningKey<'s>) {
        let SigningKey { setting, stanza, .. } = *key;
        let role = KeyRole::SigningKey;
        let mut remaining = key.nodes.clone();
        for path in &key.paths {
            if path.contains("%{d}") {
                for file in self.keys_of_other_domains(stanza, path) {
                    self.add(KeyUse { role, setting, stanza, file, nodes: remaining.clone() });
                }
                continue;
            }
            for (file, nodes) in self.survey.locate(path, &remaining) {
                remaining = &remaining - &nodes;
                self.add(KeyUse { role, setting, stanza, file, nodes });
            }
        }
    }

    /// The files that a module's path with `%{d}` names for the domains that have no stanza in it.
    fn keys_of_other_domains(&mut self, module: MergedStanza<'s>, path: &str) -> Vec<&'s str> {
        let Some(template) = in_working_copy(path) else { return Vec::new() };
        let Some((prefix, suffix)) = template.split_once("%{d}") else { return Vec::new() };
        let candidates = self.survey.below(prefix).to_vec();
        if !self.survey.spend(candidates.len()) {
            return Vec::new();
        }
        let domain_of = |file: &'s str| domain_in(file, template);
        let domains: BTreeSet<&str> = candidates.iter().copied().filter_map(domain_of).collect();
        // Beside `example.com.pem`, `example.com.pub.pem` is its public key rather than another domain's.
        let is_companion = |domain: &str| {
            !suffix.contains('/')
                && domain.rsplit_once('.').is_some_and(|(stem, _)| domains.contains(stem))
        };
        let is_key = |file: &&'s str| {
            domain_of(file)
                .is_some_and(|domain| !is_companion(domain) && !keys::has_stanza(module, domain))
        };
        candidates.into_iter().filter(is_key).collect()
    }

    fn add(&mut self, mut found: KeyUse<'s>) {
        found.nodes = &found.nodes & &self.survey.nodes;
        if !found.nodes.is_empty() && self.uses.len() < MAX_USES {
            self.uses.push(found);
        }
    }
}

/// The domain for which a path with `%{d}` expands to `file`.
fn domain_in<'f>(file: &'f str, template: &str) -> Option<&'f str> {
    let mut literals = template.split("%{d}");
    let rest = file.strip_prefix(literals.next()?)?;
    // The domain can appear repeatedly, as in `%{d}/%{d}.key`, and can itself contain the text that follows it.
    let separator = literals.next()?;
    let shortest = rest.split_once(separator).map(|(domain, _)| domain);
    let longest = rest.strip_suffix(separator);
    [shortest, longest]
        .into_iter()
        .flatten()
        .find(|domain| is_domain(domain) && template.replace("%{d}", domain) == file)
}

fn is_domain(text: &str) -> bool {
    text.len() <= MAX_DOMAIN_LENGTH
        && text.contains('.')
        && !text.starts_with('.')
        && !text.contains('/')
}
