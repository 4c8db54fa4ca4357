//! Copies extended attributes (xattr(7)): ACLs, security labels and user attributes.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::Path;

/// The access control list of a file or directory (acl(5)).
const ACL: &str = "system.posix_acl_access";
/// The ACL that a directory's new files inherit.
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// Copies the extended attributes of `old` to `new`. Failures are ignored, because some attributes can be set only by
/// root or the kernel, and not every file system supports them.
pub fn copy(old: &Path, new: &Path) {
    // Few files have extended attributes, and file systems that do not support them return an error here.
    let (Ok(names), Ok(mut inherited)) = (xattr::list(old), xattr::list(new)) else { return };
    let mut has_acl = false;
    for name in names {
        copy_one(old, new, &name);
        has_acl |= name == ACL;
    }
    // The new file may have inherited an ACL from its directory that the old file did not have.
    if !has_acl && inherited.any(|name| name == ACL) {
        remove_acl(new);
    }
}

/// The attributes of a file that can be read, by name.
pub fn read(file: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let names = xattr::list(file).into_iter().flatten();
    names.filter_map(|name| Some((name.clone(), xattr::get(file, name).ok()??))).collect()
}

/// Removes a file's ACL, if it has one.
pub fn remove_acl(file: &Path) {
    let _ = xattr::remove(file, ACL);
}

/// Copies a directory's default ACL.
pub fn copy_inherited(old: &Path, new: &Path) {
    copy_one(old, new, DEFAULT_ACL.as_ref());
}

fn copy_one(old: &Path, new: &Path, name: &OsStr) {
    let Ok(Some(value)) = xattr::get(old, name) else { return };
    if let Err(error) = xattr::set(new, name, &value) {
        tracing::debug!("cannot copy attribute {} of {}: {error}", name.display(), old.display());
    }
}
