//! `eccfg register`: creates the key that identifies this node to the servers.

use ecconfigd_agent::{NodeIdentity, configured_name, record_write, send_report};
use ecconfigd_api::output::RegisterResult;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_client as client;
use ecconfigd_client::{Credentials, Remote};

use crate::Error;
use crate::cli::args::RegisterOptions;
use crate::login::LoginAs;
use crate::login::registration::{Registration, token};
use crate::session::Session;

pub fn run(session: &mut Session, options: &RegisterOptions) -> Result<RegisterResult, Error> {
    let working_copy = session.working_copy()?;
    if options.if_missing {
        let name = match &options.node_name {
            Some(name) => name.clone(),
            None => configured_name(session.agent())?,
        };
        if is_registered_as(session, &name) {
            session.output.info(format_args!("This node is already registered as {name}."));
            return Ok(RegisterResult { changed: false, node: name });
        }
    }

    let token = token(options.token.as_deref())?;
    let mut registration =
        Registration::prepare(session, options.node_name.as_deref(), options.replace)?;
    registration.subcluster = session.options.subcluster.clone();
    let name = &registration.name;
    if let Some(token) = token {
        session.log_in_as(Credentials::for_token(name, token));
    } else if options.node_name.is_none() || registration.subcluster.is_none() {
        // The service user can edit both in cluster.boot, and the key reads the subcluster's secrets.
        let boot = session.cluster_boot()?.map(|boot| boot.cluster_name);
        let subcluster = registration.subcluster.clone().or(boot);
        let place = subcluster.iter().map(|name| format!(" in subcluster {name}"));
        let question = format!("Register this machine as {name}{}?", String::from_iter(place));
        session.output.confirm_on_terminal(question)?;
        registration.subcluster = subcluster;
    }
    let servers = session.servers(Some(&working_copy))?;
    // A name that is taken counts as success here, so that the connection is kept for replacing its key.
    let mut name_conflict = None;
    let registered = session.with_failover(&servers, LoginAs::Caller, |remote| match registration
        .submit(session, remote)
    {
        Err(Error::Remote(client::Error::Conflict(reason))) => {
            name_conflict = Some(reason);
            Ok(())
        }
        submitted => submitted,
    });
    let (mut remote, ()) = registered?;
    if let Some(reason) = name_conflict {
        let question = format_args!("{reason}\nReplace it with this machine?");
        if session.output.confirm(question) != Some(true) {
            return Err(Error::refused(
                reason.to_cause(),
                [
                    "if this machine replaces the other one, run `eccfg register --replace`",
                    "otherwise, run `eccfg register --node-name NAME` with a different name",
                ],
            ));
        }
        registration.submit_replacing(session, &mut remote)?;
    }

    // The name chooses the node's own files.
    if registration.former_name.is_some() {
        record_write(&working_copy.paths, &session.lock_working_copy()?.0);
    }

    // The reports of the previous key are gone, and the next poll may be minutes away.
    send_report(session.agent(), &mut remote, &working_copy, false);
    session.output.info(format_args!("This node is registered as {}.", registration.name));
    if let Some(former) = &registration.former_name {
        session.output.info(format_args!(
            "Its previous name, {former}, is still registered. If no other machine uses it, run `eccfg \
             nodes remove {former}`."
        ));
    }
    Ok(RegisterResult { changed: true, node: registration.name })
}

/// Whether this node has a key under this name. The servers may have revoked it.
pub fn is_registered_as(session: &Session, name: &str) -> bool {
    matches!(NodeIdentity::load(&session.layout), Ok(Some(own)) if own.name.eq_ignore_ascii_case(name))
}

/// Registers a newly bootstrapped node and returns whether that succeeded. An unregistered node uses the stored
/// password instead.
pub fn after_bootstrap(
    session: &Session,
    mut registration: Registration,
    remote: &mut Remote,
) -> bool {
    let mut submitted = registration.submit(session, remote);
    if let Err(Error::Remote(client::Error::Conflict(reason))) = &submitted
        && session.output.confirm(format_args!("{reason}\nReplace it with this machine?"))
            == Some(true)
    {
        submitted = registration.submit_replacing(session, remote);
    }
    let output = session.output;
    match &submitted {
        Ok(()) => output.info(format_args!("This node is registered as {}.", registration.name)),
        Err(Error::Remote(client::Error::Conflict(reason))) => output.info(format_args!(
            "This node was not registered: {reason}.\n\
             If this machine replaces the other one, run `eccfg register --replace`.\n\
             Otherwise, run `eccfg register --node-name NAME` with a different name."
        )),
        Err(Error::Remote(client::Error::Authentication(_))) => output.info(
            "To give this node its own key instead of a stored password, run `eccfg register` as \
             an administrator.",
        ),
        Err(reason) => output.warn(
            Message::new("cannot register this node")
                .because(reason.to_cause())
                .hint("to try again, run `eccfg register`"),
        ),
    }
    submitted.is_ok()
}
