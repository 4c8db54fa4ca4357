//! Reads `.svn/entries`, which Subversion 1.4 to 1.6 keep in each directory. The format (`libsvn_wc/README`) is a
//! version number, then entries terminated by a form feed, with one field per line.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use ecconfigd_momentum::GLOBAL;

use super::{BaseFile, FileProperties, Pristine, SVN, SvnCheckout, url_path};

const NAME: usize = 0;
const KIND: usize = 1;
/// This field is empty if the entry has the same revision as its directory, which is the first entry.
const REVISION: usize = 2;
/// This field is empty unless the file is switched.
const URL: usize = 3;
const SCHEDULE: usize = 5;
const CHECKSUM: usize = 7;
/// The fields that mark property, text and tree conflicts.
const CONFLICTS: [usize; 3] = [15, 17, 34];
const COPIED: usize = 19;
/// The fields that mark placeholders for entries that a commit deleted or that the user may not read.
const ABSENT: [usize; 2] = [22, 23];
const FILE_EXTERNAL: usize = 35;

pub(crate) fn read(root: &Path) -> Result<SvnCheckout, String> {
    let mut checkout = SvnCheckout::default();
    read_directory(&mut checkout, root, "", Directory::default()).map(|()| checkout)
}

/// The state that entries inherit from their directory.
#[derive(Clone, Copy, Default)]
struct Directory {
    revision: usize,
    /// Whether this directory or an ancestor is scheduled for addition or copy. If so, its entries do not describe the
    /// checked-out revision, regardless of their own schedule.
    is_new: bool,
}

/// Reads a directory's entries recursively. `prefix` is empty or ends in a slash.
fn read_directory(
    checkout: &mut SvnCheckout,
    root: &Path,
    prefix: &str,
    parent: Directory,
) -> Result<(), String> {
    let metadata = root.join(prefix).join(SVN);
    let text = fs::read(metadata.join("entries"))
        .map_err(|error| format!("{prefix}{SVN}/entries: {error}"))?;
    let text = String::from_utf8_lossy(&text);
    let Some(("8" | "9" | "10", entries)) = text.split_once('\n') else {
        return Err("unsupported format (expected Subversion 1.4 to 1.6)".into());
    };
    if metadata.join("log").exists() {
        return Err("an svn command is running or was interrupted".into());
    }

    let entries: Vec<Entry<'_>> = entries.split_terminator("\x0c\n").map(Entry).collect();
    let own = entries.first().ok_or_else(|| format!("{prefix}{SVN}/entries is empty"))?;
    let directory = Directory {
        revision: own.field(REVISION).parse().unwrap_or(0),
        is_new: parent.is_new || own.field(SCHEDULE) == "add" || own.has(&[COPIED]),
    };
    let own_path = prefix.trim_end_matches('/');
    if prefix.is_empty() {
        checkout.url = own.field(URL).to_owned();
        checkout.revision = directory.revision;
    } else if !directory.is_new && own.is_switched(&checkout.url, own_path) {
        // A checkout of the `global` repository is read separately.
        if own_path != GLOBAL {
            checkout.switched.push(own_path.to_owned());
        }
        return Ok(());
    } else if !parent.is_new && directory.is_new && own.field(SCHEDULE) == "replace" {
        checkout.replaced.insert(prefix.to_owned(), parent.revision);
    }

    for entry in &entries {
        let name = entry.field(NAME).replace("\\x5c", "\\");
        let path = format!("{prefix}{name}");
        let schedule = entry.field(SCHEDULE);
        if entry.has(&CONFLICTS) {
            checkout.conflicts.push(path.clone());
        }
        let is_added = schedule == "add" || (entry.has(&[COPIED]) && schedule != "replace");
        match entry.field(KIND) {
            _ if matches!(&*name, "" | "." | "..") || entry.has(&[FILE_EXTERNAL]) => {}
            _ if entry.has(&ABSENT) && schedule != "add" => {}
            // The next update restores a missing directory, as Subversion would.
            "dir" if !root.join(&path).exists() => {}
            "dir" => read_directory(checkout, root, &format!("{path}/"), directory)?,
            _ if directory.is_new || is_added => {
                if schedule != "delete" {
                    checkout.added.insert(path.clone());
                }
            }
            _ if entry.is_switched(&checkout.url, &path) => checkout.switched.push(path.clone()),
            _ => {
                let has_pristine = entry.has(&[CHECKSUM]) && schedule != "replace";
                let pristine = has_pristine.then(|| Pristine {
                    checksum: entry.field(CHECKSUM).to_owned(),
                    copy: metadata.join(format!("text-base/{name}.svn-base")),
                });
                if schedule == "delete" {
                    checkout.deleted.insert(path.clone());
                }
                let revision = entry.field(REVISION).parse().unwrap_or(directory.revision);
                checkout.files.insert(path.clone(), BaseFile { revision, pristine });
            }
        }
        if schedule != "delete"
            && (checkout.files.contains_key(&path) || checkout.added.contains(&path))
        {
            let properties = read_properties(&metadata, &name)
                .map_err(|error| format!("properties of {path}: {error}"))?;
            checkout.properties.insert(path, properties);
        }
    }
    Ok(())
}

/// Reads a file's properties. `props` has them only if they were changed, and `prop-base` only if there are any.
fn read_properties(metadata: &Path, name: &str) -> io::Result<FileProperties> {
    for file in [format!("props/{name}.svn-work"), format!("prop-base/{name}.svn-base")] {
        match fs::read(metadata.join(file)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            content => return Ok(FileProperties::from_hash_file(&content?)),
        }
    }
    Ok(FileProperties::default())
}

struct Entry<'a>(&'a str);

impl Entry<'_> {
    /// Returns a field, or an empty string if it is missing. Subversion omits trailing empty fields.
    fn field(&self, number: usize) -> &str {
        self.0.split('\n').nth(number).unwrap_or_default()
    }

    fn has(&self, numbers: &[usize]) -> bool {
        numbers.iter().any(|number| !self.field(*number).is_empty())
    }

    fn is_switched(&self, root_url: &str, path: &str) -> bool {
        self.has(&[URL]) && url_path(self.field(URL)) != format!("{}/{path}", url_path(root_url))
    }
}
