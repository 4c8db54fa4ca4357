//! Setup shared by the server and the commands that change its files.

pub(super) mod backoff;
pub(super) mod first_start;
pub(super) mod initial_accounts;
pub(super) mod lock;
pub(super) mod state_directory;
pub(super) mod system_limits;
pub(super) mod user;

use std::fs;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::time::SystemTime;

use ecconfigd_backup as backup;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::state_format;
use ecconfigd_changes::ConfigStore;
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_replication::{Log, LogConfig, check_log_is_readable};
use tokio::runtime::{self, Runtime};

use self::lock::ServerLock;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;
use crate::daemon::serve::certificate::Certificate;

/// This server's name from cluster.boot, falling back to the host name.
pub(crate) fn cluster_name(layout: &Layout) -> String {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy().to_ascii_lowercase();
    let boot = fs::read_to_string(layout.cluster_boot()).ok();
    let boot = boot.and_then(|text| ClusterBoot::parse(&text).ok());
    match boot.and_then(|boot| boot.node_name) {
        Some(name) => name,
        None if host.is_empty() => "localhost".into(),
        None => host,
    }
}

/// The server's files, opened by the one process that may change them.
pub(crate) struct OpenedState {
    pub(crate) log: Arc<Log>,
    /// The listening port, which is advertised to other members.
    pub(crate) port: Arc<AtomicU16>,
    pub(crate) runtime: Runtime,
    pub(crate) store: Arc<ConfigStore>,
    pub(crate) certificate: Arc<Certificate>,
    pub(crate) lock: ServerLock,
}

impl OpenedState {
    /// Acquires the lock, creates everything that is missing except repositories, and starts the log.
    ///
    /// # Errors
    /// If another process holds the lock, or the files are unusable.
    pub(crate) fn open(args: &Args) -> Result<Self, Failure> {
        system_limits::check_threads().map_err(Failure::cannot_spawn_thread)?;
        let layout = args.layout();
        state_format::check(&layout)?;
        // Not even the lock belongs in a directory whose disk is not mounted.
        state_directory::check_not_lost(&layout)?;
        first_start::create_state(&layout)?;
        Self::with_lock(args, lock::acquire(&layout)?)
    }

    /// Like [`Self::open`], for a process that already holds the lock.
    pub(crate) fn with_lock(args: &Args, lock: ServerLock) -> Result<Self, Failure> {
        let layout = args.layout();
        state_directory::check_not_lost(&layout)?;
        check_log_is_readable(&layout).map_err(Failure::config)?;
        state_format::current(&layout)
            .and_then(|format| state_format::record(&layout, format))
            .map_err(|error| Failure::cannot_write(&layout.state_format(), &error))?;
        backup::complete_restore(&layout)?;
        first_start::move_repositories_aside(&layout)?;
        let has_lost_log = first_start::restore_lost_membership(&layout)?;
        first_start::create_directories(&layout)?;
        first_start::empty_spool(&layout)?;

        let certificate = Arc::new(Certificate::start(&layout, SystemTime::now())?);
        let store = ConfigStore::open(layout.repositories())
            .map_err(|error| Failure::repositories(&layout.repositories(), error))?;
        let store = Arc::new(store);
        let runtime = runtime::Builder::new_multi_thread().enable_all().build();
        let runtime = runtime.map_err(Failure::cannot_spawn_thread)?;

        // A new log takes its accounts from the file, so they must exist before it starts.
        initial_accounts::create_accounts(&layout)?;
        let config = LogConfig {
            layout: layout.clone(),
            store: store.clone(),
            tls: certificate.tls().clone(),
            runtime: runtime.handle().clone(),
            is_witness: args.witness,
            is_read_replica: args.read_replica,
            has_lost_log,
            port: Arc::default(),
        };
        let port = config.port.clone();
        let log = Log::start(config, cluster_name(&layout))
            .map_err(|error| Failure::log_unusable(&layout.cluster(), &error))?;
        Ok(Self { log: log.into(), port, runtime, store, certificate, lock })
    }
}
