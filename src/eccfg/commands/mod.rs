//! One file per command. `eccfg watch` is in `agent`.

pub mod audit;
mod change;
mod changes;
mod doctor;
mod helper;
mod inspect;
pub mod nodes;
pub mod promote;
pub mod proposals;
mod pull;
pub mod rollout;
mod scheduled;
mod secret;
mod setup;
mod subcluster;
mod watch;

use ecconfigd_agent::report_end_of_conflict;

use self::change::copy_directory::ExtraFiles;
use self::change::{
    add, commit, copy_directory, delete, mv_cp, put, resolve, restore, revert, rollback,
};
use self::changes::ChangeFilter;
use self::inspect::{access, blame, cat, check, diff, eval, grep, info, log, ls, status};
use self::promote::cherry_pick;
use self::setup::{bootstrap, checkout, join, login, password, register, takeover, trust};
use crate::Error;
use crate::cli::args::{AccessCommand, EccfgCommand, NodesCommand, SubclusterCommand};
use crate::cli::caller_files::CallerFiles;
use crate::cli::paths::warn_about_current_directory;
use crate::cli::requirement::Requirement;
use crate::cli::selection::SubclusterPair;
use crate::cli::time::resolve_time;
use crate::commit::signer::Signer;
use crate::connection::own_subcluster;
use crate::credentials::{run_account_command, run_token_command};
use crate::login::privileges::drop_privileges;
use crate::session::Session;

/// Runs a command. Root first switches to the service user, who could otherwise plant links in the working copy to make
/// root read or write any file.
pub fn run(session: &Session, command: EccfgCommand) -> Result<(), Error> {
    let at = command.submit_options().and_then(|options| options.at.as_deref());
    session.scheduled_at.set(at.map(resolve_time).transpose()?);
    let files = CallerFiles::read(&command)?;
    if matches!(command, EccfgCommand::Log(_) | EccfgCommand::Diff(_) | EccfgCommand::Blame(_)) {
        session.prepare_pager();
    }
    if let EccfgCommand::Check(options) = &command
        && let Some(clone) = check::clone_of_caller(session)
    {
        return check::run_in_clone(session, options, &files, &clone);
    }
    if let EccfgCommand::Eval(options) = &command
        && let Some(clone) = check::clone_of_caller(session)
    {
        return eval::values(session, options, Some(&clone));
    }
    if let EccfgCommand::Diff(options) = &command
        && options.effective
        && let Some(clone) = check::clone_of_caller(session)
    {
        if inspect::node_diff::try_in_clone(session, options, &clone)? {
            return Ok(());
        }
        if SubclusterPair::parse(options).is_none() {
            return inspect::effective_diff::run_in_clone(session, options, &clone);
        }
    }
    if let EccfgCommand::Files(options) = &command
        && let Some(clone) = check::clone_of_caller(session)
    {
        return eval::files(session, options, Some(&clone));
    }
    // Everything below may change the owners of the node's files.
    if let EccfgCommand::Doctor { bundle } = &command {
        return doctor::run(session, bundle.as_deref());
    }
    let tree = session.options.working_copy.clone().unwrap_or(session.layout.working_copy());
    let tree = std::path::absolute(&tree).map_err(Error::file(&tree))?;
    ecconfigd_base::files::check_available(&tree).map_err(|error| Error::refused(error, []))?;
    if command.submit_options().is_some() {
        session.signer.replace(Signer::start(session.options.signing_key.as_deref())?);
    }
    let switch = match &command {
        EccfgCommand::Takeover(options) => takeover::prepare_switch(session, options)?,
        _ => None,
    };
    drop_privileges(session)?;
    warn_about_current_directory(session);
    if matches!(command.requirement(), Requirement::WorkingCopy | Requirement::History)
        || matches!(command, EccfgCommand::Diff(_))
    {
        checkout::finish_update(session)?;
    }
    match command.requirement() {
        Requirement::History => checkout::create_temporary_if_needed(session)?,
        Requirement::WorkingCopy => ensure_own_subcluster(session)?,
        Requirement::Node(_) | Requirement::User | Requirement::Server => {}
    }
    match command {
        EccfgCommand::Login(options) => login::log_in(session, &options, files),
        EccfgCommand::Logout(options) => login::log_out(session, &options),
        EccfgCommand::Checkout(options) => checkout::run(session, &options),
        EccfgCommand::Delete { files } => delete::run(session, &files),
        EccfgCommand::Revert { files } => {
            revert::run(session, &files)?;
            Ok(report_end_of_conflict(session.agent())?)
        }
        EccfgCommand::Resolve(options) => {
            resolve::run(session, &options)?;
            Ok(report_end_of_conflict(session.agent())?)
        }
        EccfgCommand::Status { format, ignored, files, .. } => {
            status::run(session, format, ignored, &files)
        }
        EccfgCommand::Access(AccessCommand::Explain(options)) => access::explain(session, &options),
        EccfgCommand::Audit(options) => audit::run(session, &options),
        EccfgCommand::Account(command) => run_account_command(session, command),
        EccfgCommand::Info => info::run(session),
        EccfgCommand::Diff(options) => diff::run(session, options),
        EccfgCommand::CherryPick(options) => cherry_pick::run(session, &options),
        EccfgCommand::Check(options) => check::run(session, &options, &files),
        EccfgCommand::Eval(options) => eval::values(session, &options, None),
        EccfgCommand::Files(options) => eval::files(session, &options, None),
        EccfgCommand::Log(options) => log::run(session, options),
        EccfgCommand::Blame(options) => blame::run(session, &options),
        EccfgCommand::Grep(options) => grep::run(session, &options),
        EccfgCommand::Ls(options) => ls::run(session, &options),
        EccfgCommand::Restore(options) => {
            restore::run(session, &options)?;
            Ok(report_end_of_conflict(session.agent())?)
        }
        EccfgCommand::Add(options) => add::run(session, &options),
        EccfgCommand::Mv { source, destination } => mv_cp::mv(session, &source, &destination),
        EccfgCommand::Cp { source, destination } => mv_cp::cp(session, &source, &destination),
        EccfgCommand::Takeover(options) => takeover::run(session, &options, files, switch),
        EccfgCommand::Cat { revision, file } => cat::run(session, revision.as_deref(), &file),
        EccfgCommand::Bootstrap(options) => bootstrap::run(session, &options, files),
        EccfgCommand::Register(options) => register::run(session, &options),
        EccfgCommand::Join(options) => join::run(session, &options, files),
        EccfgCommand::Pull(options) => pull::run(session, &options),
        EccfgCommand::Commit(options) => commit::run(session, &options),
        EccfgCommand::Changes(options) => changes::run(session, options, ChangeFilter::All),
        EccfgCommand::Proposals(options) => changes::run(session, options, ChangeFilter::Proposals),
        EccfgCommand::Scheduled(options) => changes::run(session, options, ChangeFilter::Scheduled),
        EccfgCommand::Approve(options) => proposals::approve(session, &options),
        EccfgCommand::Reject { name, reason } => {
            proposals::reject(session, &name, reason.as_deref())
        }
        EccfgCommand::Rollback(options) => rollback::roll_back(session, &options),
        EccfgCommand::RevertRevision(options) => rollback::revert(session, &options),
        EccfgCommand::Clone(options) => copy_directory::run(session, &options, ExtraFiles::Delete),
        EccfgCommand::Overlay(options) => copy_directory::run(session, &options, ExtraFiles::Keep),
        EccfgCommand::Put(options) => put::run(session, &options, &files.source),
        EccfgCommand::Secret(command) => secret::run(session, &command, files),
        EccfgCommand::Token(command) => run_token_command(session, command),
        EccfgCommand::Trust(options) => trust::run(session, &options, files),
        EccfgCommand::Relocate(options) => setup::relocate::run(session, &options, files),
        EccfgCommand::StorePassword => password::store(session),
        EccfgCommand::Passwd => password::change(session),
        EccfgCommand::Nodes { command, options } => match command {
            None => nodes::run(session, &options),
            Some(NodesCommand::Remove { node, yes }) => nodes::remove(session, &node, yes),
            Some(NodesCommand::Revoke { node }) => nodes::revoke(session, &node),
            Some(NodesCommand::Hold { node, reason, expires }) => {
                nodes::hold(session, &node, reason, expires)
            }
            Some(NodesCommand::Unhold { node }) => nodes::unhold(session, &node),
            Some(NodesCommand::Keys) => nodes::list_keys(session),
            Some(NodesCommand::Wait(options)) => nodes::wait(session, &options),
        },
        EccfgCommand::Drift { wanted } => nodes::drift(session, wanted.as_deref()),
        EccfgCommand::Rollout(options) => rollout::run(session, &options),
        EccfgCommand::Helper { action } => helper::run(session, &action),
        EccfgCommand::Doctor { .. } => unreachable!("it has run before the switch of users"),
        EccfgCommand::Watch => watch::run(session),
        EccfgCommand::Subcluster(command) => subcluster::run(session, &command),
        EccfgCommand::Override(pin) => subcluster::run(session, &SubclusterCommand::Override(pin)),
        EccfgCommand::Resume(pin) => subcluster::run(session, &SubclusterCommand::Resume(pin)),
    }
}

/// Rejects a `--subcluster` that the command would ignore, because it acts on the working copy.
fn ensure_own_subcluster(session: &Session) -> Result<(), Error> {
    let Some(wanted) = &session.options.subcluster else { return Ok(()) };
    match own_subcluster(session).filter(|own| own != wanted) {
        None => Ok(()),
        Some(own) => Err(Error::usage(
            format!("this command acts on the working copy, which belongs to {own}, not {wanted}"),
            [&format!("to get a working copy of {wanted}, run `eccfg checkout {wanted}`")],
        )),
    }
}
