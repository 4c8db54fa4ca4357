//! Creates missing directories and repositories at startup. Every step is safe to repeat after an interruption.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::time::unix_now;
use ecconfigd_changes::{PreparedChange, prepare};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::{self as replication, Log, Submission};
use ecconfigd_repository::{Author, Store, SubclusterName};
use ecconfigd_state::{Operation, SubclusterChange};
use ecconfigd_subversion::import::IMPORT_TAG;
use nix::sys::stat::{Mode, umask};

use crate::daemon::failure::Failure;

/// The subclusters that every installation has.
const REPOSITORIES: [&str; 2] = ["global", "default"];

/// Creates the directories. The certificate's directory is world-readable, because local clients need it. The others
/// are restricted to the service.
pub(crate) fn create_directories(layout: &Layout) -> Result<(), Failure> {
    create_state(layout)?;
    create_directory(&layout.certificates(), DirBuilder::new().mode(0o755))?;
    // Otherwise the directory is away, and a new one would be in the way when somebody puts it back.
    if replication::is_new_installation(layout) || replication::is_clustered(layout) {
        create_directory(&layout.repositories(), DirBuilder::new().mode(0o750))?;
    }
    create_directory(&layout.spool(), DirBuilder::new().mode(0o700))
}

/// Creates the state directory. It is world-searchable, so that clients can reach the certificate.
pub(crate) fn create_state(layout: &Layout) -> Result<(), Failure> {
    let state = layout.state();
    if let Some(parent) = state.parent() {
        create_directory(parent, DirBuilder::new().recursive(true).mode(0o750))?;
    }
    create_directory(&state, DirBuilder::new().mode(0o755))
}

/// Creates a directory with its final mode. If the mode were set separately, a crash in between would leave the wrong
/// mode permanently.
fn create_directory(path: &Path, builder: &DirBuilder) -> Result<(), Failure> {
    let previous = umask(Mode::empty());
    let created = builder.create(path);
    umask(previous);
    match created {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        created => created.map_err(|error| cannot_create_directory(path, error)),
    }
}

fn cannot_create_directory(path: &Path, error: std::io::Error) -> Failure {
    Failure::cannot_create(
        Message::new(format!("cannot create directory {}: {error}", path.display()))
            .hint("create it for the service user, or choose another location with `--root DIR`"),
    )
}

/// Removes the files that a killed server or import left in the spool directory.
pub(crate) fn empty_spool(layout: &Layout) -> Result<(), Failure> {
    let spool = layout.spool();
    let failed =
        |error| Failure::cannot_create(format!("cannot empty {}: {error}", spool.display()));
    for entry in fs::read_dir(&spool).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let is_temporary =
            path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".tmp"));
        let remove =
            if is_temporary && path.is_dir() { fs::remove_dir_all } else { fs::remove_file };
        remove(path).map_err(failed)?;
    }
    Ok(())
}

/// Moves a joining server's repositories aside, because the cluster's repositories will replace them.
pub(crate) fn move_repositories_aside(layout: &Layout) -> Result<(), Failure> {
    let failed = |error| {
        let path = layout.repositories();
        Failure::cannot_create(format!(
            "cannot move the repositories in {} aside before joining the cluster: {error}",
            path.display(),
        ))
    };
    if let Some(aside) = replication::move_repositories_aside(layout).map_err(failed)? {
        tracing::warn!(
            "joining a cluster and fetching its repositories; the previous repositories were saved in {}",
            aside.display(),
        );
    }
    Ok(())
}

/// Restores the member list of a member that has lost its cluster directory, and so its log. Returns whether it has.
pub(crate) fn restore_lost_membership(layout: &Layout) -> Result<bool, Failure> {
    let unusable = |error| {
        let path = layout.cluster_members();
        Failure::cannot_create(format!(
            "cannot restore the member list from {}: {error}",
            path.display(),
        ))
    };
    let has_lost_log = replication::restore_membership(layout).map_err(unusable)?;
    if has_lost_log {
        tracing::error!(
            "{} is missing or was set aside, so the replication log is lost; this server accepts no changes until it has \
             resynchronized from the other members; if they are permanently lost, stop it and run `ecconfigd \
             recover --force-new-cluster`",
            layout.cluster().display(),
        );
    }
    Ok(has_lost_log)
}

/// Creates the subclusters that the log has never had, except on cluster members, which receive them from the others.
pub(crate) fn create_repositories(store: &Store, log: &Log) -> Result<(), Failure> {
    if log.is_member() {
        return Ok(());
    }
    if store.names().is_empty() {
        tracing::warn!(
            "creating a new site, because {} has no repositories; if this server had data, stop it, and put that \
             back or run `ecconfigd restore FILE`",
            store.dir().display(),
        );
    }
    let is_migrated =
        || store.snapshots().iter().any(|(_, snapshot)| snapshot.get(IMPORT_TAG).is_some());
    for name in REPOSITORIES {
        let name = SubclusterName::new(name).expect("the built-in names are valid");
        if log.state().has_subcluster(name.as_str()) || store.is_taken(&name) {
            continue;
        }
        let author = Author { who: "ecconfigd".into(), from: "localhost".into(), when: unix_now() };
        let failed = |error| Failure::repositories(store.dir(), error);
        // Every node gets `global`, so sample files in it could change the configuration of a migrated site.
        let first = if name.as_str() == GLOBAL && is_migrated() {
            prepare::without_files(store, &name, &author)
        } else {
            prepare::from_templates(store, &name, &author)
        };
        let PreparedChange { change, quarantine } = first.map_err(failed)?;
        let subcluster = name.to_string();
        let change = Operation::Create(change);
        log.propose(
            Submission::by_server(),
            &SubclusterChange { subcluster, change, author },
            Some(&quarantine),
        )
        .map_err(|error| Failure::repositories(store.dir(), error))?;
    }
    Ok(())
}
