//! What every command needs: the paths, the settings of the node, and the output.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::OsString;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use ecconfigd_base::layout::Layout;
use ecconfigd_client::Credentials;
use ecconfigd_momentum::{ClusterBoot, Environment};
use ecconfigd_tls::NodePrivateKey;
use ecconfigd_worktree::{WorkingCopy, WorkingCopyLock, WorkingCopyPaths};

use crate::Error;
use crate::agent::reload;
use crate::cli::args::GlobalOptions;
use crate::commit::signer::Signer;
use crate::login::password::CallingUser;
use crate::output::pager::Pager;
use crate::output::{Output, changes};

/// One run of eccfg.
pub struct Session {
    /// The paths of the installation.
    pub layout: Layout,
    /// What is printed.
    pub output: Output,
    /// The options that every command has.
    pub options: GlobalOptions,
    /// The credentials, once they were needed.
    pub(crate) credentials: OnceCell<Credentials>,
    /// Those that were typed after a remembered password had been refused.
    pub(crate) typed_again: OnceCell<Credentials>,
    /// The key that is shown to servers, if it is not that of the credentials.
    pub(crate) shown_key: OnceCell<NodePrivateKey>,
    /// The person who has called eccfg, once that was needed.
    pub(crate) caller: OnceCell<CallingUser>,
    /// Whether the newest revision is wanted, although it may not be this node's turn yet.
    pub(crate) skips_waves: Cell<bool>,
    /// Whether commits become proposals, even if the server would take them as they are.
    pub(crate) proposes: Cell<bool>,
    /// What signs commits, if the person has named a key.
    pub(crate) signer: RefCell<Option<Signer>>,
    /// The mistakes that the person has been shown.
    pub(crate) told: RefCell<String>,
    environment: OnceCell<Environment>,
    pager: RefCell<Option<Pager>>,
}

impl Session {
    /// Starts a session with these options.
    pub fn new(options: GlobalOptions) -> Result<Self, Error> {
        let root = options.root.clone().unwrap_or_else(|| PathBuf::from("/"));
        let root = std::path::absolute(&root).map_err(Error::file(&root))?;
        Ok(Self {
            layout: Layout::new(root),
            output: Output::new(options.quiet),
            options,
            credentials: OnceCell::new(),
            typed_again: OnceCell::new(),
            shown_key: OnceCell::new(),
            caller: OnceCell::new(),
            skips_waves: Cell::default(),
            proposes: Cell::default(),
            signer: RefCell::default(),
            told: RefCell::default(),
            environment: OnceCell::new(),
            pager: RefCell::new(None),
        })
    }

    /// Starts the pager of the person at the terminal. Must be called while eccfg still runs as that person.
    pub fn prepare_pager(&self) {
        *self.pager.borrow_mut() = Pager::start();
    }

    /// Has the pager show what is printed from here on, if there is one.
    ///
    /// # Errors
    /// [`Error::File`] if the standard output cannot be exchanged.
    pub fn show_pages(&self) -> Result<(), Error> {
        let mut pager = self.pager.borrow_mut();
        let shown = pager.as_mut().map_or(Ok(()), Pager::show);
        shown.map_err(Error::file("the standard output".as_ref()))
    }

    /// The paths of the working copy, which need not exist.
    pub fn paths(&self) -> Result<WorkingCopyPaths, Error> {
        Ok(match &self.options.working_copy {
            Some(directory) => WorkingCopyPaths::around(directory)?,
            None => WorkingCopyPaths::of(&self.layout.working_copy())?,
        })
    }

    /// The settings in the node's cluster.boot, if there is such a file.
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

    /// Opens the working copy to read it. Another eccfg may change it meanwhile.
    pub fn working_copy(&self) -> Result<WorkingCopy, Error> {
        let paths = self.paths()?;
        WorkingCopy::open(&paths)?.ok_or_else(|| {
            let how = match paths.tree.join(ecconfigd_worktree::SVN).exists() {
                true => "eccfg takeover makes one of Subversion's",
                false => "eccfg bootstrap HOST makes one",
            };
            Error::refused(format!("there is no working copy in {}", paths.tree.display()), [how])
        })
    }

    /// A variable of this process, or else of the file `environment`.
    pub fn variable(&self, name: &str) -> Result<Option<String>, Error> {
        if let Ok(value) = std::env::var(name) {
            return Ok(Some(value));
        }
        Ok(self.environment()?.variables.get(name).cloned())
    }

    fn environment(&self) -> Result<&Environment, Error> {
        if let Some(environment) = self.environment.get() {
            return Ok(environment);
        }
        let file = self.layout.environment();
        let environment = Environment::read(&file).map_err(Error::file(&file))?;
        Ok(self.environment.get_or_init(|| environment))
    }

    /// The search path for commands of the mail server, whose directory is not in that of cron.
    pub fn search_path(&self) -> OsString {
        let mut path = self.layout.programs().into_os_string();
        if let Some(others) = std::env::var_os("PATH") {
            path.push(":");
            path.push(others);
        }
        path
    }

    /// Whether eccfg runs without a terminal and without a name to log in as, such as from cron.
    pub fn is_unattended(&self) -> bool {
        self.options.username.is_none() && !io::stdin().is_terminal()
    }

    /// Locks the working copy to change it, and finishes what a killed eccfg has left.
    pub fn lock_working_copy(&self) -> Result<(WorkingCopyLock, WorkingCopy), Error> {
        Ok(self.lock_unless_busy(false)?.expect("the lock is waited for"))
    }

    /// Does the same as [`Session::lock_working_copy`], but returns `None` if another eccfg holds
    /// the lock and `gives_way` is set.
    pub fn lock_unless_busy(
        &self,
        gives_way: bool,
    ) -> Result<Option<(WorkingCopyLock, WorkingCopy)>, Error> {
        let paths = self.paths()?;
        // Taking the lock creates directories, which is wrong where there is no working copy.
        if !WorkingCopy::exists_at(&paths)? {
            drop(self.working_copy()?);
        }
        let lock = match WorkingCopyLock::try_take(&paths)? {
            Some(lock) => lock,
            None if gives_way => {
                self.output.info("Another eccfg is at work: nothing was done.");
                return Ok(None);
            }
            None => {
                self.output.info("Waiting for another eccfg to finish.");
                WorkingCopyLock::take(&paths)?
            }
        };
        // It must be opened after the lock was taken, because another eccfg may have exchanged the
        // tree.
        let mut working_copy = self.working_copy()?;
        self.recover(&lock, &mut working_copy)?;
        Ok(Some((lock, working_copy)))
    }

    /// Finishes what a killed eccfg has left in the working copy.
    pub fn recover(
        &self,
        lock: &WorkingCopyLock,
        working_copy: &mut WorkingCopy,
    ) -> Result<(), Error> {
        let recovered = working_copy.updater(lock).recover()?;
        changes::print_set_aside(self.output, &recovered.set_aside);
        match recovered.has_gone_back {
            true => reload::after_interrupted_trial(self, &working_copy.paths),
            false => Ok(()),
        }
    }

    /// Finishes what a killed update has left, unless another eccfg is at work. It needs no server: files that
    /// were not accepted must not stay because none can be reached.
    pub fn recover_update(&self) -> Result<(), Error> {
        let paths = self.paths()?;
        if paths.is_updating()
            && let Some(lock) = WorkingCopyLock::try_take(&paths)?
        {
            self.recover(&lock, &mut self.working_copy()?)?;
        }
        Ok(())
    }
}
