//! Creation and ownership of `etc/.eccfg`, where eccfg stores its state.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files::{self, Owner};
use ecconfigd_base::layout::Layout;
use nix::libc::{O_DIRECTORY, O_NOFOLLOW};
use nix::unistd::{User, geteuid};

use crate::{Error, LocalError};

/// Creates the directory if it is missing, owned by [`file_owner`].
///
/// # Errors
/// [`Error::Local`] if it cannot be created.
pub fn create(layout: &Layout) -> Result<(), Error> {
    let path = layout.eccfg();
    create_directory(&path).map_err(|error| write_error(&path, error))
}

fn create_directory(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
        created => created?,
    }
    // Without O_NOFOLLOW, a link swapped in here would make root hand its target to the service user.
    let mut options = File::options();
    let directory = options.read(true).custom_flags(O_DIRECTORY | O_NOFOLLOW).open(path)?;
    // Set the mode after creation, so that the umask does not apply.
    directory.set_permissions(Permissions::from_mode(0o755))?;
    file_owner().map_or(Ok(()), |owner| owner.chown(&directory))
}

/// Replaces a file that holds no secret. On a node, every user needs to read it.
pub(crate) fn replace(layout: &Layout, path: &Path, text: &str) -> io::Result<()> {
    if layout.is_personal() {
        files::replace_private(path, text)
    } else {
        files::replace(path, text, 0o644, file_owner())
    }
}

pub(crate) fn write_error(path: &Path, source: io::Error) -> Error {
    LocalError::Unwritable { path: path.to_owned(), source }.into()
}

/// The service user, if running as root and that user exists. With `None`, files belong to the current user.
pub fn file_owner() -> Option<Owner> {
    if !geteuid().is_root() {
        return None;
    }
    let user = User::from_name(SERVICE).ok().flatten()?;
    Some(Owner::of_account(&user))
}
