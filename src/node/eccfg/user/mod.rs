//! Working without being a node: in a checkout, with `--server`, or with a stored login.
//!
//! Such a session has a [`Layout::personal`], so it never sees a node's key, password, cluster.boot or commands.

pub mod checkout;
pub mod stored_login;

use std::env;
use std::io::ErrorKind;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::ToMessage;
use ecconfigd_client as client;
use ecconfigd_momentum::Address;
use ecconfigd_worktree::WorkingCopyPaths;

use self::stored_login::{StoredLogin, UserDirectory};
use crate::Error;
use crate::cli::args::GlobalOptions;
use crate::cli::requirement::Requirement;
use crate::login::api_token::given_token;

pub const SERVER_VARIABLE: &str = "ECCFG_SERVER";
pub const FINGERPRINT_VARIABLE: &str = "ECCFG_FINGERPRINT";

pub const LOGIN_HINT: &str =
    "to work from this machine, run `eccfg login HOST`, then `eccfg checkout SUBCLUSTER`";
pub const BOOTSTRAP_HINT: &str = "to make this machine a node, run `eccfg bootstrap HOST`";

/// The server and the files of a session that does not act as a node.
pub struct UserContext {
    /// Has a port, and is in lower case.
    pub server: Address,
    /// The checkout that the command acts on.
    pub checkout: Option<WorkingCopyPaths>,
    pub login: Option<StoredLogin>,
    pub directory: Option<UserDirectory>,
    /// The paths of this machine's own node and server, if it has any.
    pub machine: Layout,
}

impl UserContext {
    /// Decides where a command acts. `None` means on the node.
    ///
    /// A checkout wins over the node's working copy, and that wins over the stored login. `ECCFG_SERVER` does not divert
    /// a command from the node's files, because cron may inherit it.
    pub fn select(
        machine: &Layout,
        options: &GlobalOptions,
        requirement: Requirement,
    ) -> Result<Option<Self>, Error> {
        let is_node = is_node(machine);
        let mut named = options.server_url.as_deref().map(server_address).transpose()?;
        let found = find_own_checkout(machine, options, requirement, is_node)?;
        if let Requirement::Node(command) = requirement {
            ensure_on_node(command, options, found.as_ref())?;
            return Ok(None);
        }

        let uses_node_files = found.is_none()
            && match requirement {
                Requirement::User => false,
                Requirement::Server => options.working_copy.is_some(),
                _ => is_node || options.working_copy.is_some(),
            };
        if named.is_none()
            && !uses_node_files
            && let Some(inherited) = variable(SERVER_VARIABLE)
        {
            named = Some(server_address(&inherited)?);
        }
        let checkout_server = found.as_ref().map(checkout::server_of).transpose()?;
        if requirement == Requirement::WorkingCopy
            && let Some(named) = &named
            && let Some(own) = &checkout_server
            && named != own
        {
            return Err(Error::usage(
                format!("this checkout belongs to {own}, not to {named}"),
                [&format!("omit --server, and unset {SERVER_VARIABLE}")],
            ));
        }

        let directory = UserDirectory::find(machine);
        let may_use_login = requirement == Requirement::User || (!is_node && !uses_node_files);
        let mut server = named.or(checkout_server.clone());
        if server.is_none() && may_use_login {
            server = directory.as_ref().and_then(UserDirectory::default_server);
        }
        let Some(server) = server else { return Ok(None) };

        let checkout = if checkout_server.as_ref() == Some(&server) { found } else { None };
        if checkout.is_none() && options.working_copy.is_some() && options.server_url.is_some() {
            return Err(Error::usage("--wc does not name a checkout of that server", []));
        }
        let mut user = Self { server, checkout, login: None, directory, machine: machine.clone() };
        user.login = StoredLogin::load(&user.layout())?;
        Ok(Some(user))
    }

    /// Where the user's files for this server are. Without a configuration directory, none of them exists.
    pub fn layout(&self) -> Layout {
        match &self.directory {
            Some(directory) => directory.layout_for(&self.server),
            None => Layout::personal("/nonexistent"),
        }
    }

    /// Replaces hints that would set up a node.
    pub fn adapt(&self, error: Error) -> Error {
        let log_in = format!("to log in, run `eccfg login {}`", self.server);
        let hints = match &error {
            Error::Remote(client::Error::Certificate(_)) if given_token(Some(self)).is_some() => {
                let set = format!("only if it matches, set {FINGERPRINT_VARIABLE} to it");
                error.to_message().own_hints().into_iter().take(1).chain([set]).collect()
            }
            Error::Remote(client::Error::Certificate(cause)) => {
                cause.message_for(client::TrustCommand::Login).own_hints()
            }
            Error::NoPassword { .. } if self.login.is_none() => {
                [log_in].into_iter().chain(error.to_message().own_hints()).collect()
            }
            _ => return error,
        };
        Error::WithHints { error: Box::new(error), hints }
    }
}

/// The caller's checkout that contains `--wc` or the current directory. The node's working copy is never one.
fn find_own_checkout(
    machine: &Layout,
    options: &GlobalOptions,
    requirement: Requirement,
    is_node: bool,
) -> Result<Option<WorkingCopyPaths>, Error> {
    let found = match &options.working_copy {
        Some(directory) => checkout::containing(directory),
        None => checkout::current(),
    };
    let Some(paths) = found else { return Ok(None) };
    if WorkingCopyPaths::of(&machine.working_copy()).is_ok_and(|node| node.tree == paths.tree) {
        return Ok(None);
    }

    // Somebody else's checkout is ignored if the command can use the node's files, or needs none.
    let can_do_without =
        (is_node && options.working_copy.is_none()) || requirement == Requirement::User;
    match checkout::ensure_own(&paths, is_node) {
        Ok(()) => Ok(Some(paths)),
        Err(_) if can_do_without => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether this machine has a node's files. One that cannot be examined counts as present.
pub fn is_node(machine: &Layout) -> bool {
    [machine.working_copy(), machine.cluster_boot()].iter().any(|path| {
        !path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    })
}

/// Rejects a command for nodes in a checkout or with `--server`, where the user expects it to act on something else.
fn ensure_on_node(
    command: &str,
    options: &GlobalOptions,
    checkout: Option<&WorkingCopyPaths>,
) -> Result<(), Error> {
    let Some(checkout) = checkout else {
        return match options.server_url {
            Some(_) => Err(Error::usage(
                format!("`eccfg {command}` acts on this node and does not take --server"),
                [],
            )),
            None => Ok(()),
        };
    };
    let message = format!(
        "`eccfg {command}` is only for nodes, and {} is a checkout",
        checkout.tree.display()
    );
    Err(Error::refused(
        message,
        [
            match command {
                "watch" | "pull --auto" => "to update the checkout, run `eccfg pull`",
                "trust" | "register" | "store-password" => "to log in again, run `eccfg login`",
                _ => "to see what it is a checkout of, run `eccfg info`",
            },
            "to act on this machine as a node, run the command outside the checkout",
        ],
    ))
}

/// Parses `HOST[:PORT]` or an `https://` URL, whose path is ignored.
pub fn server_address(text: &str) -> Result<Address, Error> {
    let authority = match text.split_once("://") {
        Some(("https", rest)) => rest.split('/').next().unwrap_or_default(),
        Some(_) => return Err(Error::usage("the server's URL must start with https://", [])),
        None => text,
    };
    if authority.contains('@') {
        // Not repeated, because it may contain a password.
        let hint = "to choose the account, add `--username NAME`";
        return Err(Error::usage("the server's address must not contain an account", [hint]));
    }
    Ok(authority.to_ascii_lowercase().parse::<Address>()?.with_default_port())
}

/// An environment variable that is not empty.
pub fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_server_are_equal() {
        for text in ["cm1", "CM1:2027", "https://cm1", "https://cm1:2027/config/default"] {
            assert_eq!(server_address(text).unwrap().to_string(), "cm1:2027");
        }
        for text in ["", "..", "../x", "http://cm1", "https://", "https://admin:secret@cm1"] {
            assert!(!server_address(text).unwrap_err().to_string().contains("secret"), "{text}");
        }
    }
}
