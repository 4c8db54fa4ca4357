//! Checks that involve more than one file.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MAIN_FILE, MANAGER_MAIN_FILE, StatementScope};
use ecconfigd_momentum::config::Diagnostic;
use ecconfigd_settings::ValidationSettings;

use super::Site;
use crate::configuration::{TopLevel, wrong_scope};

/// The files that belong at the top level, even if no node reads them.
const TOP_LEVEL_FILES: [&str; 3] = [MAIN_FILE, MANAGER_MAIN_FILE, "ecelerity-cluster.conf"];

/// The diagnostics collected so far, by path.
struct SiteFindings<'s, 'p> {
    policy: &'p ValidationSettings,
    found: BTreeMap<&'s str, Vec<Diagnostic>>,
}

impl<'s> SiteFindings<'s, '_> {
    /// Adds a diagnostic, unless `allow_unknown` lists its option or stanza.
    fn add(&mut self, file: &'s str, name: Option<&str>, diagnostic: Diagnostic) {
        if !name.is_some_and(|name| self.policy.allows_unknown(name)) {
            self.found.entry(file).or_default().push(diagnostic);
        }
    }
}

impl Site {
    /// Runs the checks that depend on other files or on the settings, and groups the results by path.
    pub(crate) fn findings(&self, policy: &ValidationSettings) -> BTreeMap<&str, Vec<Diagnostic>> {
        let mut findings = SiteFindings { policy, found: BTreeMap::new() };
        let mut scopes: HashMap<&str, BTreeSet<StatementScope>> =
            HashMap::with_capacity(self.files.len());
        for (file, scope) in
            self.configuration().file_scopes().chain(self.manager_configuration().file_scopes())
        {
            scopes.entry(file).or_default().insert(scope);
        }
        let (global, unknown) = (
            [StatementScope::Stanza(OptionScope::Global)].into(),
            [StatementScope::TopLevel].into(),
        );
        for (file, analysis) in &self.files {
            let is_top_level =
                || file.rsplit('/').next().is_some_and(|it| TOP_LEVEL_FILES.contains(&it));
            let scope_set = scopes
                .get(file.as_str())
                .unwrap_or_else(|| if is_top_level() { &global } else { &unknown });
            for problem in &analysis.outline.problems {
                findings.add(file, Some(&problem.name), problem.diagnostic.clone());
            }
            for statement in &analysis.outline.top_level {
                if let Some(diagnostic) = top_level(statement, scope_set) {
                    findings.add(file, Some(&statement.name), diagnostic);
                }
            }
        }
        findings.found
    }
}

/// Checks a top-level statement of a file that is included in the given scopes. It is only reported if it is invalid
/// in all of them. [`StatementScope::TopLevel`] marks a file that nothing includes, which could be meant for any scope.
fn top_level(statement: &TopLevel, scope_set: &BTreeSet<StatementScope>) -> Option<Diagnostic> {
    let scope = |context: &StatementScope| match context {
        StatementScope::Stanza(scope) => Some(*scope),
        StatementScope::TopLevel | StatementScope::Unknown => None,
    };
    let scopes: Option<Vec<_>> = scope_set.iter().map(scope).collect();
    let is_known = !scope_set.is_empty() && scopes.is_some();
    match &statement.problem {
        _ if scope_set.iter().any(|context| !context.is_core()) => None,
        Some(problem) if is_known || problem.1 => Some(problem.0.clone()),
        _ if !is_known => None,
        _ => wrong_scope(&statement.name, statement.span, statement.known, &scopes?, true),
    }
}
