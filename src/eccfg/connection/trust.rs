//! Makes this machine trust a server that a person names for the first time.

use std::slice;

use ecconfigd_client as client;
use ecconfigd_client::trust::{KnownMembers, ServerVerification, TrustStore};
use ecconfigd_client::{Remote, TrustError};
use ecconfigd_momentum::Address;
use ecconfigd_tls as tls;

use crate::Error;
use crate::cli::args::VerificationOptions;
use crate::cli::caller_files::CallerFiles;
use crate::session::Session;

/// Verifies the certificate of a server and trusts the server from then on. A server that is
/// trusted already is not verified again, unless the command line says how.
///
/// # Errors
/// [`client::Error::Certificate`] if the server is not to be trusted: nothing is changed then.
pub fn trust_server(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
) -> Result<(), Error> {
    let mut trust = TrustStore::load(&session.layout)?;
    let mut unanswered = None;
    let mut ask = |address: &Address, fingerprint| {
        let question = format_args!(
            "The certificate of {address} has the fingerprint\n    {fingerprint}\nOn the server this \
             tells it:\n    openssl x509 -noout -fingerprint -sha256 -in \
             /var/ecconfigd/apache/server.crt\nIs it the same?"
        );
        let answer = session.output.confirm(question);
        unanswered = answer.is_none().then(|| TrustError::Unverified(address.clone(), fingerprint));
        answer.unwrap_or(false)
    };
    let verification = match (&options.fingerprint, files.authorities) {
        (Some(text), _) => {
            let fingerprint = text.parse().map_err(|error| Error::usage(error, []))?;
            ServerVerification::Fingerprint(fingerprint)
        }
        (None, Some(authorities)) => ServerVerification::Authorities(authorities),
        (None, None) if is_trusted(server, &trust)? => return Ok(()),
        (None, None) if is_on_this_machine(session, server) => {
            ServerVerification::ThisMachine(&session.layout)
        }
        (None, None) => ServerVerification::Ask(&mut ask),
    };
    let before = trust.clone();
    let accepted = trust.accept(server, verification);
    accepted.map_err(|error| unanswered.map_or(error, Into::into))?;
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

/// Whether the server is that of this machine, whose certificate can be read here. On a fresh host a first
/// connection starts the server, which makes the certificate before it answers.
fn is_on_this_machine(session: &Session, server: &Address) -> bool {
    let has_certificate = || tls::fingerprint(&session.layout.certificates()).is_ok();
    if server.is_loopback() && !has_certificate() {
        // Whatever comes of it: the certificate tells more.
        let _ = client::probe_certificate(server);
    }
    server.is_loopback() && has_certificate()
}
