//! On a server, root needs no account: `eccfg account` and `eccfg token` run the same command of `ecconfigd`. That
//! program can open the replicated log, which eccfg does not link.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::{env, fs, process};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use nix::unistd::geteuid;

use crate::Error;
use crate::login::api_token::given_token;
use crate::login::password::is_account_given;
use crate::output::printer::Printer;
use crate::session::Session;

/// Replaces this process with `ecconfigd` if the command manages credentials, the caller owns a server's files, and has
/// named no other identity or server. Otherwise, it does nothing.
pub fn run_on_host_if_root(
    session: &Session,
    matches: &ArgMatches,
    printer: &mut Printer,
) -> Result<(), Error> {
    let Some((name, group)) = matches.subcommand() else { return Ok(()) };
    let host_name = match name {
        "account" => "users",
        "token" => "token",
        _ => return Ok(()),
    };
    let options = &session.options;
    let has_identity =
        session.user.is_some() || is_account_given(options) || given_token(None).is_some();
    let owner = fs::metadata(session.layout.state_format()).map(|metadata| metadata.uid());
    let owns_server = owner.is_ok_and(|owner| geteuid().is_root() || geteuid().as_raw() == owner);
    if has_identity || options.working_copy.is_some() || !owns_server {
        return Ok(());
    }

    let Some(program) = server_program() else { return Ok(()) };
    let Some((action, given)) = group.subcommand() else { return Ok(()) };
    let definition = crate::command();
    let definition =
        definition.find_subcommand(name).and_then(|group| group.find_subcommand(action));
    let mut command = process::Command::new(&program);
    if let Some(root) = &options.root {
        command.arg("--root").arg(root);
    }
    command.args([host_name, action]);
    if let Some(definition) = definition {
        command.args(arguments(definition, given));
    }
    printer.cancel().map_err(Error::file("standard output".as_ref()))?;
    // `exec` returns only if it fails.
    Err(Error::file(&program)(command.exec()))
}

/// The `ecconfigd` of the same installation. `PATH` is not searched, because the caller may be root.
fn server_program() -> Option<PathBuf> {
    let own = env::current_exe().ok()?;
    let directory = own.parent()?;
    [directory.join("ecconfigd"), directory.join("../sbin/ecconfigd")]
        .into_iter()
        .find(|path| path.is_file())
}

/// The subcommand's own arguments, without the abbreviations and the common options that only eccfg accepts.
fn arguments(definition: &Command, given: &ArgMatches) -> Vec<OsString> {
    let mut options = Vec::new();
    let mut positionals = Vec::new();
    for argument in definition.get_arguments() {
        let id = argument.get_id().as_str();
        if given.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        let values = given.get_raw(id).into_iter().flatten();
        match argument.get_long() {
            None => positionals.extend(values.map(OsString::from)),
            Some(long) if argument.get_action().takes_values() => {
                options.extend(
                    values.map(|value| OsString::from_iter([format!("--{long}=").as_ref(), value])),
                );
            }
            Some(long) => options.push(format!("--{long}").into()),
        }
    }
    if positionals.iter().any(|word| word.as_encoded_bytes().starts_with(b"-")) {
        options.push("--".into());
    }
    [options, positionals].concat()
}
