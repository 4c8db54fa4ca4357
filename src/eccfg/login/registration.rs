//! Registers this node at the servers, with a key of its own.

use ecconfigd_api::Done;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_momentum::is_node_name;
use hyper::Method;

use super::identity::NodeIdentity;
use super::password::first_line;
use crate::Error;
use crate::agent::report::configured_name;
use crate::session::Session;

/// The environment variable that may hold a token.
pub const TOKEN_VARIABLE: &str = "ECCFG_TOKEN";
/// Stands for whatever key the node has.
const ANY_KEY: &str = "any";
/// Stands for the standard input in place of a token.
const STANDARD_INPUT: &str = "-";

/// A registration that has been prepared.
pub struct Registration<'a> {
    session: &'a Session,
    /// The name that the node is to have.
    pub name: String,
    /// What the key takes the place of: the id of the key before, or `any`.
    replaces: Option<String>,
    /// The name that the key before had, if it was another one.
    pub former_name: Option<String>,
}

impl<'a> Registration<'a> {
    /// Makes a key, which all further connections of the session show. The name is the one that is given, or
    /// else that of cluster.boot or of the host. `replaces_any` says that another machine may have had it.
    ///
    /// # Errors
    /// [`Error::InvalidNodeName`] if the node has no valid name, [`Error::File`] if the key cannot be written.
    pub fn prepare(
        session: &'a Session,
        name: Option<&str>,
        replaces_any: bool,
    ) -> Result<Self, Error> {
        let name = name.map_or_else(|| configured_name(session), |name| Ok(name.to_owned()))?;
        if !is_node_name(&name) {
            return Err(Error::InvalidNodeName(name));
        }
        // One that is damaged is no identity any more.
        let before = NodeIdentity::load(&session.layout).ok().flatten();
        // The key of another name stays valid: this machine may be a clone, and the first one needs it.
        let (own, other): (Vec<_>, Vec<_>) =
            before.into_iter().partition(|before| before.name.eq_ignore_ascii_case(&name));
        let own = own.first().and_then(|own| own.key.id().ok()).map(|id| id.to_string());
        let replaces = if replaces_any { Some(ANY_KEY.to_owned()) } else { own };
        let former_name = other.into_iter().next().map(|other| other.name);
        session.show_key(NodeIdentity::prepare(&session.layout, &name)?.key);
        Ok(Self { session, name, replaces, former_name })
    }

    /// Registers the key at a server, with the credentials of this connection. From then on it is the node's.
    ///
    /// # Errors
    /// [`client::Error::Conflict`] if there is a node of this name already, and the other errors of the server.
    pub fn submit(&self, remote: &mut Remote) -> Result<(), Error> {
        let boot = self.session.cluster_boot()?;
        let subcluster =
            boot.map(|boot| format!("subcluster={}", percent_encode(&boot.cluster_name)));
        let replaces = self.replaces.as_ref().map(|id| format!("replaces={}", percent_encode(id)));
        let query: Vec<String> = subcluster.into_iter().chain(replaces).collect();
        let path = format!("/nodes/{}/key?{}", percent_encode(&self.name), query.join("&"));
        let answered = remote.call::<Done>(Method::PUT, &path);
        if let Err(client::Error::Conflict(_)) = &answered
            && self.replaces.as_deref() == Some(ANY_KEY)
        {
            // Nothing is in the way but the key itself, which was revoked: the next attempt makes another one.
            NodeIdentity::discard(&self.session.layout);
        }
        answered?;
        NodeIdentity::confirm(&self.session.layout)
    }

    /// The same, and has the key take the place of whatever key the node has.
    ///
    /// # Errors
    /// Those of [`Self::submit`].
    pub fn submit_in_place(&mut self, remote: &mut Remote) -> Result<(), Error> {
        self.replaces = Some(ANY_KEY.to_owned());
        self.submit(remote)
    }
}

/// Tells a person that the node has been renamed since it was registered.
///
/// # Errors
/// [`Error::File`] if cluster.boot cannot be read.
pub fn warn_of_other_name(session: &Session) -> Result<(), Error> {
    let name = configured_name(session)?;
    if let Ok(Some(NodeIdentity { name: known, .. })) = NodeIdentity::load(&session.layout)
        && !known.eq_ignore_ascii_case(&name)
    {
        session.output.warn(format_args!(
            "the servers know this node as {known}, and not as {name}: eccfg register tells them its new name"
        ));
    }
    Ok(())
}

/// The token that the command line, the standard input or the environment has.
///
/// # Errors
/// [`Error::File`] if the standard input cannot be read.
pub fn token(option: Option<&str>) -> Result<Option<String>, Error> {
    let token = match option {
        Some(STANDARD_INPUT) => {
            let mut line = String::new();
            let read = std::io::stdin().read_line(&mut line);
            read.map_err(Error::file("the standard input".as_ref()))?;
            Some(line)
        }
        Some(token) => Some(token.to_owned()),
        None => std::env::var(TOKEN_VARIABLE).ok(),
    };
    Ok(token.map(|token| first_line(&token).trim().to_owned()).filter(|token| !token.is_empty()))
}
