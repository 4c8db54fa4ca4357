//! `eccfg takeover`: converts a Subversion working copy in place.

use ecconfigd_agent::{AgentState, fetch_newest, first_contact};
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::package_switch::{self, SwitchStep};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_momentum::{Address, GLOBAL, RepoSource, subversion_repositories};
use ecconfigd_settings::SETTINGS_FILE;
use ecconfigd_worktree::{
    Checkout, MergeStrategy, SVN, Snapshots, SvnCheckout, UpdateOutcome, Validators, WorkingCopy,
    WorkingCopyLock, WorkingCopyPaths, take_over,
};
use git2::Oid;

use super::cluster_boot_file;
use super::enrollment::{Enrollment, prepare_registration};
use crate::Error;
use crate::cli::args::{NodeTakeoverOptions, VerificationOptions};
use crate::cli::caller_files::CallerFiles;
use crate::connection::subcluster::pin_subcluster;
use crate::connection::trust::trust_server;
use crate::history::History;
use crate::output::changes;
use crate::session::Session;

/// Maximum number of files that a warning lists.
const MAX_LISTED: usize = 50;

/// Prepares the package switch that root performs afterward. Not needed for a working copy named with `--wc`.
pub fn prepare_switch(
    session: &Session,
    options: &NodeTakeoverOptions,
) -> Result<Option<SwitchStep>, Error> {
    let layout = &session.layout;
    let has_server = package_switch::is_waiting(layout)
        && !subversion_repositories(&layout.repositories()).is_empty();
    if session.options.working_copy.is_some() {
        return Ok(None);
    }
    let step = if options.undo {
        "node-out"
    } else if options.finish {
        "node-finish"
    } else if has_server && !options.retire_server {
        return Err(Error::refused(
            "the original server still has repositories on this host",
            [
                "if this host is the manager, run `ecconfigd takeover` first",
                "if they are replicas that no node needs any longer, add `--retire-server`",
            ],
        ));
    } else {
        "node-in"
    };
    SwitchStep::prepare(layout, step).map(Some).map_err(|error| Error::refused(error, []))
}

pub fn run(
    session: &mut Session,
    options: &NodeTakeoverOptions,
    files: CallerFiles,
    switch: Option<SwitchStep>,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let paths = session.paths()?;
    if options.undo {
        undo(session, &paths, result)?;
    } else if options.finish {
        let (lock, _) = complete(session)?;
        paths.remove_saved_subversion(&lock)?;
        drop(lock);
        result.changed.mark();
        session.output.info("Takeover finished. It can no longer be undone.");
    } else {
        if !WorkingCopy::exists_at(&paths)? {
            convert(session, &paths, options, files, result)?;
        }
        let (_lock, working_copy) = complete(session)?;
        print_result(session, &working_copy)?;
    }

    let Some(switch) = switch else { return Ok(()) };
    switch
        .run()
        .map_err(|error| Error::refused(error, ["fix the problem and run this command again"]))
}

/// Registers the node, and creates a working copy around the existing files, at the revisions that Subversion has
/// checked out.
fn convert(
    session: &mut Session,
    paths: &WorkingCopyPaths,
    options: &NodeTakeoverOptions,
    files: CallerFiles,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let [root, _] = read_subversion(paths)?;
    let (old_server, subcluster) = root.origin(&options.live_dir)?;
    let server: Address =
        options.server.as_deref().or(old_server).unwrap_or("localhost").parse()?;
    // The service user can edit Subversion's URL, and may have the local server's key, or one that the CA has signed.
    let VerificationOptions { fingerprint, ca_file } = &options.enrollment.verification;
    let is_unknown_local = server.is_loopback() && !session.layout.takeover().exists();
    if options.server.is_none() && fingerprint.is_none() && (is_unknown_local || ca_file.is_some())
    {
        let hint = "to name the configuration server, run `eccfg takeover HOST`";
        return Err(Error::usage("cannot verify the server in Subversion's URL", [hint]));
    }
    let chosen = session.cluster_boot()?.is_none().then_some(&*subcluster);
    trust_server(session, &server, &options.enrollment.verification, files, &mut result.changed)?;
    let registration = prepare_registration(session, &options.enrollment)?;
    let mut enrollment = Enrollment::begin(session, server.clone(), chosen, registration)?;

    let lock = WorkingCopyLock::acquire(paths)?;
    // Another eccfg may have converted it while this one waited for the lock.
    if WorkingCopy::exists_at(paths)? {
        return Ok(());
    }
    pin_subcluster(session, &subcluster)?;
    let mut working_copy = WorkingCopy::create(
        &lock,
        paths,
        &subcluster,
        &format!("https://{}", enrollment.remote.address()),
    )?;
    let newest = fetch_newest(session.agent(), &mut enrollment.remote, &working_copy)?;

    // The original's cron job may have updated the tree during a prompt.
    let [svn_root, svn_global] = read_subversion(paths)?;
    if let (Some(global), Some(commit)) = (working_copy.checkouts.get(1), newest.get(1))
        && svn_global.url.is_empty()
    {
        warn_about_new_global_files(session, global, *commit)?;
    }
    let bases = [&svn_root, &svn_global].into_iter().zip(&working_copy.checkouts).zip(newest);
    let bases: Vec<_> = bases
        .map(|((svn, checkout), newest)| Ok((svn.base_commit(checkout, newest)?, svn)))
        .collect::<Result<_, Error>>()?;

    enrollment.store_password()?;
    enrollment.register();
    session.learn_members(&mut enrollment.remote);
    if !paths.is_explicit {
        update_cluster_boot(session, options, server)?;
    }

    let modes = take_over(&mut working_copy, &lock, &bases)?;
    AgentState::reset(&paths.state)?;
    let snapshot = Snapshots::of(&mut working_copy, &lock)?.take()?;
    let commits = Vec::from_iter(bases.iter().map(|(commit, _)| *commit));
    first_contact(session.agent(), &mut working_copy, &lock, snapshot, &commits)?;
    result.changed.mark();
    warn_about_modes(session, &modes.changed, &modes.kept);
    Ok(())
}

/// Reads the Subversion checkouts of the subcluster and of `global`. If there is none of `global`, its URL is empty.
fn read_subversion(paths: &WorkingCopyPaths) -> Result<[SvnCheckout; 2], Error> {
    let missing = || {
        Error::refused(
            format!("{} is not a Subversion working copy", paths.tree.display()),
            ["to create a new working copy, run `eccfg bootstrap HOST`"],
        )
    };
    let root = SvnCheckout::read(&paths.tree)?.ok_or_else(missing)?;
    // Before Subversion 1.7, an empty `global` directory of the subcluster has its own `.svn` too.
    let is_separate = |global: &SvnCheckout| global.url != format!("{}/{GLOBAL}", root.url);
    let global = SvnCheckout::read(&paths.tree.join(GLOBAL))?.filter(is_separate);
    Ok([root, global.unwrap_or_default()])
}

/// Lists the files whose executable bit differed from the repository, by whether it was changed or kept.
fn warn_about_modes(session: &Session, changed: &[Vec<u8>], kept: &[Vec<u8>]) {
    if !changed.is_empty() {
        session.output.warn(
            Message::new(format!(
                "changed the executable bit of these files to match the repository: {}",
                printable_truncated_list(changed, MAX_LISTED)
            ))
            .hint(
                "to keep the previous mode of a file, restore it with chmod and run `eccfg commit \
                 FILE`",
            ),
        );
    }
    if !kept.is_empty() {
        session.output.warn(
            Message::new(format!(
                "these scripts remain executable, unlike in the repository: {}",
                printable_truncated_list(kept, MAX_LISTED)
            ))
            .note("this is a local change, which blocks updates with autoupdate=ifunchanged")
            .hint("to keep the mode, run `eccfg commit FILE`"),
        );
    }
}

/// A server that was started before the import has the sample files in `global`.
fn warn_about_new_global_files(
    session: &Session,
    global: &Checkout,
    newest: Oid,
) -> Result<(), Error> {
    let files = global.files(Some(newest))?.into_keys();
    let paths: Vec<_> = files
        .map(|path| global.tree_path(&path))
        .filter(|path| path != SETTINGS_FILE.as_bytes())
        .collect();
    if !paths.is_empty() {
        session.output.warn(
            Message::new(format!(
                "this node had no checkout of global, so the next pull adds {}",
                printable_truncated_list(&paths, MAX_LISTED)
            ))
            .note("files in global take precedence over files of the same name in the subcluster"),
        );
    }
    Ok(())
}

fn update_cluster_boot(
    session: &Session,
    options: &NodeTakeoverOptions,
    server: Address,
) -> Result<(), Error> {
    let Some(boot) = session.cluster_boot()? else { return Ok(()) };
    if let Some(name) = &options.enrollment.node_name {
        cluster_boot_file::set(session, "node_name", name)?;
    }
    if !boot.repo.contains(&RepoSource::Auto) && !boot.repo.contains(&RepoSource::Server(server)) {
        cluster_boot_file::set(session, "repo", "auto")?;
        session.output.info("Set repo=auto in cluster.boot, because it did not list this server.");
    }
    Ok(())
}

/// Moves the Subversion metadata aside. This is the last step, so an interrupted takeover may have skipped it.
fn complete(session: &Session) -> Result<(WorkingCopyLock, WorkingCopy), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    if working_copy.paths.tree.join(SVN).exists() {
        working_copy.paths.set_subversion_aside(&lock)?;
    }
    Ok((lock, working_copy))
}

fn print_result(session: &Session, working_copy: &WorkingCopy) -> Result<(), Error> {
    for checkout in &working_copy.checkouts {
        let history = History::of(working_copy, checkout)?;
        let name = &checkout.subcluster;
        let number = history.checked_out()?.number;
        session
            .output
            .info(format_args!("Took over {name} at revision {number} of {}.", history.newest()));
    }
    if let count @ 1.. = working_copy.changes()?.len() {
        session.output.info(format_args!(
            "Kept the local changes and untracked files ({count}). To list them, run `eccfg status`."
        ));
    }
    Ok(())
}

/// Returns the working copy to Subversion. It can be repeated, also after an interruption.
fn undo(
    session: &Session,
    paths: &WorkingCopyPaths,
    result: &mut FilesResult,
) -> Result<(), Error> {
    if paths.subversion().exists() {
        let lock = if WorkingCopy::exists_at(paths)? {
            revert_to_takeover(session, result)?
        } else {
            WorkingCopyLock::acquire(paths)?
        };
        paths.restore_subversion(&lock)?;
        result.changed.mark();
    } else if !paths.tree.join(SVN).exists() {
        return Err(Error::refused(
            format!(
                "nothing to undo: {} was never taken over, or the takeover is finished",
                paths.tree.display()
            ),
            [],
        ));
    }
    session.output.info(
        "Returned the working copy to Subversion. Its next update comes from the original server.",
    );
    Ok(())
}

/// Reverts the files to the revision that Subversion knows. Otherwise Subversion would treat later revisions as local
/// changes, and its next update would write conflict markers into the live configuration.
fn revert_to_takeover(
    session: &Session,
    result: &mut FilesResult,
) -> Result<WorkingCopyLock, Error> {
    let (lock, mut working_copy) = session.lock_working_copy()?;
    let commits = working_copy.paths.takeover_commits()?;
    if working_copy.is_at(&commits)? {
        return Ok(lock);
    }
    working_copy.ensure_no_conflicts()?;
    if let UpdateOutcome::Conflicted(conflicts) =
        working_copy.updater(&lock).update(&commits, MergeStrategy::Abort, Validators::default())?
    {
        changes::print_conflicts(session.output, &conflicts, result);
        return Err(Error::refused(
            "cannot undo the takeover: local changes depend on later revisions",
            ["save a copy of the files marked C, run `eccfg revert FILE` on each, and try again"],
        ));
    }
    session.output.info(
        "Reverted the files to the revision of the takeover. The mail server was not reloaded.",
    );
    Ok(lock)
}
