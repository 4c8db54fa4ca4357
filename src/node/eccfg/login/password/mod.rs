//! Reads passwords, and keeps them out of the process list.

mod caller;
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

pub(crate) use self::caller::{CallingUser, is_account_given, is_password_given};
pub use self::process_list::hide_from_process_list;

/// Only the first line of a password file counts.
pub(crate) fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

const MODE: u32 = 0o600;
const MAX_PASSWORD_FILE: u64 = 64 << 10;

/// The service account's credentials with the stored password, which a node uses for unattended pulls.
///
/// # Errors
/// [`Error::NoStoredPassword`] if no password is stored, [`Error::File`] if it cannot be read.
pub fn load_service_credentials(layout: &Layout) -> Result<Credentials, Error> {
    let path = password_file(layout);
    let failed = |source: io::Error| match source.kind() {
        ErrorKind::NotFound => Error::NoStoredPassword(path.clone()),
        _ => Error::File { path: path.clone(), source },
    };
    // The directory's owner could replace the file with a symbolic link, and so trick root into sending the first line
    // of any file to the server.
    let file = OpenOptions::new().read(true).custom_flags(O_NOFOLLOW).open(&path);
    let mut text = String::new();
    file.map_err(failed)?.take(MAX_PASSWORD_FILE).read_to_string(&mut text).map_err(failed)?;
    match first_line(&text) {
        "" => Err(Error::NoStoredPassword(path.clone())),
        password => {
            Ok(Credentials::new(SERVICE, password)
                .with_source(PasswordSource::Stored(path.clone())))
        }
    }
}

/// Stores the service account's password in a file that only its owner can read.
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
    fn password_is_the_first_line_including_spaces() {
        for text in [" a b ", " a b \n", " a b \r\n", " a b \nmore\n"] {
            assert_eq!(first_line(text), " a b ");
        }
        assert_eq!(first_line(""), "");
    }
}
