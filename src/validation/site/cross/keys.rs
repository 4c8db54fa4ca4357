//! Expands the paths of signing keys, in which `%{d}` is the domain and `%{s}` the selector.

use std::collections::BTreeMap;

use ecconfigd_evaluate::{MergedStanza, NodeSet, Setting, TreeKey};
use ecconfigd_momentum::config::Code;
use ecconfigd_momentum::include_path::WORKING_COPY;

use super::survey::{FileUse, Survey};
use super::{Change, MAX_REPORTED, Origin, shown};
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
    let domains = module.children().filter(|it| DOMAIN_STANZAS.iter().any(|name| it.is(name)));
    let has_domains = module.children().next().is_some();
    for stanza in domains.chain([module]) {
        for (key, nodes) in inherited(survey, stanza, "key", stanza.nodes()) {
            let Some((key, template)) = key.and_then(|it| Some((it, text(it)?))) else { continue };
            for (selector, nodes) in inherited(survey, stanza, "selector", &nodes) {
                let path = template.replace("%{s}", selector.and_then(text).unwrap_or("*"));
                let file = FileUse::new(key.value().location().into(), "key", &path, &nodes);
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
    /// The parts of the path in the working copy before and after the domain.
    around: (String, String),
    nodes: NodeSet,
}

/// Marks the keys that a path can expand to.
fn any_domain<'s>(survey: &mut Survey<'s>, file: FileUse<'s>, module: Option<TreeKey>) {
    if !file.path.contains(['*', '%']) {
        return survey.file(file);
    }
    let path = file.path.strip_prefix(WORKING_COPY).and_then(|it| it.strip_prefix('/'));
    let Some(path) = path else { return };
    survey.find_all(&path.replace("%{d}", "*"));
    if let (Some(module), Some((prefix, suffix))) = (module, path.split_once("%{d}"))
        && ![prefix, suffix].iter().any(|it| it.contains(['*', '%']))
        && survey.key_templates.len() < MAX_TEMPLATES
    {
        let around = (prefix.to_owned(), suffix.to_owned());
        let FileUse { origin, nodes, .. } = file;
        survey.key_templates.push(KeyTemplate { module, origin, around, nodes });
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
            |it: &&KeyTemplate<'_>| it.module == new.module && it.nodes.intersects(&nodes);
        let Some(old) = before.key_templates.iter().find(is_same) else { continue };
        let (prefix, suffix) = &old.around;
        let keys = before.below(prefix).iter();
        for domain in keys.filter_map(|key| key[prefix.len()..].strip_suffix(suffix.as_str())) {
            let path = format!("{}{domain}{}", new.around.0, new.around.1);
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
    let report = |(path, (domain, new)): (String, (&str, &KeyTemplate<'_>))| {
        let message = format!("key {:?} not found", shown(&path));
        let help = format!(
            "add the key, unless mail from {:?} no longer needs to be signed",
            shown(domain)
        );
        new.origin.warn(Code::MissingFile, &message, &after.help(&new.nodes, &help))
    };
    lost.into_iter().map(report).collect()
}

fn one_domain<'s>(
    survey: &mut Survey<'s>,
    file: FileUse<'s>,
    setting: Setting<'s>,
    stanza: MergedStanza<'s>,
) {
    let is_literal = |it: &&str| it.len() <= MAX_LENGTH && !it.contains(['/', '*']);
    let Some(domain) = stanza.argument().filter(is_literal) else {
        return any_domain(survey, file.optional(), None);
    };
    // A key that the domain inherits is missing because of the domain's stanza.
    let opening = stanza.openings().find(|it| it.readers.intersects(&file.nodes));
    let argument = opening.and_then(|it| it.argument).filter(|_| stanza.option("key").is_none());
    let origin = argument.map_or(file.origin, Into::into);
    for (base, nodes) in inherited(survey, stanza, "base_domain", &file.nodes) {
        let expanded = |domain: &str| file.path.replace("%{d}", domain);
        let path = expanded(base.and_then(text).unwrap_or(domain));
        let file = FileUse::new(origin, "key", &path, &nodes);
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
    setting.value().text().filter(|it| !it.is_empty() && it.len() <= MAX_LENGTH)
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
    let in_module = stanza.ancestors().filter(|it| it.parent().is_some());
    for option in in_module.filter_map(|it| it.option(name)) {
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
