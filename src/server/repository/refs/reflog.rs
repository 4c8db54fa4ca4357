//! Reflogs (`logs` in gitrepository-layout(5)).
//!
//! This module writes them itself, because libgit2 would sync each reflog and its directory. Without the sync, a power
//! loss can drop the last entries.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use ecconfigd_git::protocol::Id;
use git2::{Config, ConfigLevel, Oid, Repository, Signature};

use crate::RefUpdate;

/// The length of a hexadecimal object ID.
const DIGITS: usize = Id::HEX_LEN;
/// The length in bytes that most reflog lines stay under.
const TYPICAL_LINE_LEN: usize = 512;

/// Appends a completed update to the ref's reflog, if reflogs are enabled.
pub(crate) fn append_update(repository: &Repository, update: &RefUpdate, who: &Signature<'_>) {
    if update.new.is_zero() || update.new == update.old {
        return;
    }
    // A corrupt ref may have pointed to a missing object, which `git fsck` would report in the reflog. Values that
    // are already in the reflog need no lookup.
    let exists = update.old.is_zero()
        || newest_value(&repository.path().join("logs").join(&update.name)) == Some(update.old)
        || repository.odb().is_ok_and(|odb| odb.exists(update.old.into()));
    let update = &RefUpdate { old: if exists { update.old } else { Id::ZERO }, ..update.clone() };
    let head = repository.find_reference("HEAD").ok();
    let is_head = head.is_some_and(|head| head.symbolic_target().ok() == Some(Some(&update.name)));
    append_if_enabled(repository, &update.name, update, who);
    if is_head {
        append_if_enabled(repository, "HEAD", update, who);
    }
}

/// Only logs a failure, because the ref has already moved.
fn append_if_enabled(repository: &Repository, name: &str, update: &RefUpdate, who: &Signature<'_>) {
    let log = repository.path().join("logs").join(name);
    if (log.is_file() || is_log_enabled(repository, name))
        && let Err(error) = append(&log, &line(update, who))
    {
        tracing::warn!(
            "cannot record a change in the git reflog of {name} ({}): {error}",
            log.display()
        );
    }
}

/// The new value in the last reflog entry, unless that line is incomplete or unusually long.
fn newest_value(log: &Path) -> Option<Id> {
    let file = File::open(log).ok()?;
    let length = file.metadata().ok()?.len();
    let mut end = vec![0; usize::try_from(length).ok()?.min(TYPICAL_LINE_LEN)];
    let start = length - end.len() as u64;
    file.read_exact_at(&mut end, start).ok()?;
    let lines = end.strip_suffix(b"\n")?;
    let last_break = lines.iter().rposition(|&byte| byte == b'\n')?;
    let [_old, new] = ids(&lines[last_break + 1..]);
    new.map(Id::from)
}

/// The reflog entries whose objects all exist.
pub(crate) fn filtered(log: &[u8], exists: impl Fn(Oid) -> bool) -> Vec<u8> {
    let is_known = |id: &Option<Oid>| id.is_some_and(|id| id.is_zero() || exists(id));
    let lines = log.split_inclusive(|&byte| byte == b'\n');
    lines.filter(|line| ids(line).iter().all(is_known)).collect::<Vec<_>>().concat()
}

/// The old and new values in a reflog entry.
fn ids(line: &[u8]) -> [Option<Oid>; 2] {
    let id = |bytes: Option<&[u8]>| Oid::from_str(std::str::from_utf8(bytes?).ok()?).ok();
    [id(line.get(..DIGITS)), id(line.get(DIGITS + 1..2 * DIGITS + 1))]
}

/// Whether `core.logAllRefUpdates` (git-config(1)) enables a reflog for this ref.
fn is_log_enabled(repository: &Repository, name: &str) -> bool {
    let config = repository.config().and_then(|config| config.open_level(ConfigLevel::Local));
    let value = config.and_then(|config| config.get_string("core.logAllRefUpdates"));
    match value.as_deref() {
        Ok("always") => true,
        Ok(value) => {
            Config::parse_bool(value).unwrap_or(false)
                && (name == "HEAD" || name.starts_with("refs/heads/"))
        }
        Err(_) => false,
    }
}

fn line(update: &RefUpdate, who: &Signature<'_>) -> Vec<u8> {
    let mut line = format!("{} {} ", update.old, update.new).into_bytes();
    line.extend_from_slice(who.name_bytes());
    line.extend_from_slice(b" <");
    line.extend_from_slice(who.email_bytes());
    line.extend_from_slice(format!("> {} +0000\tpush\n", who.when().seconds()).as_bytes());
    line
}

fn append(log: &Path, line: &[u8]) -> io::Result<()> {
    let open = || File::options().append(true).create(true).open(log);
    let mut file = match open() {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            fs::create_dir_all(log.parent().expect("a reflog has a parent directory"))?;
            open()?
        }
        // git leaves the directories behind when it deletes the refs below this name.
        Err(error) if error.kind() == ErrorKind::IsADirectory => {
            remove_empty(log)?;
            open()?
        }
        other => other?,
    };
    file.write_all(line)
}

/// Removes a directory that contains only empty directories.
fn remove_empty(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        remove_empty(&entry?.path())?;
    }
    fs::remove_dir(dir)
}
