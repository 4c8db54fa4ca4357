//! Creates, lists and revokes API tokens, and the join tokens of new nodes.

use ecconfigd_api::output::{NewJoinTokenResult, NewTokenResult, RevokedTokenResult};
use ecconfigd_api::{
    CreatedToken, JoinTokenRequest, JoinTokenStatus, TokenRequest, TokenRevocation, TokenStatus,
};
use ecconfigd_base::time::format_utc;
use ecconfigd_momentum::masking::mask;
use serde::Serialize;

use super::{
    CredentialService, ServerIdentity, clean, confirm_revocation, print_aftermath, print_table,
    require_confirmed,
};
use crate::Error;
use crate::cli::args::{RevocationOptions, TokenCreateOptions, TokensCommand};
use crate::output::Output;
use crate::output::printer::{CommandReport, Printer};

impl TokensCommand {
    /// Runs the command and prints its result.
    ///
    /// # Errors
    /// Those of the service, or if the user declines, or a member has not confirmed a revocation.
    pub fn run<S: CredentialService>(
        self,
        service: &mut S,
        is_quiet: bool,
        printer: &mut Printer,
    ) -> Result<(), S::Error> {
        let output = Output::new(is_quiet);
        match self {
            Self::Create(options) => match options.node.clone() {
                Some(node) => printer.report(output, create_for_node(service, node, options)?)?,
                None => printer.report(output, create(service, options)?)?,
            },
            Self::List { nodes: false } => {
                printer.report(output, TokenReport { tokens: service.tokens()?, service })?
            }
            Self::List { nodes: true } => printer.report(output, service.join_tokens()?)?,
            Self::Revoke { node: Some(node), .. } => {
                printer.record(|result| revoke_for_node(service, output, &node, result))?
            }
            Self::Revoke { name, options, .. } => {
                let name = name.unwrap_or_default();
                printer.record(|result| revoke(service, output, &name, options, result))?;
            }
        }
        Ok(())
    }
}

fn create<S: CredentialService>(
    service: &mut S,
    options: TokenCreateOptions,
) -> Result<NewTokenReport, S::Error> {
    let ServerIdentity { address, fingerprint, key } = service.server()?;
    // Prefer the key's ID, which stays valid when the certificate is renewed.
    let fingerprint = key.unwrap_or(fingerprint);
    let created = service.create_token(TokenRequest {
        name: options.name.unwrap_or_default(),
        account: options.account,
        login: false,
        permissions: options.permissions,
        role: options.role.map(|role| role.to_string()),
        subclusters: options.subclusters,
        expires_in: options.expires,
    })?;
    let short_name = name_for(service, &created.status);
    let result = NewTokenResult { changed: true, created, server: address, fingerprint };
    Ok(NewTokenReport { result, short_name })
}

/// New tokens are reports, whose text is not printed with JSON: it would go to standard error, which scripts log.
struct NewTokenReport {
    result: NewTokenResult,
    short_name: String,
}

impl CommandReport for NewTokenReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.result)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let NewTokenResult { created, server: address, fingerprint, .. } = &self.result;
        let CreatedToken { token, status } = created;
        output.print(clean(token));
        let mut rights = match status.subclusters.len() {
            0 => format!("{} of all subclusters", status.role),
            _ => format!("{} of {}", status.role, status.subclusters.join(", ")),
        };
        rights.extend(status.permissions.iter().map(|permission| format!(", {permission}")));
        let text = format!(
            "Created token {} for {} ({}), valid until {} UTC.\n\
             It cannot be shown again. To use it, set these variables for eccfg:\n    \
             ECCFG_SERVER={address}\n    \
             ECCFG_FINGERPRINT={fingerprint}\n    \
             ECCFG_TOKEN=(the token; store it as a secret)\n\
             git accepts it as the password. To revoke it, run `eccfg token revoke {}`.",
            clean(&status.name),
            clean(&status.account),
            clean(&rights),
            format_utc("%F %R", status.expires),
            clean(&self.short_name),
        );
        explain(output, &text);
        Ok(())
    }
}

fn create_for_node<S: CredentialService>(
    service: &mut S,
    node: String,
    mut options: TokenCreateOptions,
) -> Result<NewJoinTokenResult, S::Error> {
    if options.subclusters.len() > 1 {
        return Err(
            Error::usage("a node joins only one subcluster", ["pass `--subcluster` once"]).into()
        );
    }
    let request = JoinTokenRequest {
        node,
        subcluster: options.subclusters.pop(),
        expires_in: options.expires,
    };
    let created = service.create_join_token(request)?;
    let ServerIdentity { address, fingerprint, .. } = service.server()?;
    let command = created.bootstrap_command(&address, &fingerprint);
    Ok(NewJoinTokenResult { changed: true, created, server: address, fingerprint, command })
}

impl CommandReport for NewJoinTokenResult {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        output.print(clean(&self.created.token));
        explain(output, &self.created.instructions(&self.server, &self.fingerprint));
        Ok(())
    }
}

/// Prints instructions on standard error, so that a script can capture the token alone.
fn explain(output: Output, text: &str) {
    if !output.is_quiet {
        output.error_text(&ecconfigd_base::print::for_terminal(text.as_bytes()));
    }
}

struct TokenReport<'a, S> {
    tokens: Vec<TokenStatus>,
    service: &'a mut S,
}

impl<S: CredentialService> CommandReport for TokenReport<'_, S> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.tokens)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let tokens = &self.tokens;
        let service = &mut *self.service;
        let row = |token: &TokenStatus| {
            vec![
                name_for(service, token),
                token.role.clone(),
                if token.subclusters.is_empty() {
                    "(all)".into()
                } else {
                    token.subclusters.join(",")
                },
                if token.valid { format_utc("%F", token.expires) } else { "ended".into() },
                token.last_used.map_or("never".into(), |time| format_utc("%F %R", time)),
            ]
        };
        let heading = ["NAME", "ROLE", "SUBCLUSTERS", "EXPIRES", "LAST USED (UTC)"];
        print_table(output, tokens, &heading, row, "There are no API tokens.");
        for token in tokens.iter().filter(|token| !token.login && !token.permissions.is_empty()) {
            let permissions =
                Vec::from_iter(token.permissions.iter().map(|permission| permission.as_str()));
            output.print(format_args!(
                "{} may also {}.",
                clean(&name_for(service, token)),
                permissions.join(" and ")
            ));
        }
        if tokens.iter().any(|token| !token.valid) {
            output.print(
                "An ended token is listed while nodes, join tokens or changes that it has \
                 created exist.",
            );
        }
        // Not everybody may list them.
        if let Some(for_nodes) = service.join_tokens().ok().filter(|tokens| !tokens.is_empty()) {
            output.print("");
            print_join_tokens(output, &for_nodes);
        }
        Ok(())
    }
}

impl CommandReport for Vec<JoinTokenStatus> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        print_join_tokens(output, self);
        Ok(())
    }
}

fn print_join_tokens(output: Output, tokens: &[JoinTokenStatus]) {
    let row = |JoinTokenStatus { node, subcluster, by, expires }: &JoinTokenStatus| {
        vec![node.clone(), subcluster.clone(), format_utc("%F %R", *expires), by.clone()]
    };
    let heading = ["NODE", "SUBCLUSTER", "EXPIRES (UTC)", "BY"];
    print_table(output, tokens, &heading, row, "There are no unused join tokens.");
}

fn full_name(token: &TokenStatus) -> String {
    format!("{}/{}", token.account, token.name)
}

/// The shortest name by which this user can refer to the token.
fn name_for(service: &impl CredentialService, token: &TokenStatus) -> String {
    if service.own_account() == Some(&token.account) {
        token.name.clone()
    } else {
        full_name(token)
    }
}

/// Revokes the API token with this ID or name. If no account has such a token, `name` may be a node with join tokens.
fn revoke<S: CredentialService>(
    service: &mut S,
    output: Output,
    name: &str,
    options: RevocationOptions,
    result: &mut RevokedTokenResult,
) -> Result<(), S::Error> {
    let tokens = service.tokens()?;
    let is_meant = |token: &&TokenStatus| {
        token.id == name || full_name(token) == name || name_for(service, token) == name
    };
    let Some(token) = tokens.iter().find(is_meant) else {
        let is_for_node = |token: &JoinTokenStatus| token.node.eq_ignore_ascii_case(name);
        let is_unambiguous = tokens.iter().all(|token| token.name != name);
        if is_unambiguous
            && service.join_tokens().is_ok_and(|tokens| tokens.iter().any(is_for_node))
        {
            return revoke_for_node(service, output, name, result);
        }
        return Err(no_such_token(&tokens, name).into());
    };
    let name = clean(&full_name(token));
    confirm_revocation(
        output,
        &format!("Revoking token {name}"),
        &service.token_impact(&token.id)?,
        options,
    )?;
    let TokenRevocation { status, impact, missed } =
        service.revoke_token(&token.id, options.revoke_nodes)?;
    result.changed.mark();
    result.token = Some(status);
    result.impact = Some(impact.clone());
    result.missed = Some(missed.clone());
    if missed.is_empty() {
        output.info(format_args!("Revoked token {name} on all servers."));
    }
    print_aftermath(output, &impact, options);
    Ok(require_confirmed(&format!("token {name} was revoked"), &missed)?)
}

fn revoke_for_node<S: CredentialService>(
    service: &mut S,
    output: Output,
    node: &str,
    result: &mut RevokedTokenResult,
) -> Result<(), S::Error> {
    service.revoke_join_tokens(node)?;
    result.changed.mark();
    output.info(format_args!("Revoked the unused tokens for node {node}."));
    Ok(())
}

fn no_such_token(tokens: &[TokenStatus], name: &str) -> Error {
    let hint = match tokens.iter().find(|token| token.name == name) {
        Some(other) => format!(
            "to revoke that of another account, run `eccfg token revoke {}`",
            clean(&full_name(other))
        ),
        None => "to list the tokens, run `eccfg token list`".to_owned(),
    };
    // The argument may be the secret itself.
    Error::refused(format!("you have no token named {}", mask(name)), [&hint])
}
