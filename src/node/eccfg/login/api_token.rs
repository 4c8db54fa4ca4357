//! Logs in with an API token, from `ECCFG_TOKEN` or from `eccfg login`.

use ecconfigd_api::is_api_token;
use ecconfigd_client::{Credentials, PasswordSource, Remote, TOKEN_VARIABLE};

use super::password::is_password_given;
use crate::Error;
use crate::session::Session;
use crate::user::stored_login::StoredLogin;
use crate::user::{SERVER_VARIABLE, UserContext, variable};

/// Stands in for the account of `ECCFG_TOKEN`, which only the server knows.
const UNKNOWN_ACCOUNT: &str = "this token";

/// The token in `ECCFG_TOKEN`, unless `ECCFG_SERVER` shows that it is meant for another server.
pub fn given_token(user: Option<&UserContext>) -> Option<String> {
    let token = variable(TOKEN_VARIABLE)?.trim().to_owned();
    let is_for_this_server = variable(SERVER_VARIABLE).is_none_or(|text| {
        let named = crate::user::server_address(&text).ok();
        user.is_some_and(|user| named.as_ref() == Some(&user.server))
    });
    // On a node, the variable may hold a join token. Elsewhere, a mistyped token must not select another login.
    (is_for_this_server && (user.is_some() || is_api_token(&token))).then_some(token)
}

/// The token to log in with, unless the user has asked for a password or for another account.
pub fn credentials(session: &Session) -> Option<Credentials> {
    let options = &session.options;
    let user = session.user.as_ref();
    if options.password.is_some() || options.password_file.is_some() {
        return None;
    }
    if let Some(token) = given_token(user) {
        let source = PasswordSource::ApiToken { login: None };
        return Some(Credentials::new(UNKNOWN_ACCOUNT, token).with_source(source));
    }
    let user = user?;
    let login = user.login.as_ref()?;
    let is_wanted = !is_password_given(options) && session.caller().is_account(&login.account);
    is_wanted.then(|| stored_credentials(user, login))
}

pub fn stored_credentials(user: &UserContext, login: &StoredLogin) -> Credentials {
    let source = PasswordSource::ApiToken { login: Some(user.server.clone()) };
    Credentials::new(&login.account, &login.token).with_source(source)
}

pub fn is_token(credentials: &Credentials) -> bool {
    matches!(credentials.source, PasswordSource::ApiToken { .. })
}

/// Looks up the account of `ECCFG_TOKEN`, if that is in use. It is the author of commits.
pub fn identify(session: &Session, remote: &mut Remote) -> Result<(), Error> {
    let source = session.known_credentials().map(|credentials| &credentials.source);
    if source == Some(&PasswordSource::ApiToken { login: None })
        && session.login.token_account.get().is_none()
    {
        let status = remote.tokens().own()?;
        let _ = session.login.token_account.set(status.account);
    }
    Ok(())
}
