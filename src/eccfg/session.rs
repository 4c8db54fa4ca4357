//! What every command needs: the paths, the settings of the node, and the output.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::OsString;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::{ClusterBoot, Environment};
use ecconfigd_tls::NodePrivateKey;

use super::args::GlobalOptions;
use super::output::Output;
use super::pager::Pager;
use super::password::CallingUser;
use super::signer::Signer;
use super::working_copy::{WorkingCopy, WorkingCopyPaths};
use super::{Credentials, Error};

/// One run of eccfg.
pub struct Session {
    /// The paths of the installation.
    pub layout: Layout,
    /// What is printed.
    pub output: Output,
    /// The options that every command has.
    pub options: GlobalOptions,
    /// The credentials, once they were needed.
    pub(super) credentials: OnceCell<Credentials>,
    /// Those that were typed after a remembered password had been refused.
    pub(super) typed_again: OnceCell<Credentials>,
    /// The key that is shown to servers, if it is not that of the credentials.
    pub(super) shown_key: OnceCell<NodePrivateKey>,
    /// The person who has called eccfg, once that was needed.
    pub(super) caller: OnceCell<CallingUser>,
    /// Whether the newest revision is wanted, although it may not be this node's turn yet.
    pub(super) skips_waves: Cell<bool>,
    /// Whether commits become proposals, even if the server would take them as they are.
    pub(super) proposes: Cell<bool>,
    /// What signs commits, if the person has named a key.
    pub(super) signer: RefCell<Option<Signer>>,
    /// The mistakes that the person has been shown.
    pub(super) told: RefCell<String>,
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
        match &self.options.working_copy {
            Some(directory) => WorkingCopyPaths::around(directory),
            None => WorkingCopyPaths::of(&self.layout.working_copy()),
        }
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
        boot.map(Some).map_err(|error| Error::Refused(format!("{}: {error}", file.display())))
    }

    /// Opens the working copy to read it. Another eccfg may change it meanwhile.
    pub fn working_copy(&self) -> Result<WorkingCopy, Error> {
        let paths = self.paths()?;
        WorkingCopy::open(&paths)?.ok_or_else(|| {
            let how = match paths.tree.join(super::subversion::SVN).exists() {
                true => "eccfg takeover makes one of Subversion's",
                false => "eccfg bootstrap HOST makes one",
            };
            Error::Refused(format!("there is no working copy in {}: {how}", paths.tree.display()))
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
}
