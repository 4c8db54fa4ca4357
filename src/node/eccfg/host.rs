//! What eccfg does for the agent.

use ecconfigd_agent::{AgentEvent, AgentHost, Error, Login};
use ecconfigd_api::Assignment;
use ecconfigd_api::output::FilesResult;
use ecconfigd_client::{Credentials, PasswordSource, RedactedReport, Remote, TransferProgress};
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{Checkout, WorkingCopy, WorkingCopyPaths};
use rustls::ClientConfig;

use crate::connection::best_effort::{try_assignment, try_report};
use crate::connection::subcluster::authorize_checkout;
use crate::login::LoginAs;
use crate::output::events::print_event;
use crate::session::Session;

impl AgentHost for Session {
    fn emit(&self, event: AgentEvent<'_>) {
        match self.agent_result.borrow_mut().as_mut() {
            Some(result) => print_event(self.output, &self.layout, event, result),
            None => print_event(self.output, &self.layout, event, &mut FilesResult::default()),
        }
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

    fn authorize_checkout(&self, checkout: &Checkout) -> Result<(), Error> {
        Ok(authorize_checkout(self, checkout)?)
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

    fn try_assignment(&self, working_copy: &WorkingCopy, node: String) -> Option<Assignment> {
        try_assignment(self, working_copy, node)
    }
}
