//! A node's files as its working copy has them: `default`, with the node's own directory on top.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_base::service_files::{APPEND, SHARED, is_within, sources};
use serde::{Deserialize, Serialize};

use crate::files::{Bytes, EntryContent, HostEntry, Places, file_error};
use crate::service::{ManagedService, lines};

/// One file for the host. The content of a secret is its plaintext.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct ServiceFile {
    pub content: Bytes,
    pub is_secret: bool,
    pub is_executable: bool,
}

/// Files by name, such as `postfix/main.cf`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ServiceFiles(pub BTreeMap<String, ServiceFile>);

impl ServiceFiles {
    /// Whether there is a file to install for this service.
    pub fn has_files_of(&self, service: &ManagedService) -> bool {
        self.0.keys().any(|name| service.places.has(name))
    }

    /// The content of a list, which is empty if it is missing.
    pub(crate) fn text(&self, name: &str) -> String {
        let content = self.0.get(name).map(|source| &source.content.0[..]);
        String::from_utf8_lossy(content.unwrap_or_default()).into_owned()
    }

    /// Tests whether `NAME.local` leaves a file to the node.
    pub(crate) fn local_files(&self, service: &ManagedService) -> impl Fn(&str) -> bool + use<> {
        let list = self.text(&service.list_name("local"));
        move |name| lines(&list).any(|line| is_within(name, line.trim_end_matches('/')))
    }
}

/// The name from which a file such as `transport.db` is generated.
pub fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// Reads what `node` installs for `services` from the working copy in `tree`.
///
/// # Errors
/// If a file cannot be read, because leaving it out would delete it from the host. Also if it is a symbolic link, with
/// which a commit could publish any file that the caller can read.
pub fn read_sources(
    tree: &Path,
    node: &str,
    services: &[ManagedService],
) -> Result<ServiceFiles, Message> {
    let tree = tree.canonicalize().map_err(file_error("read", tree))?;
    let mut layers = Places::default();
    for entry in fs::read_dir(&tree).map_err(file_error("read", &tree))? {
        let name =
            entry.map_err(file_error("read", &tree))?.file_name().to_string_lossy().into_owned();
        if name == SHARED || name.eq_ignore_ascii_case(node) {
            layers.0.insert(name.clone(), tree.join(name));
        }
    }
    let mut files = layers.read_all()?;
    files.retain(|_, entry| !entry.is_directory());
    if let Some(layer) = layers.0.keys().find(|layer| files.contains_key(*layer)) {
        return Err(format!("{layer} is not a directory").into());
    }

    let names = Vec::from_iter(services.iter().flat_map(ManagedService::names));
    let mut found = ServiceFiles::default();
    for (name, paths) in sources(files.keys().map(String::as_str), node, &names) {
        let mut source = ServiceFile::default();
        for (index, path) in paths.into_iter().enumerate() {
            let plaintext = path.strip_suffix(SUFFIX).unwrap_or(path);
            if index == 0 && plaintext.ends_with(APPEND) {
                return Err(format!(
                    "{path} has nothing to append to, because {SHARED}/{name} is missing"
                )
                .into());
            }
            source.append(plaintext, files.get(plaintext))?;
            source.is_secret |= plaintext != path;
        }
        found.0.insert(name.to_owned(), source);
    }
    Ok(found)
}

impl ServiceFile {
    fn append(&mut self, path: &str, entry: Option<&HostEntry>) -> Result<(), Message> {
        let Some(entry) = entry else {
            return Err(Message::new(format!("the secret {path} is not decrypted on this node"))
                .hint("run `eccfg pull`"));
        };
        let EntryContent::File(Bytes(bytes)) = &entry.content else {
            return Err(
                Message::new(format!("{path} is a symbolic link")).hint("commit the file itself")
            );
        };
        if self.content.0.last().is_some_and(|last| *last != b'\n') {
            self.content.0.push(b'\n');
        }
        self.content.0.extend(bytes);
        self.is_executable |= entry.permissions.mode & 0o100 != 0;
        Ok(())
    }
}
