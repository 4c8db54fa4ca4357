//! Validates a change: reports the problems that it introduces, including those in unchanged files.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_base::service_files::{APPEND, SHARED};
use ecconfigd_evaluate::NodeWithoutDirectory::Assume;
use ecconfigd_evaluate::{Configurations, GapCause, MAIN_FILE, NodeProfile};
use ecconfigd_momentum::config::{Code, Diagnostic, Severity, Span};
use ecconfigd_settings::{SETTINGS_FILE, ValidationAction, ValidationSettings};

use super::site::{FileChecks, RestartNeeded, changed_routes, cross, limits, restarts, risks};
use super::{FileDiagnostic, Format, Report, Site, removed_peers};

/// The risks that follow from what is not set. They cannot be determined for `global` without a subcluster.
const RISKS_OF_ABSENCE: [Code; 3] =
    [Code::UnauthenticatedListener, Code::BindingWithoutAddress, Code::BrokenDuravip];

/// Reports the problems that are new in `after`. Existing errors in a changed file become warnings, so that a site
/// that already has errors can still commit. Other existing problems are not repeated.
pub fn validate_change(before: &Site, after: &Site, policy: &ValidationSettings) -> Report {
    let old = FileChecks::new(before);
    let new = FileChecks::new(after);
    let affected = new.affected_since(&old);
    let mut diagnostics = validate_files(&old, &new, &affected, policy);
    let as_new = |found| apply(policy, found, Age::New);

    let affects_other_files = !after.has_same_references(before, &affected);
    if affects_other_files {
        diagnostics.extend(cross::introduced(before, after, policy).into_iter().filter_map(as_new));
    }
    // A script or a certificate cannot hold the comment, so it counts anywhere in the change. If all files are new,
    // as in a check of the whole site, that would let one old comment hide every such problem.
    if !before.files.is_empty() {
        diagnostics.retain(|found| {
            !found.is_risk() || !risks::adds_acknowledgment(before, after, found.diagnostic.code)
        });
    }

    let mut risks =
        if affects_other_files { risks::introduced(before, after) } else { Report::default() };
    if before.has_only_global() && after.has_only_global() {
        risks.diagnostics.retain(|risk| !RISKS_OF_ABSENCE.contains(&risk.diagnostic.code));
    }
    diagnostics.extend(risks.diagnostics.into_iter().filter_map(as_new));

    diagnostics.extend(limits::omitted_nodes(before, after).and_then(as_new));
    if let Some(skipped) = limits::still_skipped(before, after, policy) {
        diagnostics.extend(apply(policy, skipped, Age::Preexisting));
    }
    // Not passed to `apply`, or `ignore` and `errors = off` would defeat `refuse_risks`.
    diagnostics.extend(limits::hidden_risks(before, after, policy));
    diagnostics.extend(removed_peers::find(before, after).and_then(as_new));

    // A new subcluster needs no restart notes, because its nodes have yet to start their mail servers.
    if affects_other_files && !before.files.is_empty() {
        diagnostics
            .extend(restarts(before, after).into_iter().map(restart_note).filter_map(as_new));
        diagnostics.extend(routes_note(changed_routes(before, after)).and_then(as_new));
    }

    if before.files.contains_key(SETTINGS_FILE) && !after.files.contains_key(SETTINGS_FILE) {
        let message = format!(
            "removing {SETTINGS_FILE} disables all of its rules, including freezes, approvals \
             and writers"
        );
        let diagnostic = Diagnostic::warning(Span::default(), Code::InvalidSetting, message);
        diagnostics.push(FileDiagnostic { file: SETTINGS_FILE.to_owned(), diagnostic });
    }
    Report { diagnostics, acknowledged: risks.acknowledged }
}

/// Reports the new problems within the files at `paths`.
pub(crate) fn validate_files(
    old: &FileChecks<'_>,
    new: &FileChecks<'_>,
    paths: &[&str],
    policy: &ValidationSettings,
) -> Vec<FileDiagnostic> {
    let before = old.site;
    let after = new.site;
    let mut diagnostics = Vec::new();
    // Without a main file, the subcluster is for another mail server, and its files are no surprise.
    let notes_foreign_files = after.has_only_global()
        || after.files.keys().any(|path| path.rsplit('/').next() == Some(MAIN_FILE));
    for (path, analysis) in paths.iter().filter_map(|&path| after.files.get_key_value(path)) {
        if !is_foreign(after, path) {
            diagnostics.extend(validate_file(old, new, path, policy));
        } else if notes_foreign_files
            && !is_foreign(before, path)
            && let Some(diagnostic) = analysis.foreign_note()
        {
            let note = FileDiagnostic { file: path.clone(), diagnostic };
            diagnostics.extend(apply(policy, note, Age::New));
        }
    }
    diagnostics
}

/// The new problems of a file that `new` has and, if it was edited, its remaining errors.
fn validate_file(
    old: &FileChecks<'_>,
    new: &FileChecks<'_>,
    path: &str,
    policy: &ValidationSettings,
) -> Vec<FileDiagnostic> {
    let analysis = &new.site.files[path];
    let old_analysis = old.site.files.get(path);
    let is_changed = !old_analysis.is_some_and(|previous| Arc::ptr_eq(previous, analysis));

    let old_diagnostics = match old_analysis {
        Some(previous) if !are_errors_new(old.site, new.site, path) => {
            previous.diagnostics.as_slice()
        }
        _ => &[],
    };
    // A problem is the same if only its line has changed. Counting makes a further copy of it new.
    let mut known = HashMap::<_, usize>::new();
    for diagnostic in old_diagnostics.iter().chain(&old.findings(path, policy)) {
        *known.entry((diagnostic.code, diagnostic.message.clone())).or_default() += 1;
    }

    let mut current = analysis.diagnostics.clone();
    current.extend(new.findings(path, policy));
    current.sort_by_key(|diagnostic| diagnostic.span);

    let mut reported = Vec::new();
    for diagnostic in current {
        let age = match known.get_mut(&(diagnostic.code, diagnostic.message.clone())) {
            Some(count) if *count > 0 => {
                *count -= 1;
                Age::Preexisting
            }
            _ => Age::New,
        };
        if age == Age::New || (is_changed && diagnostic.severity == Severity::Error) {
            let found = FileDiagnostic { file: path.to_owned(), diagnostic };
            reported.extend(apply(policy, found, age));
        }
    }
    reported
}

/// Whether the change has introduced a problem.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Age {
    New,
    Preexisting,
}

/// The vendor's files, which may be included from outside the repository or read by one of the vendor's tools.
const VENDOR_FILES: [&str; 9] = [
    "common.conf",
    "dkim.conf",
    "eccluster.conf",
    "ecdb.conf",
    "ecelerity-cluster.conf",
    "ecelerity.conf",
    "msg_gen.conf",
    "smtpapi.conf",
    "webui-common.conf",
];

/// Whether a file belongs to another program: a node installs it for a service, or its syntax errors suggest so.
fn is_foreign(site: &Site, path: &str) -> bool {
    let is_of_service = site.configurations.installed.contains_key(path)
        && Format::of(path) == Some(Format::Configuration);
    let seems_foreign = site.files.get(path).is_some_and(|analysis| analysis.may_be_foreign)
        && !VENDOR_FILES.contains(&path.split_once('/').map_or(path, |(_, name)| name));
    (is_of_service || seems_foreign) && !site.is_read(path)
}

/// Whether the errors that a file had before the change were harmless then, and so count as new.
fn are_errors_new(before: &Site, after: &Site, path: &str) -> bool {
    let is_error = |found: &Diagnostic| found.severity == Severity::Error;
    // A file with errors may have included this one all along, and its repair must not be blocked.
    let was_complete =
        || before.configuration().gaps().all(|gap| gap.cause != GapCause::SyntaxErrors);
    before.files.get(path).is_some_and(|old| old.diagnostics.iter().any(is_error))
        && (is_foreign(before, path)
            || !before.is_read(path) && after.is_read(path) && was_complete())
}

/// Adjusts a diagnostic's severity according to the settings, or returns `None` if they suppress it. A problem that
/// existed before the change is never an error. Diagnostics for the settings file itself are left unchanged.
fn apply(
    policy: &ValidationSettings,
    mut found: FileDiagnostic,
    age: Age,
) -> Option<FileDiagnostic> {
    if found.file == SETTINGS_FILE {
        return Some(found);
    }
    let severity = &mut found.diagnostic.severity;
    let action = match severity {
        _ if policy.ignores(&found.file) => ValidationAction::Off,
        _ if policy.refuses_risk(found.diagnostic.code) => ValidationAction::Reject,
        Severity::Error => policy.errors,
        Severity::Warning => policy.warnings,
        // These notes stand in for an error and a warning, so they are turned off with them.
        Severity::Note => match found.diagnostic.code {
            Code::ForeignFile if policy.errors == ValidationAction::Off => ValidationAction::Off,
            Code::UnreadFile if policy.warnings == ValidationAction::Off => ValidationAction::Off,
            _ => ValidationAction::Warn,
        },
    };
    *severity = match action {
        ValidationAction::Off => return None,
        ValidationAction::Reject if age == Age::New => Severity::Error,
        ValidationAction::Reject => Severity::Warning,
        ValidationAction::Warn => (*severity).min(Severity::Warning),
    };
    Some(found)
}

/// Warns of the `changed` shared files that nodes replace with their own when they install a service.
/// `paths` has all files after the change. `nodes` may be slow, so it is called only if two directories share a name.
pub fn replaced_shared_files(
    paths: Vec<String>,
    changed: &[String],
    nodes: impl FnOnce() -> Vec<NodeProfile>,
    policy: &ValidationSettings,
) -> Vec<FileDiagnostic> {
    let changed: HashSet<_> = changed.iter().map(|path| path.trim_end_matches(SUFFIX)).collect();
    let own_names =
        paths.iter().filter_map(|path| path.split_once('/')).filter(|(top, _)| *top != SHARED);
    let mut shared =
        own_names.map(|(_, name)| format!("{SHARED}/{}", name.trim_end_matches(SUFFIX)));
    if !shared.any(|path| changed.contains(&*path) || changed.contains(&*(path + APPEND))) {
        return Vec::new();
    }

    let site = Configurations::read(paths, &nodes(), Assume, &|_| false, &mut |_| None);
    let mut found = Vec::new();
    for (path, file) in site.installed.iter().filter(|(path, _)| changed.contains(path.as_str())) {
        let Some(by) = &file.replaced_by else { continue };
        let nodes = site.mail_server.nodes().describe(&file.replaced_on);
        let message = format!("file is never read on {nodes}, because {by} is found first");
        let diagnostic = Diagnostic::warning(Span::default(), Code::HiddenFile, message)
            .with_help(format!("replace {by} with a {by}{APPEND} that has only the differences"));
        found.extend(apply(policy, FileDiagnostic { file: path.clone(), diagnostic }, Age::New));
    }
    found
}

/// Validates all files as if they were new.
pub fn validate_all(site: &Site, policy: &ValidationSettings) -> Report {
    validate_change(&Site::default(), site, policy)
}

fn restart_note(needed: RestartNeeded) -> FileDiagnostic {
    let RestartNeeded { file, line, option, span } = needed;
    let message = format!("{option} ({file}:{line}) requires a mail server restart");
    let note = Diagnostic::warning(span.unwrap_or_default(), Code::NeedsRestart, message);
    FileDiagnostic { file, diagnostic: Diagnostic { severity: Severity::Note, ..note } }
}

/// One note for all routes, because a change often has hundreds.
fn routes_note(changed: Vec<RestartNeeded>) -> Option<FileDiagnostic> {
    let count = changed.len();
    let RestartNeeded { file, line, option, span } = changed.into_iter().next()?;
    let others = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
    let message = format!(
        "{option} ({file}:{line}{others}) takes effect only when the mail server's cached routes \
         expire, so the bake time does not prove it"
    );
    let help = "to test it during the first wave, run `ec_console /tmp/2025 refresh domain \
                DOMAIN` on its nodes";
    let note =
        Diagnostic::warning(span.unwrap_or_default(), Code::DelayedEffect, message).with_help(help);
    Some(FileDiagnostic { file, diagnostic: Diagnostic { severity: Severity::Note, ..note } })
}

#[cfg(test)]
mod tests {
    use ecconfigd_momentum::samples::DEFAULT_FILES;
    use ecconfigd_settings::Settings;

    use super::*;
    use crate::tests::TestFiles;

    fn notes(before: &str, after: &str, code: Code) -> Vec<String> {
        let site =
            |text: &str| TestFiles::new(&[("default/ecelerity.conf", &format!("{text}\n"))]).site();
        let report = validate_change(&site(before), &site(after), &ValidationSettings::default());
        let diagnostics = report.diagnostics.into_iter().map(|found| found.diagnostic);
        diagnostics.filter(|found| found.code == code).map(|found| found.message).collect()
    }

    fn change(before: &[(&str, &str)], after: &[(&str, &str)]) -> Report {
        let before = TestFiles::new(before);
        let after = before.clone().with(after);
        validate_change(&before.site(), &after.site(), &ValidationSettings::default())
    }

    fn risk_codes(report: &Report) -> Vec<Code> {
        let risks = report.diagnostics.iter().filter(|found| found.is_risk());
        risks.map(|found| found.diagnostic.code).collect()
    }

    const MAIN: &str = "default/ecelerity.conf";

    #[test]
    fn files_that_cannot_be_loaded_are_risks_until_a_comment_is_added() {
        for (path, text, code) in [
            (MAIN, "Max_Outbund_Connections = 20", Code::UnknownOption),
            (MAIN, "Domain \"a.test\" { SpoolBase = \"/a\" }", Code::WrongScope),
            (MAIN, "include \"missing.conf\"", Code::MissingInclude),
            (MAIN, "include \"ecelerity.conf\"", Code::IncludeCycle),
            ("default/policy.lua", "if then", Code::InvalidLua),
        ] {
            let before = [(MAIN, "Max_Retries = 5")];
            assert_eq!(risk_codes(&change(&before, &[(path, text)])), [code]);
            let comment = format!("# eccfg: allow {code}\nMax_Retries = 5");
            let commented = [(path, text), ("default/notes.conf", &comment)];
            assert_eq!(risk_codes(&change(&before, &commented)), []);
            let with_old_comment = [before[0], commented[1]];
            assert_eq!(risk_codes(&change(&with_old_comment, &[(path, text)])), [code]);
        }
    }

    #[test]
    fn comment_counts_as_an_acknowledgment_only_for_the_change_that_brings_the_risk() {
        let text = |value| format!("# eccfg: allow blocked-mail\nSuspend_Delivery = {value}\n");
        let acknowledged = |before: &str, after: &str| {
            let report = change(&[(MAIN, before)], &[(MAIN, after)]);
            assert_eq!(risk_codes(&report), []);
            Vec::from_iter(report.acknowledged)
        };
        assert_eq!(acknowledged("Max_Retries = 5", &text(true)), [Code::BlockedMail]);
        assert_eq!(acknowledged(&text(false), &text(true)), [Code::BlockedMail]);
        assert_eq!(acknowledged(&text(true), &(text(true) + "Max_Retries = 5")), []);
        assert_eq!(acknowledged("Max_Retries = 5", &text(false)), []);
    }

    #[test]
    fn nothing_follows_from_a_comparison_with_the_samples() {
        let samples =
            Vec::from_iter(DEFAULT_FILES.iter().map(|(name, content)| {
                (format!("default/{name}"), str::from_utf8(content).unwrap())
            }));
        let mut before = Vec::from_iter(samples.iter().map(|(path, text)| (path.as_str(), *text)));
        before.extend([("global/msgc_server.conf", ""), ("default/notes.txt", "unread")]);
        let codes = |before: &[(&str, &str)], main| {
            let found = change(before, &[(MAIN, main)]).diagnostics.into_iter();
            Vec::from_iter(found.map(|found| found.diagnostic.code))
        };
        let own = "SpoolBase = \"/srv/spool\"";
        assert_eq!(codes(&before, own), []);
        assert_eq!(codes(&before, "Blackhole = true"), [Code::LostMail]);

        // With a file of its own, the site does run the sample's listener.
        before.retain(|(path, _)| *path != "default/common.conf");
        before.push(("default/common.conf", "Max_Retries = 5"));
        let found = codes(&before, own);
        assert!(found.contains(&Code::NoListener) && found.contains(&Code::NeedsRestart));
    }

    #[test]
    fn changed_shared_file_gets_a_warning_if_a_node_replaces_it() {
        let node = |name| NodeProfile {
            installed_names: vec!["mail".to_owned()],
            ..NodeProfile::new(name, None, None)
        };
        // The first path has changed.
        for (paths, expected) in [
            ("default/mail/a mta1/mail/a", "mta1, because mta1/mail/a is"),
            ("default/mail/a mta1/mail/a mta2/mail/a", "mta1 and mta2, because mta2/mail/a is"),
            ("default/mail/a.age mta2/mail/a.age", "mta2, because mta2/mail/a is"),
            ("default/mail/a.append default/mail/a mta1/mail/a", "mta1, because mta1/mail/a is"),
            ("default/mail/a mta1/mail/a.append", ""),
            ("default/mail/a mta3/mail/a", ""),
            ("default/mail/b default/mail/a mta1/mail/a", ""),
            ("mta1/mail/a default/mail/a", ""),
            ("default/ecelerity.conf mta1/ecelerity.conf", ""),
        ] {
            let paths = Vec::from_iter(paths.split(' ').map(str::to_owned));
            let nodes = || vec![node("mta1"), node("mta2")];
            let policy = ValidationSettings::default();
            let found = replaced_shared_files(paths.clone(), &paths[..1], nodes, &policy);
            assert_eq!(found.len(), usize::from(!expected.is_empty()), "{paths:?}");
            assert!(found.iter().all(|found| found.diagnostic.message.contains(expected)));
        }
    }

    #[test]
    fn changed_routes_get_one_note_and_moved_ones_get_none() {
        let route = |domain: &str, host: &str| {
            format!("Domain \"{domain}\" {{ Routes = ( \"{host}\" ) }}\n")
        };
        let old = route("a.test", "192.0.2.1") + &route("b.test", "192.0.2.1");
        let moved = route("b.test", "192.0.2.1") + &route("a.test", "192.0.2.1");
        assert!(notes(&old, &moved, Code::DelayedEffect).is_empty());
        for new in [old.replace(".1", ".2"), String::new()] {
            let [note] = &notes(&old, &new, Code::DelayedEffect)[..] else { panic!("{new}") };
            assert!(
                note.starts_with("Routes (default/ecelerity.conf:1 and 1 more) takes effect only"),
                "{note}"
            );
        }
    }

    #[test]
    fn any_option_in_the_file_for_message_generation_needs_a_restart() {
        let site = |file: &str, size: u32| {
            let text = format!("HTTP_Listener {{ Max_Request_Size = {size} }}");
            let main = format!("include \"{file}\"");
            TestFiles::new(&[
                ("default/ecelerity.conf", &main),
                (&format!("default/{file}"), &text),
            ])
            .site()
        };
        assert_eq!(restarts(&site("msg_gen.conf", 1), &site("msg_gen.conf", 2)).len(), 1);
        assert!(restarts(&site("http.conf", 1), &site("http.conf", 2)).is_empty());
    }

    #[test]
    fn adaptive_module_needs_a_restart_only_with_event_loops() {
        let event_loop = "EventLoop \"a\" { Concurrency = 2 }";
        let with_module = format!("{event_loop} adaptive {{ }}");
        assert_eq!(notes(event_loop, &with_module, Code::NeedsRestart).len(), 1);
        assert!(notes("", "adaptive { }", Code::NeedsRestart).is_empty());
        assert!(
            notes(&with_module, &format!("{with_module} # text"), Code::NeedsRestart).is_empty()
        );
    }

    #[test]
    fn notes_about_files_are_turned_off_with_errors_and_warnings() {
        let shown = |policy: &str| {
            let settings =
                Settings::parse(format!("validation {{ {policy} }}").as_bytes()).unwrap();
            [Code::ForeignFile, Code::UnreadFile, Code::NeedsRestart].map(|code| {
                let note = Diagnostic::warning(Span::default(), code, "");
                let diagnostic = Diagnostic { severity: Severity::Note, ..note };
                let found = FileDiagnostic { file: "a".into(), diagnostic };
                apply(settings.validation.of("west"), found, Age::New).is_some()
            })
        };
        assert_eq!(shown(""), [true, true, true]);
        assert_eq!(shown("errors = off"), [false, true, true]);
        assert_eq!(shown("warnings = off"), [true, false, true]);
    }

    #[test]
    fn new_errors_are_rejected_and_existing_errors_become_warnings() {
        let found = |file: &str, severity| {
            let diagnostic = Diagnostic::error(Span::default(), Code::Comma, "");
            let diagnostic = Diagnostic { severity, ..diagnostic };
            FileDiagnostic { file: file.into(), diagnostic }
        };
        let error = Severity::Error;
        let warning = Severity::Warning;
        let severity_with = |policy: &str, file: &str, severity, age: Age| {
            let settings =
                Settings::parse(format!("validation {{ {policy} }}").as_bytes()).unwrap();
            let found = apply(settings.validation.of("west"), found(file, severity), age);
            found.map(|found| found.diagnostic.severity)
        };
        assert_eq!(severity_with("", "a", error, Age::New), Some(error));
        assert_eq!(severity_with("", "a", error, Age::Preexisting), Some(warning));
        assert_eq!(severity_with("errors = warn", "a", error, Age::New), Some(warning));
        assert_eq!(severity_with("errors = off", "a", error, Age::Preexisting), None);
        assert_eq!(severity_with("warnings = refuse", "a", warning, Age::New), Some(error));
        assert_eq!(
            severity_with("warnings = refuse", "a", warning, Age::Preexisting),
            Some(warning)
        );
        assert_eq!(
            severity_with("warnings = refuse", "a", Severity::Note, Age::New),
            Some(Severity::Note)
        );
        let ignore = "ignore = ( \"west/scripts/*\" \"old\" )";
        assert_eq!(severity_with(ignore, "west/scripts/a/b.conf", error, Age::New), None);
        assert_eq!(severity_with(ignore, "old/a.conf", error, Age::New), None);
        assert_eq!(severity_with(ignore, "west/a.conf", error, Age::New), Some(error));
        let off = "errors = off ignore = ( \"global\" )";
        assert_eq!(severity_with(off, SETTINGS_FILE, error, Age::New), Some(error));
        assert_eq!(severity_with(off, SETTINGS_FILE, error, Age::Preexisting), Some(error));
    }
}
