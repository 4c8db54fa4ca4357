//! `eccfg relocate`: points this node at a server with a new name or address.

use std::slice;

use ecconfigd_base::json;
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_client::trust::{KnownMembers, PinnedKey, TrustStore};
use ecconfigd_momentum::{Address, RepoSource};
use ecconfigd_tls::KeyId;
use ecconfigd_worktree::WorkingCopyLock;

use super::cluster_boot_file;
use crate::Error;
use crate::cli::args::RelocateOptions;
use crate::cli::caller_files::CallerFiles;
use crate::connection::trust::trust_server;
use crate::login::LoginAs;
use crate::session::Session;

pub fn run(session: &Session, options: &RelocateOptions, files: CallerFiles) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let mut remote = connect(session, options, files)?;
    remote.track_members(0);
    let login_error = match remote.subclusters(&working_copy.subclusters()) {
        Ok(_) => None,
        // A node that is newer than the server's backup has to register there, for which it must be relocated first.
        Err(error @ client::Error::UnknownNode(_)) => Some(error),
        Err(error) => return Err(error.into()),
    };
    let server = remote.address().clone();
    let lock = WorkingCopyLock::acquire(&working_copy.paths)?;
    json::changed(working_copy.origin()? != server);
    trust_only(session, &remote)?;
    working_copy.set_server(&lock, &format!("https://{server}"))?;
    if session.cluster_boot()?.is_some_and(|boot| boot.repo != [RepoSource::Auto]) {
        let file = session.layout.cluster_boot();
        cluster_boot_file::set(&file, "repo", "auto")?;
        json::changed(true);
        session.output.info(format_args!(
            "Replaced the list of servers in {} with repo=auto.",
            file.display()
        ));
    }
    drop(lock);
    session.learn_members(&mut remote);
    session
        .output
        .info(format_args!("This node now uses {server}, and any other members of its cluster."));
    login_error.map_or(Ok(()), |error| Err(error.into()))
}

/// A restored server has the key of a former member, so it usually needs no verification.
fn connect(
    session: &Session,
    options: &RelocateOptions,
    files: CallerFiles,
) -> Result<Remote, Error> {
    let server: Address = options.server.parse()?;
    let verification = &options.verification;
    let connect = || session.connect_to(slice::from_ref(&server), LoginAs::Reader);
    if verification.fingerprint.is_none() && verification.ca_file.is_none() {
        match connect() {
            Err(Error::Remote(client::Error::Certificate(_))) => {}
            connected => return connected,
        }
    }
    trust_server(session, &server, verification, files)?;
    connect()
}

/// Forgets the former servers. If one of them came back, it would serve another history.
fn trust_only(session: &Session, remote: &Remote) -> Result<(), Error> {
    if let TrustStore::Keys(_) = TrustStore::load(&session.layout)? {
        let key = KeyId::of(remote.certificate()).map_err(|error| Error::refused(error, []))?;
        TrustStore::Keys(vec![PinnedKey { key, address: remote.address().clone() }])
            .save(&session.layout)?;
    }
    Ok(KnownMembers::default().save(&session.layout)?)
}
