//! The checks of the live files, their permissions and their file system.

use std::cmp::Reverse;
use std::fs::File;

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::message::ToMessage;
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::assumptions::{
    CHECK_PASSED, CHECK_PROGRAM, CONSOLE_VARIABLE, DUMP_PROGRAM, DoctorCheck, MAIN_FILE_VARIABLE,
    SEARCH_PATH_VARIABLE,
};
use ecconfigd_momentum::config::Severity;
use ecconfigd_validation::{FileDiagnostic, Files, counted, validate_all};
use ecconfigd_worktree::{ExchangeSupport, WorkingCopyPaths, test_exchange};
use nix::unistd::{User, geteuid};

use super::{DoctorResult, Examination, NoAnswer};
use crate::mail_server::check::{self, check_commands, has_accepted, is_vendor_check};
use crate::mail_server::shell::{NodeCommand, ShellCommand, answer_of};
use crate::node::live_files::{LiveFiles, read_bounded};
use crate::node::profile::unexpanded_variables;
use crate::{Context, Error};

/// The failure, if eccfg cannot read `environment` or cluster.boot.
pub fn invalid_settings(context: Context<'_>) -> Option<DoctorResult> {
    let error = context.variable(check::VARIABLE).and_then(|_| context.cluster_boot()).err()?;
    let fix = match &error {
        Error::File { path, .. } => format!("let {SERVICE} read {}", path.display()),
        _ => "correct that line".to_owned(),
    };
    let summary = "cannot read the node's settings, so its other checks are skipped";
    Some(
        DoctorResult::failed(DoctorCheck::Environment, summary, fix)
            .with_output(&error.to_string()),
    )
}

/// Tests that eccfg can use the mail server's variables in the `environment` file, which it reads without a shell.
pub fn check_environment(examination: &Examination<'_>) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Environment;
    let context = examination.context;
    let ignored = unexpanded_variables(
        context,
        &[SEARCH_PATH_VARIABLE, MAIN_FILE_VARIABLE, CONSOLE_VARIABLE],
    )?;
    if ignored.is_empty() {
        return Ok(DoctorResult::passed(check, "the node's settings are valid"));
    }
    let names = ignored.join(" and ");
    let file = context.layout.environment();
    Ok(DoctorResult::failed(
        check,
        format!("only a shell can expand {names}, so eccfg cannot use the value"),
        format!("write it without variables or commands in {}", file.display()),
    ))
}

/// Runs the checks of `eccfg check --all`.
pub fn check_files(examination: &Examination<'_>, product: Product) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Files;
    let (Ok(live), Some(site)) = (&examination.live, &examination.site) else {
        return Ok(DoctorResult::unknown(check, "cannot read the live files"));
    };
    let configuration = site.configuration();
    let main_file =
        configuration.nodes().known().first().and_then(|node| configuration.main_file(node));
    if examination.has_console()
        && product == Product::MailServer
        && let Some(result) = check_main_file(examination, live, main_file.is_some())
    {
        return Ok(result);
    }

    let policy = examination.settings.validation.of(&examination.subcluster);
    let mut found = validate_all(site, policy).diagnostics;
    found.retain(|found| found.diagnostic.severity != Severity::Note);
    found.sort_by_key(|found| Reverse(found.diagnostic.severity));

    let errors = found.iter().filter(|found| found.diagnostic.severity == Severity::Error).count();
    let warnings = counted(found.len() - errors, "warning");
    let result = if errors == 0 {
        DoctorResult::passed(
            check,
            format!("eccfg finds no errors and {warnings} in the live files"),
        )
    } else {
        DoctorResult::failed(
            check,
            format!("eccfg finds {} and {warnings} in the live files", counted(errors, "error")),
            "correct the errors; if the mail server accepts those lines, report a bug",
        )
    };
    Ok(result.with_details(found.iter().map(|found| describe(live, found))))
}

/// A failure if the mail server does not start from a file of the working copy, so that commits would have no
/// effect. `is_found` says whether the evaluator has found the main file among the live files.
fn check_main_file(
    examination: &Examination<'_>,
    live: &LiveFiles,
    is_found: bool,
) -> Option<DoctorResult> {
    let check = DoctorCheck::Files;
    let layout = examination.context.layout;
    let name = &live.profile.main_file;

    // The directories start with a slash, with which `join` would discard the root.
    let directories =
        live.profile.search_path.iter().map(|directory| layout.root().join(&directory[1..]));
    let first = directories.map(|directory| directory.join(name)).find(|file| file.exists());
    let conf = live.directory.display();
    match first.filter(|file| !name.starts_with('/') && !file.starts_with(&live.directory)) {
        Some(outside) => Some(DoctorResult::failed(
            check,
            format!("the mail server reads {}, which no commit changes", outside.display()),
            format!("move that file into {conf}/default, and commit it"),
        )),
        None if !is_found => Some(DoctorResult::failed(
            check,
            format!("the main file {name} is not in {conf}"),
            format!(
                "commit it there, or correct the search path in {}",
                layout.environment().display()
            ),
        )),
        None => None,
    }
}

/// Formats a diagnostic as `FILE:LINE: error[CODE]`, followed by its message unless the file may hold secrets.
fn describe(live: &LiveFiles, found: &FileDiagnostic) -> String {
    let FileDiagnostic { file, diagnostic } = found;
    let content = read_bounded(&live.locate(file)).unwrap_or_default();
    let line =
        1 + content.iter().take(diagnostic.span.start).filter(|byte| **byte == b'\n').count();
    let severity = if diagnostic.severity == Severity::Error { "error" } else { "warning" };
    let place = format!("{file}:{line}: {severity}[{}]", diagnostic.code);
    // A message can quote a part of a line, which the masking would not recognize.
    if live.is_public(file) { format!("{place}: {}", diagnostic.message) } else { place }
}

/// Runs the check that each update will run.
pub fn check_with_vendor(
    examination: &Examination<'_>,
    product: Product,
) -> Result<DoctorResult, Error> {
    let commands = check_commands(examination.context)?;
    let results = commands.iter().map(|command| run_check(examination, product, command));
    let without =
        || DoctorResult::unknown(DoctorCheck::VendorCheck, "this node has no check command");
    Ok(results.reduce(DoctorResult::worse).unwrap_or_else(without))
}

fn run_check(
    examination: &Examination<'_>,
    product: Product,
    NodeCommand { name, line }: &NodeCommand,
) -> DoctorResult {
    let check = DoctorCheck::VendorCheck;
    let name = if line == CHECK_PROGRAM { CHECK_PROGRAM } else { name };
    let tree = examination.context.layout.working_copy();
    let command = ShellCommand {
        variable: Some((check::TREE_VARIABLE, &tree)),
        ..examination.command(line, check::TIME_LIMIT.get())
    };
    let other_check = format!("set {} to another command", check::VARIABLE);
    let result = if is_vendor_check(line) {
        examination.run(name, &command)
    } else {
        examination.run_configured(name, &command)
    };

    let output = match result {
        Ok(output) if has_accepted(line, product, &output) => {
            return DoctorResult::passed(check, format!("{name} accepts the live files"));
        }
        Ok(output) => output,
        Err(NoAnswer(outcome)) => {
            return DoctorResult::failed(check, format!("{name} {outcome}"), other_check);
        }
    };
    let result = if is_vendor_check(line) {
        DoctorResult::failed(
            check,
            format!("{name} does not print \"{CHECK_PASSED}\", so every update would be rejected"),
            format!(
                "correct the errors that `{DUMP_PROGRAM}` shows; if there are none, {other_check}"
            ),
        )
    } else {
        DoctorResult::failed(
            check,
            format!("{name} rejects the live files"),
            "correct the files or that command",
        )
    };
    result.with_output(&answer_of(&output))
}

/// Tests that the mail server's user can read all live files. The result is unknown if another user runs the test.
pub fn check_permissions(examination: &Examination<'_>) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Permissions;
    let layout = examination.context.layout;
    let user = match User::from_uid(geteuid()) {
        Ok(Some(user)) => user.name,
        _ => geteuid().to_string(),
    };
    // With `--root`, all programs run as the caller.
    if user != SERVICE && layout.is_system() {
        let summary = format!("the mail server runs as {SERVICE}, and this check as {user}");
        return Ok(DoctorResult::unknown(check, summary));
    }

    let conf = layout.working_copy();
    let fix = format!("run `chown -R {user}: {0} && chmod -R u+rX {0}`", conf.display());
    let live = match &examination.live {
        Ok(live) => live,
        Err(error) if !conf.exists() => {
            let summary = "this node has no configuration directory";
            let result = DoctorResult::failed(check, summary, "run `eccfg bootstrap SERVER`");
            return Ok(result.with_output(&error.to_string()));
        }
        Err(error) => {
            let result =
                DoctorResult::failed(check, format!("{user} cannot list the live files"), fix);
            return Ok(result.with_output(&error.to_string()));
        }
    };

    let mut unreadable = live.paths();
    unreadable.retain(|path| File::open(live.locate(path)).is_err());
    unreadable.extend(live.unreadable.iter().cloned());
    if unreadable.is_empty() {
        return Ok(DoctorResult::passed(check, format!("{user} can read all live files")));
    }
    let summary = format!(
        "{user} cannot read {}, which can fail a reload",
        counted(unreadable.len(), "path")
    );
    let is_outside = unreadable.iter().any(|path| path.starts_with('/'));
    let fix = if is_outside {
        format!("let {user} read these paths and the directories above them")
    } else {
        fix
    };
    Ok(DoctorResult::failed(check, summary, fix).with_details(unreadable))
}

/// Tests that the file system can swap two directories atomically, which is how an update installs a new tree.
pub fn check_exchange(examination: &Examination<'_>) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Exchange;
    let paths = WorkingCopyPaths::of(&examination.context.layout.working_copy())?;
    Ok(match test_exchange(&paths)? {
        ExchangeSupport::Supported => {
            DoctorResult::passed(check, "the file system can swap directories atomically")
        }
        ExchangeSupport::Untested => DoctorResult::unknown(
            check,
            "no temporary directory is on the same type of file system",
        ),
        ExchangeSupport::Unsupported(obstacle) => {
            let fix = obstacle.to_message().own_hints().pop().unwrap_or_else(|| {
                format!(
                    "put {} on ext4 or XFS, with no mount point below it",
                    paths.parent().display()
                )
            });
            DoctorResult::failed(check, "updates would fail", fix)
                .with_output(&obstacle.to_string())
        }
    })
}
