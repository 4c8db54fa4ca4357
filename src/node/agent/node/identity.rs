//! The key and name that identify this node to the servers.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_client::state_directory::{self, file_owner};
use ecconfigd_client::{Credentials, Remote};
use ecconfigd_momentum::Address;
use ecconfigd_tls::NodePrivateKey;
use nix::libc::O_NOFOLLOW;

use crate::{Context, Error};

const MODE: u32 = 0o600;
const MAX_FILE: u64 = 64 << 10;
/// The prefix of the line that holds the node's name.
const NAME: &str = "node ";

/// A node key, with the name that it belongs to.
#[derive(Debug)]
pub struct NodeIdentity {
    /// The name that the key is registered under.
    pub name: String,
    /// The key that the node presents to servers.
    pub key: NodePrivateKey,
}

impl NodeIdentity {
    /// This node's identity, or `None` if it is not registered.
    pub fn load(layout: &Layout) -> Result<Option<Self>, Error> {
        read(&key_file(layout))
    }

    /// Creates a pending identity, which takes effect when it is [confirmed](Self::confirm). That of an interrupted
    /// attempt is never reused, because an intruder may have left it.
    pub fn prepare(layout: &Layout, name: &str) -> Result<Self, Error> {
        let path = next_key_file(layout);
        let key = NodePrivateKey::generate().map_err(|error| io::Error::other(error.to_string()));
        let key = key.map_err(Error::file(&path))?;
        let text = format!("{NAME}{name}\n{}", key.pem());
        fs::create_dir_all(layout.etc()).map_err(Error::file(&path))?;
        state_directory::create(layout)?;
        files::replace(&path, &text, MODE, file_owner()).map_err(Error::file(&path))?;
        Ok(Self { name: name.to_owned(), key })
    }

    /// Opens a connection that logs in as this node.
    pub(crate) fn connect(&self, context: Context<'_>, server: &Address) -> Result<Remote, Error> {
        let credentials = Credentials::for_node(&self.name);
        let mut remote =
            Remote::connect(std::slice::from_ref(server), context.host.tls(&credentials)?)?;
        remote.log_in(&credentials);
        Ok(remote)
    }

    /// Replaces the current identity with the pending one.
    pub fn confirm(layout: &Layout) -> Result<(), Error> {
        let path = key_file(layout);
        // The servers no longer accept the old key, so a power failure must not restore it.
        let renamed = fs::rename(next_key_file(layout), &path);
        renamed.and_then(|()| files::sync_dir(&layout.eccfg())).map_err(Error::file(&path))
    }
}

fn key_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("key")
}

fn next_key_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("next-key")
}

/// Reads a key file, which has a line `node NAME` and the key in PEM format. `None` if it does not exist.
fn read(path: &Path) -> Result<Option<NodeIdentity>, Error> {
    let mut text = String::new();
    let file = OpenOptions::new().read(true).custom_flags(O_NOFOLLOW).open(path);
    match file.and_then(|file| file.take(MAX_FILE).read_to_string(&mut text)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(Error::file(path))?,
    };
    let name = text.lines().find_map(|line| line.strip_prefix(NAME));
    let identity = name.zip(NodePrivateKey::from_pem(&text));
    let damaged = || Error::File {
        path: path.to_owned(),
        source: io::Error::other(
            Message::new("not a valid node key")
                .hint("to create and register a new key, run `eccfg register --replace`"),
        ),
    };
    let (name, key) = identity.ok_or_else(damaged)?;
    Ok(Some(NodeIdentity { name: name.trim().to_owned(), key }))
}
