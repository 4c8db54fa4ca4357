//! What is wrong with files because of others.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_momentum::config::{Code, Diagnostic};
use ecconfigd_settings::ValidationSettings;

use super::places::places;
use super::tree::IncludedFiles;
use super::{Site, certificates, cycle, references};
use crate::configuration::{OutlineInclude, Place, TopLevel, wrong_scope};
use crate::options::similar;

/// Maximum number of proposals that are looked for, each among all files.
const MAX_PROPOSALS: usize = 20;

/// What has been found, by the numbers of the files.
pub(super) struct SiteFindings<'s> {
    policy: &'s ValidationSettings,
    found: BTreeMap<usize, Vec<Diagnostic>>,
}

impl SiteFindings<'_> {
    /// Adds a mistake, unless it is one in an option or stanza that administrators allow.
    pub(super) fn add(&mut self, file: usize, name: Option<&str>, diagnostic: Diagnostic) {
        if !name.is_some_and(|name| self.policy.allows_unknown(name)) {
            self.found.entry(file).or_default().push(diagnostic);
        }
    }
}

impl Site {
    /// What is wrong with the files, by their paths, apart from what each says by itself.
    pub(crate) fn findings(&self, policy: &ValidationSettings) -> BTreeMap<&str, Vec<Diagnostic>> {
        let mut findings = SiteFindings { policy, found: BTreeMap::new() };
        let places = places(self);
        for (file, places) in places.iter().enumerate() {
            let Some(examined) = self.examined(file) else { continue };
            for fault in &examined.outline.faults {
                findings.add(file, Some(&fault.name), fault.diagnostic.clone());
            }
            for statement in &examined.outline.top_level {
                if let Some(diagnostic) = top_level(statement, places) {
                    findings.add(file, Some(&statement.name), diagnostic);
                }
            }
        }
        self.find_missing(&mut findings);
        for inclusion in cycle::cycles(self) {
            if let Some(include) = self.include(inclusion) {
                let message = "this include leads back to this file, again and again";
                let warning = Diagnostic::warning(include.span, Code::IncludeCycle, message);
                findings.add(inclusion.file, None, warning.with_help("delete one of the includes"));
            }
        }
        references::find(self, &places, &mut findings);
        certificates::find(self, &mut findings);
        let path = |(file, found): (usize, _)| (self.tree.paths()[file].as_str(), found);
        findings.found.into_iter().map(path).collect()
    }

    /// Finds includes that lead nowhere.
    fn find_missing(&self, findings: &mut SiteFindings<'_>) {
        let mut proposals = MAX_PROPOSALS;
        let missing =
            self.includes.iter().filter(|inclusion| inclusion.target == IncludedFiles::Missing);
        for inclusion in missing {
            let Some(include) = self.include(inclusion) else { continue };
            if findings.policy.is_node_local(&include.path) {
                continue;
            }
            let meant = if proposals > 0 { self.similar_file(include) } else { None };
            proposals = proposals.saturating_sub(1);
            let help = match meant {
                Some(name) => format!("did you mean {name:?}?"),
                None => "correct the path; or, if only the nodes have this file, name it in node_local of \
                         global/ecconfigd.conf"
                    .to_owned(),
            };
            let message = "this include leads to no file";
            let warning = Diagnostic::warning(include.span, Code::MissingInclude, message);
            findings.add(inclusion.file, None, warning.with_help(help));
        }
    }

    fn similar_file(&self, include: &OutlineInclude) -> Option<&str> {
        let name = |path: &'_ str| path.rsplit('/').next().unwrap_or_default().len();
        let names = self.tree.paths().iter().map(|path| &path[path.len() - name(path)..]);
        similar(&include.path, names)
    }
}

/// What is wrong with a statement outside of all stanzas in a file that is included in these places. It
/// must be wrong in all of them.
fn top_level(statement: &TopLevel, places: &BTreeSet<Place>) -> Option<Diagnostic> {
    let scope = |place: &Place| match place {
        Place::Stanza(scope) => Some(*scope),
        Place::TopLevel | Place::Unknown => None,
    };
    let scopes: Option<Vec<_>> = places.iter().map(scope).collect();
    let is_known = !places.is_empty() && scopes.is_some();
    match &statement.fault {
        _ if places.iter().any(|place| !place.is_core()) => None,
        Some(fault) if is_known || fault.1 => Some(fault.0.clone()),
        _ if !is_known => None,
        _ => wrong_scope(&statement.name, statement.span, statement.known, &scopes?, true),
    }
}
