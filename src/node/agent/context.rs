//! What the agent needs from the program that runs it.

use std::ffi::OsString;
use std::{fs, io};

use ecconfigd_api::Assignment;
use ecconfigd_base::layout::Layout;
use ecconfigd_client::{Credentials, RedactedReport, Remote, TransferProgress};
use ecconfigd_momentum::{Address, ClusterBoot};
use ecconfigd_worktree::{Checkout, WorkingCopy, WorkingCopyPaths};
use rustls::ClientConfig;

use super::node::environment::NodeEnvironment;
use super::{AgentEvent, Error};

/// The machine that the agent acts on, and the program that it reports to.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// Where the node's files are.
    pub layout: &'a Layout,
    /// The variables that configure the node. `None` for a user's checkout, which has no mail server and sends no
    /// reports.
    pub environment: Option<&'a NodeEnvironment>,
    /// The program that runs the agent.
    pub host: &'a dyn AgentHost,
}

/// Who to log in as.
#[derive(Clone, Copy, Debug)]
pub enum Login {
    /// This node, without a prompt.
    Service,
    /// Whoever the host chooses for a request that only reads.
    Reader,
}

/// What the agent leaves to the program that runs it: the output, and the choice of working copy, server and account.
pub trait AgentHost {
    /// Shows an event to the user.
    fn emit(&self, event: AgentEvent<'_>);

    /// Shows the progress of one fetch, until the result is dropped.
    fn show_transfer(&self) -> Box<dyn FnMut(TransferProgress<'_>)>;

    /// The paths of the working copy, which may not exist yet.
    fn working_copy_paths(&self) -> Result<WorkingCopyPaths, Error>;

    /// Opens the working copy without locking it.
    fn open_working_copy(&self) -> Result<WorkingCopy, Error>;

    /// The servers, in the order in which to try them.
    fn servers(&self, working_copy: &WorkingCopy) -> Result<Vec<Address>, Error>;

    /// Runs `request` against each server until it succeeds, or fails with an error that is not
    /// [specific to the server](Error::is_server_specific). Returns the connection on which it succeeded.
    fn with_failover(
        &self,
        servers: &[Address],
        login: Login,
        request: &mut dyn FnMut(&mut Remote) -> Result<(), Error>,
    ) -> Result<Remote, Error>;

    /// Fails if the credentials in use must not fetch this checkout's subcluster.
    fn authorize_checkout(&self, checkout: &Checkout) -> Result<(), Error>;

    /// Whether the connections of [`Self::with_failover`] log in with the node's key.
    fn has_node_login(&self) -> bool;

    /// Stores any member list that the connection has received since the last call. Returns whether there was one.
    fn learn_members(&self, remote: &mut Remote) -> bool;

    /// Whether the key of the connection's server has stayed trusted since the handshake.
    fn still_trusts(&self, remote: &Remote) -> bool;

    /// Which servers to trust with these credentials, and which key to present.
    fn tls(&self, credentials: &Credentials) -> Result<ClientConfig, Error>;

    /// Sends the node's report if a server responds quickly. Never prompts.
    fn try_report(&self, working_copy: &WorkingCopy, report: RedactedReport);

    /// The assignment of `node`, if a server responds quickly. Never prompts.
    fn try_assignment(&self, working_copy: &WorkingCopy, node: String) -> Option<Assignment>;
}

impl Context<'_> {
    /// Whether the agent acts as this machine's node.
    pub(crate) fn is_node(self) -> bool {
        self.environment.is_some()
    }

    pub(crate) fn emit(self, event: AgentEvent<'_>) {
        self.host.emit(event);
    }

    /// Parses the node's cluster.boot, if it exists.
    pub fn cluster_boot(self) -> Result<Option<ClusterBoot>, Error> {
        let file = self.layout.cluster_boot();
        let text = match fs::read(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::file(&file)(error)),
        };
        let boot = ClusterBoot::parse(&String::from_utf8_lossy(&text));
        boot.map(Some).map_err(|error| Error::refused(format!("{}: {error}", file.display()), []))
    }

    /// Looks up a variable in the process environment, then in the `environment` file. A user's checkout has none.
    ///
    /// # Errors
    /// [`Error::InvalidEnvironment`] for a variable of eccfg, if the file has an invalid line that may affect those.
    pub fn variable(self, name: &str) -> Result<Option<String>, Error> {
        match self.environment {
            Some(environment) => environment.variable(self.layout, name),
            None => Ok(None),
        }
    }

    /// Warns if the variable `name` is not set, but a line of the `environment` file might set it in a shell.
    pub(crate) fn warn_if_hidden(self, name: &str) {
        if matches!(self.variable(name), Ok(None))
            && let Some(line) = self.environment.and_then(NodeEnvironment::opaque_line)
        {
            self.emit(AgentEvent::VariableMayBeHidden { name, line });
        }
    }

    /// Discards the cached `environment` file.
    pub(crate) fn reread_environment(self) {
        if let Some(environment) = self.environment {
            environment.discard();
        }
    }

    /// `PATH` with the mail server's program directory prepended, because cron's `PATH` lacks it.
    pub(crate) fn search_path(self) -> OsString {
        let mut path = self.layout.programs().into_os_string();
        if let Some(others) = std::env::var_os("PATH") {
            path.push(":");
            path.push(others);
        }
        path
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::LazyLock;

    use super::*;

    /// A context for code that needs neither the node's files nor the host.
    pub(crate) fn context() -> Context<'static> {
        static LAYOUT: LazyLock<Layout> = LazyLock::new(|| Layout::personal("/nonexistent"));
        Context { layout: &LAYOUT, environment: None, host: &UnusedHost }
    }

    struct UnusedHost;

    impl AgentHost for UnusedHost {
        fn emit(&self, _: AgentEvent<'_>) {
            unreachable!()
        }

        fn show_transfer(&self) -> Box<dyn FnMut(TransferProgress<'_>)> {
            unreachable!()
        }

        fn working_copy_paths(&self) -> Result<WorkingCopyPaths, Error> {
            Ok(WorkingCopyPaths::of(&context().layout.working_copy())?)
        }

        fn open_working_copy(&self) -> Result<WorkingCopy, Error> {
            unreachable!()
        }

        fn servers(&self, _: &WorkingCopy) -> Result<Vec<Address>, Error> {
            unreachable!()
        }

        fn with_failover(
            &self,
            _: &[Address],
            _: Login,
            _: &mut dyn FnMut(&mut Remote) -> Result<(), Error>,
        ) -> Result<Remote, Error> {
            unreachable!()
        }

        fn authorize_checkout(&self, _: &Checkout) -> Result<(), Error> {
            unreachable!()
        }

        fn has_node_login(&self) -> bool {
            unreachable!()
        }

        fn still_trusts(&self, _: &Remote) -> bool {
            unreachable!()
        }

        fn learn_members(&self, _: &mut Remote) -> bool {
            unreachable!()
        }

        fn tls(&self, _: &Credentials) -> Result<ClientConfig, Error> {
            unreachable!()
        }

        fn try_report(&self, _: &WorkingCopy, _: RedactedReport) {
            unreachable!()
        }

        fn try_assignment(&self, _: &WorkingCopy, _: String) -> Option<Assignment> {
            unreachable!()
        }
    }
}
