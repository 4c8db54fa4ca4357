//! Checks that involve more than one file.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MAIN_FILE, MANAGER_MAIN_FILE, StatementScope};
use ecconfigd_momentum::config::{Code, Diagnostic, Span};
use ecconfigd_settings::ValidationSettings;

use super::Site;
use crate::configuration::{TopLevel, wrong_scope};
use crate::foreign::Flaw;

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
        for (file, diagnostic) in other_certificates(self) {
            findings.add(file, None, diagnostic);
        }
        findings.found
    }
}

/// Checks the certificates that no option of the mail server names, such as those for Postfix. Only its name says which
/// key belongs to one: that in the same file, or else that in the file with the extension `.key`.
fn other_certificates(site: &Site) -> Vec<(&str, Diagnostic)> {
    let mut found = Vec::new();
    let summary = |path: &str| {
        let analysis = site.files.get(path).filter(|_| !site.key_files.contains_key(path))?;
        analysis.key_file.as_deref()
    };
    for path in site.files.keys() {
        let Some(content) = summary(path) else { continue };
        let mut warn = |code, message: String, help: &str| {
            found.push((
                path.as_str(),
                Diagnostic::warning(Span::default(), code, message).with_help(help),
            ));
        };
        if content.certificate == Err(Flaw::Damaged) {
            let help = "copy the complete certificate again, including its BEGIN and END lines";
            warn(Code::WrongKey, "certificate is truncated or damaged".to_owned(), help);
        }
        let Ok(certificate) = content.certificate else { continue };
        if certificate.expiry < unix_now() {
            let message =
                format!("certificate expired on {}", format_utc("%F", certificate.expiry));
            warn(Code::ExpiredCertificate, message, "renew the certificate");
        }
        let stem = path.rsplit_once('.').map_or(path.as_str(), |(stem, _)| stem);
        let key_path =
            if content.private_key.is_ok() { path.clone() } else { format!("{stem}.key") };
        let key = summary(&key_path).and_then(|file| file.private_key.ok());
        if key.is_some_and(|key| certificate.key.differs_from(key)) {
            let message = format!("certificate does not match the private key in {key_path}");
            warn(Code::WrongKey, message, "commit the key together with its matching certificate");
        }
    }
    found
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
