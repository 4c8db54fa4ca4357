//! Establishes trust in a server on first use.

use std::slice;

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_client as client;
use ecconfigd_client::trust::{FINGERPRINT_COMMAND, KnownMembers, ServerVerification, TrustStore};
use ecconfigd_client::{Credentials, PasswordSource, Remote, TrustError};
use ecconfigd_momentum::{Address, is_same_node};
use ecconfigd_tls as tls;
use rustls::ClientConfig;

use super::failover::{Learned, addresses, is_same_server};
use crate::Error;
use crate::cli::args::VerificationOptions;
use crate::cli::caller_files::CallerFiles;
use crate::session::Session;
use crate::user::stored_login::StoredLogin;
use crate::user::{FINGERPRINT_VARIABLE, UserContext, variable};

/// Verifies a server's certificate and trusts the server from then on. An already trusted server is verified again
/// only if the command line specifies how.
///
/// # Errors
/// [`client::Error::Certificate`] if verification fails. Nothing is changed in that case.
pub fn trust_server(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    match verify(session, server, options, files)? {
        Some(trust) => save_trust(session, &trust, changed),
        None => Ok(()),
    }
}

/// Like [`trust_server`], but also stops trusting every key that is no longer in use at its address. It may have
/// been stolen, and pinned under another name of the server.
pub fn replace_server_key(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let server = server.with_default_port();
    let others = other_servers(session, &server)?;
    let Some(mut trust) = verify(session, &server, options, files)? else { return Ok(()) };
    let mut notices = Vec::new();
    if let TrustStore::Keys(pins) = &mut trust {
        pins.retain(|pin| {
            if pin.address == server {
                return true;
            }
            let is_listed = others.iter().any(|other| is_same_server(other, &pin.address));
            let only_pin = TrustStore::Keys(vec![pin.clone()]);
            // An impostor may respond under the other form of the server's name.
            let is_alias =
                pin.address.port == server.port && is_same_node(&pin.address.host, &server.host);
            // A listed server may just be down.
            let is_in_use = !is_alias && is_trusted(&pin.address, &only_pin).unwrap_or(is_listed);
            let action = if is_in_use { "Kept" } else { "Removed" };
            notices.push(format!("{action} the key that was pinned for {}.", pin.address));
            is_in_use
        });
    }
    save_trust(session, &trust, changed)?;
    for notice in notices {
        session.output.info(notice);
    }
    if matches!(&trust, TrustStore::Keys(pins) if pins.len() > 1) {
        session.output.info(format_args!(
            "If another key was stolen, run `eccfg relocate {server}` to trust only this cluster."
        ));
    }
    Ok(())
}

/// The addresses that are not just other names of `server`, because `repo=` lists them next to it.
fn other_servers(session: &Session, server: &Address) -> Result<Vec<Address>, Error> {
    let origin = session.working_copy_for_names().ok().and_then(|own| own.origin().ok());
    let listed = addresses(session.cluster_boot()?.as_ref(), origin.as_ref(), Learned::default());
    let (same, others): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|address| is_same_server(address, server));
    Ok(if same.is_empty() { Vec::new() } else { others })
}

/// Returns the trust store with this server added, or `None` if the server needs no verification.
fn verify(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
) -> Result<Option<TrustStore>, Error> {
    let mut trust = TrustStore::load(&session.layout)?;
    let machine = session.user.as_ref().map_or(&session.layout, |user| &user.machine);

    // Without a terminal, the error must say that nobody could be asked, not that the user declined.
    let mut unverified = None;
    let mut confirm = |address: &Address, fingerprint| {
        let prompt = format_args!(
            "The certificate of {address} has this fingerprint:\n    {fingerprint}\n\
             To see the real fingerprint, run this on the server:\n    {FINGERPRINT_COMMAND}\n\
             Do the fingerprints match?"
        );
        let confirmed = session.output.confirm(prompt);
        unverified =
            confirmed.is_none().then(|| TrustError::Unverified(address.clone(), fingerprint));
        confirmed.unwrap_or(false)
    };
    let verification = match (&options.fingerprint, files.authorities) {
        (Some(text), _) => {
            ServerVerification::parse(text).map_err(|error| Error::usage(error, []))?
        }
        (None, Some(authorities)) => ServerVerification::Authorities(authorities),
        (None, None) if is_trusted(server, &trust)? => return Ok(None),
        (None, None) if is_local_server(machine, server) => {
            ServerVerification::LocalServer(machine)
        }
        (None, None) => ServerVerification::Prompt(&mut confirm),
    };
    let accepted = trust.accept(server, verification);
    accepted.map_err(|error| unverified.map_or(error, Into::into))?;
    Ok(Some(trust))
}

/// Saves the trust store. If it has changed, first withdraws what relied on the previous keys.
fn save_trust(
    session: &Session,
    trust: &TrustStore,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let is_changed = *trust != TrustStore::load(&session.layout)?;
    if session.user.is_none() {
        let etc = session.layout.etc();
        std::fs::create_dir_all(&etc).map_err(Error::file(&etc))?;
    } else if is_changed {
        // The new key may belong to another cluster, which must not receive the token.
        StoredLogin::remove(&session.layout)?;
    }
    if is_changed && KnownMembers::path(&session.layout).exists() {
        // The replaced key may have been stolen, and used to send a false member list.
        let mut members = KnownMembers::load(&session.layout);
        members.distrust();
        members.save(&session.layout)?;
    }
    trust.save(&session.layout)?;
    changed.mark_if(is_changed);
    Ok(())
}

/// The servers that may receive these credentials of a user. A stored token goes only to the keys that are stored with
/// it. For other credentials, `ECCFG_FINGERPRINT` comes first, then those keys, then the ones that the machine trusts.
pub fn user_tls(user: &UserContext, credentials: &Credentials) -> Result<ClientConfig, Error> {
    let mut layout = user.layout();
    let mut trust = TrustStore::load(&user.layout())?;
    let is_stored_token = matches!(credentials.source, PasswordSource::ApiToken { login: Some(_) });
    if !is_stored_token {
        if let Some(text) = variable(FINGERPRINT_VARIABLE) {
            let invalid =
                |error| Error::usage(Message::new(FINGERPRINT_VARIABLE).because(error), []);
            let mut given = TrustStore::empty();
            given.accept(&user.server, ServerVerification::parse(text.trim()).map_err(invalid)?)?;
            return Ok(given.client_config()?);
        }
        if trust.is_empty() {
            layout = user.machine.clone();
            trust = TrustStore::load(&layout)?.with_local_server(&layout);
        }
    }
    Ok(trust.client_config_with(&KnownMembers::load(&layout))?)
}

/// Connects to the server to find out whether its certificate is already trusted.
fn is_trusted(server: &Address, trust: &TrustStore) -> Result<bool, Error> {
    if trust.is_empty() {
        return Ok(false);
    }
    let connect = |tls| Remote::connect(slice::from_ref(server), tls);
    match trust.client_config().and_then(connect) {
        Ok(_) => Ok(true),
        Err(client::Error::Certificate(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether the server is local and its certificate file is readable. On a fresh host, the first connection starts the
/// server, which creates its certificate before responding.
fn is_local_server(machine: &Layout, server: &Address) -> bool {
    let has_certificate = || tls::fingerprint(&machine.certificates()).is_ok();
    if server.is_loopback() && !has_certificate() {
        // Only the side effect matters: the certificate file is checked below.
        let _ = client::probe_certificate(server);
    }
    server.is_loopback() && has_certificate()
}
