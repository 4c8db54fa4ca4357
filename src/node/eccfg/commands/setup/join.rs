//! `eccfg join`: adds this machine's ecconfigd to a cluster.

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;

use ecconfigd_api::output::JoinResult;
use ecconfigd_api::{AdmitRequest, MemberList};
use ecconfigd_base::files;
use ecconfigd_base::message::Message;
use ecconfigd_base::state_format::{self, OLDEST_FORMAT, newest_format};
use ecconfigd_client::Remote;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, KeyId};
use hyper::Method;
use serde_json::Value;

use crate::Error;
use crate::cli::args::JoinOptions;
use crate::cli::caller_files::CallerFiles;
use crate::connection::trust::trust_server;
use crate::login::LoginAs;
use crate::login::privileges::as_server_user;
use crate::session::Session;

const RESTART_HINT: &str = "This machine's ecconfigd was admitted to the cluster. To finish joining, run `systemctl restart ecconfigd`.";

pub fn run(
    session: &Session,
    options: &JoinOptions,
    files: CallerFiles,
    result: &mut JoinResult,
) -> Result<(), Error> {
    if options.if_missing && as_server_user(|| session.layout.introduction().exists())? {
        session.output.info("This machine's ecconfigd has already joined a cluster.");
        return Ok(());
    }
    let Some(key) = own_key(session)? else {
        return Err(Error::refused(
            format!("no server certificate found in {}", session.layout.certificates().display()),
            ["to have ecconfigd create one, run `systemctl start ecconfigd`"],
        ));
    };
    let server: Address = options.server.parse()?;
    trust_server(session, &server, &options.verification, files, &mut result.changed)?;
    let mut remote = session.connect_to(&[server], LoginAs::Password)?;
    if !is_other_server(&remote, key)? {
        return Err(Error::refused(
            "cannot join this machine's own ecconfigd",
            ["specify another server of the cluster"],
        ));
    }
    ensure_not_active_member(&mut remote, &own_name(session)?, key)?;
    as_server_user(|| join(session, &mut remote, key))??;
    session.update_root_trust(|root| root.add_own_key(key))?;
    result.changed.mark();
    result.restart_required = true;
    Ok(())
}

/// Fails if this machine is already a responsive member. A joining member starts with an empty log, which would cost
/// the cluster a vote. After a key change, however, the machine must rejoin even if connections with the old key are
/// still open.
fn ensure_not_active_member(remote: &mut Remote, name: &str, key: KeyId) -> Result<(), Error> {
    let key = key.to_string();
    let MemberList { members, .. } = remote.get("/members")?;
    if members.iter().any(|member| member.name == name && member.key == key && member.own.is_some())
    {
        Err(Error::refused(
            format!("{name} is already an active member of that cluster"),
            ["to list the members, run `ecconfigd members` on a server"],
        ))
    } else {
        Ok(())
    }
}

/// The key of this machine's ecconfigd, or `None` if it has no certificate yet.
fn own_key(session: &Session) -> Result<Option<KeyId>, Error> {
    let directory = session.layout.certificates();
    if directory.join("server.crt").exists() {
        tls::key_of(&directory).map(Some).map_err(|error| Error::refused(error.to_string(), []))
    } else {
        Ok(None)
    }
}

/// Whether the connected server has a key other than `key`.
fn is_other_server(remote: &Remote, key: KeyId) -> Result<bool, Error> {
    let server =
        KeyId::of(remote.certificate()).map_err(|error| Error::refused(error.to_string(), []))?;
    Ok(server != key)
}

fn own_name(session: &Session) -> Result<String, Error> {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy();
    let boot = session.cluster_boot()?;
    let name = boot.and_then(|boot| boot.node_name).unwrap_or_else(|| host.into_owned());
    Ok(name.to_ascii_lowercase())
}

/// Requests an introduction from the cluster and stores it for this machine's ecconfigd to read at its next start.
fn join(session: &Session, remote: &mut Remote, key: KeyId) -> Result<(), Error> {
    state_format::check(&session.layout).map_err(|error| Error::refused(error, []))?;
    // The cluster's data replaces these directories, some of them only at the next start.
    for path in [session.layout.cluster(), session.layout.repositories(), session.layout.audit()] {
        files::check_movable(&path).map_err(|error| Error::refused(error, []))?;
    }
    let MemberList { format, .. } = remote.get("/members")?;
    check_cluster_format(format).map_err(|error| Error::refused(error, []))?;
    let body = AdmitRequest { name: own_name(session)?, key: key.to_string() };
    let directory = session.layout.cluster();
    // This keeps the running server from announcing its old log under the new admission.
    let old_log = files::if_present(File::open(&directory)).map_err(Error::file(&directory))?;
    if let Some(old_log) = &old_log {
        old_log.lock().map_err(Error::file(&directory))?;
    }
    // The introduction is opaque to eccfg.
    let introduction: Value = remote.send(Method::POST, "/members", &body)?;
    let file = session.layout.introduction();
    // The log of an earlier membership is obsolete.
    files::rename_aside(&directory, "before-joining").map_err(Error::file(&directory))?;
    DirBuilder::new().mode(0o700).create(&directory).map_err(Error::file(&directory))?;
    for file in [file, session.layout.cluster_members()] {
        files::replace_private(&file, &introduction.to_string()).map_err(Error::file(&file))?;
    }
    session.output.info(RESTART_HINT);
    Ok(())
}

/// Fails unless this version supports the cluster's format. The machine's ecconfigd is from the same package, and would
/// find out only after it has given up its own log and repositories.
fn check_cluster_format(format: u32) -> Result<(), Message> {
    if (OLDEST_FORMAT..=newest_format()).contains(&format) {
        return Ok(());
    }
    let age = if format > newest_format() { "old" } else { "new" };
    Err(Message::new(format!("this machine's ecconfigd is too {age} for cluster format {format}"))
        .note("it was not admitted")
        .hint("to see which version to install, run `ecconfigd members` on a member"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_in_a_supported_format_is_joined() {
        check_cluster_format(OLDEST_FORMAT).unwrap();
        check_cluster_format(newest_format()).unwrap();
        for (format, reason) in [(OLDEST_FORMAT - 1, "too new"), (newest_format() + 1, "too old")] {
            assert!(check_cluster_format(format).unwrap_err().to_string().contains(reason));
        }
    }
}
