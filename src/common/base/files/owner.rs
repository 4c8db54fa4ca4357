//! File ownership, and dropping privileges permanently or temporarily.

use std::ffi::CString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use nix::errno::Errno;
use nix::unistd::{
    Gid, Uid, User, getegid, geteuid, getgroups, getresgid, getresuid, initgroups, setegid,
    seteuid, setgroups, setresgid, setresuid,
};

use crate::message::{Message, ToMessage};

/// The user and group that own a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    uid: u32,
    gid: u32,
}

/// Why files cannot be assigned to a user. The message includes the cause.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum OwnerError {
    /// The intended owner is unknown.
    NoSuchUser(String),
    /// Only root may change a file's owner.
    NotRoot(String),
    /// The user database lookup failed.
    Lookup(String, io::Error),
    /// Dropping privileges failed.
    Become(String, io::Error),
}

impl ToMessage for OwnerError {
    fn to_message(&self) -> Message {
        match self {
            Self::NoSuchUser(user) => Message::new(format!("user {user} does not exist"))
                .hint("create the user, or pass a different USER"),
            Self::NotRoot(user) => {
                Message::new(format!("only root can create files owned by {user}"))
                    .hint("run this command as root, or pass your own user name as USER")
            }
            Self::Lookup(user, source) => Message::new(format!("cannot look up user {user}"))
                .because(source)
                .hint("check the name service in /etc/nsswitch.conf"),
            Self::Become(user, source) => {
                Message::new(format!("cannot switch to user {user}")).because(source)
            }
        }
    }
}

/// Permanently switches to this user and its groups. Requires root, and must run before a second thread starts.
pub fn become_user(user: &User) -> nix::Result<()> {
    become_user_with_second(user, user)
}

/// Like [`become_user`], but [`swap_users`] can still switch to `second`. Programs that this process runs cannot.
pub fn become_user_with_second(user: &User, second: &User) -> nix::Result<()> {
    let name = CString::new(user.name.as_str()).map_err(|_| Errno::EINVAL)?;
    // The user changes last, because only root can change the groups.
    initgroups(&name, user.gid)?;
    setresgid(user.gid, user.gid, second.gid)?;
    setresuid(user.uid, user.uid, second.uid)
}

/// Switches to the other user of [`become_user_with_second`]. Has no effect in a process that has only one.
pub fn swap_users() -> nix::Result<()> {
    let groups = getresgid()?;
    setresgid(groups.real, groups.saved, groups.effective)?;
    let users = getresuid()?;
    setresuid(users.real, users.saved, users.effective)
}

/// Like [`become_user`], but takes a user name.
///
/// # Errors
/// If the user does not exist, or the switch fails.
pub fn become_user_by_name(name: &str) -> Result<(), OwnerError> {
    let user = User::from_name(name)
        .map_err(|errno| OwnerError::Lookup(name.to_owned(), errno.into()))?
        .ok_or_else(|| OwnerError::NoSuchUser(name.to_owned()))?;
    become_user(&user).map_err(|errno| OwnerError::Become(name.to_owned(), errno.into()))
}

impl Owner {
    /// The file owner recorded in this metadata.
    pub fn of(metadata: &Metadata) -> Owner {
        Owner { uid: metadata.uid(), gid: metadata.gid() }
    }

    /// Creates an owner from a user and that user's primary group.
    pub fn of_account(user: &User) -> Owner {
        Owner { uid: user.uid.as_raw(), gid: user.gid.as_raw() }
    }

    /// Looks up `user` and checks that `caller` may create files owned by it. Returns `None` if the user does not exist
    /// and `caller` is not root, in which case `caller` owns the files.
    ///
    /// # Errors
    /// If `caller` is root and the user does not exist, or if `caller` is neither root nor `user`.
    pub fn account(user: &str, caller: Uid) -> Result<Option<Owner>, OwnerError> {
        let account = User::from_name(user)
            .map_err(|errno| OwnerError::Lookup(user.to_owned(), errno.into()))?;
        match account {
            None if caller.is_root() => Err(OwnerError::NoSuchUser(user.to_owned())),
            None => Ok(None),
            Some(account) if !caller.is_root() && account.uid != caller => {
                Err(OwnerError::NotRoot(user.to_owned()))
            }
            Some(account) => Ok(Some(Owner::of_account(&account))),
        }
    }

    /// Whether the owner is root.
    pub fn is_root(self) -> bool {
        self.uid == 0
    }

    /// Changes the owner of an open file or directory.
    ///
    /// # Errors
    /// If the change is not permitted, which is usually the case for anyone but root.
    pub fn chown(self, file: &File) -> io::Result<()> {
        fchown(file, Some(self.uid), Some(self.gid))
    }
}

/// A guard that restores root privileges when it is dropped.
pub struct ActingAsOwner {
    gid: Gid,
    groups: Vec<Gid>,
}

/// Temporarily switches from root to the owner of a directory. Root must not follow links that the owner may have
/// created there, nor leave files that the owner cannot change. Returns `None` if the process is not root or if root
/// owns the directory. Call it only while the process is single-threaded.
///
/// # Errors
/// If the directory does not exist, or the switch fails.
pub fn act_as_owner_of(dir: &Path) -> io::Result<Option<ActingAsOwner>> {
    act_as_owner(&fs::metadata(dir)?)
}

/// Like [`act_as_owner_of`], for the owner of any file, including a symbolic link.
pub fn act_as_owner(owner: &fs::Metadata) -> io::Result<Option<ActingAsOwner>> {
    if !geteuid().is_root() || owner.uid() == 0 {
        return Ok(None);
    }
    let uid = Uid::from_raw(owner.uid());
    let gid = Gid::from_raw(owner.gid());
    // The guard exists before the first change, so that a failure halfway is undone.
    let acting = ActingAsOwner { gid: getegid(), groups: getgroups()? };
    match User::from_uid(uid)? {
        Some(user) => {
            let name = CString::new(user.name)?;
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
        // The user changes first, because only root can change the groups.
        let restored = seteuid(Uid::from_raw(0))
            .and_then(|()| setegid(self.gid))
            .and_then(|()| setgroups(&self.groups));
        restored.expect("a process whose real user is root can regain root privileges");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNKNOWN_USER: &str = "no-such-account";

    #[test]
    fn root_may_choose_any_existing_user() {
        let root = Uid::from_raw(0);
        let owner = Owner { uid: 0, gid: 0 };
        assert_eq!(Owner::account("root", root).unwrap(), Some(owner));
        let error = Owner::account(UNKNOWN_USER, root).unwrap_err();
        assert!(matches!(error, OwnerError::NoSuchUser(_)));
    }

    #[test]
    fn other_users_cannot_choose_another_owner() {
        let caller = Uid::from_raw(54_321);
        assert_eq!(Owner::account(UNKNOWN_USER, caller).unwrap(), None);
        let error = Owner::account("root", caller).unwrap_err();
        assert!(matches!(error, OwnerError::NotRoot(_)));
    }
}
