//! Copies extended attributes (xattr(7)): access control lists, security labels, and what
//! administrators record.

use std::ffi::OsStr;
use std::path::Path;

/// The access control list of a file or directory (acl(5)).
const ACL: &str = "system.posix_acl_access";
/// The access control list that files get when they are created in a directory.
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// Gives `new` the extended attributes of `old`. Some may only be set by root or by the kernel, and
/// not every file system has them: an attribute that cannot be copied is left out.
pub fn copy(old: &Path, new: &Path) {
    // Almost no file has attributes, and a file system without them returns an error here.
    let (Ok(names), Ok(mut inherited)) = (xattr::list(old), xattr::list(new)) else { return };
    let mut has_acl = false;
    for name in names {
        copy_one(old, new, &name);
        has_acl |= name == ACL;
    }
    // A new file may have got an access control list from its directory that the old file had not.
    if !has_acl && inherited.any(|name| name == ACL) {
        let _ = xattr::remove(new, ACL);
    }
}

/// Gives a new directory the access control list that files created in it get.
pub fn copy_inherited(old: &Path, new: &Path) {
    copy_one(old, new, DEFAULT_ACL.as_ref());
}

fn copy_one(old: &Path, new: &Path, name: &OsStr) {
    let Ok(Some(value)) = xattr::get(old, name) else { return };
    if let Err(error) = xattr::set(new, name, &value) {
        tracing::debug!("{} of {} cannot be copied: {error}", name.display(), old.display());
    }
}
