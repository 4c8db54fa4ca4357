//! Actual and configured mounts. Device numbers are not enough to identify them, because a bind mount shares the
//! device number of its source.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use crate::message::{Message, ToMessage};

/// The directories that `ProtectHome=true` hides (systemd.exec(5)).
const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];
/// The kernel's limit for symbolic links in one path (path_resolution(7)).
pub(super) const MAX_LINKS: usize = 40;

/// Why a path that the administrator set up is not accessible.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Unavailable {
    /// Anything created at the path now would be hidden by the mount later.
    NotMounted(String, String),
    /// The service's sandbox hides the path.
    ProtectHome(String, &'static str),
}

impl ToMessage for Unavailable {
    fn to_message(&self) -> Message {
        match self {
            Self::NotMounted(path, table) => {
                Message::new(format!("{path} is not mounted, although {table} lists it"))
                    .hint(format!("run `mount {path}`, or remove the entry if it is obsolete"))
            }
            Self::ProtectHome(path, home) => {
                Message::new(format!("{path} is hidden from this service by ProtectHome=true"))
                    .hint(format!(
                        "move it out of {home}, or set ProtectHome=no with `systemctl edit`"
                    ))
            }
        }
    }
}

/// A line of `/proc/self/mountinfo` (proc_pid_mountinfo(5)).
struct Mount {
    device: PathBuf,
    /// The directory of the file system that is visible at `point`.
    root: PathBuf,
    point: PathBuf,
}

fn mounts() -> io::Result<Vec<Mount>> {
    Ok(parse_mounts(&fs::read("/proc/self/mountinfo")?))
}

fn parse_mounts(table: &[u8]) -> Vec<Mount> {
    let mount = |line| {
        // The first two fields are the IDs of the mount and its parent.
        let mut fields = fields(line).skip(2);
        Some(Mount { device: fields.next()?, root: fields.next()?, point: fields.next()? })
    };
    table.split(|&byte| byte == b'\n').filter_map(mount).collect()
}

/// The fields of a line of mountinfo or fstab.
fn fields(line: &[u8]) -> impl Iterator<Item = PathBuf> {
    let fields = line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty());
    fields.map(|field| OsString::from_vec(unescape(field)).into())
}

/// The mount points below a directory, whose path must be canonical.
///
/// # Errors
/// If `/proc` is not mounted.
pub fn mount_points_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let points = mounts()?.into_iter().map(|mount| mount.point);
    Ok(points.filter(|point| point != directory && point.starts_with(directory)).collect())
}

/// Checks that no mount would prevent renaming or replacing a path, so that a command can refuse before it changes
/// anything.
///
/// # Errors
/// If the path is a mount point.
pub fn check_movable(path: &Path) -> Result<(), Message> {
    let parent = path.parent().and_then(|parent| parent.canonicalize().ok());
    let point = parent.zip(path.file_name()).map(|(parent, name)| parent.join(name));
    if !mounts().is_ok_and(|mounts| mounts.iter().any(|mount| Some(&mount.point) == point.as_ref()))
    {
        return Ok(());
    }
    let path = path.display();
    Err(Message::new(format!("cannot replace {path}, because it is a mount point"))
        .note("nothing was changed")
        .hint(format!(
            "stop the server, run `cp -a {path} {path}.new && umount {path} && mv -T {path}.new {path}`, and \
             remove the mount from /etc/fstab"
        )))
}

/// Checks that the file system configured for an absolute path is mounted. The path need not exist.
///
/// # Errors
/// If `/etc/fstab` or a mount unit in `/etc/systemd/system` lists the path or one of its parents as a mount point but
/// nothing is mounted there, or if [`check_visible`] fails.
pub fn check_available(path: &Path) -> Result<(), Unavailable> {
    const FSTAB: &str = "/etc/fstab";
    check_visible(path)?;
    let listed = fstab_points(&fs::read(FSTAB).unwrap_or_default());
    let resolved = resolve(path);
    for point in path.ancestors().chain(resolved.ancestors()).filter(|dir| dir.parent().is_some()) {
        let name = libsystemd::unit::escape_path(&point.to_string_lossy());
        let unit = format!("/etc/systemd/system/{name}.mount");
        let source = if listed.iter().any(|listed| listed == point) {
            FSTAB.to_owned()
        } else if Path::new(&unit).is_file() {
            unit
        } else {
            continue;
        };
        if mounts().is_ok_and(|mounts| !is_mounted(&mounts, &resolve(point))) {
            return Err(Unavailable::NotMounted(point.display().to_string(), source));
        }
    }
    Ok(())
}

/// Checks that systemd does not hide an absolute path from this process.
///
/// # Errors
/// If the path, or a symbolic link in it, leads into a directory that `ProtectHome=true` hides.
pub fn check_visible(path: &Path) -> Result<(), Unavailable> {
    let resolved = resolve(path);
    let Some(home) = HOMES.into_iter().find(|home| resolved.starts_with(home)) else {
        return Ok(());
    };
    // systemd hides the path by mounting an empty directory with this name over it.
    let hides = |mount: &Mount| {
        mount.point == Path::new(home) && mount.root.iter().any(|part| part == "inaccessible")
    };
    if mounts().is_ok_and(|mounts| mounts.iter().any(hides)) {
        Err(Unavailable::ProtectHome(resolved.display().to_string(), home))
    } else {
        Ok(())
    }
}

fn fstab_points(fstab: &[u8]) -> Vec<PathBuf> {
    let lines = fstab.split(|&byte| byte == b'\n');
    let entries = lines.filter(|line| !line.trim_ascii_start().starts_with(b"#"));
    entries.filter_map(|line| fields(line).nth(1)).collect()
}

/// A directory bind-mounted onto itself does not count, because `ReadWritePaths=` does that in the service's sandbox.
fn is_mounted(mounts: &[Mount], point: &Path) -> bool {
    let above = mounts.iter().filter(|mount| mount.point != point);
    let above = above.filter_map(|mount| Some((mount, point.strip_prefix(&mount.point).ok()?)));
    let parent = above.max_by_key(|(mount, _)| mount.point.iter().count());
    let shows_parent = |mount: &Mount| {
        parent.is_some_and(|(parent, below)| {
            parent.device == mount.device && parent.root.join(below) == mount.root
        })
    };
    mounts.iter().any(|mount| mount.point == point && !shows_parent(mount))
}

/// Follows symbolic links like [`fs::canonicalize`], but keeps the part that is missing or inaccessible.
fn resolve(path: &Path) -> PathBuf {
    let reversed = |path: &Path| path.iter().rev().map(OsString::from).collect::<Vec<_>>();
    let mut resolved = PathBuf::new();
    let mut rest = reversed(path);
    let mut links = 0;
    while let Some(part) = rest.pop() {
        if part == ".." {
            resolved.pop();
        } else if part != "." {
            resolved.push(part);
            if let Ok(target) = fs::read_link(&resolved)
                && links < MAX_LINKS
            {
                links += 1;
                resolved.pop();
                rest.extend(reversed(&target));
            }
        }
    }
    resolved
}

/// The ID of the mount that contains an open file or directory (proc_pid_fdinfo(5)).
///
/// # Errors
/// If `/proc` is not mounted.
pub fn mount_id(opened: &File) -> io::Result<u64> {
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", opened.as_raw_fd()))?;
    let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:")?.trim().parse().ok());
    id.ok_or_else(|| io::Error::other("/proc does not report mount IDs"))
}

/// Decodes the octal escapes that stand for spaces, line breaks and backslashes.
fn unescape(text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, after @ ..] = rest {
        match (first, after) {
            (b'\\', [a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', after @ ..]) => {
                plain.push((a - b'0') << 6 | (b - b'0') << 3 | (c - b'0'));
                rest = after;
            }
            _ => {
                plain.push(*first);
                rest = after;
            }
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_octal_escapes() {
        assert_eq!(unescape(br"/a\040b\134\011c\9"), b"/a b\\\tc\\9");
    }

    #[test]
    fn fstab_comments_and_empty_lines_are_ignored() {
        let fstab =
            b"# /dev/a /old xfs\n\n  #/dev/b /older xfs\nUUID=1\t/var/a\\040b/  xfs nofail 0 0\n";
        assert_eq!(fstab_points(fstab), [Path::new("/var/a b")]);
    }

    #[test]
    fn sandbox_bind_mount_onto_itself_does_not_count_as_mounted() {
        let is_mounted_with = |line: &str| {
            let table = format!("1 0 8:1 / / rw\n2 1 8:2 /volume /var rw\n{line}\n");
            is_mounted(&parse_mounts(table.as_bytes()), Path::new("/var/ecconfigd"))
        };
        assert!(!is_mounted_with(""));
        assert!(!is_mounted_with("3 2 8:2 /volume/ecconfigd /var/ecconfigd rw"));
        assert!(!is_mounted_with("3 2 8:3 / /var/ecconfigd-old rw"));
        assert!(is_mounted_with("3 2 8:3 / /var/ecconfigd rw"));
        assert!(is_mounted_with("3 2 8:2 /volume/disk /var/ecconfigd rw"));
        assert!(is_mounted_with("3 2 8:1 /volume/ecconfigd /var/ecconfigd rw"));
    }

    #[test]
    fn links_are_resolved_even_if_they_dangle_or_loop() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        for (link, target) in [("a", "./x/../b"), ("b", "/missing/disk"), ("loop", "loop")] {
            std::os::unix::fs::symlink(target, dir.join(link)).unwrap();
        }
        assert_eq!(resolve(&dir.join("a/repo")), Path::new("/missing/disk/repo"));
        assert_eq!(resolve(&dir.join("loop/repo")), dir.join("loop/repo"));
    }

    #[test]
    fn proc_is_a_separate_mount_below_the_root() {
        assert!(mount_points_below(Path::new("/")).unwrap().contains(&"/proc".into()));
        assert!(mount_points_below(Path::new("/proc/self")).unwrap().is_empty());
        let of = |path| mount_id(&File::open(path).unwrap()).unwrap();
        assert_ne!(of("/"), of("/proc"));
        assert_eq!(of("/proc"), of("/proc/self/"));
    }
}
