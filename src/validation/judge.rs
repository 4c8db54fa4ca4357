//! What a change brings, and what it breaks elsewhere.

use std::sync::Arc;

use ecconfigd_momentum::config::{Code, Diagnostic, Severity};

use super::policy::IsKnown;
use super::site::{RestartNeeded, restarts};
use super::{FileDiagnostic, Policy, Report, Site};

/// Judges a change from `before` to `after`, and reports what is new. Errors that a changed file had before
/// are warnings, so that a site whose files have some can begin; other old mistakes are not repeated.
pub fn judge(before: &Site, after: &Site, policy: &Policy) -> Report {
    let (old, mut new) = (before.findings(policy), after.findings(policy));
    let mut diagnostics = Vec::new();
    for (path, examined) in &after.files {
        let old_file = before.files.get(path);
        let is_changed = !old_file.is_some_and(|old| Arc::ptr_eq(old, examined));
        let old_findings = old.get(path.as_str()).into_iter().flatten();
        let mut known: Vec<_> =
            old_file.iter().flat_map(|old| &old.diagnostics).chain(old_findings).collect();
        let findings = new.remove(path.as_str()).unwrap_or_default();
        let mut found: Vec<_> = examined.diagnostics.iter().cloned().chain(findings).collect();
        found.sort_by_key(|diagnostic| diagnostic.span);
        for diagnostic in found {
            let mut is_known = false;
            if let Some(place) = known.iter().position(|old| is_same(old, &diagnostic)) {
                known.swap_remove(place);
                if !is_changed || diagnostic.severity != Severity::Error {
                    continue;
                }
                is_known = true;
            }
            let found = FileDiagnostic { file: path.clone(), diagnostic };
            diagnostics.push((found, IsKnown(is_known)));
        }
    }
    // The nodes of a new subcluster start their mail servers anyway.
    if !before.files.is_empty() {
        diagnostics.extend(
            restarts(before, after).into_iter().map(|option| (note(option), IsKnown(false))),
        );
    }
    policy.apply(diagnostics)
}

/// Judges all files as if they were new.
pub fn judge_all(site: &Site, policy: &Policy) -> Report {
    judge(&Site::default(), site, policy)
}

/// Whether this is the same mistake, perhaps in another line.
fn is_same(old: &Diagnostic, new: &Diagnostic) -> bool {
    (old.code, &old.message) == (new.code, &new.message)
}

fn note(needed: RestartNeeded) -> FileDiagnostic {
    let RestartNeeded { file, line, option, span } = needed;
    let message = format!("needs a restart of the mail server: {option} ({file}:{line})");
    let note = Diagnostic::warning(span.unwrap_or_default(), Code::NeedsRestart, message);
    FileDiagnostic { file, diagnostic: Diagnostic { severity: Severity::Note, ..note } }
}
