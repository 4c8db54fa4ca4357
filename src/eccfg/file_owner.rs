//! Who owns the files that eccfg writes.

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files::Owner;
use nix::unistd::{User, geteuid};

/// The service's user, if this process is root's and there is such a user; else nobody is named,
/// and files belong to the user that runs this process.
pub fn file_owner() -> Option<Owner> {
    let account = geteuid().is_root().then(|| User::from_name(SERVICE)).and_then(Result::ok);
    account.flatten().map(|user| Owner::of_account(&user))
}
