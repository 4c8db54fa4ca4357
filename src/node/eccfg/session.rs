//! State shared by all commands: paths, node settings and output.

use std::cell::{OnceCell, RefCell};
use std::fs::{File, Permissions};
use std::io::{self, IsTerminal};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use ecconfigd_agent::{AgentState, Context, NodeEnvironment, lock};
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::layout::Layout;
use ecconfigd_client::trust::TrustStore;
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_tls::NodePrivateKey;
use ecconfigd_worktree::{WorkingCopy, WorkingCopyLock, WorkingCopyPaths};
use tempfile::TempDir;

use crate::Error;
use crate::cli::args::GlobalOptions;
use crate::cli::requirement::Requirement;
use crate::connection::ImpairmentWarning;
use crate::login::LoginCache;
use crate::login::shared_file::NewSharedFile;
use crate::output::Output;
use crate::user::{BOOTSTRAP_HINT, LOGIN_HINT, UserContext};

/// One invocation of eccfg.
pub struct Session {
    pub layout: Layout,
    pub output: Output,
    pub options: GlobalOptions,
    /// Set unless eccfg acts as this machine's node.
    pub user: Option<UserContext>,
    /// Stands in for the working copy if that is missing, or belongs to another subcluster than the command's.
    pub temporary_checkout: Option<TemporaryCheckout>,
    /// The parent of each [`Self::private_directory`].
    pub temporary_files: PathBuf,
    /// The key to present to servers instead of the one that belongs to the credentials.
    pub presented_key: Option<NodePrivateKey>,
    /// Set if root has started eccfg on a machine without a cluster.boot.
    pub new_cluster_boot: Option<NewSharedFile>,
    /// Root's list of servers, if the caller can write it.
    pub root_trust: Option<File>,
    /// The server that this command has verified, and the only one that it then connects to.
    pub verified_server: OnceCell<TrustStore>,
    pub login: LoginCache,
    pub impairment_warning: ImpairmentWarning,
    /// Set during [`Self::with_agent`].
    pub agent_result: RefCell<Option<FilesResult>>,
    environment: NodeEnvironment,
}

/// A checkout that is removed when it is dropped.
pub struct TemporaryCheckout {
    pub paths: WorkingCopyPaths,
    pub _directory: TempDir,
}

/// A session on the node or for the user, whichever a command with this requirement acts on.
pub fn for_command(options: GlobalOptions, requirement: Requirement) -> Result<Session, Error> {
    let mut session = Session::new(options)?;
    session.user = UserContext::select(&session.layout, &session.options, requirement)?;
    if let Some(user) = &session.user {
        session.layout = user.layout();
    }
    Ok(session)
}

/// Returns `text` unless the command acts for a user, whose checkout has no mail server and follows no rollout.
pub fn only_on_node<'a>(session: &Session, text: &'a str) -> Option<&'a str> {
    session.user.is_none().then_some(text)
}

impl Session {
    /// A session on the node.
    pub fn new(options: GlobalOptions) -> Result<Self, Error> {
        let root = options.root.clone().unwrap_or_else(|| PathBuf::from("/"));
        let root = std::path::absolute(&root).map_err(Error::file(&root))?;
        Ok(Self {
            layout: Layout::new(root),
            output: Output::new(options.quiet),
            options,
            user: None,
            temporary_checkout: None,
            temporary_files: std::env::temp_dir(),
            presented_key: None,
            new_cluster_boot: None,
            root_trust: None,
            verified_server: OnceCell::new(),
            login: LoginCache::default(),
            impairment_warning: ImpairmentWarning::default(),
            agent_result: RefCell::default(),
            environment: NodeEnvironment::default(),
        })
    }

    /// Creates a temporary directory for files that only the caller may read. If root has switched to the service user,
    /// only its name keeps that user's other processes out, and the names from `tempfile` can be guessed.
    pub fn private_directory(&self) -> Result<TempDir, Error> {
        let create = || {
            let name = format!("eccfg-{:016x}-", getrandom::u64()?);
            let private = Permissions::from_mode(0o700);
            tempfile::Builder::new()
                .prefix(&name)
                .permissions(private)
                .tempdir_in(&self.temporary_files)
        };
        create().map_err(Error::file(&self.temporary_files))
    }

    /// The context for calls into the agent.
    pub fn agent(&self) -> Context<'_> {
        let environment = self.user.is_none().then_some(&self.environment);
        Context { layout: &self.layout, environment, host: self }
    }

    /// Calls the agent, and adds the files and revisions that its events name to a command's `result`.
    pub fn with_agent<T>(
        &self,
        result: &mut FilesResult,
        call: impl FnOnce(Context<'_>) -> T,
    ) -> T {
        self.agent_result.replace(Some(std::mem::take(result)));
        let outcome = call(self.agent());
        *result = self.agent_result.take().unwrap_or_default();
        outcome
    }

    /// The paths of the working copy, which may not exist yet.
    pub fn paths(&self) -> Result<WorkingCopyPaths, Error> {
        if let Some(checkout) = &self.temporary_checkout {
            return Ok(checkout.paths.clone());
        }
        let checkout = self.user.as_ref().and_then(|user| user.checkout.as_ref());
        // For a user, `--wc` counts only if it names a checkout, and never leads to a node's files.
        let mut paths = if let Some(directory) = &self.options.working_copy
            && (self.user.is_none() || checkout.is_some())
        {
            WorkingCopyPaths::discover(directory)?
        } else if let Some(paths) = checkout {
            paths.clone()
        } else {
            WorkingCopyPaths::of(&self.layout.working_copy())?
        };
        paths.updates_in_place = checkout.is_some();
        Ok(paths)
    }

    /// Whether [`Self::paths`] are those of the node's own working copy.
    pub fn uses_node_files(&self) -> Result<bool, Error> {
        let paths = self.paths()?;
        Ok(self.user.is_none()
            && (!paths.is_explicit
                || paths.tree == WorkingCopyPaths::of(&self.layout.working_copy())?.tree))
    }

    /// Parses the node's cluster.boot, if it exists.
    pub fn cluster_boot(&self) -> Result<Option<ClusterBoot>, Error> {
        Ok(self.agent().cluster_boot()?)
    }

    /// Opens the working copy without locking it, so another eccfg may change it concurrently.
    pub fn working_copy(&self) -> Result<WorkingCopy, Error> {
        let working_copy = self.working_copy_for_names()?;
        // A user's checkout has no mail server, so nothing depends on its record.
        if self.user.is_none() {
            AgentState::ensure_known_format(&working_copy.paths)?;
        }
        working_copy.secrets().ensure_history_access()?;
        Ok(working_copy)
    }

    /// Like [`Session::working_copy`], but only for looking up its subclusters and its server. Every user may do that.
    pub fn working_copy_for_names(&self) -> Result<WorkingCopy, Error> {
        let paths = self.paths()?;
        WorkingCopy::open(&paths)?.ok_or_else(|| {
            let message = format!("no working copy found in {}", paths.tree.display());
            match &self.user {
                Some(user) => Error::refused(
                    format!("the current directory is not in a checkout of {}", user.server),
                    [
                        "to create one, run `eccfg checkout SUBCLUSTER`",
                        "to use an existing one, change into it or add `--wc DIR`",
                    ],
                ),
                None if paths.tree.join(ecconfigd_worktree::SVN).exists() => Error::refused(
                    message,
                    ["to convert the Subversion working copy there, run `eccfg takeover`"],
                ),
                None => Error::refused(message, [LOGIN_HINT, BOOTSTRAP_HINT]),
            }
        })
    }

    /// Whether eccfg is running without a terminal and without `--username`, as it does from cron.
    pub fn is_unattended(&self) -> bool {
        self.options.username.is_none() && !io::stdin().is_terminal()
    }

    /// Locks the working copy and recovers from any interrupted command.
    pub fn lock_working_copy(&self) -> Result<(WorkingCopyLock, WorkingCopy), Error> {
        Ok(lock::acquire(self.agent())?)
    }
}
