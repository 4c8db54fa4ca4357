//! Checks that follow includes and references through the merged tree.
//!
//! | file | content |
//! |---|---|
//! | `survey` | collects the files and names that a configuration and its scripts refer to |
//! | `keys` | expands the paths of signing keys |
//! | `key_uses` | the files that are used as keys and certificates |
//! | `includes` | main files, missing includes, cycles, and stray files in included directories |
//! | `needed` | scripts, keys and other files that are missing |
//! | `names` | undefined bindings, data sources and other stanzas |
//! | `conflicts` | options that two files set to different values, and bindings in two groups |
//! | `unused` | files that nothing reads, or that another file hides |
//!
//! Each check lists the problems of one revision. A problem is identified by its subject and not by its place, so
//! moving text between files introduces none.

mod conflicts;
mod includes;
mod key_uses;
mod keys;
mod names;
mod needed;
mod survey;
#[cfg(test)]
mod tests;
mod unused;

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};

use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::config::{Code, Diagnostic, Severity, Span};
use ecconfigd_momentum::include_path::WORKING_COPY;
use ecconfigd_settings::ValidationSettings;

pub(crate) use key_uses::{KeyRole, KeyUse, key_uses};
pub use unused::UnusedFile;

use ecconfigd_evaluate::{Location, NodeId, NodeSet};

use self::survey::Survey;
use super::Site;
use crate::FileDiagnostic;

/// Maximum number of problems that one check reports.
const MAX_REPORTED: usize = 100;
/// Maximum number of suggestions that one check computes. Each one searches all files.
const MAX_SUGGESTIONS: usize = 20;
/// Maximum length of a name or path in a message, in bytes.
const MAX_SHOWN: usize = 200;

/// The problems that `after` has and `before` does not have, or has on fewer nodes, ordered by file.
pub(crate) fn introduced(
    before: &Site,
    after: &Site,
    policy: &ValidationSettings,
) -> Vec<FileDiagnostic> {
    // Only together with a subcluster is it known what reads the files of `global`, and what they can refer to.
    if before.has_only_global() && after.has_only_global() {
        return Vec::new();
    }
    let server = Change::new(before, after, Product::MailServer, policy);
    let manager = Change::new(before, after, Product::Manager, policy);

    let mut found = Vec::new();
    for change in [&server, &manager] {
        found.extend(includes::check(change));
        found.extend(needed::check(change));
    }
    found.extend(keys::check(&server));
    found.extend(names::check(&server));
    found.extend(conflicts::check(&server));
    found.extend(conflicts::check_groups(&server));
    found.extend(unused::check(&server, &manager));
    found.extend(unused::check_node_directories(&server));

    // Both programs find the problems of a file that both read.
    let mut seen = HashSet::new();
    found.retain(|problem| {
        seen.insert((
            problem.file.clone(),
            problem.diagnostic.span,
            problem.diagnostic.message.clone(),
        ))
    });
    found.sort_by(FileDiagnostic::cmp_position);
    found
}

/// The configuration of the mail server or of the cluster manager, before and after a change.
struct Change<'s> {
    old_site: &'s Site,
    before: OnceCell<Survey<'s>>,
    old_nodes: OnceCell<HashMap<&'s str, NodeId>>,
    after: Survey<'s>,
    policy: &'s ValidationSettings,
}

/// Where a diagnostic points.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Origin<'s> {
    file: &'s str,
    span: Span,
}

struct Problem<'s, D> {
    origin: Origin<'s>,
    /// Identifies the problem in any revision.
    subject: String,
    nodes: NodeSet,
    detail: D,
}

impl<'s> Change<'s> {
    fn new(
        before: &'s Site,
        after: &'s Site,
        product: Product,
        policy: &'s ValidationSettings,
    ) -> Self {
        Self {
            old_site: before,
            before: OnceCell::new(),
            old_nodes: OnceCell::new(),
            after: Survey::new(after, product),
            policy,
        }
    }

    /// Surveys the old revision on first use, so that a check that finds nothing does not pay for it.
    fn before(&self) -> &Survey<'s> {
        self.before.get_or_init(|| Survey::new(self.old_site, self.after.product))
    }

    /// The problems that have a new subject, occur in more places, or affect a node that they did not affect.
    fn introduced<D>(
        &self,
        find: impl Fn(&Survey<'s>) -> Vec<Problem<'s, D>>,
    ) -> Vec<Problem<'s, D>> {
        let mut new = self.after.merged(find(&self.after));
        if new.is_empty() {
            return new;
        }
        let old = self.before().merged(find(self.before()));
        let mut old_nodes = HashMap::<_, NodeSet>::new();
        // For each old subject, in how many more places it occurs now.
        let mut surplus = HashMap::new();
        let mut unmatched_in_file = HashMap::<_, usize>::new();
        for problem in &old {
            *old_nodes.entry(&*problem.subject).or_default() |= &problem.nodes;
            *surplus.entry(problem.subject.clone()).or_insert(0_isize) -= 1;
            *unmatched_in_file
                .entry((problem.subject.clone(), problem.origin.file))
                .or_default() += 1;
        }
        for problem in &new {
            surplus.entry(problem.subject.clone()).and_modify(|count| *count += 1);
        }

        let mut translated = HashMap::new();
        new.retain(|problem| {
            let Some(affected) = old_nodes.get(&*problem.subject) else { return true };
            let left = unmatched_in_file
                .entry((problem.subject.clone(), problem.origin.file))
                .or_default();
            // Without a surplus, a problem that is new in its file has only moved there.
            let is_further = *left == 0 && surplus[&problem.subject] > 0;
            *left = left.saturating_sub(1);
            if is_further {
                return true;
            }
            let nodes = translated
                .entry(problem.nodes.clone())
                .or_insert_with_key(|nodes| self.as_before(nodes));
            !nodes.is_subset(affected)
        });
        new
    }

    /// The same nodes in the previous revision. A new directory's node was until then one without a directory.
    fn as_before(&self, nodes: &NodeSet) -> NodeSet {
        let old = self.before().configuration.nodes();
        let new = self.after.configuration.nodes();
        let by_name = self
            .old_nodes
            .get_or_init(|| old.all().iter().map(|node| (old[node].name.as_str(), node)).collect());
        nodes
            .iter()
            .filter_map(|node| by_name.get(new[node].name.as_str()).or_else(|| by_name.get("")))
            .copied()
            .collect()
    }
}

impl<'s> Survey<'s> {
    /// Combines the problems of a statement that is read more than once.
    fn merged<D>(&self, problems: Vec<Problem<'s, D>>) -> Vec<Problem<'s, D>> {
        let mut merged = BTreeMap::<_, Problem<'s, D>>::new();
        for problem in problems.into_iter().filter(|problem| !problem.nodes.is_empty()) {
            let key = (problem.origin, problem.subject.clone());
            if let Some(same) = merged.get_mut(&key) {
                same.nodes |= &problem.nodes;
            } else {
                merged.insert(key, problem);
            }
        }
        // Only one node runs the cluster manager, and it could be any of them.
        let is_certain = |problem: &Problem<'s, D>| {
            !self.is_manager()
                || self.configuration.readers(problem.origin.file).is_subset(&problem.nodes)
        };
        merged.into_values().filter(is_certain).collect()
    }

    /// Adds the nodes to a help text, unless all are affected.
    fn help(&self, nodes: &NodeSet, help: &str) -> String {
        if self.is_manager() || nodes == self.configuration.nodes().all() {
            help.to_owned()
        } else {
            format!("this affects {}; {help}", self.configuration.nodes().describe(nodes))
        }
    }
}

impl<'s> Origin<'s> {
    fn whole(file: &'s str) -> Self {
        Self { file, span: Span::default() }
    }

    fn report(self, severity: Severity, code: Code, message: &str, help: &str) -> FileDiagnostic {
        let warning = Diagnostic::warning(self.span, code, message).with_help(help);
        let diagnostic = Diagnostic { severity, ..warning };
        FileDiagnostic { file: self.file.to_owned(), diagnostic }
    }

    fn warn(self, code: Code, message: &str, help: &str) -> FileDiagnostic {
        self.report(Severity::Warning, code, message, help)
    }
}

impl<'s> From<Location<'s>> for Origin<'s> {
    fn from(Location { file, span, .. }: Location<'s>) -> Self {
        Self { file, span }
    }
}

/// The top-level directory of a path. Empty for a file at the root.
fn top_directory(path: &str) -> &str {
    path.split_once('/').map_or("", |(top, _)| top)
}

/// A path without its top-level directory.
fn below_top(path: &str) -> &str {
    path.split_once('/').map_or(path, |(_, rest)| rest)
}

/// Converts an absolute path on a node to one in the working copy, if it is inside.
fn in_working_copy(path: &str) -> Option<&str> {
    path.strip_prefix(WORKING_COPY)?.strip_prefix('/')
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn is_global(path: &str) -> bool {
    top_directory(path) == ecconfigd_momentum::GLOBAL
}

/// Whether the file is in a directory that only some nodes search.
fn is_node_specific(path: &str) -> bool {
    !is_global(path) && !matches!(top_directory(path), "" | "default")
}

/// Truncates text from a file.
fn shown(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_SHOWN)]
}
