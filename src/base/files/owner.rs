//! The account and group that files belong to, and becoming another account for good or for a while.

use std::ffi::CString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use nix::errno::Errno;
use nix::unistd::{
    Gid, Uid, User, getegid, geteuid, getgroups, initgroups, setegid, seteuid, setgid, setgroups,
    setuid,
};

/// The account and group that files belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    uid: u32,
    gid: u32,
}

/// Why files cannot be given to an account. Causes are part of the message.
#[derive(Debug, thiserror::Error)]
pub enum OwnerError {
    /// The account that is to own the files is unknown.
    #[error("the account {0} does not exist; create it, or name another one as USER")]
    NoSuchUser(String),
    /// Giving files away is root's privilege.
    #[error("only root can give files to {0}; run this as root, or name your own account as USER")]
    NotRoot(String),
    /// The account database did not answer.
    #[error("the account {0} cannot be looked up: {1}; check the name service (nsswitch.conf)")]
    Lookup(String, io::Error),
    /// Root could not become the account.
    #[error("cannot become the account {0}: {1}")]
    Become(String, io::Error),
}

/// Makes the process run as this user, with the user's groups, for good. Only root can do this, and
/// must do it before the process has a second thread.
///
/// # Errors
/// If the system refuses the change of user or groups.
pub fn become_user(user: &User) -> nix::Result<()> {
    let name = CString::new(user.name.as_str()).map_err(|_| Errno::EINVAL)?;
    initgroups(&name, user.gid)?;
    setgid(user.gid)?;
    setuid(user.uid)
}

/// Like [`become_user`], by the name of the account.
///
/// # Errors
/// If there is no such account, or the system refuses the change.
pub fn become_account(name: &str) -> Result<(), OwnerError> {
    let user = User::from_name(name)
        .map_err(|errno| OwnerError::Lookup(name.to_owned(), errno.into()))?
        .ok_or_else(|| OwnerError::NoSuchUser(name.to_owned()))?;
    become_user(&user).map_err(|errno| OwnerError::Become(name.to_owned(), errno.into()))
}

impl Owner {
    /// The owner of the file that this metadata was read from.
    pub fn of(metadata: &Metadata) -> Owner {
        Owner { uid: metadata.uid(), gid: metadata.gid() }
    }

    /// The account of this user, with the user's primary group.
    pub fn of_account(user: &User) -> Owner {
        Owner { uid: user.uid.as_raw(), gid: user.gid.as_raw() }
    }

    /// The account `user` with its group, if `caller` may give files to it. `None` if there is no
    /// such account and `caller` is not root: the files then stay with `caller`.
    ///
    /// # Errors
    /// If `caller` is root and the account does not exist, or `caller` is another account than
    /// `user`.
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

    /// Gives an open file or directory to this owner.
    ///
    /// # Errors
    /// If the system refuses it, as for everybody but root.
    pub fn take(self, file: &File) -> io::Result<()> {
        fchown(file, Some(self.uid), Some(self.gid))
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    const NOBODY_KNOWS: &str = "no-such-account";

    #[test]
    fn root_may_give_files_to_accounts_that_exist() {
        let root = Uid::from_raw(0);
        let owner = Owner { uid: 0, gid: 0 };
        assert_eq!(Owner::account("root", root).unwrap(), Some(owner));
        let error = Owner::account(NOBODY_KNOWS, root).unwrap_err();
        assert!(matches!(error, OwnerError::NoSuchUser(_)));
    }

    #[test]
    fn others_keep_their_files_or_are_told_that_they_are_not_root() {
        let caller = Uid::from_raw(54_321);
        assert_eq!(Owner::account(NOBODY_KNOWS, caller).unwrap(), None);
        let error = Owner::account("root", caller).unwrap_err();
        assert!(matches!(error, OwnerError::NotRoot(_)));
    }
}
