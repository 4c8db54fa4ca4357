//! Checks that involve more than one file.

use std::collections::BTreeSet;
use std::sync::Arc;

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MAIN_FILE, MANAGER_MAIN_FILE, StatementScope};
use ecconfigd_momentum::config::{Code, Diagnostic, Span};
use ecconfigd_settings::ValidationSettings;

use super::Site;
use crate::configuration::{MAX_PROBLEMS, ScopeSource, TopLevel, wrong_scope};
use crate::foreign::Flaw;

/// The files that belong at the top level, even if no node reads them.
const TOP_LEVEL_FILES: [&str; 3] = [MAIN_FILE, MANAGER_MAIN_FILE, "ecelerity-cluster.conf"];

/// The checks of one revision's files that depend on other files or on the settings.
pub(crate) struct FileChecks<'s> {
    pub site: &'s Site,
    /// Each file that is read, with the scope of each stanza that includes it.
    scopes: BTreeSet<(&'s str, StatementScope)>,
}

impl<'s> FileChecks<'s> {
    pub(crate) fn new(site: &'s Site) -> Self {
        let of_manager = site.manager_configuration().file_scopes();
        Self { site, scopes: site.configuration().file_scopes().chain(of_manager).collect() }
    }

    /// The files whose diagnostics can differ from those in `before`, in alphabetical order. This has to cover all
    /// that [`Self::findings`] reads.
    pub(crate) fn affected_since(&self, before: &Self) -> Vec<&'s str> {
        let differing = self.scopes.symmetric_difference(&before.scopes);
        let included_elsewhere: BTreeSet<&str> = differing.map(|&(path, _)| path).collect();
        let mut old_files = before.site.files.iter().peekable();
        let mut affected = Vec::new();
        for (path, analysis) in &self.site.files {
            // Both maps are sorted, so one pass finds the old version of each file.
            while old_files.next_if(|(old_path, _)| *old_path < path).is_some() {}
            let old = old_files.next_if(|(old_path, _)| *old_path == path);
            let is_unchanged = old.is_some_and(|(_, old)| Arc::ptr_eq(old, analysis));
            // The key of a certificate can be in another file.
            if !is_unchanged
                || included_elsewhere.contains(path.as_str())
                || analysis.key_file.is_some()
            {
                affected.push(path.as_str());
            }
        }
        affected
    }

    /// The diagnostics of one file, except for the options and stanzas that `allow_unknown` lists.
    pub(crate) fn findings(&self, path: &str, policy: &ValidationSettings) -> Vec<Diagnostic> {
        let Some(analysis) = self.site.files.get(path) else { return Vec::new() };
        let mut found = Vec::new();
        for problem in &analysis.outline.problems {
            if !policy.allows_unknown(&problem.name) {
                found.push(problem.diagnostic.clone());
            }
        }
        let scopes = self.scopes_of(path);
        let misplaced = analysis.outline.top_level.iter().filter_map(|statement| {
            top_level(statement, &scopes).filter(|_| !policy.allows_unknown(&statement.name))
        });
        found.extend(misplaced.take(MAX_PROBLEMS));
        found.extend(other_certificate(self.site, path));
        found
    }

    fn scopes_of(&self, path: &str) -> BTreeSet<StatementScope> {
        let own =
            self.scopes.range((path, StatementScope::TopLevel)..=(path, StatementScope::Unknown));
        let scopes: BTreeSet<_> = own.map(|&(_, scope)| scope).collect();
        if !scopes.is_empty() {
            scopes
        } else if path.rsplit('/').next().is_some_and(|name| TOP_LEVEL_FILES.contains(&name)) {
            [StatementScope::Stanza(OptionScope::Global)].into()
        } else {
            [StatementScope::TopLevel].into()
        }
    }
}

/// Checks a certificate that no option of the mail server names, such as one for Postfix. Only its name says which key
/// belongs to it: that in the same file, or else that in the file with the extension `.key`.
fn other_certificate(site: &Site, path: &str) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let summary = |path: &str| {
        let analysis = site.files.get(path).filter(|_| !site.key_files.contains_key(path))?;
        analysis.key_file.as_deref()
    };
    let Some(content) = summary(path) else { return found };
    let mut warn = |code, message: String, help: &str| {
        found.push(Diagnostic::warning(Span::default(), code, message).with_help(help));
    };
    if content.certificate == Err(Flaw::Damaged) {
        let help = "copy the complete certificate again, including its BEGIN and END lines";
        warn(Code::WrongKey, "certificate is truncated or damaged".to_owned(), help);
    }
    let Ok(certificate) = content.certificate else { return found };
    if certificate.expiry < unix_now() {
        let message = format!("certificate expired on {}", format_utc("%F", certificate.expiry));
        warn(Code::ExpiredCertificate, message, "renew the certificate");
    }
    let stem = path.rsplit_once('.').map_or(path, |(stem, _)| stem);
    let key_path =
        if content.private_key.is_ok() { path.to_owned() } else { format!("{stem}.key") };
    let key = summary(&key_path).and_then(|file| file.private_key.ok());
    if key.is_some_and(|key| certificate.key.differs_from(key)) {
        let message = format!("certificate does not match the private key in {key_path}");
        warn(Code::WrongKey, message, "commit the key together with its matching certificate");
    }
    found
}

/// Checks a top-level statement of a file that is included in the given scopes. It is only reported if it is invalid
/// in all of them. [`StatementScope::TopLevel`] marks a file that nothing includes, which could be meant for any scope.
fn top_level(statement: &TopLevel, scope_set: &BTreeSet<StatementScope>) -> Option<Diagnostic> {
    if scope_set.iter().any(|scope| !scope.is_core()) {
        return None;
    }
    let stanza_scopes: Option<Vec<_>> = scope_set
        .iter()
        .map(|scope| match scope {
            StatementScope::Stanza(scope) => Some(*scope),
            StatementScope::TopLevel | StatementScope::Unknown => None,
        })
        .collect();
    let known_scopes = stanza_scopes.filter(|scopes| !scopes.is_empty());

    if let Some(problem) = &statement.problem
        && (known_scopes.is_some() || problem.applies_in_modules)
    {
        return Some(problem.diagnostic.clone());
    }
    wrong_scope(
        &statement.name,
        statement.span,
        statement.known,
        &known_scopes?,
        ScopeSource::Include,
    )
}
