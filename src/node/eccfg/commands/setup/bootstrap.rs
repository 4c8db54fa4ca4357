//! `eccfg bootstrap`: checks out the configuration for the first time.

use ecconfigd_agent::doctor::shared_server_user;
use ecconfigd_agent::{
    AgentState, NodeIdentity, TreeCheck, commits_of, fetch_upstream, first_contact, head_release,
    is_node_working_copy, known_name, lock, secrets, send_report,
};
use ecconfigd_api::output::{BootstrapResult, BootstrappedNode};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_momentum::{Address, ClusterBoot};
use ecconfigd_worktree::{
    GLOBAL, MergeStrategy, SVN, TreeValidator, UpdatePlan, Validators, WorkingCopy,
    WorkingCopyLock, WorkingCopyPaths,
};

use super::enrollment::{Enrollment, prepare_registration};
use super::register::is_registered_as;
use super::{cluster_boot_file, found_files};
use crate::Error;
use crate::cli::args::BootstrapOptions;
use crate::cli::caller_files::CallerFiles;
use crate::connection::subcluster::pin_subcluster;
use crate::connection::trust::trust_server;
use crate::output::changes;
use crate::session::Session;

/// The subcluster that every installation has.
const DEFAULT_SUBCLUSTER: &str = "default";

pub fn run(
    session: &mut Session,
    options: &BootstrapOptions,
    files: CallerFiles,
    result: &mut BootstrapResult,
) -> Result<(), Error> {
    let paths = session.paths()?;
    let boot = session.cluster_boot()?;
    let subcluster = subcluster(options, boot.as_ref());
    let server = options.server.as_deref().unwrap_or("localhost").parse()?;

    if options.if_missing
        && let Some(existing) = WorkingCopy::open(&paths)?
    {
        ensure_is_as_requested(session, &existing, options, &subcluster, &server)?;
        let tree = paths.tree.display();
        session
            .output
            .info(format_args!("A working copy of {subcluster} already exists in {tree}."));
        result.node = Some(describe_node(session, &subcluster));
        return Ok(());
    }

    ensure_no_working_copy(&paths)?;
    if let Some(shared) = shared_server_user(&session.layout) {
        let warning = Message::new("the configuration server runs as ecuser, like a mail server");
        session.output.warn(warning.note(shared.consequence).hint(shared.fix));
    }
    let chosen = options.clustername.as_deref();
    trust_server(
        session,
        &server,
        &options.enrollment.verification,
        files,
        &mut result.local.changed,
    )?;
    let registration = prepare_registration(session, &options.enrollment)?;
    let enrollment = Enrollment::begin(session, server, chosen, registration)?;
    set_up_node(session, options, &paths, &subcluster, enrollment, result)
}

/// Checks out the files and registers the node, with the working copy locked throughout.
fn set_up_node(
    session: &Session,
    options: &BootstrapOptions,
    paths: &WorkingCopyPaths,
    subcluster: &str,
    mut enrollment: Enrollment<'_>,
    result: &mut BootstrapResult,
) -> Result<(), Error> {
    let lock = WorkingCopyLock::acquire(paths)?;
    let origin = format!("https://{}", enrollment.remote.address());
    // Another eccfg may have bootstrapped while this one waited for the lock.
    ensure_no_working_copy(paths)?;
    pin_subcluster(session, subcluster)?;
    let mut working_copy = WorkingCopy::create(&lock, paths, subcluster, &origin)?;
    lock::recover(session.agent(), &lock, &mut working_copy)?;

    let node_name = options.enrollment.node_name.as_deref();
    let plan = plan_first_checkout(session, &mut enrollment.remote, &working_copy, node_name)
        .map_err(|error| explain_unknown_subcluster(error, &mut enrollment.remote, subcluster))?;
    // Write cluster.boot before the working copy exists, so that an interrupted bootstrap can simply be rerun.
    if !options.singlenode {
        write_cluster_boot(session, subcluster, node_name)?;
    }
    enrollment.store_password()?;
    let plan = with_secrets(session, &mut enrollment, &lock, &working_copy, plan)?;

    let found = if plan.has_local_files() {
        let found = working_copy.adopt_files(&lock, plan)?;
        changes::print_checkout(session.output, &paths.tree, &found.added, &mut result.local);
        Some(found)
    } else {
        let created = working_copy.updater(&lock).apply(plan, Validators::default())?;
        changes::print_checkout(session.output, &paths.tree, &created, &mut result.local);
        None
    };
    result.local.changed.mark();

    AgentState::reset(&paths.state)?;
    check_files(session, &working_copy);
    let snapshot = found.as_ref().and_then(|found| found.snapshot);
    let commits = found.as_ref().map_or(&[][..], |found| &found.commits);
    first_contact(session.agent(), &mut working_copy, &lock, snapshot, commits)?;

    enrollment.register();
    result.node = Some(describe_node(session, subcluster));
    send_report(session.agent(), &mut enrollment.remote, &working_copy, enrollment.has_token);
    // Edits often follow a bootstrap, so the next report must scan for them again.
    AgentState::update_if_possible(&paths.state, |record| record.clean_scan = None);
    session.learn_members(&mut enrollment.remote);
    if found.is_some() {
        found_files::explain(session, &working_copy)?;
    }
    Ok(())
}

fn write_cluster_boot(
    session: &Session,
    subcluster: &str,
    node_name: Option<&str>,
) -> Result<(), Error> {
    cluster_boot_file::set(session, "cluster_name", subcluster)?;
    if let Some(name) = node_name {
        cluster_boot_file::set(session, "node_name", name)?;
    }
    Ok(())
}

/// Fails unless an existing working copy is the one that this command would have created. Any member of its cluster
/// counts as the same server.
fn ensure_is_as_requested(
    session: &Session,
    existing: &WorkingCopy,
    options: &BootstrapOptions,
    subcluster: &str,
    server: &Address,
) -> Result<(), Error> {
    let own = &existing.own_checkout().subcluster;
    let origin = existing.origin()?;
    let is_requested = |other: &Address| other.with_default_port() == server.with_default_port();
    let node = known_name(session.agent())?.unwrap_or_default();
    let difference = if own != subcluster {
        format!("subcluster {own}, not {subcluster}")
    } else if !is_requested(&origin) && !session.servers(Some(existing))?.iter().any(is_requested) {
        format!("server {origin}, not {server}")
    } else if let Some(name) = &options.enrollment.node_name
        && !name.eq_ignore_ascii_case(&node)
        // A standalone node has no cluster.boot, so only its key has the name.
        && !is_registered_as(session, name)
    {
        format!("node {node}, not {name}")
    } else {
        return Ok(());
    };
    Err(Error::refused(
        Message::new(format!(
            "the working copy in {} is for {difference}",
            existing.paths.tree.display()
        ))
        .note("nothing was changed"),
        ["to see its subcluster and server, run `eccfg info`"],
    ))
}

fn describe_node(session: &Session, subcluster: &str) -> BootstrappedNode {
    let identity = NodeIdentity::load(&session.layout).ok().flatten();
    let registered = identity.is_some();
    let node = match identity {
        Some(identity) => Some(identity.name),
        None => known_name(session.agent()).ok().flatten(),
    };
    BootstrappedNode { subcluster: subcluster.to_owned(), node, registered }
}

/// Fetches the secrets of the first checkout, for which the node has to register first, and plans it again.
fn with_secrets(
    session: &Session,
    enrollment: &mut Enrollment<'_>,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    plan: UpdatePlan,
) -> Result<UpdatePlan, Error> {
    let commits = plan.targets();
    let needed = secrets::needed_for(session.agent(), working_copy, &commits)?;
    if needed.is_empty() {
        return Ok(plan);
    }
    enrollment.submit_key();
    let fetched =
        secrets::fetch(session.agent(), &mut enrollment.remote, lock, working_copy, &needed);
    match fetched.map_err(Error::from) {
        // `eccfg register` needs a working copy.
        Err(Error::Refused(message)) => Err(Error::refused(
            message.to_cause().note("no files were checked out"),
            [
                "to give this node a key, bootstrap it with --token or as an administrator",
                "if it replaces a machine of the same name, first run `eccfg nodes revoke NAME` on another node",
            ],
        )),
        Err(error) => Err(error),
        Ok(()) => Ok(working_copy.plan(&commits, MergeStrategy::Abort)?),
    }
}

/// Adds the existing subclusters to the error about an unknown one. A node without a working copy cannot list them.
fn explain_unknown_subcluster(error: Error, remote: &mut Remote, name: &str) -> Error {
    const MAX_LISTED: usize = 10;
    if !matches!(error, Error::Remote(client::Error::NotFound(_))) {
        return error;
    }
    let Ok(heads) = remote.subclusters(&[]) else { return error };
    if heads.iter().any(|head| head.name == name) {
        return error;
    }
    let others = heads.into_iter().filter(|head| head.name != GLOBAL);
    let names: Vec<Vec<u8>> = others.map(|head| head.name.into_bytes()).collect();
    let names = printable_truncated_list(&names, MAX_LISTED);
    Error::refused(
        Message::new(format!("subcluster {name:?} does not exist"))
            .note(format!("available subclusters: {names}")),
        [
            "to choose one, use `--clustername NAME`",
            &format!("to create it, run `eccfg subcluster create {name}` on an existing node"),
        ],
    )
}

/// Warns if the first configuration fails the check. It stays in place, because there is
/// nothing to revert to and the user needs the files to fix them.
fn check_files(session: &Session, working_copy: &WorkingCopy) {
    let validate = |check: TreeCheck<'_>| check.validate(&working_copy.paths.tree);
    let warning =
        match TreeCheck::of(session.agent(), working_copy).map(|check| check.map(validate)) {
            Ok(None | Some(Ok(()))) => return,
            Ok(Some(Err(reason))) => Message::new(
                "this configuration failed validation, so the mail server may not start",
            )
            .because(reason.to_string()),
            Err(error) => Message::new("cannot check this configuration").because(error.to_cause()),
        };
    session.output.warn(warning);
}

fn ensure_no_working_copy(paths: &WorkingCopyPaths) -> Result<(), Error> {
    match WorkingCopy::open(paths)? {
        None if paths.tree.join(SVN).exists() => Err(Error::refused(
            format!("{} is a Subversion working copy", paths.tree.display()),
            ["to convert it and keep its local changes, run `eccfg takeover`"],
        )),
        None => Ok(()),
        Some(_) => Err(Error::refused(
            format!("a working copy already exists in {}", paths.tree.display()),
            [
                "to update it, run `eccfg pull`",
                "to move the node to another subcluster, see `eccfg help bootstrap`",
            ],
        )),
    }
}

/// The subcluster from the command line, or else from cluster.boot.
fn subcluster(options: &BootstrapOptions, boot: Option<&ClusterBoot>) -> String {
    let configured = boot.filter(|_| !options.singlenode).map(|boot| boot.cluster_name.clone());
    options.clustername.clone().or(configured).unwrap_or_else(|| DEFAULT_SUBCLUSTER.to_owned())
}

/// Fetches the release that this node starts with, and plans the first checkout.
fn plan_first_checkout(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    node_name: Option<&str>,
) -> Result<UpdatePlan, Error> {
    let names = working_copy.subclusters();
    let node = node_name.map(str::to_owned).or(known_name(session.agent())?);
    let heads = if let Some(node) = node
        && is_node_working_copy(session.agent(), working_copy).unwrap_or(false)
    {
        remote.subclusters_for(&names, &node)?
    } else {
        remote.subclusters(&names)?
    };
    let release = head_release(working_copy, remote.address(), &heads)?;
    let commits = commits_of(working_copy, release.id());
    fetch_upstream(session.agent(), remote, working_copy, &commits)?;
    Ok(working_copy.plan(&commits, MergeStrategy::Abort)?)
}
