//! `eccfg relocate`: points this node at a server with a new name or address.

use std::slice;

use ecconfigd_agent::{fetch_commit, is_watch_running};
use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::message::Message;
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_client::trust::{KnownMembers, TrustStore};
use ecconfigd_momentum::{Address, RepoSource};
use ecconfigd_worktree::{BOOT, WorkingCopy, WorkingCopyLock};

use super::cluster_boot_file;
use crate::Error;
use crate::cli::args::RelocateOptions;
use crate::cli::caller_files::CallerFiles;
use crate::connection::trust::{trusted_as, verify};
use crate::login::LoginAs;
use crate::session::Session;

pub fn run(
    session: &Session,
    options: &RelocateOptions,
    files: CallerFiles,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let server = options.server.parse::<Address>()?;
    let verified = verify_server(session, &server, options, files)?;
    let mut remote = session.connect_to(slice::from_ref(&server), LoginAs::Reader)?;
    // No member list has the tag 0, so the server sends its own.
    remote.track_members(0);
    if !has_common_history(session, &mut remote, &working_copy)? && !options.allow_unrelated {
        return Err(unrelated(&working_copy.own_checkout().subcluster, remote.address()));
    }

    let server = remote.address().clone();
    let lock = WorkingCopyLock::acquire(&working_copy.paths)?;
    changed.mark_if(working_copy.origin()? != server);
    changed.mark_if(TrustStore::load(&session.layout)? != verified);
    // If one of the former servers came back, it would serve another history.
    KnownMembers::default().save(&session.layout)?;
    verified.save(&session.layout)?;
    session.update_root_trust(|root| {
        *root = root.without_servers();
        root.add(&server, verified);
    })?;
    working_copy.set_server(&lock, &format!("https://{server}"))?;
    if session.cluster_boot()?.is_some_and(|boot| boot.repo != [RepoSource::Auto]) {
        let file = session.layout.cluster_boot();
        cluster_boot_file::set(session, "repo", "auto")?;
        changed.mark();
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
    if is_watch_running(session.agent()) {
        session.output.info(
            "`eccfg watch` switches after its current poll. \
             To switch now, run `systemctl restart eccfg-watch`.",
        );
    }
    Ok(())
}

/// A server that was never restored has only the templates, and would leave the node without updates.
fn has_common_history(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<bool, Error> {
    let server = remote.address().clone();
    let checkout = working_copy.own_checkout();
    let subcluster = &checkout.subcluster;
    let newest = remote.branch(subcluster, BOOT).map_err(|error| match error {
        client::Error::UnknownNode(_) => Error::refused(
            Message::new(format!("{server} does not recognize this node"))
                .note("nothing was changed"),
            [
                "if the node is newer than the server's backup, add `--username NAME`",
                "then run `eccfg register --username NAME`",
            ],
        ),
        other => other.into(),
    })?;
    let Some(newest) = newest else { return Ok(false) };
    fetch_commit(session.agent(), remote, checkout, newest)?;
    let head = working_copy.head(checkout)?;
    let repository = &checkout.repository;
    let base = repository.merge_base(newest, head).and_then(|base| repository.find_commit(base));
    // Servers from one image, or that first started in the same second, share the revision with the templates.
    Ok(base.is_ok_and(|base| base.parent_count() > 0 || base.id() == head))
}

fn unrelated(subcluster: &str, server: &Address) -> Error {
    Error::refused(
        Message::new(format!("{subcluster} on {server} has no change in common with this node"))
            .note("nothing was changed"),
        [
            "restore the backup on that server, or join it to the cluster",
            "to use it anyway, add `--allow-unrelated`, then run `eccfg pull --allow-older`",
        ],
    )
}

/// A restored server has the key of a former member, so it usually needs no verification.
fn verify_server(
    session: &Session,
    server: &Address,
    options: &RelocateOptions,
    files: CallerFiles,
) -> Result<TrustStore, Error> {
    if !options.verification.is_given()
        && let Some(known) = trusted_as(server, session.personal_trust()?)?
    {
        return Ok(session.verified_server.get_or_init(|| known).clone());
    }
    verify(session, server, &options.verification, files)
}
