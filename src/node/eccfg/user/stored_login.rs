//! What `eccfg login` stores in the user's configuration directory.
//!
//! Each server has its own directory in `servers/`, which holds the token together with the keys that may receive it.
//! The file `server` names the server of the last login.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use serde::{Deserialize, Serialize};

use super::{server_address, variable};
use crate::Error;

/// `eccfg` in the user's configuration directory (XDG Base Directory Specification).
pub struct UserDirectory {
    path: PathBuf,
}

impl UserDirectory {
    /// `None` without a home directory, or if root has inherited another user's, who could redirect its files.
    pub fn find(machine: &Layout) -> Option<Self> {
        let absolute = |name| variable(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let base =
            absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
        let path = machine.root().join(base.strip_prefix("/").ok()?).join("eccfg");
        files::first_non_root_ancestor(&path).is_none().then_some(Self { path })
    }

    pub fn layout_for(&self, server: &Address) -> Layout {
        Layout::personal(self.path.join("servers").join(server.to_string()))
    }

    /// Creates the directory for this server.
    pub fn create_for(&self, server: &Address) -> Result<(), Error> {
        let path = self.layout_for(server).eccfg();
        DirBuilder::new().recursive(true).mode(0o700).create(&path).map_err(Error::file(&path))
    }

    /// The server of the last login.
    pub fn default_server(&self) -> Option<Address> {
        server_address(fs::read_to_string(self.path.join("server")).ok()?.trim()).ok()
    }

    pub fn set_default_server(&self, server: Option<&Address>) -> Result<(), Error> {
        let path = self.path.join("server");
        match server {
            Some(server) => write(&path, &format!("{server}\n")),
            None => remove(&path),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub struct StoredLogin {
    pub account: String,
    pub token: String,
}

impl StoredLogin {
    /// A damaged file counts as missing, so that the next login replaces it.
    pub fn load(layout: &Layout) -> Result<Option<Self>, Error> {
        let path = path(layout);
        let text = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => None,
            read => files::if_present(read).map_err(Error::file(&path))?,
        };
        Ok(text.and_then(|text| serde_json::from_slice(&text).ok()))
    }

    pub fn save(&self, layout: &Layout) -> Result<(), Error> {
        write(&path(layout), &serde_json::to_string_pretty(self).expect("strings serialize"))
    }

    pub fn remove(layout: &Layout) -> Result<(), Error> {
        remove(&path(layout))
    }
}

fn path(layout: &Layout) -> PathBuf {
    layout.eccfg().join("login.json")
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    files::replace_private(path, text).map_err(Error::file(path))
}

fn remove(path: &Path) -> Result<(), Error> {
    files::if_present(fs::remove_file(path)).map(drop).map_err(Error::file(path))
}
