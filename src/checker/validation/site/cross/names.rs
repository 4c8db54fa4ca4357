//! References to bindings, data sources and other stanzas that are not defined.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use ecconfigd_evaluate::options::{OptionScope, similar};
use ecconfigd_evaluate::{Gap, GapCause, MergedStanza, NodeSet};
use ecconfigd_momentum::config::{Code, Severity};

use super::survey::Presence::{self, Optional, Required};
use super::survey::Survey;
use super::{Change, MAX_REPORTED, Origin, Problem, shown};
use crate::FileDiagnostic;

/// Maximum number of new references that are examined. Each one is compared with all names of its kind.
const MAX_EXAMINED: usize = 200;

/// Where the vendor's installer keeps the files that it generates.
const INSTALLER: &str = "/opt/msys/etc/";

/// A kind of stanza that options and scripts refer to by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NameKind {
    Binding,
    Group,
    Pathway,
    Pool,
    Datasource,
    AuthScheme,
    AliasScheme,
    /// A domain with its own routes. Any other gateway is a host name.
    Gateway,
}

#[derive(Clone)]
pub(super) struct NameUse<'s> {
    pub kind: NameKind,
    pub name: &'s str,
    pub origin: Origin<'s>,
    pub nodes: NodeSet,
    /// If false, the name may need no stanza, so only a removed stanza or a likely typo is a problem.
    pub is_required: bool,
}

impl NameKind {
    /// What an option's value names, and whether that must be defined.
    pub(super) fn of_option(name: &str, scope: Option<OptionScope>) -> Option<(Self, Presence)> {
        use OptionScope::{AuthDs, Authenticate, DsCore, Enumgroups, Hook, Querygroups, Scheme};
        let scope = scope?;
        let is = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
        Some(match scope {
            _ if is(&["binding_group"]) && scope.is_core() => (Self::Group, Required),
            _ if is(&["duravip_follow"]) => (Self::Binding, Required),
            _ if is(&["pathway"]) => (Self::Pathway, Required),
            _ if is(&["alias_schemes"]) => (Self::AliasScheme, Required),
            _ if is(&["gateway"]) && scope.is_core() => (Self::Gateway, Optional),
            _ if is(&["delivery_pool", "event_loop", "maintainer_pool", "pool_name"]) => {
                (Self::Pool, if scope.is_core() { Required } else { Optional })
            }
            // A module may create its own pool.
            _ if is(&[
                "thread_pool",
                "bounce_thread_pool",
                "gc_threadpool",
                "scan_pool",
                "accum_pool",
            ]) =>
            {
                (Self::Pool, Optional)
            }
            DsCore | Hook if is(&["pool"]) => (Self::Pool, Required),
            AuthDs | Authenticate | Enumgroups | Querygroups | Scheme if is(&["cache"]) => {
                (Self::Datasource, Required)
            }
            _ if is(&["ds_cache", "cache_name", "datasource_name", "smpp_ram_cache"])
                || is(&["mm7_submit_tracking_cache", "smpp_submit_tracking_cache"]) =>
            {
                (Self::Datasource, Required)
            }
            _ => return None,
        })
    }

    fn of_stanza(stanza: MergedStanza<'_>) -> Option<Self> {
        let is_in = |name| stanza.parent().is_some_and(|parent| parent.is(name));
        Some(match stanza.scope() {
            Some(OptionScope::Binding) => Self::Binding,
            Some(OptionScope::BindingGroup) => Self::Group,
            Some(OptionScope::Pathway) => Self::Pathway,
            Some(OptionScope::Threadpool | OptionScope::Eventloop) => Self::Pool,
            Some(OptionScope::Datasource) => Self::Datasource,
            Some(OptionScope::Domain) if stanza.option("routes").is_some() => Self::Gateway,
            Some(OptionScope::Scheme) if is_in("alias") => Self::AliasScheme,
            Some(OptionScope::Scheme) => Self::AuthScheme,
            _ => return None,
        })
    }

    fn label(self) -> &'static str {
        match self {
            Self::Binding => "Binding",
            Self::Group => "Binding_Group",
            Self::Pathway => "Pathway",
            Self::Pool => "ThreadPool or EventLoop",
            Self::Datasource => "Datasource",
            Self::AuthScheme => "authentication Scheme",
            Self::AliasScheme => "alias Scheme",
            Self::Gateway => "gateway Domain",
        }
    }

    /// The stanza other than the top level in which an include can define this kind.
    fn container(self) -> Option<OptionScope> {
        match self {
            Self::Binding => Some(OptionScope::BindingGroup),
            Self::Pathway => Some(OptionScope::PathwayGroup),
            Self::AuthScheme => Some(OptionScope::AuthDs),
            Self::AliasScheme => Some(OptionScope::Alias),
            _ => None,
        }
    }

    fn key(self, name: &str) -> Cow<'_, str> {
        match self {
            Self::Binding | Self::Group => name.into(),
            _ => name.to_ascii_lowercase().into(),
        }
    }

    /// Whether the name exists without a stanza.
    fn is_built_in(self, key: &str) -> bool {
        match self {
            Self::Binding | Self::Group | Self::Pathway => key == "default",
            Self::Pool => {
                ["io", "cpu", "swapin", "swapout", "spoolin", "unlink", "batch_unlink", "close"]
                    .contains(&key)
            }
            Self::AuthScheme => {
                ["ac_auth", "digest", "file", "groups", "pam", "radius", "smtp_auth_proxy"]
                    .contains(&key)
            }
            Self::Gateway => !key.contains(|c: char| c.is_ascii_alphabetic()),
            Self::Datasource | Self::AliasScheme => false,
        }
    }

    /// Whether the product's own files usually define the name.
    fn is_vendors(self, key: &str) -> bool {
        match self {
            Self::Datasource => ["ecdb", "ram", "adaptivedb", "cdb"].contains(&key),
            Self::AuthScheme => key == "ecauth",
            _ => false,
        }
    }
}

struct Definition<'s> {
    spelling: &'s str,
    nodes: NodeSet,
}

/// By kind and [`NameKind::key`].
type Definitions<'s> = BTreeMap<(NameKind, Cow<'s, str>), Definition<'s>>;

fn definitions<'s>(survey: &Survey<'s>) -> Definitions<'s> {
    let mut defined = Definitions::new();
    for stanza in survey.configuration.stanzas() {
        if let (Some(kind), Some(name)) = (NameKind::of_stanza(stanza), stanza.argument()) {
            let empty = Definition { spelling: name, nodes: NodeSet::default() };
            defined.entry((kind, kind.key(name))).or_insert(empty).nodes |= stanza.nodes();
        }
    }
    defined
}

fn undefined<'s>(survey: &Survey<'s>) -> Vec<Problem<'s, NameUse<'s>>> {
    if survey.names.is_empty() {
        return Vec::new();
    }
    let defined = definitions(survey);
    let mut problems = Vec::new();
    for used in &survey.names {
        let name = used.kind.key(used.name);
        if used.kind.is_built_in(&name) {
            continue;
        }
        let key = (used.kind, name);
        let defining = defined.get(&key).map_or(NodeSet::EMPTY, |definition| &definition.nodes);
        let nodes = &used.nodes - defining;
        if !nodes.is_empty() {
            let subject = format!("{key:?}");
            problems.push(Problem { origin: used.origin, subject, nodes, detail: used.clone() });
        }
    }
    problems
}

pub(super) fn check(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let mut problems = change.introduced(undefined);
    if problems.is_empty() {
        return Vec::new();
    }
    let before = change.before();
    let comparison = Comparison {
        change,
        old: definitions(before),
        new: definitions(&change.after),
        old_gaps: before.configuration.gaps().map(|gap| (gap.cause, gap.path)).collect(),
    };

    // Ordinary host names must not use up the budget.
    problems.sort_by_key(|problem| {
        let NameUse { kind, name, is_required, .. } = problem.detail;
        !is_required && !comparison.old.contains_key(&(kind, kind.key(name)))
    });
    problems
        .iter()
        .take(MAX_EXAMINED)
        .filter_map(|problem| comparison.diagnose(problem))
        .take(MAX_REPORTED)
        .collect()
}

/// What is defined before and after a change.
struct Comparison<'a, 's> {
    change: &'a Change<'s>,
    old: Definitions<'s>,
    new: Definitions<'s>,
    old_gaps: HashSet<(GapCause, &'s str)>,
}

impl<'s> Comparison<'_, 's> {
    fn defined_now(&self, wanted: NameKind) -> impl Iterator<Item = &Definition<'s>> {
        self.new
            .iter()
            .filter(move |((kind, _), _)| *kind == wanted)
            .map(|(_, definition)| definition)
    }

    /// Whether none of the unreadable includes is likely to define a name of this kind.
    fn is_certainly_undefined(&self, kind: NameKind, gaps: &[Gap<'_>]) -> bool {
        // The installer defines only what the product itself needs.
        let is_sites_own = matches!(kind, NameKind::Binding | NameKind::Group | NameKind::Pathway)
            || self.defined_now(kind).next().is_some();
        gaps.iter().all(|gap| is_sites_own && gap.path.starts_with(INSTALLER))
    }

    fn diagnose(&self, problem: &Problem<'s, NameUse<'s>>) -> Option<FileDiagnostic> {
        let after = &self.change.after;
        let NameUse { kind, name, is_required, .. } = problem.detail;
        let key = kind.key(name);
        let gaps = gaps_for(after, kind, &problem.nodes);
        // These have their own diagnostics, and hide definitions that are most likely still there.
        let is_broken =
            |gap: &Gap<'_>| matches!(gap.cause, GapCause::SyntaxErrors | GapCause::Limit);
        if gaps.iter().any(is_broken) {
            return None;
        }

        let old = self.old.get(&(kind, key.clone()));
        let is_removed =
            old.is_some_and(|old| old.nodes.intersects(&self.change.as_before(&problem.nodes)));
        // The stanza may now be in a file that cannot be read, such as a new secret.
        let may_have_moved = gaps.iter().any(|gap| {
            gap.cause != GapCause::Missing && !self.old_gaps.contains(&(gap.cause, gap.path))
        });
        let is_lost = is_removed && !may_have_moved;
        let others = self.defined_now(kind).filter(|other| other.nodes.intersects(&problem.nodes));
        let suggestion = similar(name, others.map(|other| other.spelling));
        let is_typo = !is_removed && suggestion.is_some_and(|other| !is_sibling(name, other));

        let severity = if is_lost || is_typo {
            Severity::Warning
        } else if !is_required || kind.is_vendors(&key) {
            return None;
        } else if self.is_certainly_undefined(kind, &gaps) {
            Severity::Warning
        } else {
            Severity::Note
        };

        let state = if is_lost { "is no longer defined" } else { "is not defined" };
        let message = format!("{} {:?} {state}", kind.label(), shown(name));
        let mut help = match suggestion {
            Some(other) => format!("did you mean {:?}?", shown(other)),
            None if is_removed => "restore the stanza, or change this reference".to_owned(),
            None => "fix the name, or define the stanza".to_owned(),
        };
        if let Some(gap) = gaps.iter().min_by_key(|gap| gap.path.starts_with(INSTALLER)) {
            help = format!("{gap} and might define it; otherwise, {help}");
        }
        let help = after.help(&problem.nodes, &help);
        Some(problem.origin.report(severity, Code::UndefinedReference, &message, &help))
    }
}

/// The gaps that could define a name of this kind on these nodes.
fn gaps_for<'s>(survey: &Survey<'s>, kind: NameKind, nodes: &NodeSet) -> Vec<Gap<'s>> {
    let can_define = |gap: &Gap<'_>| {
        let is_container = kind.container().is_some_and(|scope| gap.stanza.scope() == Some(scope));
        gap.cause != GapCause::Cycle
            && gap.nodes.intersects(nodes)
            && (gap.stanza.parent().is_none() || is_container)
    };
    survey.configuration.gaps().filter(can_define).collect()
}

/// Whether two similar names look like members of a series, such as `relay-a` and `relay-b`, or `mx1.x` and `mx2.x`.
fn is_sibling(one: &str, other: &str) -> bool {
    let stems = |name: &str| -> String {
        let words = name.split(|c: char| !c.is_ascii_alphabetic());
        words.filter(|word| word.len() > 2).collect()
    };
    let plain = |name: &str| name.to_ascii_lowercase().replace(['-', '_'], "");
    plain(one) != plain(other) && stems(one) == stems(other)
}
