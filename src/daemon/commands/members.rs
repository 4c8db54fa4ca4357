//! `ecconfigd members` and `ecconfigd recover`.

use std::process::ExitCode;

use ecconfigd_api::output::{ChangeFlag, RecoverResult};
use ecconfigd_api::{Impairment, MemberList, MemberStatus};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::{self, OutputFormat};
use ecconfigd_base::state_format;
use ecconfigd_eccfg::Printer;
use ecconfigd_momentum::is_node_name;
use ecconfigd_replication::{self as replication, RecoveryError};
use ecconfigd_tls::KeyId;

use super::audit;
use super::local_server::client;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;
use crate::daemon::start::{lock, system_limits};

/// Lists the members. The exit code is 1 unless all of them are reachable and healthy.
pub(crate) fn members(
    args: &Args,
    format: OutputFormat,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    let layout = args.layout();
    let cluster_format = state_format::current(&layout).map_err(Failure::system)?;
    let is_standalone = !layout.introduction().exists();
    if is_standalone {
        match format {
            OutputFormat::Text => print::line("This server is standalone."),
            OutputFormat::Json => {
                printer.print_json(&MemberList { format: cluster_format, ..MemberList::default() })
            }
        }
        return Ok(ExitCode::SUCCESS);
    }
    let members = client(args).members()?;
    // A server that has been shut out hears from nobody else. If others respond, the impairment is one of theirs.
    let is_alone = members.iter().filter(|member| member.own.is_some()).count() == 1;
    let mut impairments = members.iter().filter(|_| is_alone).filter_map(MemberStatus::impairment);
    let is_removed =
        |reason: &Impairment| matches!(reason, Impairment::Removed | Impairment::UnknownKey);
    if format == OutputFormat::Text
        && let Some(reason) = impairments.find(is_removed)
    {
        // The other members no longer talk to this server, so its list is stale.
        print::line(reason);
        print::line("For the current member list, run `ecconfigd members` on another server.");
        return Ok(ExitCode::FAILURE);
    }
    let admitted = client(args).admitted()?;
    let all_healthy = members.iter().all(|member| member.problem().is_none());
    let list = MemberList { members, admitted, format: cluster_format };
    match format {
        OutputFormat::Json => printer.print_json(&list),
        OutputFormat::Text => print::line(list),
    }
    Ok(if all_healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Admits a server, so that it can join while approvals are required.
pub(crate) fn admit(args: &Args, name: &str, key: &str) -> Result<ChangeFlag, Failure> {
    if !is_node_name(name) {
        return Err(Failure::usage(format!("invalid host name {name:?}")));
    }
    let key: KeyId = key.parse().map_err(|()| {
        Failure::usage("invalid key: expected sha256// followed by 32 bytes in base64")
    })?;
    client(args).admit(name, key)?;
    print::line(format_args!("Admitted {name}. To finish, run `eccfg join HOST` on it."));
    Ok(ChangeFlag::new(true))
}

pub(crate) fn remove(args: &Args, name: &str) -> Result<ChangeFlag, Failure> {
    client(args).remove(name)?;
    print::line(format_args!("Removed {name} from the cluster and revoked its key."));
    print::line("If global/msgc_server.conf still lists it, remove it there too.");
    Ok(ChangeFlag::new(true))
}

/// Gives the server additional addresses at which to reach members.
pub(crate) fn add_addresses(
    args: &Args,
    members: &[(String, String)],
    changed: &mut ChangeFlag,
) -> Result<(), Failure> {
    for (name, address) in members {
        client(args).try_address(name, address)?;
        let layout = args.layout();
        changed.mark();
        audit::note(&layout, format!("added the temporary address {address} for member {name}"));
        print::line(format_args!("Reached {name} at {address}."));
    }
    print::line(
        "Once the cluster has a leader, commit the new addresses in global/msgc_server.conf.",
    );
    Ok(())
}

/// Turns this member into a standalone server.
pub(crate) fn recover(layout: &Layout) -> Result<RecoverResult, Failure> {
    system_limits::set_umask();
    let _lock = lock::acquire(layout)?;
    replication::check_log_is_readable(layout).map_err(Failure::config)?;
    let recovered =
        replication::recover(layout).map_err(|error| recovery_failure(layout, &error))?;
    let Some(recovered) = recovered else {
        print::line("This server is not a cluster member. Nothing to do.");
        return Ok(RecoverResult { changed: false, not_applied: None });
    };
    audit::note(layout, "made this server standalone (recover --force-new-cluster)");
    print_recovery(&recovered);
    Ok(RecoverResult { changed: true, not_applied: Some(recovered.not_applied) })
}

/// Reports what the recovery has kept and lost, and what to do next.
fn print_recovery(recovered: &replication::Recovered) {
    print::line("This server is now standalone, with its current repositories.");
    if let Some(old_log) = &recovered.old_log {
        print::line(format_args!("The replication log was saved in {}.", old_log.display()));
    }
    for name in &recovered.missing {
        print::warning(format_args!(
            "subcluster {name} is lost, because its repository is missing; restore it from a backup or a clone"
        ));
    }
    match recovered.not_applied {
        Some(0) if !recovered.missing.is_empty() => print::line(
            "All other entries in this server's log are applied. Changes that only other servers had are lost.",
        ),
        Some(0) => print::line(
            "All entries in this server's log are applied. Changes that only other servers had are lost.",
        ),
        None => print::line(
            "Changes that only other servers had are lost.\n\
             The log is corrupt or missing, so its last entries may be lost too. Check that the repositories \
             contain the latest commits.",
        ),
        Some(count) => print::line(format_args!(
            "Changes that only other servers had are lost.\n\
             The last {count} log entries are lost too, because this server never received their data. Check that \
             the repositories contain the latest commits."
        )),
    }
    print::line(
        "Next, run `systemctl start ecconfigd`. To add other servers again, run `eccfg join HOST` on each.",
    );
}

fn recovery_failure(layout: &Layout, error: &RecoveryError) -> Failure {
    let outcome = match error {
        RecoveryError::Entry { is_undone: true, .. } => "nothing was changed",
        _ => "nothing was lost, and this server is still a member",
    };
    Failure::system(
        Message::new(format!("cannot recover {}", layout.cluster().display()))
            .because(error)
            .note(outcome)
            .hint("fix the cause, then run `ecconfigd recover --force-new-cluster` again")
            .hint(format!(
                "to give up a damaged repository or pack, first move it out of {}",
                layout.repositories().display()
            )),
    )
}
