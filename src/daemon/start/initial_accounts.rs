//! The accounts of a new installation and their initial passwords.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::{
    self as accounts, ADMIN, AccountsFile, Role, SERVICE, StoredAccount, StoredAccounts,
};
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_replication::is_new_installation;

use crate::daemon::failure::Failure;

/// The mode of the original's password file. The original may still need to read it.
const HTDIGEST_MODE: u32 = 0o640;
/// Maximum size of a credential file, in bytes.
const MAX_CREDENTIAL: u64 = 4096;

/// The accounts that a new installation has before its first start.
pub(crate) fn supplied_accounts(layout: &Layout) -> Result<StoredAccounts, Failure> {
    let file = AccountsFile::of(layout);
    let mut accounts = file.read()?;
    // Importing again would revive the accounts that have been deleted since.
    if !file.path().exists() {
        accounts::import_htdigest(&layout.htdigest(), &mut accounts)?;
    }
    Ok(accounts)
}

/// Writes the accounts for a new installation's log. The passwords of missing built-in accounts come from systemd
/// credentials, or are generated and saved in a file for the administrator.
pub(crate) fn create_accounts(layout: &Layout) -> Result<(), Failure> {
    if !is_new_installation(layout) {
        return Ok(());
    }
    let mut accounts = supplied_accounts(layout)?;
    for name in [ADMIN, SERVICE] {
        if accounts.contains_key(name) {
            continue;
        }
        let password = match credential(layout, name)? {
            Some(password) => password,
            None => generated_password(&layout.initial_passwords(), name)?,
        };
        let hash = accounts::hash_password(&password)?;
        accounts.insert(name.to_owned(), StoredAccount::supplied(Role::default_for(name), hash)?);
        tracing::info!(account = name, "created account {name}");
    }
    AccountsFile::of(layout).write(&accounts)?;
    check_original_files(layout, &accounts);
    Ok(())
}

/// Restricts access to the original's password file, whose digests are easy to crack, and warns about accounts that
/// have less access here than the original's files grant.
fn check_original_files(layout: &Layout, accounts: &StoredAccounts) {
    let path = layout.htdigest();
    if let Ok(metadata) = fs::metadata(&path)
        && metadata.permissions().mode() & !HTDIGEST_MODE & 0o777 != 0
        && let Err(error) = fs::set_permissions(&path, Permissions::from_mode(HTDIGEST_MODE))
    {
        let path = path.display();
        tracing::warn!(
            "{path} contains password digests, is readable by other users, and cannot be restricted \
             ({error}); run `chmod 0640 {path}`"
        );
    }
    accounts::differences(layout, accounts).iter().for_each(|line| tracing::warn!("{line}"));
}

/// The initial password that the administrator has supplied, if any. systemd passes it with `LoadCredential=`
/// (systemd.exec(5)), but looks in `/etc/credstore` only since version 251, so the file is also read directly.
fn credential(layout: &Layout, name: &str) -> Result<Option<String>, Failure> {
    let file = format!("{name}-password");
    let passed =
        std::env::var_os("CREDENTIALS_DIRECTORY").map(|dir| PathBuf::from(dir).join(&file));
    let is_passed_by_systemd = passed.is_some();
    let path = passed.filter(|path| path.exists());
    let path = path.unwrap_or_else(|| layout.credential_store().join(&file));
    let failed =
        |error| Failure::config(format!("cannot read the credential {}: {error}", path.display()));
    match fs::metadata(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        // systemd creates the directory with mode 700, so this does not mean that a credential exists.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            if !is_passed_by_systemd {
                tracing::warn!(
                    "cannot access {} ({error}), so the password for {name} is generated; to choose one, run \
                     `ecconfigd passwd {name}`",
                    path.display()
                );
            }
            return Ok(None);
        }
        Err(error) => return Err(failed(error)),
        Ok(metadata) if metadata.len() > MAX_CREDENTIAL => {
            return Err(failed(io::ErrorKind::FileTooLarge.into()));
        }
        Ok(_) => {}
    }
    let text = fs::read_to_string(&path).map_err(failed)?;
    let password = text.trim_end_matches(['\n', '\r']);
    accounts::check_password(password).map_err(|error| {
        Failure::config(
            Message::new(format!("invalid credential {}", path.display())).because(error),
        )
    })?;
    Ok(Some(password.to_owned()))
}

/// Returns the account's password from the file of initial passwords, generating it if necessary. It is saved before
/// the account is created, so a crash cannot lose it.
fn generated_password(path: &Path, name: &str) -> Result<String, Failure> {
    let failed = |error| Failure::cannot_write(path, &error);
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        other => other.map_err(failed)?,
    };
    let mut entries = text.lines().filter_map(|line| line.split_once(' '));
    if let Some((_, password)) = entries.find(|(account, _)| *account == name) {
        return Ok(password.to_owned());
    }
    let password = accounts::generate()?;
    files::replace_private(path, &format!("{text}{name} {password}\n")).map_err(failed)?;
    Ok(password)
}
