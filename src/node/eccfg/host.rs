//! What eccfg does for the agent.

use std::cell::RefCell;

use ecconfigd_agent::{AgentEvent, AgentHost, Context, Error, Login};
use ecconfigd_api::output::FilesResult;
use ecconfigd_client::{Credentials, PasswordSource, RedactedReport, Remote, TransferProgress};
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{WorkingCopy, WorkingCopyPaths};
use rustls::ClientConfig;

use crate::connection::best_effort::try_report;
use crate::login::LoginAs;
use crate::output::events::print_event;
use crate::session::Session;

impl AgentHost for Session {
    fn emit(&self, event: AgentEvent<'_>) {
        // This drops what the event adds to the JSON result, so a command that pulls must use `CommandHost`.
        print_event(self.output, &self.layout, event, &mut FilesResult::default());
    }

    fn show_transfer(&self) -> Box<dyn FnMut(TransferProgress<'_>)> {
        let mut display = self.output.progress();
        Box::new(move |progress| display.update(progress))
    }

    fn working_copy_paths(&self) -> Result<WorkingCopyPaths, Error> {
        Ok(self.paths()?)
    }

    fn open_working_copy(&self) -> Result<WorkingCopy, Error> {
        Ok(self.working_copy()?)
    }

    fn servers(&self, working_copy: &WorkingCopy) -> Result<Vec<Address>, Error> {
        Ok(Session::servers(self, Some(working_copy))?)
    }

    fn with_failover(
        &self,
        servers: &[Address],
        login: Login,
        request: &mut dyn FnMut(&mut Remote) -> Result<(), Error>,
    ) -> Result<Remote, Error> {
        let login = match login {
            Login::Service => LoginAs::Service,
            Login::Reader => LoginAs::Reader,
        };
        let (remote, ()) =
            Session::with_failover(self, servers, login, |remote| Ok(request(remote)?))?;
        Ok(remote)
    }

    fn has_node_login(&self) -> bool {
        self.known_credentials().is_some_and(|login| login.source == PasswordSource::NodeKey)
    }

    fn learn_members(&self, remote: &mut Remote) -> bool {
        Session::learn_members(self, remote)
    }

    fn still_trusts(&self, remote: &Remote) -> bool {
        Session::still_trusts(self, remote)
    }

    fn tls(&self, credentials: &Credentials) -> Result<ClientConfig, Error> {
        Ok(Session::tls(self, credentials)?)
    }

    fn try_report(&self, working_copy: &WorkingCopy, report: RedactedReport) {
        try_report(self, working_copy, report);
    }
}

/// The host for one call into the agent whose effects belong to the command's result.
pub struct CommandHost<'a> {
    session: &'a Session,
    /// The agent emits its events through a shared reference.
    result: RefCell<&'a mut FilesResult>,
}

impl<'a> CommandHost<'a> {
    pub fn new(session: &'a Session, result: &'a mut FilesResult) -> Self {
        Self { session, result: RefCell::new(result) }
    }

    pub fn agent(&self) -> Context<'_> {
        Context { host: self, ..self.session.agent() }
    }
}

impl AgentHost for CommandHost<'_> {
    fn emit(&self, event: AgentEvent<'_>) {
        print_event(
            self.session.output,
            &self.session.layout,
            event,
            &mut self.result.borrow_mut(),
        );
    }

    fn show_transfer(&self) -> Box<dyn FnMut(TransferProgress<'_>)> {
        AgentHost::show_transfer(self.session)
    }

    fn working_copy_paths(&self) -> Result<WorkingCopyPaths, Error> {
        AgentHost::working_copy_paths(self.session)
    }

    fn open_working_copy(&self) -> Result<WorkingCopy, Error> {
        AgentHost::open_working_copy(self.session)
    }

    fn servers(&self, working_copy: &WorkingCopy) -> Result<Vec<Address>, Error> {
        AgentHost::servers(self.session, working_copy)
    }

    fn with_failover(
        &self,
        servers: &[Address],
        login: Login,
        request: &mut dyn FnMut(&mut Remote) -> Result<(), Error>,
    ) -> Result<Remote, Error> {
        AgentHost::with_failover(self.session, servers, login, request)
    }

    fn has_node_login(&self) -> bool {
        AgentHost::has_node_login(self.session)
    }

    fn learn_members(&self, remote: &mut Remote) -> bool {
        AgentHost::learn_members(self.session, remote)
    }

    fn still_trusts(&self, remote: &Remote) -> bool {
        self.session.still_trusts(remote)
    }

    fn tls(&self, credentials: &Credentials) -> Result<ClientConfig, Error> {
        AgentHost::tls(self.session, credentials)
    }

    fn try_report(&self, working_copy: &WorkingCopy, report: RedactedReport) {
        AgentHost::try_report(self.session, working_copy, report)
    }
}
