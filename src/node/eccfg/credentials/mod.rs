//! `eccfg account` and `eccfg token`. `ecconfigd users` and `ecconfigd token` are the same commands with another
//! [`CredentialService`].

mod accounts;
mod host_command;
mod remote;
mod tokens;

use ecconfigd_api::{
    AccountRoleRequest, AccountStatus, AccountUpdate, CreatedJoinToken, CreatedToken,
    JoinTokenRequest, JoinTokenStatus, NewAccountRequest, PasswordResetRequest, RevocationImpact,
    TokenRequest, TokenRevocation, TokenStatus,
};
use ecconfigd_base::message::Message;

pub use self::host_command::run_on_host_if_root;
pub use self::remote::{run_account_command, run_token_command};
use crate::Error;
use crate::cli::args::RevocationOptions;
use crate::commands::nodes::lines;
use crate::output::{Output, clean};

/// How other machines reach and recognize a server.
pub struct ServerIdentity {
    /// `HOST[:PORT]`.
    pub address: String,
    /// The fingerprint of its certificate.
    pub fingerprint: String,
    /// The ID of its key, which stays the same when the certificate is renewed.
    pub key: Option<String>,
}

/// Carries out the requests of the commands. Each method is one request of the HTTP API, which documents its errors.
pub trait CredentialService {
    /// A failure of the service, or of the command itself.
    type Error: From<Error>;

    /// The account that the service acts for; `None` for root.
    fn own_account(&self) -> Option<&str>;
    /// The server that a new token is valid for.
    fn server(&self) -> Result<ServerIdentity, Self::Error>;

    /// `GET /accounts`
    fn accounts(&mut self) -> Result<Vec<AccountStatus>, Self::Error>;
    /// `POST /accounts`. With `allows_weak`, root can set a password that is easy to guess.
    fn create_account(
        &mut self,
        request: NewAccountRequest,
        allows_weak: bool,
    ) -> Result<AccountUpdate, Self::Error>;
    /// `PUT /accounts/NAME/role`
    fn set_role(
        &mut self,
        name: &str,
        request: AccountRoleRequest,
    ) -> Result<AccountUpdate, Self::Error>;
    /// `PUT /accounts/NAME/password`
    fn set_password(
        &mut self,
        name: &str,
        request: PasswordResetRequest,
        allows_weak: bool,
    ) -> Result<AccountUpdate, Self::Error>;
    /// `GET /accounts/NAME/impact`
    fn account_impact(&mut self, name: &str) -> Result<RevocationImpact, Self::Error>;
    /// `DELETE /accounts/NAME`
    fn remove_account(
        &mut self,
        name: &str,
        revokes_nodes: bool,
    ) -> Result<AccountUpdate, Self::Error>;

    /// `GET /tokens`
    fn tokens(&mut self) -> Result<Vec<TokenStatus>, Self::Error>;
    /// `POST /tokens`
    fn create_token(&mut self, request: TokenRequest) -> Result<CreatedToken, Self::Error>;
    /// `GET /tokens/ID/impact`
    fn token_impact(&mut self, id: &str) -> Result<RevocationImpact, Self::Error>;
    /// `DELETE /tokens/ID`
    fn revoke_token(
        &mut self,
        id: &str,
        revokes_nodes: bool,
    ) -> Result<TokenRevocation, Self::Error>;

    /// `GET /join-tokens`
    fn join_tokens(&mut self) -> Result<Vec<JoinTokenStatus>, Self::Error>;
    /// `POST /join-tokens`
    fn create_join_token(
        &mut self,
        request: JoinTokenRequest,
    ) -> Result<CreatedJoinToken, Self::Error>;
    /// `DELETE /join-tokens/NODE`
    fn revoke_join_tokens(&mut self, node: &str) -> Result<(), Self::Error>;
}

/// Shows what a revocation of `subject` will end. On a terminal, it then asks for confirmation if there is anything.
fn confirm_revocation(
    output: Output,
    subject: &str,
    impact: &RevocationImpact,
    options: RevocationOptions,
) -> Result<(), Error> {
    let facts = [impact.ended(), impact.remaining()].concat();
    if facts.is_empty() {
        return Ok(());
    }
    let asks = !options.yes && output.can_prompt();
    // Nobody can answer a question that `--quiet` has left without its context.
    let output = Output::new(output.is_quiet && !asks);
    output.info(format_args!("{subject}:"));
    print_facts(output, &facts);
    if !asks {
        return Ok(());
    }
    let question = if impact.nodes.is_empty() {
        "Continue?"
    } else if options.revoke_nodes {
        "Continue, and revoke the keys of these nodes?"
    } else {
        "Continue, and keep the keys of these nodes valid (see --revoke-nodes)?"
    };
    output.confirm_on_terminal(question)
}

/// Reports what a revocation has left to do.
fn print_aftermath(output: Output, impact: &RevocationImpact, options: RevocationOptions) {
    let nodes = clean(&impact.node_names());
    if !impact.nodes.is_empty() && options.revoke_nodes {
        output.info(format_args!(
            "Revoked the keys of {nodes}. To give a node a new key, run `eccfg register` on it."
        ));
    } else if !impact.nodes.is_empty() {
        output.info(format_args!(
            "The keys of {nodes} stay valid. To revoke one, run `eccfg nodes revoke NAME`."
        ));
    }
    if !impact.accounts.is_empty() {
        output.info(format_args!(
            "The accounts {} stay valid. Remove any that you do not know, and reset \
             passwords that were not changed.",
            clean(&impact.accounts.join(", "))
        ));
    }
    print_remaining_servers(output, impact);
    if !impact.exposed_nodes.is_empty() {
        output.info(
            "If the credential was stolen, first run `eccfg nodes revoke NODE` for the nodes that \
             got its commits and still have a key. Then undo the commits, rebuild the nodes, and replace the secrets, as \
             /usr/share/doc/ecconfigd/security.md describes.",
        );
    } else if !impact.secrets.is_empty() {
        output.info("If the credential was stolen, replace the secrets that it could read.");
    }
}

/// Removing members by themselves could cost the cluster its quorum, so a person has to decide.
fn print_remaining_servers(output: Output, impact: &RevocationImpact) {
    if !impact.servers.is_empty() {
        output.info(format_args!(
            "The servers {} keep full access. To remove one, run `ecconfigd members remove NAME`.",
            clean(&impact.servers.join(", "))
        ));
    }
}

fn print_facts(output: Output, facts: &[(&str, String)]) {
    for (label, list) in facts {
        output.info(format_args!("  {label} {}", clean(list)));
    }
}

/// Fails if a member has not confirmed that `what` has happened, such as `token ci was revoked`.
fn require_confirmed(what: &str, missed: &[String]) -> Result<(), Error> {
    if missed.is_empty() {
        return Ok(());
    }
    Err(Error::refused(
        Message::new(format!("{what}, but {} did not confirm it", clean(&missed.join(", ")))).note(
            "a server that is running but cut off accepts it for reading until it reconnects",
        ),
        ["to see the state of the servers, run `ecconfigd members` on one of them"],
    ))
}

fn print_table<T>(
    output: Output,
    items: &[T],
    heading: &[&str],
    row: impl Fn(&T) -> Vec<String>,
    if_empty: &str,
) {
    if items.is_empty() {
        return output.info(if_empty);
    }
    let mut rows = vec![Vec::from_iter(heading.iter().map(|title| (*title).to_owned()))];
    rows.extend(items.iter().map(|item| row(item).iter().map(|cell| clean(cell)).collect()));
    lines(&rows).iter().for_each(|line| output.print(line.trim_end()));
}
