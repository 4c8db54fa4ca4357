//! Requests about API tokens and join tokens.

use ecconfigd_api::{
    CreatedJoinToken, CreatedToken, Done, JoinTokenRequest, JoinTokenStatus, OWN_TOKEN,
    TokenRequest, TokenRevocation, TokenStatus,
};
use hyper::Method;

use crate::{Error, Remote, percent_encode};

/// API tokens and join tokens on one server.
pub struct TokenClient<'a>(pub(crate) &'a mut Remote);

impl TokenClient<'_> {
    /// Creates an API token for the account, which must have logged in with its password.
    ///
    /// # Errors
    /// [`Error::Conflict`] if the name is in use.
    pub fn create(self, request: &TokenRequest) -> Result<CreatedToken, Error> {
        self.0.send(Method::POST, "/tokens", request)
    }

    /// The API tokens that the caller may see.
    ///
    /// # Errors
    /// If the request fails.
    pub fn list(self) -> Result<Vec<TokenStatus>, Error> {
        self.0.get("/tokens")
    }

    /// The API token that this connection logs in with.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it logs in otherwise.
    pub fn own(self) -> Result<TokenStatus, Error> {
        self.0.get(&format!("/tokens/{OWN_TOKEN}"))
    }

    /// Revokes the API token with this ID, which may be [`OWN_TOKEN`].
    ///
    /// # Errors
    /// [`Error::NotFound`] if the caller has no such token.
    pub fn revoke(self, id: &str) -> Result<TokenRevocation, Error> {
        self.0.call(Method::DELETE, &format!("/tokens/{}", percent_encode(id)))
    }

    /// Creates a join token.
    ///
    /// # Errors
    /// If the caller may not register nodes in the subcluster.
    pub fn create_for_node(self, request: &JoinTokenRequest) -> Result<CreatedJoinToken, Error> {
        self.0.send(Method::POST, "/join-tokens", request)
    }

    /// The unused join tokens.
    ///
    /// # Errors
    /// If the caller is not an administrator.
    pub fn list_for_nodes(self) -> Result<Vec<JoinTokenStatus>, Error> {
        self.0.get("/join-tokens")
    }

    /// Revokes a node's unused join tokens.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it has none.
    pub fn revoke_for_node(self, node: &str) -> Result<Done, Error> {
        self.0.call(Method::DELETE, &format!("/join-tokens/{}", percent_encode(node)))
    }
}
