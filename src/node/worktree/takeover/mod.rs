//! Reads Subversion working copies for `eccfg takeover`. `wc_db` handles 1.7 and later, `entries` handles older
//! versions, and `base` matches their files to the server's revisions.

mod base;
pub mod convert;
mod entries;
mod keywords;
mod properties;
mod wc_db;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{printable, printable_list};
use ecconfigd_momentum::LiveDirectory;
use percent_encoding::percent_decode_str;

use self::properties::FileProperties;
use crate::error::shell_quote;

/// The name of Subversion's metadata directories.
pub const SVN: &str = ".svn";

/// Why a Subversion working copy cannot be taken over.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_cause().text())]
pub enum TakeoverError {
    Unreadable { root: PathBuf, cause: String },
    Switched { root: PathBuf, url: String, paths: Vec<String> },
    Conflicts { root: PathBuf, paths: Vec<String> },
    NotLive { url: String, live: String },
    NotImported { subcluster: String, revision: usize, newest: usize },
    OtherHistory { subcluster: String, revision: usize, path: String },
}

impl ToMessage for TakeoverError {
    fn to_message(&self) -> Message {
        match self {
            Self::Unreadable { root, cause } => Message::new(format!(
                "cannot read the Subversion working copy in {}: {cause}",
                root.display()
            ))
            .hint(format!("run `svn cleanup {}`, then try again", shell_quote(root))),
            Self::Switched { root, url, paths } => Message::new(format!(
                "the working copy has switched paths: {}",
                printable_list(paths.iter().map(String::as_bytes))
            ))
            .hints(paths.first().map(|path| how_to_switch_back(root, url, path))),
            Self::Conflicts { root, paths } => Message::new(format!(
                "unresolved Subversion conflicts in {}: {}",
                root.display(),
                printable_list(paths.iter().map(String::as_bytes))
            ))
            .hint(format!(
                "fix the files, then run `svn resolve --accept working -R {}`",
                shell_quote(root)
            )),
            Self::NotLive { url, live } => Message::new(format!(
                "the working copy is a checkout of {url:?}, not of a subcluster's {live} \
                 directory"
            ))
            .hint("if the server imported another live directory, add `--live-dir DIR`"),
            Self::NotImported { subcluster, revision, newest } => Message::new(format!(
                "this node has revision {revision} of {subcluster}, but the server's latest is \
                 {newest}"
            ))
            .hint(format!(
                "to import the missing revisions, run `ecconfigd import-svn REPOSITORY \
                 {subcluster}` on the server"
            )),
            Self::OtherHistory { subcluster, revision, path } => Message::new(format!(
                "the server's history of {subcluster} does not match this working copy"
            ))
            .detail(format!("{path:?} differs in revision {revision}"))
            .note("nothing was changed")
            .hint(format!(
                "if the wrong repository was imported, run `ecconfigd import-svn --replace \
                 REPOSITORY {subcluster}` on the server"
            )),
        }
    }
}

fn how_to_switch_back(root: &Path, url: &str, path: &str) -> String {
    let root = root.display();
    let path = printable(path.as_bytes());
    format!("to switch the first one back, run `svn switch '{url}/{path}' '{root}/{path}'`")
}

/// A Subversion checkout of one repository.
#[derive(Debug, Default)]
pub struct SvnCheckout {
    /// The checkout's URL, such as `https://HOST:2027/config/default/boot`.
    pub url: String,
    /// The root's revision. Files that were committed or updated individually may be at a different revision.
    pub revision: usize,
    files: BTreeMap<String, BaseFile>,
    /// The properties of each versioned file that is not scheduled for deletion.
    pub properties: BTreeMap<String, FileProperties>,
    /// Files scheduled for addition.
    pub added: BTreeSet<String>,
    /// Files scheduled for deletion.
    deleted: BTreeSet<String>,
    /// Directories that were replaced by a copy, each with a trailing slash, mapped to their revision. Subversion 1.6
    /// does not record which files they contained.
    replaced: BTreeMap<String, usize>,
    /// Paths that `svn switch` has pointed to another URL.
    switched: Vec<String>,
    conflicts: Vec<String>,
}

/// A file as it was checked out.
#[derive(Debug)]
struct BaseFile {
    revision: usize,
    pristine: Option<Pristine>,
}

/// The text of a file as the repository stores it, before line endings are converted.
#[derive(Debug)]
struct Pristine {
    /// The MD5 or SHA-1 checksum, in hexadecimal.
    checksum: String,
    /// Subversion's copy of the text, which may be missing.
    copy: PathBuf,
}

impl SvnCheckout {
    /// Reads the checkout at `root`. Returns `None` if the directory is not a Subversion working copy.
    ///
    /// # Errors
    /// If the working copy cannot be read, or has conflicts or switched paths.
    pub fn read(root: &Path) -> Result<Option<Self>, TakeoverError> {
        if !root.join(SVN).exists() {
            return Ok(None);
        }
        let database = root.join(SVN).join("wc.db");
        let read =
            if database.exists() { wc_db::read(&root.join(SVN)) } else { entries::read(root) };
        let checkout = read.map_err(|error| TakeoverError::Unreadable {
            root: root.to_owned(),
            cause: error.to_string(),
        })?;
        if !checkout.switched.is_empty() {
            return Err(TakeoverError::Switched {
                root: root.to_owned(),
                url: checkout.url,
                paths: checkout.switched,
            });
        }
        if checkout.conflicts.is_empty() {
            return Ok(Some(checkout));
        }
        Err(TakeoverError::Conflicts { root: root.to_owned(), paths: checkout.conflicts })
    }

    /// Whether a checked-out file is scheduled for deletion.
    pub fn is_deleted(&self, path: &[u8]) -> bool {
        let path = String::from_utf8_lossy(path);
        self.deleted.contains(&*path)
            || self.replaced.keys().any(|directory| path.starts_with(directory.as_str()))
    }

    /// The server (`None` for a `file:` URL) and the subcluster.
    ///
    /// # Errors
    /// If this is not a checkout of the live directory.
    pub fn origin(&self, live: &LiveDirectory) -> Result<(Option<&str>, String), TakeoverError> {
        let authority =
            self.url.split('/').nth(2).and_then(|authority| authority.rsplit('@').next());
        let path = url_path(&self.url);
        let mut names = path.rsplit('/');
        let is_live = live.as_str().rsplit_terminator('/').all(|name| names.next() == Some(name));
        match names.next().filter(|name| is_live && !name.is_empty()) {
            Some(name) => {
                Ok((authority.filter(|authority| !authority.is_empty()), name.to_owned()))
            }
            None => Err(TakeoverError::NotLive { url: self.url.clone(), live: live.to_string() }),
        }
    }
}

/// The decoded path of a URL, without leading or trailing slashes.
fn url_path(url: &str) -> String {
    let path = url.splitn(4, '/').nth(3).unwrap_or_default();
    percent_decode_str(path.trim_matches('/')).decode_utf8_lossy().into_owned()
}
