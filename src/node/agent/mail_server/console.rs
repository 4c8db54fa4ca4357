//! Momentum's console, and the record of what it has answered on this node.
//!
//! The records are text files in the state directory. They are written only when they change, and losing one never
//! fails an update.

use std::fs;
use std::path::PathBuf;
use std::process::Output;

use ecconfigd_base::files;
use ecconfigd_base::message::shorten;
use ecconfigd_client::sanitize;
use ecconfigd_momentum::answers::{
    Product, confirms_reload, is_console_error, reports_failure, version_line,
};
use ecconfigd_momentum::assumptions::{CONSOLE_PROGRAM, CONSOLE_SOCKET, CONSOLE_VARIABLE};
use ecconfigd_worktree::WorkingCopyPaths;

use super::shell::{answer_of, has_program};
use crate::redaction::redactor;
use crate::{AgentEvent, Context, Error};

/// The version line of the console, or its last answer to `version` if it has never printed one.
const VERSION_FILE: &str = "console-version";
/// The answer to the last reload.
const RELOAD_FILE: &str = "console-reload";
/// The content of [`VERSION_FILE`] when the console last confirmed a reload.
const CONFIRMED_FILE: &str = "console-confirmed";
/// Maximum length of a recorded answer, in characters.
const MAX_RECORDED: usize = 500;

/// The shell command that sends `request` to the mail server's console.
pub fn console_command(context: Context<'_>, request: &str) -> Result<String, Error> {
    let socket = context.variable(CONSOLE_VARIABLE)?.unwrap_or_else(|| CONSOLE_SOCKET.to_owned());
    // Quoting fails only for a NUL, which a variable cannot contain.
    let socket = shlex::try_quote(&socket).unwrap_or_default();
    Ok(format!("{CONSOLE_PROGRAM} {socket} {request}"))
}

/// Like [`console_command`], but `None` if the console is not installed.
pub fn installed_console_command(
    context: Context<'_>,
    request: &str,
) -> Result<Option<String>, Error> {
    if !has_program(context, CONSOLE_PROGRAM) {
        return Ok(None);
    }
    console_command(context, request).map(Some)
}

/// Whether a command has printed a configuration. Only the first line can be an error, because the values in a
/// configuration may contain any text.
pub fn has_printed_configuration(output: &Output) -> bool {
    let answer = answer_of(output);
    let first_line = answer.trim_start().lines().next().unwrap_or_default();
    let has_only_errors = output.stdout.is_empty() && !output.stderr.is_empty();
    output.status.success() && !has_only_errors && !reports_failure(first_line)
}

/// The program that has last identified itself on this node's console.
pub fn known_product(context: Context<'_>) -> Option<Product> {
    version_line(&read_record(context, VERSION_FILE)?).map(Product::of)
}

/// Whether this node runs the cluster manager instead of a mail server.
pub fn is_manager(context: Context<'_>) -> bool {
    known_product(context) == Some(Product::Manager)
}

/// Records an answer to `version`. Returns false if it lacks the version line that this console has printed before: the
/// client may exit with status 0 even if it cannot connect.
pub fn record_version(context: Context<'_>, output: &Output) -> bool {
    let answer = answer_of(output);
    let recorded = match version_line(&answer) {
        Some(line) => sanitize(line.as_bytes()),
        None if known_product(context).is_some() => return false,
        None => presentable(context, &answer),
    };
    write_record(context, VERSION_FILE, &recorded);
    true
}

/// Records the answer to a reload, and returns whether that has succeeded.
///
/// The manuals promise a confirmation or else an error message, without listing all of those. So an unknown answer is an
/// error if this version of the mail server is known to confirm. Otherwise it is reported, once. `refresh_version` must
/// record the current answer to `version`.
pub fn record_reload(
    context: Context<'_>,
    output: &Output,
    refresh_version: impl FnOnce(),
) -> bool {
    let answer = answer_of(output);
    let recorded = presentable(context, &answer);
    let is_new = write_record(context, RELOAD_FILE, &recorded);
    if output.status.success() && confirms_reload(&answer) {
        write_record(
            context,
            CONFIRMED_FILE,
            &read_record(context, VERSION_FILE).unwrap_or_default(),
        );
        return true;
    }
    if !output.status.success() || is_console_error(&answer) {
        return false;
    }

    // After an upgrade of the mail server, the old version's record would turn a new wording into a failure.
    refresh_version();
    if is_known_to_confirm(context) {
        return false;
    }
    if is_new {
        context.emit(AgentEvent::UnrecognizedReloadAnswer(&recorded));
    }
    true
}

/// Whether the running version of the mail server has confirmed a reload on this node.
pub fn is_known_to_confirm(context: Context<'_>) -> bool {
    read_record(context, CONFIRMED_FILE)
        == Some(read_record(context, VERSION_FILE).unwrap_or_default())
}

/// Discards the answer to the last reload, which says nothing about a mail server that was started since.
pub fn forget_reload(context: Context<'_>) {
    if let Some(path) = record_path(context, RELOAD_FILE) {
        let _ = fs::remove_file(path);
    }
}

/// The answer that [`record_reload`] has stored.
pub fn last_reload_answer(context: Context<'_>) -> Option<String> {
    read_record(context, RELOAD_FILE)
}

/// Redacts before it shortens, because a part of a secret is not recognized.
fn presentable(context: Context<'_>, answer: &str) -> String {
    let redacted = redactor(context).redact(answer.trim().as_bytes());
    shorten(&String::from_utf8_lossy(&redacted), MAX_RECORDED)
}

/// A file in the state directory of the node's own working copy. A user's checkout has no mail server.
pub(crate) fn record_path(context: Context<'_>, name: &str) -> Option<PathBuf> {
    let paths = WorkingCopyPaths::of(&context.layout.working_copy()).ok()?;
    context.is_node().then(|| paths.state.join(name))
}

pub(super) fn read_record(context: Context<'_>, name: &str) -> Option<String> {
    fs::read_to_string(record_path(context, name)?).ok()
}

/// Stores `text` in the record `name`, and returns whether it differs from the previous one.
pub(super) fn write_record(context: Context<'_>, name: &str, text: &str) -> bool {
    let Some(path) = record_path(context, name) else { return false };
    if fs::read_to_string(&path).is_ok_and(|stored| stored == text) {
        return false;
    }
    if let Err(error) = files::replace(&path, text, 0o644, None) {
        tracing::debug!("cannot write {}: {error}", path.display());
    }
    true
}
