//! `eccfg put`: puts a file, or the running configuration of the mail server, into the repository.

use std::path::Path;
use std::process::Output;

use ecconfigd_base::print::printable;
use ecconfigd_client::{PasswordSource, Remote, SaveResult};
use ecconfigd_validation::RUNNING_FILE;
use ecconfigd_worktree::{
    BOOT, FILE, FileVersion, LINK, TreeFiles, blocking_file, parent_directories,
};

use crate::Error;
use crate::agent::drift::compare_running;
use crate::agent::report::configured_name;
use crate::agent::shell::{ShellCommand, console_command, has_succeeded};
use crate::cli::args::PutOptions;
use crate::cli::paths::resolve;
use crate::commit::{NewCommit, RUNNING, commit_and_push, print_result};
use crate::login::LoginAs;
use crate::session::Session;

/// What the mail server's console is asked, so that it prints the running configuration. `config show`
/// leaves out what nested scopes hold.
const REQUEST: &str = "config showrecurse";
/// The variable that replaces the command, in the environment or the file `environment`.
const VARIABLE: &str = "ECCFG_RUNNING";

/// `content` is that of the source file.
pub fn run(session: &Session, options: &PutOptions, content: &[u8]) -> Result<(), Error> {
    match &options.destination {
        None if options.source == Path::new("running") => put_running(session, options),
        None => Err(Error::usage(
            format!("where is {} to be put?", options.source.display()),
            ["eccfg put SOURCE DESTINATION, or eccfg put running"],
        )),
        Some(destination) => put_file(session, options, destination, content),
    }
}

fn put_file(
    session: &Session,
    options: &PutOptions,
    destination: &Path,
    content: &[u8],
) -> Result<(), Error> {
    let (_lock, working_copy) = session.lock_working_copy()?;
    let tree_path = resolve(&working_copy, destination)?;
    let (checkout, path) = working_copy.locate(&tree_path);
    if path.is_empty() {
        return Err(Error::usage(
            format!("{} is a directory", destination.display()),
            ["name the file that is to be there"],
        ));
    }
    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let default = format!("Put {}", printable(&tree_path));
    let message = options.message.as_deref().unwrap_or(&default);
    let new = NewCommit { checkout, branch: BOOT, message };
    put(session, &mut remote, &new, path, content)
}

/// Saves the running configuration, if it differs from the one that was saved last.
fn put_running(session: &Session, options: &PutOptions) -> Result<(), Error> {
    let heads = session.working_copy()?.heads()?;
    let command = match (&options.running_command, session.variable(VARIABLE)?) {
        (Some(command), _) => command.clone(),
        (None, Some(command)) => command,
        (None, None) => console_command(session, REQUEST)?,
    };
    let has_printed = |output: &Output| has_succeeded(output) && !output.stdout.is_empty();
    let output = ShellCommand::new(session, "running configuration", &command).run(has_printed);
    let not_saved =
        |why| Error::refused(format!("the running configuration was not saved: {why}"), []);
    let content = output.map_err(not_saved)?.stdout;
    let login = if session.is_unattended() { LoginAs::Service } else { LoginAs::Caller };
    // A node with a key may write to the directory of the name with which it is registered.
    let name = match session.credentials(login)? {
        node if node.source == PasswordSource::NodeKey => node.name.clone(),
        _ => configured_name(session)?,
    };
    let path = format!("{name}/{RUNNING_FILE}");
    let working_copy = session.working_copy()?;
    // During an update nobody knows which of two revisions the mail server has printed.
    if !working_copy.paths.is_updating()
        && working_copy.heads()? == heads
        && let Err(error) = compare_running(session, &working_copy, &name, &content)
    {
        tracing::debug!("the running configuration was not compared: {error}");
    }
    if options.message.is_none() {
        let checkout = &working_copy.checkouts[0];
        let mut remote = session.connect(&working_copy, checkout, login)?;
        match remote.save_file(&checkout.subcluster, &path, &content)? {
            SaveResult::Unchanged => session.output.info("Nothing to commit"),
            SaveResult::Committed(commit) => {
                session.output.info(format_args!("Committed {commit:.12}."));
            }
        }
        return Ok(());
    }
    let (_lock, working_copy) = session.lock_working_copy()?;
    let checkout = &working_copy.checkouts[0];
    let mut remote = session.connect(&working_copy, checkout, login)?;
    let default = format!("Running configuration of {name}");
    let message = options.message.as_deref().unwrap_or(&default);
    let new = NewCommit { checkout, branch: RUNNING, message };
    put(session, &mut remote, &new, path.as_bytes(), &content)
}

fn put(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    path: &[u8],
    content: &[u8],
) -> Result<(), Error> {
    let id = new.checkout.repository.blob(content)?;
    let pushed = commit_and_push(session, remote, new, |files| {
        let mut files: TreeFiles = files.clone();
        if new.branch == RUNNING {
            // An imported history may have a running configuration in the file `NODE`.
            parent_directories(path).for_each(|node| _ = files.remove(node));
        }
        if let Some(other) = blocking_file(&files, path) {
            return Err(Error::refused(
                format!("{} cannot be made, for {} is there", printable(path), printable(other)),
                [],
            ));
        }
        let current_mode = files.get(path).map(|version| version.mode);
        let mode = current_mode.filter(|&mode| mode != LINK).unwrap_or(FILE);
        files.insert(path.to_owned(), FileVersion { id, mode });
        Ok(files)
    })?;
    print_result(session.output, new.checkout, pushed.as_ref());
    Ok(())
}
