//! `eccfg put`: commits a single file or the mail server's running configuration.

use std::path::Path;

use ecconfigd_agent::{
    ShellCommand, compare_running, configured_name, console_command, has_printed_configuration,
    load_redactor,
};
use ecconfigd_base::print::printable;
use ecconfigd_base::secret_path;
use ecconfigd_client::{PasswordSource, RedactedFile, SaveResult};
use ecconfigd_momentum::assumptions::RUNNING_REQUEST;
use ecconfigd_momentum::masking::contains_private_key;
use ecconfigd_validation::RUNNING_FILE;
use ecconfigd_worktree::{Checkout, FILE, FileVersion, LINK, TreeFiles, blocking_file};

use super::private_keys::{encrypt_key, must_be_secret};
use crate::Error;
use crate::cli::args::PutOptions;
use crate::cli::paths::resolve;
use crate::commands::secret::fetch;
use crate::commit::draft::ChangeRecipe;
use crate::commit::submission::CommitSubmission;
use crate::commit::{PushOutcome, Submitter, finish, print_commit};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::session::Session;

/// Overrides the command. Read from the process environment or the `environment` file.
const VARIABLE: &str = "ECCFG_RUNNING";

/// `content` holds the data read from the source file.
pub fn run(
    session: &Session,
    options: &PutOptions,
    content: &[u8],
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    match &options.destination {
        None if options.source == Path::new("running") => put_running(session, options, submission),
        None => Err(Error::usage(
            format!("missing destination for {}", options.source.display()),
            [
                "to commit a file, run `eccfg put SOURCE DESTINATION`",
                "to save the running configuration, run `eccfg put running`",
            ],
        )),
        Some(destination) => put_file(session, options, destination, content, submission),
    }
}

fn put_file(
    session: &Session,
    options: &PutOptions,
    destination: &Path,
    content: &[u8],
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let tree_path = resolve(&working_copy, destination)?;
    let (checkout, path) = working_copy.locate(&tree_path);
    if path.is_empty() {
        return Err(Error::usage(
            format!("{} is a directory", destination.display()),
            ["include the file name in the destination"],
        ));
    }
    let committed = checkout.files(Some(working_copy.head(checkout)?))?;
    let secret = secret_path::encrypted(path);
    let is_key = committed.contains_key(&secret) && contains_private_key(content)
        || must_be_secret(&working_copy, checkout, &committed, (path, content))?;
    if !is_key {
        working_copy.secrets().ensure_not_secret(&tree_path, content)?;
    }
    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let encrypt = || encrypt_key(session, &mut remote, checkout, (&tree_path, content));
    let ciphertext = is_key.then(encrypt).transpose()?;
    let mut submitter = Submitter::new(session, &options.submit, remote, lock, submission);
    // Each encryption differs, so a job that repeats the command would otherwise commit every time.
    let newest = if is_key { submitter.fetch_heads(&[checkout])?[0] } else { None };
    let stored =
        newest.and_then(|newest| fetch(session, &working_copy, checkout, newest, path).ok());
    let edit = |checkout: &Checkout, files: &TreeFiles| {
        let Some(ciphertext) = &ciphertext else {
            return with_file(checkout, files, path, content);
        };
        if stored.as_deref() == Some(content) {
            return Ok(files.clone());
        }
        let mut files = with_file(checkout, files, &secret, ciphertext.as_bytes())?;
        files.remove(path);
        Ok(files)
    };
    let draft = submitter.draft(ChangeRecipe::of(checkout, &edit))?;
    if !submitter.review_draft(&draft, None)? {
        return Ok(Completion::Done);
    }
    let default = format!("Put {}", printable(&tree_path));
    let message = options.submit.message.as_deref().unwrap_or(&default);
    let pushed = match submitter.push(draft, message)? {
        PushOutcome::Committed(pushed) => pushed,
        PushOutcome::Proposed(proposal) => return Ok(Completion::Proposed(proposal)),
    };
    let committed = submitter.report(&pushed);
    finish(session, &options.submit.wait, &committed)
}

/// Saves the running configuration if it has changed since it was last saved.
fn put_running(
    session: &Session,
    options: &PutOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    if options.submit.needs_revision() {
        return Err(Error::usage(
            "`put running` creates no revision, so it takes no options for one",
            ["to save the running configuration, run `eccfg put running`"],
        ));
    }
    let heads = session.working_copy()?.heads()?;
    let content = read_running(session, options)?;
    let login = if session.is_unattended() { LoginAs::Service } else { LoginAs::Caller };
    // A node with a key can write only to the directory of its registered name.
    let name = match session.credentials(login)? {
        node if node.source == PasswordSource::NodeKey => node.name.clone(),
        _ => configured_name(session.agent())?,
    };
    let path = format!("{name}/{RUNNING_FILE}");
    let working_copy = session.working_copy()?;
    // During an update, the output could belong to either revision.
    if !working_copy.paths.is_updating()
        && working_copy.heads()? == heads
        && let Err(error) = compare_running(session.agent(), &working_copy, &content)
    {
        tracing::debug!("cannot compare the running configuration: {error}");
    }

    let content = RedactedFile::configuration(&content, &load_redactor(session.agent())?);
    let checkout = working_copy.own_checkout();
    let mut remote = session.connect(&working_copy, checkout, login)?;
    let message = options.submit.message.as_deref();
    match remote.save_file(&checkout.subcluster, &path, &content, message)? {
        SaveResult::Unchanged => session.output.info("Nothing to commit"),
        SaveResult::Committed(commit) => {
            print_commit(session.output, commit, &mut submission.result)
        }
    }
    Ok(Completion::Done)
}

/// Runs the command that prints the mail server's running configuration, and returns its output.
fn read_running(session: &Session, options: &PutOptions) -> Result<Vec<u8>, Error> {
    let built_in = console_command(session.agent(), RUNNING_REQUEST)?;
    let (name, command) = match (&options.running_command, session.agent().variable(VARIABLE)?) {
        (Some(command), _) => ("--running-command", command.clone()),
        (None, Some(command)) => (VARIABLE, command),
        (None, None) => (built_in.as_str(), built_in.clone()),
    };
    let output = ShellCommand::new(session.agent(), name, &command).run(has_printed_configuration);
    let not_saved = |reason: String| {
        Error::refused(format!("cannot save the running configuration: {reason}"), [])
    };
    let content = output.map_err(|failure| not_saved(failure.to_string()))?.stdout;
    if content.is_empty() {
        return Err(not_saved(format!("{name} printed nothing")));
    }
    Ok(content)
}

/// Returns `files` with this content at `path`. An existing file keeps its mode, but a link becomes a regular file.
fn with_file(
    checkout: &Checkout,
    files: &TreeFiles,
    path: &[u8],
    content: &[u8],
) -> Result<TreeFiles, Error> {
    if let Some(other) = blocking_file(files, path) {
        return Err(Error::refused(
            format!("cannot create {}: {} is in the way", printable(path), printable(other)),
            [],
        ));
    }
    let current_mode = files.get(path).map(|version| version.mode);
    let mode = current_mode.filter(|&mode| mode != LINK).unwrap_or(FILE);
    let mut files = files.clone();
    files.insert(path.to_owned(), FileVersion { id: checkout.repository.blob(content)?, mode });
    Ok(files)
}
