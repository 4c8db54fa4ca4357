//! Checks that involve more than one file.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MAIN_FILE, MANAGER_MAIN_FILE, StatementScope};
use ecconfigd_momentum::config::{Code, Diagnostic};
use ecconfigd_settings::ValidationSettings;

use super::Site;
use crate::configuration::{TopLevel, wrong_scope};
use crate::foreign::CertificateInfo;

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
        find_bad_certificates(self, &mut findings);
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

/// Reports expired certificates and mismatched private keys. A key is compared with the certificate in the same file,
/// or else in the file with the same name and a different extension.
fn find_bad_certificates<'s>(site: &'s Site, findings: &mut SiteFindings<'s, '_>) {
    let now = unix_now();
    let mut certificates: HashMap<&str, (&str, &CertificateInfo)> = HashMap::new();
    let files = || {
        site.files.iter().filter_map(|(path, analysis)| {
            let found = analysis.certificates.as_deref()?;
            let stem = path.rsplit_once('.').map_or(path.as_str(), |(stem, _)| stem);
            Some((path.as_str(), stem, found))
        })
    };
    for (file, stem, found) in files() {
        let Some(certificate) = &found.certificate else { continue };
        certificates.insert(stem, (file, certificate));
        if certificate.end < now {
            let warning = Diagnostic::warning(
                certificate.span,
                Code::ExpiredCertificate,
                format!("certificate expired on {}", format_utc("%F", certificate.end)),
            );
            findings.add(file, None, warning.with_help("renew the certificate"));
        }
    }
    for (file, stem, found) in files() {
        let Some((span, key)) = found.private_key else { continue };
        let own = found.certificate.as_ref().map(|certificate| (file, certificate));
        let Some((other, certificate)) = own.or_else(|| certificates.get(stem).copied()) else {
            continue;
        };
        if certificate.key != key {
            let message = match file == other {
                true => "private key does not match the certificate in this file".to_owned(),
                false => format!("private key does not match the certificate {other}"),
            };
            let warning = Diagnostic::warning(span, Code::WrongKey, message);
            findings.add(
                file,
                None,
                warning.with_help("commit the key together with its matching certificate"),
            );
        }
    }
}
