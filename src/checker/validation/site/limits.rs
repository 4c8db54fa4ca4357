//! Reports what a limit keeps from the checks, so that exceeding one cannot switch off `refuse_risks`.

use std::sync::{Arc, LazyLock};

use ecconfigd_evaluate::{Configuration, GapCause};
use ecconfigd_momentum::config::{Code, Diagnostic, Severity, Span};
use ecconfigd_momentum::peers;
use ecconfigd_settings::{SETTINGS_FILE, ValidationSettings};

use super::Site;
use crate::{FileAnalysis, FileDiagnostic, counted};

/// The memory that the analyses of a site's files may take, in bytes. An analysis can be 20 times as large as its file,
/// and a small pack can contain thousands of large files.
pub(super) const MAX_ANALYZED_BYTES: usize = 24 << 20;

/// The analysis of every file beyond [`MAX_ANALYZED_BYTES`].
pub(super) fn skipped() -> Arc<FileAnalysis> {
    static SKIPPED: LazyLock<Arc<FileAnalysis>> = LazyLock::new(|| {
        let message = "file was not checked because the files are too large in total";
        Arc::new(vec![Diagnostic::warning(Span::default(), Code::TooLarge, message)].into())
    });
    Arc::clone(&SKIPPED)
}

/// Repeats the warning about skipped files. They all have the same analysis, so an edit of one would pass in silence.
pub(crate) fn still_skipped(
    before: &Site,
    after: &Site,
    policy: &ValidationSettings,
) -> Option<FileDiagnostic> {
    let skipped = skipped();
    let mut paths = after.files.iter().filter(|(path, analysis)| {
        Arc::ptr_eq(analysis, &skipped)
            && !policy.ignores(path)
            && before.files.get(*path).is_some_and(|old| Arc::ptr_eq(old, &skipped))
    });
    let (first, _) = paths.next()?;
    let message = format!(
        "{} still not checked, starting with this one, because the files are too large in total",
        counted(1 + paths.count(), "file")
    );
    let diagnostic = Diagnostic::warning(Span::default(), Code::TooLarge, message);
    Some(FileDiagnostic { file: first.clone(), diagnostic })
}

/// Whether the servers themselves act on this file, so that it is checked even beyond [`MAX_ANALYZED_BYTES`].
pub(super) fn is_always_analyzed(path: &str) -> bool {
    path == SETTINGS_FILE
        || path.strip_prefix("global/").is_some_and(|name| peers::FILES.contains(&name))
}

/// Warns if a change leaves the directories of some nodes unchecked.
pub(crate) fn omitted_nodes(before: &Site, after: &Site) -> Option<FileDiagnostic> {
    let file = omitted_file(after)?;
    if omitted_file(before).is_some() {
        return None;
    }
    let message =
        "there are too many node directories, so this one and later ones were not checked";
    let diagnostic = Diagnostic::warning(Span::default(), Code::TooLarge, message);
    Some(FileDiagnostic { file: file.to_owned(), diagnostic })
}

/// With `refuse_risks`, rejects the change that exceeds a limit, and warns at each later one. `ignore` does not apply,
/// because one file can use up the budget of the others.
pub(crate) fn hidden_risks(
    before: &Site,
    after: &Site,
    policy: &ValidationSettings,
) -> Option<FileDiagnostic> {
    if policy.refused_risks.is_empty() {
        return None;
    }
    let (file, span) = first_unchecked(after)?;
    let message = "cannot enforce `refuse_risks` because the configuration exceeds a limit here";
    let help = "split large files, or use fewer files, includes or node directories";
    let mut diagnostic = Diagnostic::error(span, Code::TooLarge, message).with_help(help);
    if first_unchecked(before).is_some() {
        diagnostic.severity = Severity::Warning;
    }
    Some(FileDiagnostic { file: file.to_owned(), diagnostic })
}

fn programs(site: &Site) -> impl Iterator<Item = &Configuration> {
    [site.configuration(), site.manager_configuration()].into_iter()
}

/// A file in the first directory that is not evaluated as a node's because there are too many.
fn omitted_file(site: &Site) -> Option<&str> {
    let prefix =
        format!("{}/", programs(site).find_map(|program| program.nodes().first_omitted())?);
    site.configuration().files().map(|(path, _)| path).find(|path| path.starts_with(&prefix))
}

/// A place where a node reads text that a limit keeps from the checks.
fn first_unchecked(site: &Site) -> Option<(&str, Span)> {
    let large = site.files.iter().find(|(path, analysis)| {
        analysis.diagnostics.iter().any(|diagnostic| diagnostic.code == Code::TooLarge)
            && site.is_read(path)
    });
    if let Some((path, _)) = large {
        return Some((path, Span::default()));
    }
    if let Some(path) = omitted_file(site) {
        return Some((path, Span::default()));
    }
    let gap =
        programs(site).flat_map(Configuration::gaps).find(|gap| gap.cause == GapCause::Limit)?;
    match gap.include {
        Some(include) => Some((include.file, include.span)),
        None => Some((gap.path, Span::default())),
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_settings::Settings;

    use super::*;
    use crate::validate_change;

    #[test]
    fn ignoring_one_skipped_file_does_not_hide_the_others() {
        let files = ["default/a.conf", "default/b.conf"].map(|path| (path.to_owned(), skipped()));
        let site = Site { files: files.into(), ..Site::default() };
        let settings = Settings::parse(b"validation { ignore = ( \"default/a.conf\" ) }").unwrap();
        let report = validate_change(&site, &site, settings.validation.of("west"));
        let [found] = &report.diagnostics[..] else { panic!("{:?}", report.diagnostics) };
        assert_eq!(found.file, "default/b.conf");
    }
}
