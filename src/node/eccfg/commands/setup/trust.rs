//! `eccfg trust`: trusts a server's key.

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_momentum::Address;

use crate::Error;
use crate::cli::args::TrustOptions;
use crate::cli::caller_files::CallerFiles;
use crate::connection::trust::replace_server_key;
use crate::session::Session;

pub fn run(
    session: &Session,
    options: &TrustOptions,
    files: CallerFiles,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let server: Address = match &options.server {
        Some(server) => server.parse()?,
        None => session.working_copy()?.origin()?,
    };
    replace_server_key(session, &server, &options.verification, files, changed)?;
    session.output.info(format_args!("This node now trusts {server}."));
    Ok(())
}
