//! `eccfg login` stores a token for a server, and `eccfg logout` revokes it.

use std::slice;

use ecconfigd_api::output::{ChangeFlag, LoginResult, NewLogin};
use ecconfigd_api::{ErrorCode, MAX_TOKEN_NAME, TokenRequest};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{Remote, sanitize};
use nix::unistd::{User, gethostname, getuid};

use crate::Error;
use crate::cli::args::{LoginOptions, LogoutOptions, VerificationOptions};
use crate::cli::caller_files::CallerFiles;
use crate::connection::trust::trust_server;
use crate::login::{LoginAs, api_token};
use crate::session::Session;
use crate::user::stored_login::StoredLogin;
use crate::user::{FINGERPRINT_VARIABLE, UserContext, is_node, variable};

pub fn log_in(
    session: &Session,
    options: &LoginOptions,
    files: CallerFiles,
    result: &mut LoginResult,
) -> Result<(), Error> {
    let Some(user) = &session.user else {
        return Err(Error::usage("no server was given", ["run `eccfg login HOST`"]));
    };
    let server = &user.server;
    let Some(directory) = &user.directory else {
        return Err(Error::refused(
            "cannot store a login: HOME is not set, or belongs to another user",
            ["to work without one, set ECCFG_SERVER, ECCFG_TOKEN and ECCFG_FINGERPRINT"],
        ));
    };

    let VerificationOptions { fingerprint, ca_file } = &options.verification;
    let inherited = || variable(FINGERPRINT_VARIABLE).filter(|_| ca_file.is_none());
    let fingerprint = fingerprint.clone().or_else(inherited);
    directory.create_for(server)?;
    let verification = VerificationOptions { fingerprint, ca_file: None };
    trust_server(session, server, &verification, files, &mut result.changed)?;
    let connected = session.connect_to(slice::from_ref(server), LoginAs::Password);
    // The usual hints about a missing password lead to this command.
    let mut remote = connected.map_err(|error| match error {
        Error::WithHints { error, .. } => with_own_hints(*error),
        error @ Error::NoPassword { .. } => with_own_hints(error),
        error => error,
    })?;

    let account = session.author();
    let request = TokenRequest { name: token_name(), login: true, ..TokenRequest::default() };
    let created = remote.tokens().create(&request)?;
    session.learn_members(&mut remote);
    // Loaded again, because a token is deleted when the server's key changes.
    let previous = StoredLogin::load(&session.layout)?;
    StoredLogin { account: account.to_owned(), token: created.token }.save(&session.layout)?;
    directory.set_default_server(Some(server))?;
    // It may belong to another account, or have the previous name of this machine.
    if let Some(previous) = previous {
        remote.log_in(&api_token::stored_credentials(user, &previous));
        if let Err(error) = remote.tokens().log_out() {
            tracing::debug!("cannot revoke the previous token: {error}");
        }
    }

    let status = created.status;
    result.changed.mark();
    result.login = Some(NewLogin {
        server: server.to_string(),
        account: account.to_owned(),
        name: status.name.clone(),
        expires: status.expires,
    });
    session.output.info(format_args!(
        "Logged in to {server} as {account}. The token {} expires on {}.",
        sanitize(status.name.as_bytes()),
        format_utc("%F", status.expires),
    ));
    if user.checkout.is_none() {
        session.output.info("To get files to edit, run `eccfg checkout SUBCLUSTER`.");
        if is_node(&user.machine) {
            session
                .output
                .info("On this node, the login applies only in a checkout or with --server.");
        }
    }
    Ok(())
}

fn with_own_hints(error: Error) -> Error {
    Error::WithHints { hints: error.to_message().own_hints(), error: Box::new(error) }
}

/// `USER@HOST`, so that the users of one machine do not replace each other's tokens.
fn token_name() -> String {
    let user = User::from_uid(getuid()).ok().flatten();
    let user = user.map_or_else(|| getuid().to_string(), |user| user.name);
    let name = format!("{user}@{}", gethostname().unwrap_or_default().to_string_lossy());
    let is_allowed = |letter: &char| letter.is_ascii_alphanumeric() || "._-@".contains(*letter);
    name.chars().filter(is_allowed).take(MAX_TOKEN_NAME).collect()
}

pub fn log_out(session: &Session, options: &LogoutOptions) -> Result<ChangeFlag, Error> {
    let stored = session.user.as_ref().and_then(|user| Some((user, user.login.as_ref()?)));
    let Some((user, login)) = stored else {
        // After a typo, the user would believe that the token is revoked.
        if let Some(user) = session.user.as_ref().filter(|_| session.options.server_url.is_some()) {
            let hint = "to end the last login, run `eccfg logout`";
            return Err(Error::refused(format!("not logged in to {}", user.server), [hint]));
        }
        session.output.info("Not logged in.");
        return Ok(ChangeFlag::new(false));
    };
    let server = &user.server;
    let outcome = match revoke(session, user, login) {
        Ok(()) => "was revoked",
        Err(Error::Remote(error)) if error.code() == ErrorCode::Unauthenticated => {
            "was no longer valid"
        }
        Err(error) if options.force => {
            session.output.warn(Message::new("cannot revoke the token").because(error.to_cause()));
            "stays valid until it expires or is revoked (see `eccfg token list`)"
        }
        Err(error) => {
            let force = format!(
                "to delete the token without revoking it, run `eccfg logout --force {server}`"
            );
            let hints = error.to_message().own_hints().into_iter().take(1).chain([force]).collect();
            return Err(Error::WithHints { error: Box::new(error), hints });
        }
    };
    StoredLogin::remove(&session.layout)?;
    if let Some(directory) = &user.directory
        && directory.default_server().as_ref() == Some(server)
    {
        directory.set_default_server(None)?;
    }
    session.output.info(format_args!("Logged out of {server}. The token {outcome}."));
    Ok(ChangeFlag::new(true))
}

fn revoke(session: &Session, user: &UserContext, login: &StoredLogin) -> Result<(), Error> {
    session.log_in_as(api_token::stored_credentials(user, login));
    let revoke = |remote: &mut Remote| Ok(remote.tokens().log_out()?);
    session.with_failover(&session.servers(None)?, LoginAs::Caller, revoke).map(drop)
}
