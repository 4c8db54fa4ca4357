//! The modules, scripts, signing domains and bindings that a node had before a change and no longer has.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use ecconfigd_evaluate::options::OptionScope::{BindingGroup, ControlListener, Listen};
use ecconfigd_evaluate::{Configuration, MergedStanza, NodeSet};
use ecconfigd_momentum::config::Code::{NoListener, RemovedFeature};

use super::losses::{LossMessage, LossOrigin, Losses};
use super::{Change, addresses, label, listeners, turned_off, turned_on, union};

use crate::Site;

const SIGNERS: [&str; 3] = ["opendkim", "dkim_sign", "dkim2"];

/// The modules that only tune or observe the server, or whose users have a check of their own.
const NOT_FEATURES: [&str; 7] =
    ["chunk_logger", "custom_logger", "datasource", "ds_core", "eventloop", "scriptlet", "statp"];

/// What a stanza can provide.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Console,
    Signer,
    LocalLogger,
    Module,
    Script,
    SigningDomain,
    Group,
    Binding,
}

impl Kind {
    fn effect(self) -> LossMessage {
        let consequence = match self {
            Self::Console => {
                "leaves no control listener, so ec_console and eccfg cannot reload the server"
            }
            Self::Signer => "sends mail without a DKIM signature, so it can fail DMARC",
            Self::LocalLogger => "leaves no local log of deliveries and errors",
            Self::Module => "stops that processing for all mail",
            Self::Script => "lets mail be accepted and routed without that policy",
            Self::SigningDomain => {
                "signs that mail with another key or not at all, so it can fail DMARC"
            }
            Self::Group | Self::Binding => {
                "leaves the mail that policy assigns there without its own address"
            }
        };
        let code = if self == Self::Console { NoListener } else { RemovedFeature };
        LossMessage::new(code, "losing ", format!(" {consequence}"))
    }
}

struct Feature<'c> {
    /// The first stanza that provides it.
    stanza: MergedStanza<'c>,
    nodes: NodeSet,
}

/// What a configuration provides, by kind and name. The name does not depend on where the stanza is.
#[derive(Default)]
struct Features<'c>(BTreeMap<(Kind, String), Feature<'c>>);

impl<'c> Features<'c> {
    fn of(configuration: &'c Configuration) -> Self {
        let mut features = Self::default();
        for stanza in configuration.root().children() {
            if stanza.scope() == Some(ControlListener) {
                let endpoints = stanza.children_in(Listen);
                let nodes = union(endpoints.map(|listen| listeners::enabled(stanza, listen)));
                features.add(Kind::Console, "", stanza, &nodes);
            } else if stanza.scope().is_some_and(|scope| !scope.is_core()) {
                features.add_module(stanza);
            }
        }
        for binding in addresses::bindings(configuration) {
            let Some(name) = binding.argument().filter(|name| *name != "default") else { continue };
            features.add(Kind::Binding, name, binding, binding.nodes());
            // A group without members cannot send.
            if let Some(group) = group_of(binding) {
                features.add(
                    Kind::Group,
                    group.argument().unwrap_or_default(),
                    group,
                    binding.nodes(),
                );
            }
        }
        features
    }

    fn add_module(&mut self, module: MergedStanza<'c>) {
        let name = module.name().to_ascii_lowercase();
        let enabled = module.nodes() - &turned_off(module, "enabled");
        if SIGNERS.contains(&name.as_str()) {
            self.add(Kind::Signer, "", module, &enabled);
        } else if name == "ec_logger" {
            self.add(Kind::LocalLogger, "", module, &(&enabled - &logs_elsewhere(module)));
        } else if !NOT_FEATURES.contains(&name.as_str()) {
            self.add(Kind::Module, &name, module, &enabled);
        }
        for child in module.children() {
            let kind = if child.is("script") {
                Kind::Script
            } else if child.is("dkim_domain") {
                Kind::SigningDomain
            } else {
                continue;
            };
            let name = child.normalized_argument().unwrap_or_default();
            self.add(kind, &name, child, &(&enabled & child.nodes()));
        }
    }

    fn add(&mut self, kind: Kind, name: &str, stanza: MergedStanza<'c>, nodes: &NodeSet) {
        let empty = || Feature { stanza, nodes: NodeSet::default() };
        self.0.entry((kind, name.to_owned())).or_insert_with(empty).nodes |= nodes;
    }

    fn nodes(&self, kind: Kind, name: &str) -> &NodeSet {
        self.0.get(&(kind, name.to_owned())).map_or(NodeSet::EMPTY, |feature| &feature.nodes)
    }
}

fn group_of(binding: MergedStanza<'_>) -> Option<MergedStanza<'_>> {
    binding.parent().filter(|parent| parent.scope() == Some(BindingGroup))
}

fn logs_elsewhere(logger: MergedStanza<'_>) -> NodeSet {
    let logs = logger.option("mainlog").into_iter().flat_map(|option| option.winners());
    let is_elsewhere = |path: &str| path.starts_with("cluster:") || path == "/dev/null";
    let elsewhere = logs.filter(|(log, _)| log.value().text().is_some_and(is_elsewhere));
    union(elsewhere.map(|(_, nodes)| nodes))
}

/// What the scripts show about the bindings and groups that mail is assigned to.
pub(super) struct PolicyScripts<'s> {
    /// The bindings and groups that they name after the change.
    names: HashSet<&'s str>,
    /// Whether they can select others, for example from a header or a database.
    selects_others: bool,
    /// Whether the change edits one, and so has most likely adapted it.
    is_edited: bool,
}

impl<'s> PolicyScripts<'s> {
    pub(super) fn new(before: &Site, after: &'s Site) -> Self {
        let scripts = || after.files.values().map(|file| &file.script);
        let mentions = scripts().flat_map(|script| &script.mentions);
        let selections = mentions.filter(|mention| mention.kind.is_binding_or_group());
        let names: HashSet<_> = selections.map(|mention| &*mention.name).collect();
        // If no script names any, the policy is somewhere else.
        let selects_others = names.is_empty() || scripts().any(|script| script.computes_bindings);
        let is_edited = after.files.iter().any(|(path, new)| {
            let is_script = path.ends_with(".lua") || path.ends_with(".siv");
            is_script && before.files.get(path).is_some_and(|old| !Arc::ptr_eq(old, new))
        });
        Self { names, selects_others, is_edited }
    }

    /// Whether mail can still be assigned to a binding or group that no node has any longer.
    fn may_select(&self, stanza: MergedStanza<'_>) -> bool {
        // Retiring one address of a group is routine, and the others take its mail.
        let is_candidate = self.selects_others && !self.is_edited && group_of(stanza).is_none();
        is_candidate || stanza.argument().is_some_and(|name| self.names.contains(name))
    }
}

/// Adds the lost features to `losses`.
pub(super) fn find<'c>(
    change: &Change<'c>,
    before: &'c Configuration,
    policy: &PolicyScripts<'_>,
    losses: &mut Losses<'_, 'c>,
) {
    let old = Features::of(before);
    let new = Features::of(change.after);
    let gained =
        |kind, name: &str| new.nodes(kind, name) - &change.same_nodes(old.nodes(kind, name));
    let scripts = new.0.keys().filter(|(kind, _)| *kind == Kind::Script);
    let with_new_script = union(scripts.map(|(kind, name)| gained(*kind, name)));
    for (&(kind, ref name), feature) in &old.0 {
        let remaining = new.nodes(kind, name);
        let lost = &change.same_nodes(&feature.nodes) - remaining;
        if lost.is_empty() {
            continue;
        }
        let nodes = match kind {
            // The script was most likely renamed.
            Kind::Script => &lost - &with_new_script,
            Kind::SigningDomain if is_signed_alike(feature.stanza, change.after) => continue,
            // A node that has lost the whole signer gets that warning instead.
            Kind::SigningDomain => &lost & new.nodes(Kind::Signer, ""),
            // It has moved to another node.
            Kind::Group | Kind::Binding if !gained(kind, name).is_empty() => continue,
            Kind::Group | Kind::Binding
                if remaining.is_empty() && !policy.may_select(feature.stanza) =>
            {
                continue;
            }
            // A suspended binding sent no mail.
            Kind::Binding => {
                &lost - &change.same_nodes(&turned_on(feature.stanza, "suspend_delivery"))
            }
            _ => lost,
        };
        let name = match kind {
            Kind::Module => format!("the module {name:.60}"),
            _ => label(feature.stanza),
        };
        losses.add(kind.effect(), name, LossOrigin::stanza(feature.stanza), &nodes);
    }
}

/// Whether the module's own settings now lead to the key and selector of this removed `dkim_domain`.
fn is_signed_alike(domain: MergedStanza<'_>, after: &Configuration) -> bool {
    let Some(old_module) = domain.parent() else { return false };
    let Some(new_module) = after.stanza(old_module.key()) else { return false };
    let Some(new) = Signer::of(domain, &[new_module]) else { return false };
    Signer::of(domain, &[domain, old_module]) == Some(new)
}

#[derive(PartialEq)]
struct Signer {
    key_path: String,
    selector: String,
}

impl Signer {
    /// What signs for `domain` if each option comes from the first of `stanzas` that sets it.
    fn of(domain: MergedStanza<'_>, stanzas: &[MergedStanza<'_>]) -> Option<Self> {
        let value_of = |name: &str| {
            let option = stanzas.iter().find_map(|stanza| stanza.option(name))?;
            option.settings().last()?.value().text()
        };
        let selector = value_of("selector")?;
        let key_path =
            value_of("key")?.replacen("%{d}", domain.argument()?, 1).replacen("%{s}", selector, 1);
        Some(Self { key_path, selector: selector.to_owned() })
    }
}
