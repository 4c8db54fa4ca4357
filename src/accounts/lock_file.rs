//! The file that programs lock while they change the accounts.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use ecconfigd_base::files::Owner;
use nix::libc::O_NOFOLLOW;
use nix::unistd::geteuid;

/// Opens the file, and makes it if it is missing. A link in its place is not followed: the user
/// that owns the directory could lead root, who runs `ecconfigd passwd`, to any file. The file gets
/// the owner of the directory, as the server is not root.
///
/// # Errors
/// If the file cannot be opened, or is a link.
pub(super) fn open_lock(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o640).custom_flags(O_NOFOLLOW);
    let file = options.open(path)?;
    if geteuid().is_root() {
        let directory = path.parent().expect("a file lies in a directory");
        Owner::of(&fs::metadata(directory)?).take(&file)?;
    }
    Ok(file)
}
