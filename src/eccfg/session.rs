//! State shared by all commands: paths, node settings and output.

use std::cell::{Cell, OnceCell, RefCell};
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use ecconfigd_agent::{AgentState, Context, NodeEnvironment, lock};
use ecconfigd_base::layout::Layout;
use ecconfigd_client::Credentials;
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_tls::NodePrivateKey;
use ecconfigd_worktree::{SavedProposal, WorkingCopy, WorkingCopyLock, WorkingCopyPaths};
use tempfile::TempDir;

use crate::Error;
use crate::cli::args::GlobalOptions;
use crate::cli::requirement::Requirement;
use crate::commit::signer::Signer;
use crate::login::password::CallingUser;
use crate::output::Output;
use crate::output::pager::Pager;
use crate::user::{BOOTSTRAP_HINT, LOGIN_HINT, UserContext};

/// One invocation of eccfg.
pub struct Session {
    pub layout: Layout,
    pub output: Output,
    pub options: GlobalOptions,
    /// Set unless eccfg acts as this machine's node.
    pub user: Option<UserContext>,
    /// The account of `ECCFG_TOKEN`, once a server has named it.
    pub(crate) token_account: OnceCell<String>,
    /// Stands in for the working copy of a command that only reads the history.
    pub(crate) temporary_checkout: OnceCell<(TempDir, WorkingCopyPaths)>,
    /// The login credentials, loaded on first use.
    pub(crate) credentials: OnceCell<Credentials>,
    /// The password that replaces a token in `credentials`, for a request that no token may make.
    pub(crate) retry_credentials: OnceCell<Credentials>,
    /// The key to present to servers instead of the one that belongs to the credentials.
    pub(crate) presented_key: OnceCell<NodePrivateKey>,
    /// Whether the user has been warned since the last healthy server responded.
    pub(crate) has_reported_impairment: Cell<bool>,
    /// The user who invoked eccfg, looked up on first use.
    pub(crate) caller: OnceCell<CallingUser>,
    /// Whether commits become proposals even if the server requires no approval.
    pub(crate) proposes: Cell<bool>,
    /// The time of `--at`, in Unix seconds. Commits then become scheduled changes.
    pub(crate) scheduled_at: Cell<Option<i64>>,
    /// The proposals sent so far, until their files have been reset.
    pub(crate) saved_proposals: RefCell<Vec<SavedProposal>>,
    /// Set if the user has specified a signing key.
    pub(crate) signer: RefCell<Option<Signer>>,
    /// The diagnostics printed so far, so that the server's copies are not repeated.
    pub(crate) shown: RefCell<String>,
    /// The server's lines about what happens to the commits so far, until they are printed.
    pub(crate) next_steps: RefCell<Vec<String>>,
    /// Whether the server has reported that a stop holds a commit back.
    pub(crate) is_held_back: Cell<bool>,
    environment: NodeEnvironment,
    pager: RefCell<Option<Pager>>,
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
            token_account: OnceCell::new(),
            temporary_checkout: OnceCell::new(),
            credentials: OnceCell::new(),
            retry_credentials: OnceCell::new(),
            presented_key: OnceCell::new(),
            has_reported_impairment: Cell::default(),
            caller: OnceCell::new(),
            proposes: Cell::default(),
            scheduled_at: Cell::default(),
            saved_proposals: RefCell::default(),
            signer: RefCell::default(),
            shown: RefCell::default(),
            next_steps: RefCell::default(),
            is_held_back: Cell::default(),
            environment: NodeEnvironment::default(),
            pager: RefCell::new(None),
        })
    }

    /// The context for calls into the agent.
    pub fn agent(&self) -> Context<'_> {
        let environment = self.user.is_none().then_some(&self.environment);
        Context { layout: &self.layout, environment, host: self }
    }

    /// Starts the pager. Must be called before dropping privileges.
    pub fn prepare_pager(&self) {
        *self.pager.borrow_mut() = Pager::start();
    }

    /// Sends all further output to the pager, if there is one.
    ///
    /// # Errors
    /// [`Error::File`] if standard output cannot be redirected.
    pub fn start_paging(&self) -> Result<(), Error> {
        let mut pager = self.pager.borrow_mut();
        let shown = pager.as_mut().map_or(Ok(()), Pager::show);
        shown.map_err(Error::file("standard output".as_ref()))
    }

    /// The paths of the working copy, which may not exist yet.
    pub fn paths(&self) -> Result<WorkingCopyPaths, Error> {
        if let Some((_, paths)) = self.temporary_checkout.get() {
            return Ok(paths.clone());
        }
        let checkout = self.user.as_ref().map(|user| &user.checkout);
        let mut paths = match (&self.options.working_copy, checkout) {
            (Some(directory), None | Some(Some(_))) => WorkingCopyPaths::discover(directory)?,
            (None, Some(Some(paths))) => paths.clone(),
            _ => WorkingCopyPaths::of(&self.layout.working_copy())?,
        };
        paths.updates_in_place = checkout.is_some_and(Option::is_some);
        Ok(paths)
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
