//! Finds corrupt files in a repository and moves them aside: refs, packs, loose objects, and the files that git needs
//! to open it.
//!
//! Their content is then restored from the log or another member ([`super::offline`]).

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{if_present, sync_dir};
use git2::{Config, Odb, Oid};
use sha1::{Digest, Sha1};

use crate::BOOT;
use crate::segments::ensure_dir;
use crate::updates::{intent_record, overrides};

/// The directory in the repository that corrupt files are moved to. A newer file replaces one with the same name.
const CORRUPT_DIR: &str = "ecconfigd-damaged";
/// Maximum size of a loose ref, in bytes.
const MAX_REF_FILE: u64 = 4096;
/// The length of the trailing checksum of a pack, an index or a related file, in bytes.
const HASH_LEN: u64 = 20;
const EXTENSIONS_WITH_HASH: [&str; 5] = ["pack", "idx", "rev", "bitmap", "mtimes"];

/// The boolean and numeric settings that this server writes to a repository's `config`.
const BOOLEAN_SETTINGS: [&str; 3] =
    ["core.filemode", "core.logallrefupdates", "core.usereplacerefs"];
const NUMERIC_SETTINGS: [&str; 2] = ["core.bigfilethreshold", "pack.deltacachesize"];

/// Returns whether a file is intact.
type FileCheck<'a> = &'a dyn Fn(&Path) -> bool;

/// Finds corrupt files other than objects.
pub(crate) fn files(repository: &Path) -> io::Result<Vec<PathBuf>> {
    let checks: [(&str, FileCheck<'_>); 5] = [
        ("HEAD", &is_head),
        ("config", &is_config),
        ("packed-refs", &is_packed_refs),
        (intent_record::FILE, &|path| intent_record::read(parent_of(path)).is_ok()),
        (overrides::FILE, &|path| overrides::read(parent_of(path)).is_ok()),
    ];
    let mut corrupt = Vec::new();
    for (name, is_intact) in checks {
        let path = repository.join(name);
        if path.exists() && !is_intact(&path) {
            corrupt.push(path);
        }
    }
    check_loose_refs(&repository.join("refs"), &mut corrupt)?;
    Ok(corrupt)
}

/// Finds corrupt packs and loose objects by reading all of them.
pub(crate) fn objects(repository: &Path) -> io::Result<Vec<PathBuf>> {
    let objects = repository.join("objects");
    let mut corrupt = Vec::new();
    for dir in [objects.join("pack"), objects.join("info")] {
        for path in entries(&dir, |kind| !kind.is_dir())? {
            if is_corrupt(&path)? {
                corrupt.push(path);
            }
        }
    }
    check_loose(&objects, &mut corrupt)?;
    Ok(corrupt)
}

/// Moves these files aside, and returns their paths relative to the repository.
pub(super) fn move_all_aside(repository: &Path, corrupt: &[PathBuf]) -> io::Result<Vec<String>> {
    for path in corrupt {
        move_aside(repository, path)?;
        if path.extension().is_some_and(|extension| extension == "pack" || extension == "idx") {
            // A pack and its index are useless without each other.
            for extension in ["pack", "idx", "rev", "bitmap"] {
                move_aside(repository, &path.with_extension(extension))?;
            }
            // This file may refer to the removed pack.
            remove_if_exists(&repository.join("objects/pack/multi-pack-index"))?;
        }
    }
    let name = |path: &PathBuf| path.strip_prefix(repository).unwrap_or(path).to_owned();
    Ok(corrupt.iter().map(|path| name(path).to_string_lossy().into_owned()).collect())
}

fn parent_of(path: &Path) -> &Path {
    path.parent().expect("a file has a parent directory")
}

/// Whether `HEAD` points to `boot`. Clones check out the branch that it points to.
fn is_head(path: &Path) -> bool {
    read_ref(path).is_some_and(|text| text == format!("ref: {BOOT}"))
}

/// Whether `config` parses and its known settings are valid. git refuses to open a repository otherwise.
fn is_config(path: &Path) -> bool {
    let Ok(config) = Config::open(path) else { return false };
    let version = config.get_i32("core.repositoryformatversion");
    config.get_bool("core.bare").is_ok()
        && version.is_ok_and(|version| (0..=1).contains(&version))
        && BOOLEAN_SETTINGS.iter().all(|name| is_readable_or_absent(config.get_bool(name)))
        && NUMERIC_SETTINGS.iter().all(|name| is_readable_or_absent(config.get_i64(name)))
}

fn is_readable_or_absent<T>(value: Result<T, git2::Error>) -> bool {
    value.err().is_none_or(|error| error.code() == git2::ErrorCode::NotFound)
}

/// Whether the file has the format of `packed-refs` (gitrepository-layout(5)).
fn is_packed_refs(path: &Path) -> bool {
    let Ok(text) = fs::read_to_string(path) else { return false };
    let is_line = |line: &str| {
        line.strip_prefix('^').is_some_and(is_id)
            || line.split_once(' ').is_some_and(|(id, name)| is_id(id) && name.starts_with("refs/"))
    };
    // git rejects the file if it has any other comment, although libgit2 accepts it.
    let header = usize::from(text.starts_with("# pack-refs with: "));
    text.lines().skip(header).all(is_line) && (text.is_empty() || text.ends_with('\n'))
}

fn check_loose_refs(dir: &Path, corrupt: &mut Vec<PathBuf>) -> io::Result<()> {
    for below in entries(dir, |kind| kind.is_dir())? {
        check_loose_refs(&below, corrupt)?;
    }
    for path in entries(dir, |kind| !kind.is_dir())? {
        // Ref names cannot end in `.lock`.
        let is_lock = path.extension().is_some_and(|extension| extension == "lock");
        // A file that was removed concurrently is not corrupt.
        if !is_lock && path.exists() && !is_loose_ref(&path) {
            corrupt.push(path);
        }
    }
    Ok(())
}

fn is_loose_ref(path: &Path) -> bool {
    read_ref(path).is_some_and(|text| is_id(&text) || text.starts_with("ref: refs/"))
}

fn read_ref(path: &Path) -> Option<String> {
    let mut text = String::new();
    File::open(path).ok()?.take(MAX_REF_FILE).read_to_string(&mut text).ok()?;
    Some(text.trim_end().to_owned())
}

fn is_id(text: &str) -> bool {
    text.len() == 2 * HASH_LEN as usize && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Whether the file should end with a checksum of its content but does not. A file that was removed concurrently, for
/// example by a repack, is not corrupt.
pub(crate) fn is_corrupt(path: &Path) -> io::Result<bool> {
    let name = path.file_name().unwrap_or_default();
    let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    if !EXTENSIONS_WITH_HASH.contains(&extension)
        && name != "multi-pack-index"
        && name != "commit-graph"
    {
        return Ok(false);
    }
    if extension == "idx" && !path.with_extension("pack").exists() {
        return Ok(path.exists());
    }
    match is_trailing_hash_correct(path) {
        Ok(is_correct) => Ok(!is_correct),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        // A media error.
        Err(error) if error.raw_os_error() == Some(nix::libc::EIO) => Ok(true),
        Err(error) => Err(error),
    }
}

fn is_trailing_hash_correct(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    let Some(length) = file.metadata()?.len().checked_sub(HASH_LEN) else { return Ok(false) };
    let mut input = BufReader::with_capacity(1 << 16, file);
    let mut hash = Sha1::new();
    io::copy(&mut input.by_ref().take(length), &mut HashWriter(&mut hash))?;
    let mut written = [0; HASH_LEN as usize];
    input.read_exact(&mut written)?;
    Ok(hash.finalize()[..] == written)
}

struct HashWriter<'a>(&'a mut Sha1);

impl io::Write for HashWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn check_loose(objects: &Path, corrupt: &mut Vec<PathBuf>) -> io::Result<()> {
    let mut odb = None;
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let dirs = entries(objects, |kind| kind.is_dir())?;
    for dir in dirs.iter().filter(|dir| name(dir).len() == 2) {
        for path in entries(dir, |kind| !kind.is_dir())? {
            let Ok(id) = Oid::from_str(&(name(dir) + &name(&path))) else { continue };
            let odb = match &mut odb {
                Some(odb) => odb,
                none => none.insert(loose_objects(objects).map_err(io::Error::other)?),
            };
            // libgit2 verifies the content against the ID.
            if odb.read(id).is_err() && path.exists() {
                corrupt.push(path);
            }
        }
    }
    Ok(())
}

/// Opens the object directory on its own, because the repository may be too corrupt to open.
fn loose_objects(objects: &Path) -> Result<Odb<'static>, git2::Error> {
    let odb = Odb::new()?;
    let path =
        objects.to_str().ok_or_else(|| git2::Error::from_str("the path is not valid UTF-8"))?;
    odb.add_disk_alternate(path)?;
    Ok(odb)
}

pub(super) fn entries(dir: &Path, include: fn(&fs::FileType) -> bool) -> io::Result<Vec<PathBuf>> {
    let Some(entries) = if_present(fs::read_dir(dir))? else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        if include(&entry.file_type()?) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

pub(super) fn move_aside(repository: &Path, path: &Path) -> io::Result<()> {
    let name = path.strip_prefix(repository).unwrap_or(path).to_string_lossy();
    let dir = repository.join(CORRUPT_DIR);
    ensure_dir(&dir)?;
    let to = dir.join(name.replace('/', "-"));
    if to.is_dir() {
        fs::remove_dir_all(&to)?;
    }
    match fs::rename(path, to) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        moved => moved.and_then(|()| sync_dir(parent_of(path))),
    }
}

pub(super) fn remove_if_exists(path: &Path) -> io::Result<()> {
    if_present(fs::remove_file(path)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::subclusters::create::create_files;

    #[test]
    fn head_that_does_not_point_to_boot_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        create_files(dir.path(), "default").unwrap();
        let path = dir.path().join("HEAD");
        assert!(files(dir.path()).unwrap().is_empty());
        for content in ["ref: refs/hecds/boot\n", "ref: refs/heads/bopt\n", "ref: refs/heads/b", ""]
        {
            fs::write(&path, content).unwrap();
            assert_eq!(files(dir.path()).unwrap(), std::slice::from_ref(&path), "{content}");
        }
    }

    #[test]
    fn config_that_git_cannot_read_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        create_files(dir.path(), "default").unwrap();
        let path = dir.path().join("config");
        let original = fs::read_to_string(&path).unwrap();
        assert!(is_config(&path));
        for (from, to) in [
            ("false\n\tbigFileThreshold", "false?\tbigFileThreshold"),
            ("repositoryformatversion = 0", "repositoryformatversion = 8"),
            ("bare = true", "bare = tsue"),
            ("[core]", "[cnre]"),
            ("bigFileThreshold = 1", "bigFileThreshold = q"),
        ] {
            assert!(original.contains(from), "{from} in {original}");
            fs::write(&path, original.replacen(from, to, 1)).unwrap();
            assert!(!is_config(&path), "{to}");
        }
    }

    #[test]
    fn packed_refs_with_an_invalid_header_is_corrupt() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let is_valid = |header: &str| {
            fs::write(&file, format!("{header}{} refs/heads/boot\n", "1".repeat(40))).unwrap();
            is_packed_refs(file.path())
        };
        assert!(is_valid("") && is_valid("# pack-refs with: peeled fully-peeled sorted \n"));
        assert!(!is_valid("# pac+-refs with: peeled fully-peeled sorted \n"));
    }
}
