//! Turns private keys into secrets before they are committed, because a leak cannot be undone.

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::secret_path;
use ecconfigd_client::Remote;
use ecconfigd_momentum::masking::contains_private_key;
use ecconfigd_validation::has_new_private_key;
use ecconfigd_worktree::{Checkout, LocalChange, TreeFiles, WorkingCopy, WorkingCopyLock};

use crate::Error;
use crate::commands::secret::{current_recipient, encrypt, nodes_without_key};
use crate::login::LoginAs;
use crate::session::Session;
use crate::validate::Comparison;

/// Maximum number of nodes that an error names.
const MAX_LISTED: usize = 5;

/// Whether the server would reject `content` at `path` among the committed `files`.
pub(super) fn must_be_secret(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    files: &TreeFiles,
    (path, content): (&[u8], &[u8]),
) -> Result<bool, Error> {
    let old = files.get(path).map(|file| checkout.repository.find_blob(file.id)).transpose()?;
    Ok(has_new_private_key(old.as_ref().map_or(&[], |old| old.content()), content)
        && Comparison::of_changes(working_copy, &[])?.rejects_private_keys(&checkout.subcluster))
}

/// Encrypts the key at the tree path `path`, and says so.
///
/// # Errors
/// [`Error::Refused`] if a node could not decrypt it.
pub(super) fn encrypt_key(
    session: &Session,
    remote: &mut Remote,
    checkout: &Checkout,
    (path, content): (&[u8], &[u8]),
) -> Result<String, Error> {
    let name = printable(path);
    let nodes = nodes_without_key(remote, &checkout.subcluster)?;
    if !nodes.is_empty() {
        return Err(Error::refused(
            Message::new(format!("cannot store the private key {name} as a secret"))
                .detail(format!(
                    "nodes without a key could not decrypt it: {}",
                    printable_truncated_list(&nodes, MAX_LISTED)
                ))
                .note("nothing was committed"),
            ["run `eccfg register` on each of them"],
        ));
    }
    let recipient = current_recipient(remote, &checkout.subcluster, &mut ChangeFlag::default())?;
    session.output.note(format_args!("storing {name} as a secret, because it has a private key"));
    encrypt(&recipient, path, content)
}

/// Encrypts the keys of a working copy in place.
pub(super) struct KeyEncrypter<'a> {
    pub session: &'a Session,
    pub working_copy: &'a WorkingCopy,
    pub lock: &'a WorkingCopyLock,
    /// If set, the files stay as they are.
    pub is_dry_run: bool,
}

impl KeyEncrypter<'_> {
    /// Encrypts each key that has replaced the plaintext of a secret. Returns their tree paths.
    pub fn renew(&self) -> Result<Vec<Vec<u8>>, Error> {
        let keys = self.working_copy.secrets().renewed_keys()?;
        keys.iter().try_for_each(|(path, content)| self.store(path, content))?;
        Ok(keys.into_keys().collect())
    }

    /// Encrypts the new keys among `changes`. Returns the changes that commit the same files afterward.
    pub fn encrypt(&self, mut changes: Vec<LocalChange>) -> Result<Vec<LocalChange>, Error> {
        let working_copy = self.working_copy;
        let mut stored = Vec::new();
        for change in &changes {
            let content = working_copy.content(change)?;
            let Some(content) = content.filter(|content| contains_private_key(content)) else {
                continue;
            };
            let checkout = &working_copy.checkouts[change.checkout];
            let files = checkout.files(Some(working_copy.head(checkout)?))?;
            if must_be_secret(working_copy, checkout, &files, (&change.path, &content))? {
                let path = working_copy.path_of(change);
                self.store(&path, &content)?;
                stored.extend([secret_path::encrypted(&path), path]);
            }
        }
        let is_stored = |change: &LocalChange| stored.contains(&working_copy.path_of(change));
        changes.retain(|change| !is_stored(change));
        if !stored.is_empty() && !self.is_dry_run {
            changes.extend(working_copy.changes()?.into_iter().filter(is_stored));
        }
        Ok(changes)
    }

    fn store(&self, path: &[u8], content: &[u8]) -> Result<(), Error> {
        let Self { session, working_copy, lock, .. } = *self;
        if self.is_dry_run {
            let name = printable(path);
            session
                .output
                .note(format_args!("{name} would be stored as a secret, and is not shown"));
            return Ok(());
        }
        let (checkout, _) = working_copy.locate(path);
        let mut remote = session.connect(working_copy, checkout, LoginAs::Caller)?;
        let ciphertext = encrypt_key(session, &mut remote, checkout, (path, content))?;
        Ok(working_copy.editor(lock).write_encrypted(path, ciphertext.as_bytes(), Some(content))?)
    }
}
