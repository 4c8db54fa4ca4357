//! State shared by all commands: paths, node settings and output.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::OsString;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use ecconfigd_base::layout::Layout;
use ecconfigd_client::Credentials;
use ecconfigd_momentum::{ClusterBoot, Environment};
use ecconfigd_tls::NodePrivateKey;
use ecconfigd_worktree::{SavedProposal, WorkingCopy, WorkingCopyLock, WorkingCopyPaths};
use tempfile::TempDir;

use crate::Error;
use crate::agent::reload;
use crate::agent::state::AgentState;
use crate::cli::args::GlobalOptions;
use crate::cli::requirement::Requirement;
use crate::commit::saved::reset_proposed;
use crate::commit::signer::Signer;
use crate::login::password::CallingUser;
use crate::output::pager::Pager;
use crate::output::{Output, changes};
use crate::user::{BOOTSTRAP_HINT, LOGIN_HINT, UserContext};

/// The prefix of the variables that configure eccfg.
const OWN_PREFIX: &str = "ECCFG_";

/// The `environment` file as it was last read.
struct EnvironmentFile {
    parsed: Environment,
    /// See [`Environment::doubtful_line`].
    doubtful: Option<(usize, String)>,
}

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
    /// The user who invoked eccfg, looked up on first use.
    pub(crate) caller: OnceCell<CallingUser>,
    /// Whether to pull the latest revision even if its rollout has not reached this node.
    pub(crate) skips_waves: Cell<bool>,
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
    environment: RefCell<Option<EnvironmentFile>>,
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
            caller: OnceCell::new(),
            skips_waves: Cell::default(),
            proposes: Cell::default(),
            scheduled_at: Cell::default(),
            saved_proposals: RefCell::default(),
            signer: RefCell::default(),
            shown: RefCell::default(),
            next_steps: RefCell::default(),
            environment: RefCell::default(),
            pager: RefCell::new(None),
        })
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
        Ok(match (&self.options.working_copy, checkout) {
            (Some(directory), None | Some(Some(_))) => WorkingCopyPaths::discover(directory)?,
            (None, Some(Some(paths))) => paths.clone(),
            _ => WorkingCopyPaths::of(&self.layout.working_copy())?,
        })
    }

    /// Parses the node's cluster.boot, if it exists.
    pub fn cluster_boot(&self) -> Result<Option<ClusterBoot>, Error> {
        let file = self.layout.cluster_boot();
        let text = match fs::read(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::file(&file)(error)),
        };
        let boot = ClusterBoot::parse(&String::from_utf8_lossy(&text));
        boot.map(Some).map_err(|error| Error::refused(format!("{}: {error}", file.display()), []))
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

    /// Looks up a variable in the process environment, then in the `environment` file. These variables configure a
    /// node, so a user's session has none.
    ///
    /// # Errors
    /// [`Error::InvalidEnvironment`] for a variable of eccfg, if the file has an invalid line that may affect those.
    pub fn variable(&self, name: &str) -> Result<Option<String>, Error> {
        if self.user.is_some() {
            return Ok(None);
        }
        if let Ok(value) = std::env::var(name) {
            return Ok(Some(value));
        }
        let (file, mut cached) = (self.layout.environment(), self.environment.borrow_mut());
        let EnvironmentFile { parsed, doubtful } = match &mut *cached {
            Some(environment) => environment,
            None => {
                let parsed = Environment::read(&file).map_err(Error::file(&file))?;
                cached
                    .insert(EnvironmentFile { doubtful: parsed.doubtful_line(OWN_PREFIX), parsed })
            }
        };
        match doubtful.clone().filter(|_| name.starts_with(OWN_PREFIX)) {
            Some((line, problem)) => Err(Error::InvalidEnvironment { file, line, problem }),
            None => Ok(parsed.variables.get(name).cloned()),
        }
    }

    /// Warns if the variable `name` is not set, but a line of the `environment` file might set it in a shell.
    pub fn warn_if_hidden(&self, name: &str) {
        if matches!(self.variable(name), Ok(None))
            && let Some(environment) = &*self.environment.borrow()
            && let Some(line) = environment.parsed.opaque_line()
        {
            self.output.warn(format_args!(
                "{}: line {line}: ignoring shell code that might set {name}\n\
                 hint: set {name} in that file itself; an empty value selects the default",
                self.layout.environment().display()
            ));
        }
    }

    /// Discards the cached `environment` file.
    pub fn reread_environment(&self) {
        self.environment.take();
    }

    /// `PATH` with the mail server's program directory prepended, because cron's `PATH` lacks it.
    pub fn search_path(&self) -> OsString {
        let mut path = self.layout.programs().into_os_string();
        if let Some(others) = std::env::var_os("PATH") {
            path.push(":");
            path.push(others);
        }
        path
    }

    /// Whether eccfg is running without a terminal and without `--username`, as it does from cron.
    pub fn is_unattended(&self) -> bool {
        self.options.username.is_none() && !io::stdin().is_terminal()
    }

    /// Locks the working copy and recovers from any interrupted command.
    pub fn lock_working_copy(&self) -> Result<(WorkingCopyLock, WorkingCopy), Error> {
        Ok(self.lock_unless_busy(false)?.expect("a blocking lock is always acquired"))
    }

    /// Like [`Session::lock_working_copy`], but with `skips_if_locked` returns `None` instead of waiting for the lock.
    pub fn lock_unless_busy(
        &self,
        skips_if_locked: bool,
    ) -> Result<Option<(WorkingCopyLock, WorkingCopy)>, Error> {
        let paths = self.paths()?;
        // Taking the lock creates directories, which must not happen if there is no working copy.
        if !WorkingCopy::exists_at(&paths)? {
            drop(self.working_copy()?);
        }
        let Some(lock) = self.acquire_lock(&paths, skips_if_locked)? else { return Ok(None) };
        // Open the working copy only after locking, because the previous lock holder may have swapped the tree.
        let mut working_copy = self.working_copy()?;
        self.recover(&lock, &mut working_copy)?;
        Ok(Some((lock, working_copy)))
    }

    /// Like [`Session::lock_unless_busy`] for a working copy that is already open.
    pub fn lock_opened(
        &self,
        working_copy: &mut WorkingCopy,
        skips_if_locked: bool,
    ) -> Result<Option<WorkingCopyLock>, Error> {
        let Some(lock) = self.acquire_lock(&working_copy.paths, skips_if_locked)? else {
            return Ok(None);
        };
        self.refresh(working_copy)?;
        self.recover(&lock, working_copy)?;
        Ok(Some(lock))
    }

    /// Reopens the working copy if another eccfg has replaced its tree or its repositories.
    pub fn refresh(&self, working_copy: &mut WorkingCopy) -> Result<(), Error> {
        if !working_copy.is_current() {
            *working_copy = self.working_copy()?;
        }
        Ok(())
    }

    fn acquire_lock(
        &self,
        paths: &WorkingCopyPaths,
        skips_if_locked: bool,
    ) -> Result<Option<WorkingCopyLock>, Error> {
        match WorkingCopyLock::try_acquire(paths)? {
            Some(lock) => Ok(Some(lock)),
            None if skips_if_locked => {
                self.output.info("Skipped: another eccfg process is running.");
                Ok(None)
            }
            None => {
                self.output.info("Waiting for another eccfg process to finish.");
                Ok(Some(WorkingCopyLock::acquire(paths)?))
            }
        }
    }

    /// Completes or reverts the work of an interrupted command.
    pub fn recover(
        &self,
        lock: &WorkingCopyLock,
        working_copy: &mut WorkingCopy,
    ) -> Result<(), Error> {
        let recovered = working_copy.updater(lock).recover()?;
        changes::print_set_aside(self.output, &recovered.set_aside);
        if recovered.has_reverted {
            reload::recover_from_interrupted_trial(self, working_copy);
        }
        reset_proposed(self, lock, working_copy)
    }

    /// Recovers from an interrupted update, unless another eccfg holds the lock. This needs no server, so that
    /// unconfirmed files do not stay live during an outage.
    pub fn recover_update(&self) -> Result<(), Error> {
        let paths = self.paths()?;
        if (paths.is_updating() || SavedProposal::is_any_pending(&paths))
            && let Some(lock) = WorkingCopyLock::try_acquire(&paths)?
        {
            self.recover(&lock, &mut self.working_copy()?)?;
        }
        Ok(())
    }
}
