//! Establishes trust in a server on first use.

use std::slice;

use ecconfigd_client as client;
use ecconfigd_client::trust::{FINGERPRINT_COMMAND, KnownMembers, ServerVerification, TrustStore};
use ecconfigd_client::{Remote, TrustError};
use ecconfigd_momentum::Address;
use ecconfigd_tls as tls;

use crate::Error;
use crate::cli::args::VerificationOptions;
use crate::cli::caller_files::CallerFiles;
use crate::session::Session;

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
) -> Result<(), Error> {
    let mut trust = TrustStore::load(&session.layout)?;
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
            let fingerprint = text.parse().map_err(|error| Error::usage(error, []))?;
            ServerVerification::Fingerprint(fingerprint)
        }
        (None, Some(authorities)) => ServerVerification::Authorities(authorities),
        (None, None) if is_trusted(server, &trust)? => return Ok(()),
        (None, None) if is_local_server(session, server) => {
            ServerVerification::LocalServer(&session.layout)
        }
        (None, None) => ServerVerification::Prompt(&mut confirm),
    };
    let before = trust.clone();
    let accepted = trust.accept(server, verification);
    accepted.map_err(|error| unverified.map_or(error, Into::into))?;
    let etc = session.layout.etc();
    std::fs::create_dir_all(&etc).map_err(Error::file(&etc))?;
    if trust != before && KnownMembers::path(&session.layout).exists() {
        let mut members = KnownMembers::load(&session.layout);
        members.distrust();
        members.save(&session.layout)?;
    }
    Ok(trust.save(&session.layout)?)
}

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
fn is_local_server(session: &Session, server: &Address) -> bool {
    let has_certificate = || tls::fingerprint(&session.layout.certificates()).is_ok();
    if server.is_loopback() && !has_certificate() {
        // Only the side effect matters: the certificate file is checked below.
        let _ = client::probe_certificate(server);
    }
    server.is_loopback() && has_certificate()
}
