//! Registers this node's key with the servers.

use ecconfigd_agent::{NodeIdentity, configured_name};
use ecconfigd_api::{ANY_KEY, Done};
use ecconfigd_base::message::Message;
use ecconfigd_client::{Remote, TOKEN_VARIABLE, percent_encode};
use ecconfigd_momentum::is_node_name;
use hyper::Method;

use super::password::first_line;
use crate::Error;
use crate::connection::subcluster::pin_subcluster;
use crate::session::Session;

/// The token argument that means "read the token from standard input".
const STANDARD_INPUT: &str = "-";

/// A registration that is ready to submit.
pub struct Registration {
    /// The name to register.
    pub name: String,
    /// The subcluster to register for, instead of the one in cluster.boot.
    pub subcluster: Option<String>,
    /// The ID of the key to replace, or `any`.
    replaces: Option<String>,
    /// The previous key's node name, if it differs.
    pub former_name: Option<String>,
}

impl Registration {
    /// Creates a key, which the session presents on all later connections. `name` defaults to the name in cluster.boot,
    /// then the host name. With `replaces_any`, the name is taken over even if another machine has it.
    ///
    /// # Errors
    /// [`Error::InvalidNodeName`] if the node has no valid name, [`Error::File`] if the key cannot be written.
    pub fn prepare(
        session: &mut Session,
        name: Option<&str>,
        replaces_any: bool,
    ) -> Result<Self, Error> {
        let name = match name {
            Some(name) => name.to_owned(),
            None => configured_name(session.agent())?,
        };
        if !is_node_name(&name) {
            return Err(Error::InvalidNodeName(name));
        }
        // Treat a damaged identity as missing.
        let before = NodeIdentity::load(&session.layout).ok().flatten();
        let mut replaces = None;
        let mut former_name = None;
        if let Some(before) = before {
            if before.name.eq_ignore_ascii_case(&name) {
                replaces = before.key.id().ok().map(|id| id.to_string());
            } else {
                // A key under another name stays valid: this machine may be a clone, and the original still needs it.
                former_name = Some(before.name);
            }
        }
        if replaces_any {
            replaces = Some(ANY_KEY.to_owned());
        }

        session.presented_key = Some(NodeIdentity::prepare(&session.layout, &name)?.key);
        Ok(Self { name, subcluster: None, replaces, former_name })
    }

    /// Registers the key using this connection's credentials, and makes it the node's identity.
    ///
    /// # Errors
    /// [`ecconfigd_client::Error::Conflict`] if the name is already registered, or any other request error.
    pub fn submit(&self, session: &Session, remote: &mut Remote) -> Result<(), Error> {
        let boot = session.cluster_boot()?;
        let subcluster = self.subcluster.clone().or(boot.map(|boot| boot.cluster_name));
        let place = subcluster.iter().map(|name| format!("subcluster={}", percent_encode(name)));
        let replaces = self.replaces.as_ref().map(|id| format!("replaces={}", percent_encode(id)));
        let query: Vec<String> = place.chain(replaces).collect();
        let path = format!("/nodes/{}/key?{}", percent_encode(&self.name), query.join("&"));
        remote.call::<Done>(Method::PUT, &path)?;
        NodeIdentity::confirm(&session.layout)?;
        subcluster.map_or(Ok(()), |name| pin_subcluster(session, &name))
    }

    /// Like [`Self::submit`], but replaces any key that is registered under the name.
    ///
    /// # Errors
    /// Same as [`Self::submit`].
    pub fn submit_replacing(
        &mut self,
        session: &Session,
        remote: &mut Remote,
    ) -> Result<(), Error> {
        self.replaces = Some(ANY_KEY.to_owned());
        self.submit(session, remote)
    }
}

/// Warns if the node has been renamed since it was registered.
pub fn warn_if_renamed(session: &Session) -> Result<(), Error> {
    let name = configured_name(session.agent())?;
    if let Ok(Some(NodeIdentity { name: known, .. })) = NodeIdentity::load(&session.layout)
        && !known.eq_ignore_ascii_case(&name)
    {
        session.output.warn(
            Message::new(format!("this node is named {name}, but is registered as {known}"))
                .hint("to register the new name, run `eccfg register`"),
        );
    }
    Ok(())
}

/// The registration token from the command line, standard input or the environment.
pub fn token(option: Option<&str>) -> Result<Option<String>, Error> {
    let token = match option {
        Some(STANDARD_INPUT) => {
            let mut line = String::new();
            let read = std::io::stdin().read_line(&mut line);
            read.map_err(Error::file("standard input".as_ref()))?;
            Some(line)
        }
        Some(token) => Some(token.to_owned()),
        None => std::env::var(TOKEN_VARIABLE).ok(),
    };
    Ok(token.map(|token| first_line(&token).trim().to_owned()).filter(|token| !token.is_empty()))
}
