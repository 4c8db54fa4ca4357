//! Expands the paths of signing keys, in which `%{d}` is the domain and `%{s}` the selector.

use std::collections::BTreeMap;

use ecconfigd_evaluate::{MergedStanza, NodeSet, Setting, TreeKey};
use ecconfigd_momentum::config::Code;

use super::survey::{FileRole, FileUse, Survey};
use super::{Change, MAX_REPORTED, Origin, in_working_copy, shown};
use crate::FileDiagnostic;

/// The modules that sign with the file in their option `key`.
const SIGNERS: [&str; 4] = ["opendkim", "dkim_sign", "dk_sign", "openarc"];
const DOMAIN_STANZAS: [&str; 2] = ["dkim_domain", "dk_domain"];
/// Maximum number of paths with `%{d}` whose keys are compared between revisions.
const MAX_TEMPLATES: usize = 16;
/// Maximum length of a path, selector or domain that is expanded, in bytes.
const MAX_LENGTH: usize = 256;

/// Records the keys of a top-level stanza, if it is a signing module.
pub(super) fn survey<'s>(survey: &mut Survey<'s>, module: MergedStanza<'s>) {
    if !SIGNERS.iter().any(|name| module.is(name)) {
        return;
    }
    let domains =
        module.children().filter(|child| DOMAIN_STANZAS.iter().any(|name| child.is(name)));
    let has_domains = module.children().next().is_some();
    for stanza in domains.chain([module]) {
        for (key, nodes) in inherited(survey, stanza, "key", stanza.nodes()) {
            let Some(key) = key else { continue };
            let Some(template) = text(key) else { continue };
            for (selector, nodes) in inherited(survey, stanza, "selector", &nodes) {
                let path = template.replace("%{s}", selector.and_then(text).unwrap_or("*"));
                let file =
                    FileUse::new(key.value().location().into(), FileRole::Key, &path, &nodes);
                if stanza != module {
                    one_domain(survey, file, key, stanza);
                    continue;
                }
                let paths = vec![path];
                record(survey, SigningKey { setting: key, stanza, paths, nodes });
                // The module's own key is only a fallback if it lists its domains.
                let file = if has_domains { file.optional() } else { file };
                any_domain(survey, file, Some(module.key()));
            }
        }
    }
}

/// The key of a domain's stanza, or of a module.
pub(super) struct SigningKey<'s> {
    pub setting: Setting<'s>,
    pub stanza: MergedStanza<'s>,
    /// The first of these that exists is the key. Only that of a module can contain `%{d}`.
    pub paths: Vec<String>,
    pub nodes: NodeSet,
}

fn record<'s>(survey: &mut Survey<'s>, mut key: SigningKey<'s>) {
    // Repeated variables can multiply the length of a path.
    key.paths.retain(|path| path.len() <= 2 * MAX_LENGTH);
    key.paths.dedup();
    if survey.is_complete() {
        survey.signing_keys.push(key);
    }
}

/// Whether a signing module has a stanza for this domain.
pub(super) fn has_stanza(module: MergedStanza<'_>, domain: &str) -> bool {
    DOMAIN_STANZAS.iter().any(|name| module.child(name, Some(domain)).is_some())
}

/// The path of the keys of all domains that have no stanza in a signing module.
pub(super) struct KeyTemplate<'s> {
    module: TreeKey,
    origin: Origin<'s>,
    /// The path in the working copy up to the domain.
    prefix: String,
    /// The path after the domain.
    suffix: String,
    nodes: NodeSet,
}

/// Marks the keys that a path can expand to.
fn any_domain<'s>(survey: &mut Survey<'s>, file: FileUse<'s>, module: Option<TreeKey>) {
    if !file.path.contains(['*', '%']) {
        return survey.follow_file(file);
    }
    let Some(path) = in_working_copy(&file.path) else { return };
    survey.find_all(&path.replace("%{d}", "*"));
    if let Some(module) = module
        && let Some((prefix, suffix)) = path.split_once("%{d}")
        && ![prefix, suffix].iter().any(|part| part.contains(['*', '%']))
        && survey.key_templates.len() < MAX_TEMPLATES
    {
        let prefix = prefix.to_owned();
        let suffix = suffix.to_owned();
        let FileUse { origin, nodes, .. } = file;
        survey.key_templates.push(KeyTemplate { module, origin, prefix, suffix, nodes });
    }
}

/// Reports the domains without a stanza that had a key and now have none. Only their keys show that they sign.
pub(super) fn check(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let after = &change.after;
    let mut lost = BTreeMap::new();
    for new in &after.key_templates {
        let before = change.before();
        let nodes = change.as_before(&new.nodes);
        let is_same =
            |old: &&KeyTemplate<'_>| old.module == new.module && old.nodes.intersects(&nodes);
        let Some(old) = before.key_templates.iter().find(is_same) else { continue };
        let KeyTemplate { prefix, suffix, .. } = old;
        let keys = before.below(prefix).iter();
        for domain in keys.filter_map(|key| key[prefix.len()..].strip_suffix(suffix.as_str())) {
            let path = format!("{}{domain}{}", new.prefix, new.suffix);
            let is_listed = |survey: &Survey<'_>| {
                let module = survey.configuration.stanza(new.module);
                module.is_some_and(|module| has_stanza(module, domain))
            };
            if lost.len() < MAX_REPORTED
                && !after.has(&path)
                && !domain.contains('/')
                && !is_listed(before)
                && !is_listed(after)
                && !change.policy.is_node_local(&path)
            {
                lost.insert(path, (domain, new));
            }
        }
    }

    let mut found = Vec::new();
    for (path, (domain, template)) in lost {
        let message = format!("key {:?} not found", shown(&path));
        let help = format!(
            "add the key, unless mail from {:?} no longer needs to be signed",
            shown(domain)
        );
        let help = after.help(&template.nodes, &help);
        found.push(template.origin.warn(Code::MissingFile, &message, &help));
    }
    found
}

/// Records the key of a domain that has a stanza, and the nodes that lack it.
fn one_domain<'s>(
    survey: &mut Survey<'s>,
    file: FileUse<'s>,
    setting: Setting<'s>,
    stanza: MergedStanza<'s>,
) {
    let is_literal = |domain: &&str| domain.len() <= MAX_LENGTH && !domain.contains(['/', '*']);
    let Some(domain) = stanza.argument().filter(is_literal) else {
        return any_domain(survey, file.optional(), None);
    };
    // A key that the domain inherits is missing because of the domain's stanza.
    let opening = stanza.openings().find(|opening| opening.readers.intersects(&file.nodes));
    let origin = match opening.and_then(|opening| opening.argument) {
        Some(argument) if stanza.option("key").is_none() => argument.into(),
        _ => file.origin,
    };
    for (base, nodes) in inherited(survey, stanza, "base_domain", &file.nodes) {
        let expanded = |domain: &str| file.path.replace("%{d}", domain);
        let path = expanded(base.and_then(text).unwrap_or(domain));
        let file = FileUse::new(origin, FileRole::Key, &path, &nodes);
        if path.contains('*') {
            any_domain(survey, file.optional(), None);
            continue;
        }
        // The manuals leave open whether `%{d}` is the base domain, and whether it keeps its case.
        let paths = vec![path, expanded(domain), expanded(&domain.to_ascii_lowercase())];
        let mut lacking = nodes.clone();
        for path in &paths {
            lacking = survey.find(path, &lacking);
        }
        record(survey, SigningKey { setting, stanza, paths, nodes });
        survey.conclude(file, lacking);
    }
}

fn text(setting: Setting<'_>) -> Option<&str> {
    setting.value().text().filter(|text| !text.is_empty() && text.len() <= MAX_LENGTH)
}

/// Partitions the nodes by the setting that a stanza has or inherits from its module.
fn inherited<'s>(
    survey: &mut Survey<'s>,
    stanza: MergedStanza<'s>,
    name: &str,
    nodes: &NodeSet,
) -> Vec<(Option<Setting<'s>>, NodeSet)> {
    let mut parts = Vec::new();
    let mut rest = nodes.clone();
    let in_module = stanza.ancestors().filter(|outer| outer.parent().is_some());
    for option in in_module.filter_map(|outer| outer.option(name)) {
        if !survey.spend(option.settings().len()) {
            return Vec::new();
        }
        for (setting, nodes) in option.winners() {
            parts.push((Some(setting), &nodes & &rest));
            rest = &rest - &nodes;
        }
    }
    parts.push((None, rest));
    parts.retain(|(_, nodes)| !nodes.is_empty());
    parts
}
