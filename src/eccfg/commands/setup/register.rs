//! `eccfg register`: gives this node a key of its own, by which the servers know it.

use ecconfigd_client as client;
use ecconfigd_client::{Credentials, Remote};

use crate::Error;
use crate::cli::args::RegisterOptions;
use crate::login::LoginAs;
use crate::login::registration::{Registration, token};
use crate::session::Session;

pub fn run(session: &Session, options: &RegisterOptions) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let token = token(options.token.as_deref())?;
    let mut registration =
        Registration::prepare(session, options.node_name.as_deref(), options.replace)?;
    if let Some(token) = token {
        session.log_in_as(Credentials::for_token(&registration.name, token));
    }
    let servers = session.servers(Some(&working_copy))?;
    let mut taken = None;
    let registered = session.with_failover(&servers, LoginAs::Caller, |remote| match registration
        .submit(remote)
    {
        Err(Error::Remote(client::Error::Conflict(why))) => {
            taken = Some(why);
            Ok(())
        }
        submitted => submitted,
    });
    let (mut remote, ()) = registered?;
    if let Some(why) = taken {
        let question = format_args!("{why}. Does this machine take its place?");
        if session.output.confirm(question) != Some(true) {
            return Err(Error::refused(
                format!("{why}"),
                [
                    "if this machine takes its place, say eccfg register --replace",
                    "else give it another name with --node-name",
                ],
            ));
        }
        registration.submit_replacing(&mut remote)?;
    }
    session.output.info(format_args!("This node is registered as {}.", registration.name));
    if let Some(former) = &registration.former_name {
        session.output.info(format_args!(
            "The servers still know {former}, too. If no other machine is {former}: eccfg nodes forget {former}"
        ));
    }
    Ok(())
}

/// Registers a node that has just been bootstrapped. Returns whether it is registered; if not, it works with the
/// stored password.
pub fn after_bootstrap(
    session: &Session,
    mut registration: Registration<'_>,
    remote: &mut Remote,
) -> bool {
    let mut submitted = registration.submit(remote);
    if let Err(Error::Remote(client::Error::Conflict(why))) = &submitted
        && session.output.confirm(format_args!("{why}. Does this machine take its place?"))
            == Some(true)
    {
        submitted = registration.submit_replacing(remote);
    }
    let output = session.output;
    match &submitted {
        Ok(()) => output.info(format_args!("This node is registered as {}.", registration.name)),
        Err(Error::Remote(client::Error::Conflict(why))) => output.info(format_args!(
            "This node has no key of its own: {why}. If this machine takes its place: eccfg register \
             --replace. Else give it another name: eccfg register --node-name NAME"
        )),
        Err(Error::Remote(client::Error::Authentication(_))) => output.info(
            "An administrator can give this node a key of its own, which needs no stored password: eccfg register",
        ),
        Err(why) => output.warn(format_args!(
            "this node has no key of its own yet ({why}): eccfg register gives it one"
        )),
    }
    submitted.is_ok()
}
