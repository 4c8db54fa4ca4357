//! `ecconfigd members` and `ecconfigd recover`.

use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;

use ecconfigd_api::{Impairment, MemberList, MemberStatus};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print::{self, OutputFormat};
use ecconfigd_replication::{self as replication};
use serde_json::json;

use super::audit;
use super::local_server::address;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;
use crate::daemon::start::{lock, system_limits};

/// Lists the members. The exit code tells whether all of them answer and work.
///
/// # Errors
/// If the server does not answer.
pub(crate) fn members(args: &Args, format: OutputFormat) -> Result<ExitCode, Failure> {
    let layout = args.layout();
    if !layout.introduction().exists() {
        match format {
            OutputFormat::Text => print::line("This server stands alone."),
            OutputFormat::Json => print_json(&MemberList::default()),
        }
        return Ok(ExitCode::SUCCESS);
    }
    let address = address(args);
    let no_answer = |error| no_answer(address, &error);
    let members = replication::ask_members(&layout, address).map_err(no_answer)?;
    let own = members.iter().filter_map(MemberStatus::impairment);
    let is_out = |why: &Impairment| matches!(why, Impairment::Removed | Impairment::UnknownKey);
    if let (Some(why), OutputFormat::Text) = (own.into_iter().find(is_out), format) {
        // The others tell this server nothing any more.
        print::line(why);
        print::line("Ask another server who the members are.");
        return Ok(ExitCode::FAILURE);
    }
    let admitted = replication::ask_admitted(&layout, address).map_err(no_answer)?;
    let all_are_well = members.iter().all(|member| member.trouble().is_none());
    match format {
        OutputFormat::Json => print_json(&MemberList { members, admitted }),
        OutputFormat::Text => print::line(MemberList { members, admitted }),
    }
    Ok(match all_are_well {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

fn print_json(list: &MemberList) {
    print::line(format_args!("{:#}", json!(list)));
}

/// Puts a server out of the cluster.
///
/// # Errors
/// If the server does not answer or refuses.
pub(crate) fn put_out(args: &Args, name: &str) -> Result<(), Failure> {
    let address = address(args);
    let put_out = replication::put_out(&args.layout(), address, name);
    put_out.map_err(|error| no_answer(address, &error))?.map_err(Failure::unavailable)?;
    audit::note(&args.layout(), format!("put the server {name} out of the cluster"));
    print::line(format_args!(
        "{name} is put out of the cluster: no member knows its key any more."
    ));
    print::line("Take it out of global/msgc_server.conf, too, if it is still listed there.");
    Ok(())
}

/// Has the server look for members at these addresses.
///
/// # Errors
/// If the server does not answer, or does not find a member there.
pub(crate) fn look_for(args: &Args, members: &[(String, String)]) -> Result<(), Failure> {
    let server = address(args);
    for (name, address) in members {
        let looked = replication::try_address(&args.layout(), server, name, address);
        looked.map_err(|error| no_answer(server, &error))?.map_err(Failure::unavailable)?;
        let layout = args.layout();
        audit::note(&layout, format!("had the server look for {name} at {address}"));
        print::line(format_args!("{name} answers at {address}."));
    }
    print::line(
        "When a member leads, commit global/msgc_server.conf with the addresses that are right.",
    );
    Ok(())
}

pub(crate) fn no_answer(address: SocketAddr, error: &io::Error) -> Failure {
    Failure::unavailable(format!("no answer from ecconfigd on {address}: {error}"))
}

/// Makes this server stand alone.
///
/// # Errors
/// If the server is running, or its files cannot be changed.
pub(crate) fn recover(layout: &Layout) -> Result<(), Failure> {
    system_limits::set_umask();
    let _lock = lock::take(layout)?;
    let recovered = replication::recover(layout).map_err(|error| {
        Failure::system(format!("nothing was changed in {}: {error}", layout.cluster().display()))
    })?;
    let Some(recovered) = recovered else {
        print::line("This server is no member of a cluster: nothing to do.");
        return Ok(());
    };
    audit::note(layout, "had this server go on alone (recover --force-new-cluster)");
    print::line("This server stands alone from now on, with the repositories that it has.");
    if let Some(kept) = &recovered.kept {
        print::line(format_args!("The cluster's log is kept in {}.", kept.display()));
    }
    match recovered.not_applied {
        Some(0) => print::line(
            "Everything that this server's log had is in its repositories. Changes that only other servers had are lost.",
        ),
        None => print::line(
            "Changes that only other servers had are lost; the log is damaged or gone, so it is not known whether its last entries are in the repositories: look whether they have what was committed last.",
        ),
        Some(count) => print::line(format_args!(
            "Changes that only other servers had are lost; so are those of the last {count} entries of the log, which could not be applied to the repositories here: look whether they have what was committed last."
        )),
    }
    print::line("Start it (systemctl start ecconfigd), and let others in again: eccfg join HOST.");
    Ok(())
}
