//! libgit2 options, some of which have no safe wrapper in git2.

use std::ffi::c_int;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::OnceLock;

use ecconfigd_base::files::opened_path;
use git2::{Config, ConfigLevel, Error, Repository};
use rustix::fs::{MemfdFlags, memfd_create};

/// Size limit of libgit2's object cache across all repositories, in bytes.
const OBJECT_CACHE: isize = 16 << 20;
/// Size limit of a cached tree, in bytes. With the default of 4 kB, a directory of more than about a hundred files
/// would be inflated and hashed again for every push check.
const MAX_CACHED_TREE: usize = 4 << 20;
/// Maximum size of an object in a pushed pack, in bytes. Reading an object takes this much memory, and resolving a
/// delta takes up to three times as much.
pub const MAX_OBJECT: usize = 64 << 20;
/// The size of the parts in which packs are mapped, and of all of them, in bytes. By default, every page that was ever
/// read stays resident, up to 8 GiB.
const PACK_WINDOW: usize = 4 << 20;
const MAPPED_PACKS: usize = 32 << 20;
/// Maximum number of objects in a pack, which may hold an entire history.
pub const MAX_OBJECTS: usize = 2_000_000;

/// Sets the global options. Call this once, before opening any repository and while the process is single-threaded,
/// because libgit2 does not synchronize access to them.
pub fn configure() -> Result<(), Error> {
    use libgit2_sys as raw;
    // git2 initializes libgit2 on first use, which must happen before the options are set.
    let _ = git2::Version::get();
    let options = [
        (raw::GIT_OPT_SET_PACK_MAX_OBJECTS, MAX_OBJECTS),
        (raw::GIT_OPT_SET_PACK_MAX_OBJECT_SIZE, MAX_OBJECT),
        (raw::GIT_OPT_SET_MWINDOW_SIZE, PACK_WINDOW),
        (raw::GIT_OPT_SET_MWINDOW_MAPPED_LIMIT, MAPPED_PACKS),
    ];
    for (option, value) in options {
        set(option as c_int, value)?;
    }
    set_object_cache()?;
    ignore_system_config()
}

/// Makes libgit2 fsync everything that it writes, which is off by default. Same preconditions as [`configure`].
pub fn sync_everything() -> Result<(), Error> {
    set(libgit2_sys::GIT_OPT_ENABLE_FSYNC_GITDIR as c_int, 1)
}

/// Overrides the configuration of every repository opened here. Reflogs are off because libgit2 would sync them. The
/// delta search holds a window of ten objects, so the window is limited to 32 MiB and objects above 16 MiB are skipped.
/// libgit2 reads that threshold from `deltaCacheSize` (`packbuilder_config` in pack-objects.c).
const SETTINGS: &str = "[core]\n\tlogAllRefUpdates = false\n\
                        [pack]\n\twindowMemory = 33554432\n\tdeltaCacheSize = 16777216\n";
const SYNC: &str = "core.fsyncObjectFiles";

/// Opens a bare repository for writing. libgit2 syncs refs and packs, except for packs written by its indexer.
pub fn open(path: &Path) -> Result<Repository, Error> {
    static FILE: OnceLock<Option<File>> = OnceLock::new();
    open_with(path, FILE.get_or_init(|| settings(true)), true)
}

/// Opens a bare repository that writes refs without syncing them.
pub fn open_without_sync(path: &Path) -> Result<Repository, Error> {
    static FILE: OnceLock<Option<File>> = OnceLock::new();
    open_with(path, FILE.get_or_init(|| settings(false)), false)
}

fn open_with(path: &Path, settings: &Option<File>, sync: bool) -> Result<Repository, Error> {
    let repository = Repository::open_bare(path)?;
    let mut config = repository.config()?;
    check_format(&config)?;
    // libgit2 can add only a file to the configuration of a repository.
    if let Some(file) = settings {
        config.add_file(&opened_path(file), ConfigLevel::App, true)?;
    }
    match config.get_bool(SYNC) {
        Ok(synced) if synced == sync => Ok(repository),
        _ => Err(Error::from_str("cannot configure libgit2; check that /proc is mounted")),
    }
}

/// libgit2 opens other formats too, but our own code reads and writes 20-byte IDs, and refs as files.
fn check_format(config: &Config) -> Result<(), Error> {
    let formats = [("extensions.objectFormat", "sha1"), ("extensions.refStorage", "files")];
    for (key, supported) in formats {
        if let Ok(format) = config.get_string(key)
            && format != supported
        {
            return Err(Error::from_str(&format!("{key} is {format}, but must be {supported}")));
        }
    }
    Ok(())
}

fn settings(sync: bool) -> Option<File> {
    let mut file = File::from(memfd_create(c"libgit2", MemfdFlags::CLOEXEC).ok()?);
    file.write_all(format!("{SETTINGS}[core]\n\tfsyncObjectFiles = {sync}\n").as_bytes()).ok()?;
    Some(file)
}

#[expect(unsafe_code, reason = "git2 does not wrap these options")]
fn set(option: c_int, value: usize) -> Result<(), Error> {
    // SAFETY: each option takes one argument, an int for syncing and a size_t for the others; on
    // all Linux ABIs a variadic int is read from the slot of a size_t. No other thread uses libgit2 yet.
    match unsafe { libgit2_sys::git_libgit2_opts(option, value) } {
        0 => Ok(()),
        _ => Err(Error::last_error(-1)),
    }
}

#[expect(unsafe_code, reason = "libgit2 does not synchronize access to this option")]
fn set_object_cache() -> Result<(), Error> {
    // SAFETY: no other thread uses libgit2 yet.
    unsafe { git2::opts::set_cache_object_limit(git2::ObjectType::Tree, MAX_CACHED_TREE) }?;
    // SAFETY: as above.
    unsafe { git2::opts::set_cache_max_size(OBJECT_CACHE) }
}

/// Ignores `~/.gitconfig` and `/etc/gitconfig`, which must not affect these repositories and are inaccessible in the
/// service's sandbox. Also disables the ownership check, leaving access control to the file system.
#[expect(unsafe_code, reason = "libgit2 does not synchronize access to these options")]
fn ignore_system_config() -> Result<(), Error> {
    use git2::ConfigLevel::{Global, System, XDG};
    for level in [System, XDG, Global] {
        // SAFETY: no other thread uses libgit2 yet.
        unsafe { git2::opts::set_search_path(level, "") }?;
    }
    // SAFETY: as above.
    unsafe { git2::opts::set_verify_owner_validation(false) }
}

#[cfg(test)]
mod tests {
    use git2::{ObjectFormat, RefFormat, RepositoryInitOptions};

    use super::*;

    #[test]
    fn only_sha1_with_refs_as_files_is_opened() {
        for (objects, refs, expected) in [
            (ObjectFormat::Sha1, RefFormat::Files, None),
            (
                ObjectFormat::Sha256,
                RefFormat::Files,
                Some("extensions.objectFormat is sha256, but must be sha1"),
            ),
            (
                ObjectFormat::Sha1,
                RefFormat::Reftable,
                Some("extensions.refStorage is reftable, but must be files"),
            ),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut options = RepositoryInitOptions::new();
            options.bare(true).object_format(objects).ref_format(refs);
            Repository::init_opts(dir.path(), &options).unwrap();
            assert_eq!(open(dir.path()).err().as_ref().map(Error::message), expected);
        }
    }

    #[test]
    fn sync_and_reflog_settings_override_the_repository_config() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Repository::init_bare(dir.path()).unwrap().config().unwrap();
        config.set_bool(SYNC, false).unwrap();
        config.set_bool("core.logAllRefUpdates", true).unwrap();
        for _ in 0..2 {
            let config = open(dir.path()).unwrap().config().unwrap();
            assert!(config.get_bool(SYNC).unwrap());
            assert!(!config.get_bool("core.logAllRefUpdates").unwrap());
            let config = open_without_sync(dir.path()).unwrap().config().unwrap();
            assert!(!config.get_bool(SYNC).unwrap());
        }
    }
}
