//! `eccfg checkout`: creates a working copy that belongs to a user instead of a node.

use std::fs;
use std::path::PathBuf;

use ecconfigd_agent::{AgentState, commits_of, fetch_upstream, head_release};
use ecconfigd_api::output::CheckoutResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::{printable_truncated_list, shell_quoted};
use ecconfigd_client::{Remote, SubclusterHead};
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{
    MergeStrategy, Validators, WorkingCopy, WorkingCopyLock, WorkingCopyPaths,
};

use crate::Error;
use crate::cli::args::CheckoutOptions;
use crate::login::LoginAs;
use crate::output::changes;
use crate::session::{Session, TemporaryCheckout};
use crate::user::{BOOTSTRAP_HINT, checkout, is_node, server_address};

pub fn run(session: &Session, options: &CheckoutOptions) -> Result<CheckoutResult, Error> {
    let name = options.name.as_deref();
    let Some(user) = &session.user else { return Err(not_logged_in(name)) };
    let (mut remote, heads) = session.connect_to_any(LoginAs::Reader)?;
    let name = existing(name, &heads)?;
    let directory = options.directory.clone().unwrap_or_else(|| PathBuf::from(name));
    let mut paths = WorkingCopyPaths::of(&directory)?;
    paths.updates_in_place = true;
    ensure_free(&paths)?;
    if paths.tree.starts_with(user.machine.etc()) {
        let message =
            format!("{} is reserved for the node's own files", user.machine.etc().display());
        return Err(Error::refused(message, [BOOTSTRAP_HINT]));
    }
    checkout::ensure_own(&paths, is_node(&user.machine))?;
    let heads = create(session, &mut remote, &paths, name, heads)?;
    let enter = if std::env::current_dir().is_ok_and(|current| current == paths.tree) {
        String::new()
    } else {
        format!("run `cd {}`, ", shell_quoted(directory.as_os_str().as_encoded_bytes()))
    };
    session.output.info(format_args!(
        "Checked out {}.\nTo deploy a change, {enter}edit the files, and run `eccfg commit`.",
        changes::revisions(&heads),
    ));
    Ok(CheckoutResult {
        changed: true,
        subcluster: name.to_owned(),
        path: paths.tree.to_string_lossy().into_owned(),
    })
}

/// Completes an interrupted update of the checkout, whose files would otherwise appear to have local changes.
pub fn finish_update(session: &Session) -> Result<(), Error> {
    if session.paths().is_ok_and(|paths| paths.updates_in_place && paths.is_updating()) {
        session.lock_working_copy()?;
    }
    Ok(())
}

/// Creates a temporary checkout of `--subcluster`, unless the working copy has it.
pub fn create_temporary_if_needed(session: &Session) -> Result<Option<TemporaryCheckout>, Error> {
    let own = session.working_copy_for_names().ok();
    let wanted = session.options.subcluster.as_deref();
    let is_available = match &own {
        Some(own) => wanted.is_none_or(|name| name == own.own_checkout().subcluster),
        None => wanted.is_none() && session.user.is_none(),
    };
    if is_available {
        return Ok(None);
    }
    let name = session.subcluster_or_own(None)?;
    let (mut remote, heads) = session.connect_to_any(LoginAs::Reader)?;
    let name = existing(Some(&name), &heads)?;
    let directory = session.private_directory()?;
    let mut paths = WorkingCopyPaths::of(&directory.path().join("conf"))?;
    paths.is_explicit = true;
    create(session, &mut remote, &paths, name, heads)?;
    Ok(Some(TemporaryCheckout { paths, _directory: directory }))
}

/// Checks out the newest revisions, and returns their heads.
fn create(
    session: &Session,
    remote: &mut Remote,
    paths: &WorkingCopyPaths,
    name: &str,
    heads: Vec<SubclusterHead>,
) -> Result<Vec<SubclusterHead>, Error> {
    let lock = WorkingCopyLock::acquire(paths)?;
    // Another eccfg may have been first.
    ensure_free(paths)?;
    // The login belongs to this address even if another member has responded.
    let server: Address =
        session.user.as_ref().map_or(remote.address(), |user| &user.server).clone();
    let mut working_copy = WorkingCopy::create(&lock, paths, name, &format!("https://{server}"))?;
    checkout::mark(paths, &server)?;
    working_copy.updater(&lock).recover()?;
    let release = head_release(&working_copy, remote.address(), &heads)?;
    let commits = commits_of(&working_copy, release.id());
    fetch_upstream(session.agent(), remote, &working_copy, &commits)?;
    let plan = working_copy.plan(&commits, MergeStrategy::Abort)?;
    working_copy.updater(&lock).apply(plan, Validators::default())?;
    AgentState::reset(&paths.state)?;
    let head_of = |name: &str| heads.iter().find(|head| head.name == name).cloned();
    Ok(working_copy.subclusters().into_iter().filter_map(head_of).collect())
}

fn ensure_free(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let tree = paths.tree.display();
    if let Some(outer) = checkout::containing(&paths.tree) {
        let message = if outer.tree == paths.tree {
            format!("{tree} is already a checkout")
        } else {
            format!("{tree} is inside the checkout {}", outer.tree.display())
        };
        let outer = shell_quoted(outer.tree.as_os_str().as_encoded_bytes());
        return Err(Error::refused(
            message,
            [
                &format!("to update that, run `eccfg pull --wc {outer}`"),
                "to use another directory, run `eccfg checkout SUBCLUSTER DIR`",
            ],
        ));
    }
    let is_empty = fs::read_dir(&paths.tree).is_ok_and(|mut entries| entries.next().is_none());
    if is_empty || !paths.tree.exists() {
        Ok(())
    } else {
        Err(Error::refused(
            format!("{tree} already exists and is not an empty directory"),
            ["to use another directory, run `eccfg checkout SUBCLUSTER DIR`"],
        ))
    }
}

/// Returns `name` if the server has that subcluster.
fn existing<'a>(name: Option<&'a str>, heads: &[SubclusterHead]) -> Result<&'a str, Error> {
    const MAX_LISTED: usize = 20;
    let names: Vec<Vec<u8>> = heads.iter().map(|head| head.name.clone().into_bytes()).collect();
    let note = format!("available subclusters: {}", printable_truncated_list(&names, MAX_LISTED));
    let Some(name) = name else {
        let hint = "to choose one, run `eccfg checkout SUBCLUSTER`";
        return Err(Error::usage(Message::new("no subcluster was given").note(note), [hint]));
    };
    if heads.iter().any(|head| head.name == name) {
        return Ok(name);
    }
    let message = Message::new(format!("subcluster {name:?} does not exist")).note(note);
    Err(match server_address(name).ok().filter(|_| name.contains(['.', ':'])) {
        Some(server) => Error::refused(
            message,
            [&format!("to use that server, run `eccfg login {server}`"), &bootstrap_hint(&server)],
        ),
        None => Error::refused(message, []),
    })
}

/// The argument may be a server, as it is for git and Subversion.
fn not_logged_in(argument: Option<&str>) -> Error {
    let server = argument
        .filter(|text| text.contains(['.', ':']))
        .and_then(|text| server_address(text).ok());
    let host = server.map_or("HOST".to_owned(), |server| server.to_string());
    Error::refused(
        "not logged in to a server",
        [
            &format!("run `eccfg login {host}`, then `eccfg checkout SUBCLUSTER`"),
            &bootstrap_hint(&host),
        ],
    )
}

fn bootstrap_hint(server: &impl std::fmt::Display) -> String {
    format!("to make this machine a node, run `eccfg bootstrap {server}`")
}
