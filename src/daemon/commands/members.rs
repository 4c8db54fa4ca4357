//! `ecconfigd members`

use std::process::ExitCode;

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_api::{Impairment, MemberList, MemberStatus};
use ecconfigd_base::print::{self, OutputFormat};
use ecconfigd_base::state_format;
use ecconfigd_eccfg::Printer;
use ecconfigd_momentum::is_node_name;
use ecconfigd_tls::KeyId;

use super::audit;
use super::local_server::client;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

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
