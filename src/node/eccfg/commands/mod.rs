//! One file per command.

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
mod secret;
mod setup;
mod subcluster;
mod watch;

use std::path::Path;

use ecconfigd_agent::report_end_of_conflict;

use ecconfigd_base::package_switch::SwitchStep;

use self::change::copy_directory::ExtraFiles;
use self::change::{
    add, commit, copy_directory, delete, freeze, mv_cp, put, resolve, restore, revert, undo,
};
use self::changes::ChangeFilter;
use self::inspect::{access, blame, cat, check, diff, eval, grep, info, log, ls, status};
use self::promote::cherry_pick;
use self::setup::{bootstrap, checkout, join, login, password, register, takeover, trust};
use crate::Error;
use crate::cli::args::{
    AccessCommand, ChangesCommand, ChangesOptions, EccfgCommand, NodesCommand, SubclusterCommand,
};
use crate::cli::caller_files::CallerFiles;
use crate::cli::paths::warn_about_current_directory;
use crate::cli::requirement::Requirement;
use crate::cli::selection::SubclusterPair;
use crate::cli::time::resolve_time;
use crate::commit::submission::CommitSubmission;
use crate::connection::own_subcluster;
use crate::credentials::{run_account_command, run_token_command};
use crate::login::privileges::drop_privileges;
use crate::outcome::Completion;
use crate::output::printer::Printer;
use crate::session::Session;

/// Runs a command. Root first switches to the service user, who could otherwise plant links in the working copy to make
/// root read or write any file.
pub fn run(
    session: &mut Session,
    command: EccfgCommand,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    let at = command.submit_options().and_then(|options| options.at.as_deref());
    let scheduled_at = at.map(resolve_time).transpose()?;
    let files = CallerFiles::read(&command)?;
    if matches!(command, EccfgCommand::Log(_) | EccfgCommand::Diff(_) | EccfgCommand::Blame(_)) {
        printer.prepare_pager();
    }

    if try_in_clone(session, &command, &files, printer)? {
        return Ok(Completion::Done);
    }
    ensure_outside_clone(session, &command)?;
    // Everything below may change the owners of the node's files.
    if let EccfgCommand::Doctor { bundle } = &command {
        printer.record(|result| doctor::run(session, bundle.as_deref(), result))?;
        return Ok(Completion::Done);
    }
    if matches!(&command, EccfgCommand::Helper { action, .. } if action == helper::SERVE) {
        return helper::serve(session).map(|()| Completion::Done);
    }

    let tree = session.options.working_copy.clone().unwrap_or(session.layout.working_copy());
    let tree = std::path::absolute(&tree).map_err(Error::file(&tree))?;
    ecconfigd_base::files::check_available(&tree).map_err(|error| Error::refused(error, []))?;
    if let EccfgCommand::Adopt { services } = &command {
        let adoption = setup::adopt::prepare(session, services)?;
        drop_privileges(session, &command)?;
        printer.record(|result| setup::adopt::run(session, adoption, result))?;
        return Ok(Completion::Done);
    }
    let switch = match &command {
        EccfgCommand::Takeover(options) => takeover::prepare_switch(session, options)?,
        _ => None,
    };
    let units = setup::units::prepare(session, &command)?;

    drop_privileges(session, &command)?;
    warn_about_current_directory(session);

    if matches!(command.requirement(), Requirement::WorkingCopy | Requirement::History)
        || matches!(command, EccfgCommand::Diff(_))
    {
        checkout::finish_update(session)?;
    }
    match command.requirement() {
        Requirement::History => {
            session.temporary_checkout = checkout::create_temporary_if_needed(session)?
        }
        Requirement::WorkingCopy => ensure_own_subcluster(session)?,
        Requirement::Node(_) | Requirement::User | Requirement::Server => {}
    }
    dispatch(session, command, files, switch, CommitSubmission::new(scheduled_at), printer)
        .inspect(|_| setup::units::enable(session, units))
}

/// Runs a command in the caller's git clone, if it supports that and there is one. Returns whether it has run.
fn try_in_clone(
    session: &Session,
    command: &EccfgCommand,
    files: &CallerFiles,
    printer: &mut Printer,
) -> Result<bool, Error> {
    let supports_clone = match command {
        EccfgCommand::Check(_) | EccfgCommand::Eval(_) | EccfgCommand::Files(_) => true,
        EccfgCommand::Diff(options) => options.effective,
        _ => false,
    };
    if !supports_clone {
        return Ok(false);
    }
    let Some(clone) = check::clone_of_caller(session)? else { return Ok(false) };
    let output = session.output;
    match command {
        EccfgCommand::Check(options) => {
            check::run_in_clone(session, options, files, &clone, printer)?
        }
        EccfgCommand::Eval(options) => {
            printer.report(output, eval::values(session, options, Some(&clone))?)?
        }
        EccfgCommand::Files(options) => {
            printer.report(output, eval::files(session, options, Some(&clone))?)?
        }
        EccfgCommand::Diff(options) => {
            if inspect::node_diff::try_in_clone(session, options, &clone, printer)? {
                return Ok(true);
            }
            if SubclusterPair::parse(options).is_some() {
                return Ok(false);
            }
            printer
                .report(output, inspect::effective_diff::run_in_clone(session, options, &clone)?)?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// A user in a git clone means its files, and not those of the node, which have the same relative paths.
fn ensure_outside_clone(session: &Session, command: &EccfgCommand) -> Result<(), Error> {
    let uses_edits = command.requirement() == Requirement::WorkingCopy
        && !matches!(command, EccfgCommand::Pull(_) | EccfgCommand::Put(_));
    // A working copy's own `global` is a git checkout too.
    let is_own = |root: &Path| session.paths().is_ok_and(|paths| root.starts_with(paths.tree));
    match uses_edits.then(|| check::clone_of_caller(session)).transpose()?.flatten() {
        Some(clone) if clone.subcluster().is_some() && !is_own(&clone.root) => Err(Error::usage(
            format!("{} is a git clone, not a working copy of eccfg", clone.root.display()),
            [
                "to deploy its files, use `git commit` and `git push`",
                "to use another working copy, change into it or add `--wc DIR`",
            ],
        )),
        _ => Ok(()),
    }
}

/// Runs a command, and hands its result to the printer.
fn dispatch(
    session: &mut Session,
    command: EccfgCommand,
    files: CallerFiles,
    switch: Option<SwitchStep>,
    mut submission: CommitSubmission,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    let output = session.output;
    match command {
        EccfgCommand::Login(options) => {
            printer.record(|result| login::log_in(session, &options, files, result))?
        }
        EccfgCommand::Logout(options) => printer.set_result(login::log_out(session, &options)?),
        EccfgCommand::Checkout(options) => printer.set_result(checkout::run(session, &options)?),
        EccfgCommand::Delete { files } => {
            printer.record(|result| delete::run(session, &files, result))?
        }
        EccfgCommand::Revert { files } => {
            printer.record(|result| revert::run(session, &files, result))?;
            report_end_of_conflict(session.agent())?;
        }
        EccfgCommand::Resolve(options) => {
            printer.record(|result| resolve::run(session, &options, result))?;
            report_end_of_conflict(session.agent())?;
        }
        EccfgCommand::Status { ignored, files, .. } => {
            printer.report(output, status::run(session, ignored, &files)?)?
        }
        EccfgCommand::Access(AccessCommand::Explain(options)) => {
            printer.report(output, access::explain(session, &options)?)?
        }
        EccfgCommand::Audit(options) => audit::run(session, &options, printer)?,
        EccfgCommand::Account(command) => run_account_command(session, command, printer)?,
        EccfgCommand::Info => printer.report(output, info::run(session)?)?,
        EccfgCommand::Diff(options) => diff::run(session, options, printer)?,
        EccfgCommand::CherryPick(options) => {
            let outcome = cherry_pick::run(session, &options, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Check(options) => check::run(session, &options, &files, printer)?,
        EccfgCommand::Eval(options) => {
            printer.report(output, eval::values(session, &options, None)?)?
        }
        EccfgCommand::Files(options) => {
            printer.report(output, eval::files(session, &options, None)?)?
        }
        EccfgCommand::Log(options) => log::run(session, options, printer)?,
        EccfgCommand::Blame(options) => {
            let report = blame::run(session, &options)?;
            printer.start_paging()?;
            printer.report(output, report)?;
        }
        EccfgCommand::Grep(options) => printer.report(output, grep::run(session, &options)?)?,
        EccfgCommand::Ls(options) => printer.report(output, ls::run(session, &options)?)?,
        EccfgCommand::Restore(options) => {
            printer.record(|result| restore::run(session, &options, result))?;
            report_end_of_conflict(session.agent())?;
        }
        EccfgCommand::Add(options) => {
            printer.record(|result| add::run(session, &options, result))?
        }
        EccfgCommand::Mv { source, destination } => {
            printer.record(|result| mv_cp::mv(session, &source, &destination, result))?
        }
        EccfgCommand::Cp { source, destination } => {
            printer.record(|result| mv_cp::cp(session, &source, &destination, result))?
        }
        EccfgCommand::Takeover(options) => {
            printer.record(|result| takeover::run(session, &options, files, switch, result))?
        }
        EccfgCommand::Cat { revision, file } => cat::run(session, revision.as_deref(), &file)?,
        EccfgCommand::Bootstrap(options) => {
            printer.record(|result| bootstrap::run(session, &options, files, result))?
        }
        EccfgCommand::Register(options) => printer.set_result(register::run(session, &options)?),
        EccfgCommand::Join(options) => {
            printer.record(|result| join::run(session, &options, files, result))?
        }
        EccfgCommand::Pull(options) => {
            printer.record(|result| pull::run(session, &options, result))?
        }
        EccfgCommand::Commit(options) => {
            let outcome = commit::run(session, &options, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Changes(options) => {
            return list_or_cancel(session, options, ChangeFilter::All, submission, printer);
        }
        EccfgCommand::Proposals(options) => {
            return list_or_cancel(session, options, ChangeFilter::Proposals, submission, printer);
        }
        EccfgCommand::Scheduled(options) => {
            return list_or_cancel(session, options, ChangeFilter::Scheduled, submission, printer);
        }
        EccfgCommand::Approve(options) => {
            let outcome = proposals::approve(session, &options, &mut submission.result);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Reject { name, reason } => {
            printer.set_result(proposals::reject(session, &name, reason.as_deref())?)
        }
        EccfgCommand::Rollback(options) => {
            let outcome = undo::roll_back(session, &options, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Freeze(options) => {
            let reason = options.reason.as_ref().or(options.submit.message.as_ref());
            let subject = reason.and_then(|reason| reason.lines().next()).unwrap_or_default();
            let outcome = freeze::run(session, Some(subject), &options.submit, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Unfreeze(options) => {
            let outcome = freeze::run(session, None, &options, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Undo(options) => {
            let outcome = undo::undo(session, &options, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Clone(options) => {
            let outcome =
                copy_directory::run(session, &options, ExtraFiles::Delete, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Overlay(options) => {
            let outcome = copy_directory::run(session, &options, ExtraFiles::Keep, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Put(options) => {
            let outcome = put::run(session, &options, &files.source, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        EccfgCommand::Secret(command) => {
            return secret::run(session, &command, files, submission, printer);
        }
        EccfgCommand::Token(command) => run_token_command(session, command, printer)?,
        EccfgCommand::Trust(options) => {
            printer.record(|result| trust::run(session, &options, files, result))?
        }
        EccfgCommand::Relocate(options) => {
            printer.record(|result| setup::relocate::run(session, &options, files, result))?
        }
        EccfgCommand::StorePassword => printer.set_result(password::store(session)?),
        EccfgCommand::Passwd => printer.set_result(password::change(session)?),
        EccfgCommand::Nodes { command, options } => match command {
            None => printer.report(output, nodes::run(session, &options)?)?,
            Some(NodesCommand::Remove { node, yes }) => {
                printer.record(|result| nodes::remove(session, &node, yes, result))?
            }
            Some(NodesCommand::Revoke { node }) => {
                printer.set_result(nodes::revoke(session, &node)?)
            }
            Some(NodesCommand::Hold { node, reason, expires }) => {
                printer.set_result(nodes::hold(session, &node, reason, expires)?)
            }
            Some(NodesCommand::Unhold { node }) => {
                printer.set_result(nodes::unhold(session, &node)?)
            }
            Some(NodesCommand::Keys) => printer.report(output, nodes::list_keys(session)?)?,
            Some(NodesCommand::Wait(options)) => {
                rollout::wait_for_nodes(session, &options, printer)?
            }
        },
        EccfgCommand::Drift { wanted } => nodes::drift(session, wanted.as_deref(), printer)?,
        EccfgCommand::Rollout(options) => rollout::run(session, &options, printer)?,
        EccfgCommand::Helper { action, services } => helper::run(session, &action, services)?,
        EccfgCommand::Doctor { .. } | EccfgCommand::Adopt { .. } => {
            unreachable!("it has begun before the switch of users")
        }
        EccfgCommand::Watch => watch::run(session)?,
        EccfgCommand::Subcluster(command) => {
            return subcluster::run(session, &command, submission, printer);
        }
        EccfgCommand::Override(pin) => {
            return subcluster::run(
                session,
                &SubclusterCommand::Override(pin),
                submission,
                printer,
            );
        }
        EccfgCommand::Resume(pin) => {
            return subcluster::run(session, &SubclusterCommand::Resume(pin), submission, printer);
        }
    }
    Ok(Completion::Done)
}

fn list_or_cancel(
    session: &mut Session,
    options: ChangesOptions,
    filter: ChangeFilter,
    mut submission: CommitSubmission,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    match options.command.unwrap_or(ChangesCommand::List(options.selection)) {
        ChangesCommand::List(selection) => {
            changes::run(session, &selection, filter, printer).map(|()| Completion::Done)
        }
        ChangesCommand::Cancel(mut options) => {
            options.submit.yes |= !session.output.can_prompt();
            let outcome = undo::undo(session, &options, &mut submission);
            submission.finish(session, outcome, printer)
        }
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
