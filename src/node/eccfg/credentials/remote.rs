//! Runs the commands against a server's HTTP API.

use ecconfigd_api::{
    AccountRoleRequest, AccountStatus, AccountUpdate, CreatedJoinToken, CreatedToken, Done,
    JoinTokenRequest, JoinTokenStatus, NewAccountRequest, PasswordResetRequest, REVOKE_NODES,
    RevocationImpact, TokenRequest, TokenRevocation, TokenStatus,
};
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_tls::KeyId;
use hyper::Method;

use super::{CredentialService, ServerIdentity};
use crate::Error;
use crate::cli::args::{
    AccountCommand, NewAccountOptions, PasswordOptions, TokenCreateOptions, TokensCommand,
};
use crate::login::LoginAs;
use crate::output::printer::Printer;
use crate::session::Session;

/// A server, and the account that is logged in to it.
struct RemoteService<'a> {
    remote: Remote,
    account: &'a str,
}

pub fn run_account_command(
    session: &Session,
    command: AccountCommand,
    printer: &mut Printer,
) -> Result<(), Error> {
    let login = match &command {
        AccountCommand::List => LoginAs::Caller,
        AccountCommand::Add(NewAccountOptions { force: true, .. })
        | AccountCommand::Password(PasswordOptions { force: true, .. }) => {
            return Err(Error::usage(
                "only root on a server can set a password that is easy to guess",
                ["omit `--force`"],
            ));
        }
        _ => LoginAs::Password,
    };
    command.run(&mut RemoteService::connect(session, login)?, session.output.is_quiet, printer)
}

pub fn run_token_command(
    session: &Session,
    command: TokensCommand,
    printer: &mut Printer,
) -> Result<(), Error> {
    // Creating or revoking an API token takes a password. For join tokens and lists, a token will do.
    let login = match &command {
        TokensCommand::Create(TokenCreateOptions { node: None, .. })
        | TokensCommand::Revoke { node: None, .. } => LoginAs::Password,
        _ => LoginAs::Caller,
    };
    command.run(&mut RemoteService::connect(session, login)?, session.output.is_quiet, printer)
}

impl<'a> RemoteService<'a> {
    fn connect(session: &'a Session, login: LoginAs) -> Result<Self, Error> {
        let (remote, _) = session.connect_to_any(login)?;
        Ok(Self { remote, account: session.author() })
    }
}

fn account_url(name: &str) -> String {
    format!("/accounts/{}", percent_encode(name))
}

fn token_url(id: &str) -> String {
    format!("/tokens/{}", percent_encode(id))
}

impl CredentialService for RemoteService<'_> {
    type Error = Error;

    fn own_account(&self) -> Option<&str> {
        Some(self.account)
    }

    fn server(&self) -> Result<ServerIdentity, Error> {
        let mut address = self.remote.address().clone();
        // A server that was reached by a loopback address on another port may be behind a tunnel.
        if address.is_loopback()
            && address.port.is_none_or(|port| port == ecconfigd_momentum::DEFAULT_PORT)
            && let Ok(name) = nix::unistd::gethostname()
        {
            address.host = name.to_string_lossy().into_owned();
        }
        Ok(ServerIdentity {
            address: address.to_string(),
            fingerprint: self.remote.fingerprint().to_string(),
            key: KeyId::of(self.remote.certificate()).ok().map(|key| key.to_string()),
        })
    }

    fn accounts(&mut self) -> Result<Vec<AccountStatus>, Error> {
        Ok(self.remote.get("/accounts")?)
    }

    fn create_account(
        &mut self,
        request: NewAccountRequest,
        _allows_weak: bool,
    ) -> Result<AccountUpdate, Error> {
        Ok(self.remote.send(Method::POST, "/accounts", &request)?)
    }

    fn set_role(
        &mut self,
        name: &str,
        request: AccountRoleRequest,
    ) -> Result<AccountUpdate, Error> {
        Ok(self.remote.send(Method::PUT, &format!("{}/role", account_url(name)), &request)?)
    }

    fn set_password(
        &mut self,
        name: &str,
        request: PasswordResetRequest,
        _allows_weak: bool,
    ) -> Result<AccountUpdate, Error> {
        Ok(self.remote.send(Method::PUT, &format!("{}/password", account_url(name)), &request)?)
    }

    fn account_impact(&mut self, name: &str) -> Result<RevocationImpact, Error> {
        Ok(self.remote.get(&format!("{}/impact", account_url(name)))?)
    }

    fn remove_account(&mut self, name: &str, revokes_nodes: bool) -> Result<AccountUpdate, Error> {
        Ok(self.remote.call(
            Method::DELETE,
            &format!("{}?{REVOKE_NODES}={revokes_nodes}", account_url(name)),
        )?)
    }

    fn tokens(&mut self) -> Result<Vec<TokenStatus>, Error> {
        Ok(self.remote.get("/tokens")?)
    }

    fn create_token(&mut self, request: TokenRequest) -> Result<CreatedToken, Error> {
        Ok(self.remote.tokens().create(&request)?)
    }

    fn token_impact(&mut self, id: &str) -> Result<RevocationImpact, Error> {
        Ok(self.remote.get(&format!("{}/impact", token_url(id)))?)
    }

    fn revoke_token(&mut self, id: &str, revokes_nodes: bool) -> Result<TokenRevocation, Error> {
        Ok(self
            .remote
            .call(Method::DELETE, &format!("{}?{REVOKE_NODES}={revokes_nodes}", token_url(id)))?)
    }

    fn join_tokens(&mut self) -> Result<Vec<JoinTokenStatus>, Error> {
        Ok(self.remote.get("/join-tokens")?)
    }

    fn create_join_token(&mut self, request: JoinTokenRequest) -> Result<CreatedJoinToken, Error> {
        Ok(self.remote.send(Method::POST, "/join-tokens", &request)?)
    }

    fn revoke_join_tokens(&mut self, node: &str) -> Result<(), Error> {
        let _: Done =
            self.remote.call(Method::DELETE, &format!("/join-tokens/{}", percent_encode(node)))?;
        Ok(())
    }
}
