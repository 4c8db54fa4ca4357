//! Requests about the API token of a login.

use ecconfigd_api::{CreatedToken, OWN_TOKEN, TokenRequest, TokenRevocation, TokenStatus};
use hyper::Method;

use crate::{Error, Remote};

/// API tokens on one server.
pub struct TokenClient<'a>(pub(crate) &'a mut Remote);

impl TokenClient<'_> {
    /// Creates an API token for the account, which must have logged in with its password.
    ///
    /// # Errors
    /// [`Error::Conflict`] if the name is in use.
    pub fn create(self, request: &TokenRequest) -> Result<CreatedToken, Error> {
        self.0.send(Method::POST, "/tokens", request)
    }

    /// The API token that this connection logs in with.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it logs in otherwise.
    pub fn own(self) -> Result<TokenStatus, Error> {
        self.0.get(&format!("/tokens/{OWN_TOKEN}"))
    }

    /// Ends the API token that this connection logs in with. What a login has created stays valid.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it logs in otherwise.
    pub fn log_out(self) -> Result<TokenRevocation, Error> {
        self.0.call(Method::DELETE, &format!("/tokens/{OWN_TOKEN}"))
    }
}
