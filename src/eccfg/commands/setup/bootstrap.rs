//! `eccfg bootstrap`: checks the configuration out of a server for the first time.

use ecconfigd_client::Remote;
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_worktree::{
    MergeStrategy, SVN, TreeValidator, UpdatePlan, Validators, WorkingCopy, WorkingCopyLock,
    WorkingCopyPaths,
};

use super::first_contact::FirstContact;
use super::{cluster_boot_file, join};
use crate::Error;
use crate::agent::check::TreeCheck;
use crate::agent::heads::{ServerRevisions, fetch_upstream};
use crate::agent::report::{is_of_node, known_name};
use crate::cli::args::BootstrapOptions;
use crate::cli::caller_files::CallerFiles;
use crate::output::changes;
use crate::session::Session;

/// The subcluster of an installation that has no others.
const DEFAULT_SUBCLUSTER: &str = "default";

pub fn run(session: &Session, options: &BootstrapOptions, files: CallerFiles) -> Result<(), Error> {
    let paths = session.paths()?;
    let boot = session.cluster_boot()?;
    refuse_existing(&paths)?;
    let subcluster = subcluster(options, boot.as_ref());
    let server = options.server.as_deref().unwrap_or("localhost").parse()?;
    let mut contact = FirstContact::make(session, server, &options.contact, files)?;
    let lock = WorkingCopyLock::take(&paths)?;
    let origin = format!("https://{}", contact.remote.address());
    // Another eccfg may have bootstrapped before this one got the lock.
    refuse_existing(&paths)?;
    let mut working_copy = WorkingCopy::create(&lock, &paths, &subcluster, &origin)?;
    session.recover(&lock, &mut working_copy)?;
    let plan = plan_first_checkout(session, &mut contact.remote, &working_copy)?;
    session.cache_login();
    // These settings are written before the working copy exists: if eccfg is killed in between, the
    // command can simply be run again.
    if !options.singlenode {
        let file = session.layout.cluster_boot();
        cluster_boot_file::set(&file, "cluster_name", &subcluster)?;
        if let Some(name) = &options.contact.node_name {
            cluster_boot_file::set(&file, "node_name", name)?;
        }
    }
    contact.store_password()?;
    let created = working_copy.updater(&lock).apply(plan, Validators::default())?;
    changes::print_checkout(session.output, &paths.tree, &created);
    warn_of_invalid_files(session, &working_copy)?;
    contact.register();
    session.learn_members(&mut contact.remote);
    match options.singlenode || contact.has_token {
        true => Ok(()),
        false => join::after_bootstrap(session, &mut contact.remote),
    }
}

/// Tells if the check refuses the first configuration. It stays all the same: there is no other to go back to,
/// and a person needs the files to correct them.
fn warn_of_invalid_files(session: &Session, working_copy: &WorkingCopy) -> Result<(), Error> {
    let Some(check) = TreeCheck::of(session, working_copy)? else { return Ok(()) };
    if let Err(why) = check.validate(&working_copy.paths.tree) {
        session.output.warn(format_args!(
            "the check refuses this configuration, so the mail server may not start with it: {why}"
        ));
    }
    Ok(())
}

fn refuse_existing(paths: &WorkingCopyPaths) -> Result<(), Error> {
    match WorkingCopy::open(paths)? {
        None if paths.tree.join(SVN).exists() => Err(Error::refused(
            format!("{} is a working copy of Subversion", paths.tree.display()),
            ["eccfg takeover makes it one of this server, with its local changes"],
        )),
        None => Ok(()),
        Some(_) => Err(Error::refused(
            format!("there is a working copy in {} already", paths.tree.display()),
            ["eccfg pull brings it up to date, and eccfg restore FILE brings files back"],
        )),
    }
}

/// The subcluster that the command line names, or else cluster.boot.
fn subcluster(options: &BootstrapOptions, boot: Option<&ClusterBoot>) -> String {
    let configured = boot.filter(|_| !options.singlenode).map(|boot| boot.cluster_name.clone());
    options.clustername.clone().or(configured).unwrap_or_else(|| DEFAULT_SUBCLUSTER.to_owned())
}

/// Fetches the revision that this node is to run for a new working copy and plans its first checkout. Files that are
/// there already count as local changes. If they overlap with the server's files, the conflicts are
/// printed and nothing is changed.
///
/// # Errors
/// [`Error::Refused`] if files overlap, or another [`Error`] if the revision cannot be fetched.
pub fn plan_first_checkout(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<UpdatePlan, Error> {
    let names = working_copy.subclusters();
    let heads =
        match known_name(session)?.filter(|_| is_of_node(session, working_copy).unwrap_or(false)) {
            Some(node) => remote.subclusters_for(&names, &node)?,
            None => remote.subclusters(&names)?,
        };
    let commits = ServerRevisions::new(working_copy, remote.address(), heads)?.commits;
    fetch_upstream(session, remote, working_copy, &commits, false)?;
    let plan = working_copy.plan(&commits, MergeStrategy::Abort)?;
    if plan.conflicts.is_empty() {
        return Ok(plan);
    }
    changes::print_conflicts(session.output, &plan.conflicts);
    Err(Error::refused(
        format!(
            "{} holds other files than the server under these names",
            working_copy.paths.tree.display()
        ),
        ["move it away, bootstrap, and copy back what you need"],
    ))
}
