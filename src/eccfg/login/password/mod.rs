//! Where passwords come from, and how they are kept out of the process list.

mod caller;
mod login_memory;
mod process_list;

use std::fs::OpenOptions;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_client::state_directory::{self, file_owner};
use ecconfigd_client::{Credentials, PasswordSource};
use nix::libc::O_NOFOLLOW;

use crate::Error;

pub(crate) use self::caller::{CallingUser, is_account_given};
pub use self::process_list::hide_from_process_list;

/// The environment variable that may hold the password.
pub const PASSWORD_VARIABLE: &str = "ECCFG_PASSWORD";

/// A file holds the password in its first line.
pub(crate) fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

/// Only its owner and root may read the file.
const MODE: u32 = 0o600;
/// Maximum number of bytes that are read of a password file: far more than any password has.
const MAX_PASSWORD_FILE: u64 = 64 << 10;

/// The credentials of the service account, with the stored password: with them a node pulls without a person.
///
/// # Errors
/// [`Error::NoStoredPassword`] if no password was stored, [`Error::File`] if it cannot be
/// read.
pub fn load_service_credentials(layout: &Layout) -> Result<Credentials, Error> {
    let path = password_file(layout);
    let failed = |source: io::Error| match source.kind() {
        ErrorKind::NotFound => Error::NoStoredPassword(path.clone()),
        _ => Error::File { path: path.clone(), source },
    };
    // The directory may belong to another user, who could replace the file by a link to any other
    // file, and so make root send the first line of that file to the server.
    let file = OpenOptions::new().read(true).custom_flags(O_NOFOLLOW).open(&path);
    let mut text = String::new();
    file.map_err(failed)?.take(MAX_PASSWORD_FILE).read_to_string(&mut text).map_err(failed)?;
    match first_line(&text) {
        "" => Err(Error::NoStoredPassword(path.clone())),
        password => {
            Ok(Credentials::new(SERVICE, password).from(PasswordSource::Stored(path.clone())))
        }
    }
}

/// Stores the password of the service account.
///
/// # Errors
/// [`Error::Remote`] or [`Error::File`] if it cannot be written.
pub fn store_service_password(layout: &Layout, password: &str) -> Result<(), Error> {
    state_directory::create(layout)?;
    let path = password_file(layout);
    files::replace(&path, &format!("{password}\n"), MODE, file_owner())
        .map_err(|source| Error::File { path, source })
}

fn password_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("password")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_is_the_password_with_its_spaces() {
        for text in [" a b ", " a b \n", " a b \r\n", " a b \nmore\n"] {
            assert_eq!(first_line(text), " a b ");
        }
        assert_eq!(first_line(""), "");
    }
}
