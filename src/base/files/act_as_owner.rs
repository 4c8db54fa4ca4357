//! Root acts with the rights of another account for a while.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::{
    Gid, Uid, User, getegid, geteuid, getgroups, initgroups, setegid, seteuid, setgroups,
};

/// Guard: the process has given up the rights of root until this is dropped.
pub struct ActingAsOwner {
    gid: Gid,
    groups: Vec<Gid>,
}

/// Makes a process of root act with the rights of the owner of a directory. Root must not follow
/// links that the owner may have created there, nor leave files that the owner cannot change.
/// Returns `None` if the process is not root, or if the directory belongs to root. Must be called
/// while the process has one thread.
///
/// # Errors
/// If the directory does not exist, or the system refuses the change of account.
pub fn act_as_owner_of(dir: &Path) -> io::Result<Option<ActingAsOwner>> {
    act_as_owner(&fs::metadata(dir)?)
}

/// The same for the owner of anything, a link included.
///
/// # Errors
/// If the system refuses the change of account.
pub fn act_as_owner(owner: &fs::Metadata) -> io::Result<Option<ActingAsOwner>> {
    if !geteuid().is_root() || owner.uid() == 0 {
        return Ok(None);
    }
    let (uid, gid) = (Uid::from_raw(owner.uid()), Gid::from_raw(owner.gid()));
    let acting = ActingAsOwner { gid: getegid(), groups: getgroups()? };
    match User::from_uid(uid)? {
        Some(user) => {
            let name = std::ffi::CString::new(user.name)?;
            initgroups(&name, user.gid)?;
        }
        None => setgroups(&[gid])?,
    }
    setegid(gid)?;
    seteuid(uid)?;
    Ok(Some(acting))
}

impl Drop for ActingAsOwner {
    fn drop(&mut self) {
        let back = seteuid(Uid::from_raw(0))
            .and_then(|()| setegid(self.gid))
            .and_then(|()| setgroups(&self.groups));
        back.expect("a process whose real user is root may become root again");
    }
}
