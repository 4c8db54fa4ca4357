//! `eccfg secret add`, `edit`, `show`, `list` and `remove`.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_api::RegisteredKey;
use ecconfigd_api::output::{FilesResult, ListedSecret};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::{printable, printable_truncated_list, shell_quoted};
use ecconfigd_base::secret_path;
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_secrets::Recipient;
use ecconfigd_worktree::{
    Checkout, FileStatus, LocalSecret, PlaintextState, SecretCache, WorkingCopy, WorkingCopyLock,
};
use git2::{ObjectType, Oid};
use serde::Serialize;

use super::keys::current_recipient;
use crate::Error;
use crate::cli::paths::{resolve, resolve_unambiguous};
use crate::cli::secret_editor::SecretEditor;
use crate::commands::nodes::lines;
use crate::history::History;
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::changes::{print_file, print_reverted};
use crate::output::printer::CommandReport;
use crate::session::Session;

const COMMIT_HINT: &str = "To deploy the change, run `eccfg commit`.";
const UNCHANGED: &str = "The secret was not changed.";

/// Users may name a secret with or without `.age`.
fn without_suffix(path: Vec<u8>) -> Vec<u8> {
    secret_path::decrypted(&path).map(<[u8]>::to_vec).unwrap_or(path)
}

fn find(working_copy: &WorkingCopy, path: &[u8]) -> Result<Option<LocalSecret>, Error> {
    Ok(working_copy.secrets().list()?.into_iter().find(|secret| secret.path == path))
}

fn not_a_secret(path: &[u8]) -> Error {
    Error::refused(
        format!("{} is not a secret", printable(path)),
        ["to list the secrets, run `eccfg secret list`"],
    )
}

/// Checks that no plaintext was edited directly. Such an edit is not a local change, so a commit would deploy the other
/// changes without it, and then undo it.
///
/// # Errors
/// [`Error::Refused`] for the first edited plaintext, or [`Error::Worktree`] if the secrets cannot be read.
pub fn ensure_no_edited_plaintext(
    working_copy: &WorkingCopy,
    except: &[Vec<u8>],
) -> Result<(), Error> {
    let mut edited = working_copy.secrets().edited()?.into_iter();
    let Some(secret) = edited.find(|secret| !except.contains(&secret.path)) else { return Ok(()) };
    let argument = shell_quoted(&secret.path);
    let discard = if secret.plaintext == PlaintextState::Replaced {
        let file = working_copy.paths.tree.join(OsStr::from_bytes(&secret.path));
        format!("to discard them, run `rm {}`", shell_quoted(file.as_os_str().as_bytes()))
    } else {
        format!("to discard them, run `eccfg revert {argument}`")
    };
    Err(Error::refused(
        format!("the secret {} has changes that are not encrypted", printable(&secret.path)),
        [
            &*format!("to keep them, run `eccfg secret add {argument}` before the next pull"),
            &*discard,
        ],
    ))
}

pub fn encrypt(recipient: &Recipient, path: &[u8], plaintext: &[u8]) -> Result<String, Error> {
    let failed = |error| Error::refused(format!("{} {error}", printable(path)), []);
    recipient.encrypt(plaintext).map_err(failed)
}

/// Encrypts a file and schedules it for the next commit. `source` is the content from `--from`.
pub(super) fn add(
    session: &Session,
    file: &Path,
    source: Option<Vec<u8>>,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let path = match source {
        Some(_) => resolve(&working_copy, file)?,
        None => resolve_unambiguous(&working_copy, file)?,
    };
    let path = without_suffix(path);
    let is_in_place = source.is_none();
    let plaintext = match source {
        Some(content) => content,
        None => read_plaintext(&working_copy, &path)?,
    };
    let existing = find(&working_copy, &path)?;
    let is_unedited = is_in_place
        && existing.as_ref().is_some_and(|secret| secret.plaintext == PlaintextState::Current);
    let (checkout, name) = working_copy.locate(&path);
    if name.is_empty() || working_copy.paths.tree.join(OsStr::from_bytes(&path)).is_dir() {
        return Err(Error::usage(format!("{} is a directory", file.display()), ["name a file"]));
    }
    let was_committed = checkout.files(Some(working_copy.head(checkout)?))?.contains_key(name);

    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let recipient = current_recipient(&mut remote, &checkout.subcluster, &mut result.changed)?;
    let reused = match &existing {
        Some(secret) => {
            existing_ciphertext(&mut remote, &working_copy, secret, &recipient, &plaintext)?
        }
        None => None,
    };
    let is_fresh = reused.is_none();
    let ciphertext = match reused {
        Some(ciphertext) => ciphertext,
        None => encrypt(&recipient, &path, &plaintext)?.into_bytes(),
    };
    let needs_commit =
        write(session, &lock, &working_copy, &path, &ciphertext, &plaintext, result)?;
    if is_fresh {
        let blob = Oid::hash_object(ObjectType::Blob, &ciphertext)?;
        SecretCache::of(&working_copy.paths).mark_recipient(blob, &recipient.to_string())?;
    }

    if is_unedited {
        warn_unedited(session, &working_copy, &path);
    }
    if was_committed {
        session.output.warn(
            Message::new(format!(
                "earlier revisions still contain {} in clear text",
                printable(&path)
            ))
            .hint("replace that key or password with a new one"),
        );
    }
    if needs_commit {
        warn_about_nodes_without_key(session, &mut remote, &checkout.subcluster);
        session.output.info(COMMIT_HINT);
    }
    Ok(())
}

fn warn_unedited(session: &Session, working_copy: &WorkingCopy, path: &[u8]) {
    session.output.warn(
        Message::new(format!("the contents of {} have not changed", printable(path)))
            .note(format!(
                "if you edited the file, an update has moved your version to {}",
                SecretCache::of(&working_copy.paths).displaced().display()
            ))
            .hint("to read the contents from another file, add `--from SOURCE`"),
    );
}

/// The uncommitted or committed version of a secret, if it has this plaintext. Encrypting it again would give another
/// file. The committed version is compared only if the server lets the user read it, so nobody else can test guesses.
fn existing_ciphertext(
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    secret: &LocalSecret,
    recipient: &Recipient,
    plaintext: &[u8],
) -> Result<Option<Vec<u8>>, Error> {
    let (checkout, name) = working_copy.locate(&secret.path);
    let content =
        |blob| checkout.repository.find_blob(blob).ok().map(|blob| blob.content().to_vec());
    // The key of an uncommitted version may have been destroyed since.
    if let Some(blob) = secret.current.filter(|blob| Some(*blob) != secret.committed)
        && SecretCache::of(&working_copy.paths).has_recipient(blob, &recipient.to_string())
        && working_copy.secrets().cached(blob)?.as_deref() == Some(plaintext)
    {
        return Ok(content(blob));
    }
    let Some(blob) = secret.committed else { return Ok(None) };
    // Avoid an audited read whose result is known.
    if working_copy.secrets().cached(blob)?.is_some_and(|committed| committed != plaintext) {
        return Ok(None);
    }
    let Some(commit) = revision_with(working_copy, secret, blob)? else { return Ok(None) };
    // Replacing a secret needs neither the right to read it nor its key, which the servers may have lost.
    let committed = fetch_from(remote, checkout, commit, name).ok().flatten();
    Ok(content(blob).filter(|_| committed.as_deref() == Some(plaintext)))
}

/// Reads a regular file. A symbolic link could make the service user publish any file that it can read.
fn read_plaintext(working_copy: &WorkingCopy, path: &[u8]) -> Result<Vec<u8>, Error> {
    let file = working_copy.paths.tree.join(OsStr::from_bytes(path));
    if file.symlink_metadata().is_ok_and(|metadata| metadata.is_file()) {
        fs::read(&file).map_err(Error::file(&file))
    } else {
        Err(Error::refused(
            format!("{} is not a regular file in the working copy", printable(path)),
            ["to read the contents from elsewhere, add `--from SOURCE`"],
        ))
    }
}

/// Schedules a secret, and prints its status. Returns whether it differs from the committed one.
fn write(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    path: &[u8],
    ciphertext: &[u8],
    plaintext: &[u8],
    result: &mut FilesResult,
) -> Result<bool, Error> {
    let state = || -> Result<_, Error> {
        Ok(find(working_copy, path)?.map(|secret| (secret.current, secret.status)))
    };
    let before = state()?;
    // No mail server reads a checkout, so it gets no plaintext that the user has not put there.
    let kept = (session.user.is_none() || working_copy.exists(path)).then_some(plaintext);
    working_copy.editor(lock).write_encrypted(path, ciphertext, kept)?;
    let after = state()?;
    let status = after.and_then(|(_, status)| status);
    let file = secret_path::encrypted(path);
    if after == before {
        session.output.info(UNCHANGED);
    } else if let Some(status) = status {
        print_file(session.output, status, &file, result);
    } else {
        print_reverted(session.output, &file, result);
    }
    Ok(status.is_some())
}

/// The names of the nodes of a subcluster that cannot get its secrets.
pub fn nodes_without_key(remote: &mut Remote, subcluster: &str) -> Result<Vec<Vec<u8>>, Error> {
    let keys: Vec<RegisteredKey> = remote.get("/node-keys")?;
    let keyed: HashSet<String> = keys.into_iter().map(|key| key.node).collect();
    let names = remote.nodes(Some(subcluster))?.rows.into_iter().map(|row| row.node);
    Ok(names.filter(|node| !keyed.contains(node)).map(String::into_bytes).collect())
}

/// Prints nothing if the server does not respond, because the secret has been added either way.
fn warn_about_nodes_without_key(session: &Session, remote: &mut Remote, subcluster: &str) {
    const LISTED: usize = 5;
    let names = nodes_without_key(remote, subcluster).unwrap_or_default();
    if !names.is_empty() {
        session.output.warn(
            Message::new(format!(
                "nodes without a key cannot install a revision that has secrets: {}",
                printable_truncated_list(&names, LISTED)
            ))
            .hint("before you commit, run `eccfg register` on each of them"),
        );
    }
}

pub(super) fn edit(
    session: &Session,
    file: &Path,
    editor: SecretEditor,
    result: &mut FilesResult,
) -> Result<(), Error> {
    // The working copy is not locked while the user is typing, so that updates continue.
    let working_copy = session.working_copy()?;
    let path = without_suffix(resolve(&working_copy, file)?);
    let secret = find(&working_copy, &path)?.filter(|secret| secret.current.is_some());
    let secret = secret.ok_or_else(|| not_a_secret(&path))?;
    let before = current_plaintext(session, &working_copy, &secret)?;
    // No server is needed after the editor, so that an outage cannot lose the edit.
    let checkout = working_copy.locate(&path).0;
    let recipient = current_recipient(
        &mut session.connect(&working_copy, checkout, LoginAs::Caller)?,
        &checkout.subcluster,
        &mut result.changed,
    )?;
    let after = editor.edit(&printable(&path).to_string(), &before)?;
    if after == before {
        session.output.info(UNCHANGED);
        return Ok(());
    }
    let (lock, working_copy) = session.lock_working_copy()?;
    let was_updated = find(&working_copy, &path)?.and_then(|now| now.current) != secret.current;
    if was_updated {
        let question =
            format_args!("{} was updated in the meantime. Overwrite it?", printable(&path));
        if session.output.confirm(question) != Some(true) {
            return Err(Error::refused(
                Message::new(format!("{} was updated while you were editing it", printable(&path)))
                    .note("nothing was changed"),
                ["edit it again"],
            ));
        }
    }

    let ciphertext = encrypt(&recipient, &path, &after)?;
    write(session, &lock, &working_copy, &path, ciphertext.as_bytes(), &after, result)?;
    session.output.info(COMMIT_HINT);
    Ok(())
}

/// The plaintext of the encrypted file on disk. A committed one always comes from the server, which authorizes and
/// records the request. The server does not decrypt an uncommitted one.
fn current_plaintext(
    session: &Session,
    working_copy: &WorkingCopy,
    secret: &LocalSecret,
) -> Result<Vec<u8>, Error> {
    let (checkout, name) = working_copy.locate(&secret.path);
    if let Some(blob) = secret.current
        && let Some(commit) = revision_with(working_copy, secret, blob)?
    {
        return fetch(session, working_copy, checkout, commit, name);
    }
    let cached = secret.current.map(|blob| working_copy.secrets().cached(blob)).transpose()?;
    cached.flatten().ok_or_else(|| {
        let file = printable(&secret_path::encrypted(&secret.path)).to_string();
        Error::refused(
            format!("cannot decrypt {file}: it has uncommitted changes"),
            ["commit or revert the file first"],
        )
    })
}

/// The checked-out or the newest revision, if it has this version of the secret.
fn revision_with(
    working_copy: &WorkingCopy,
    secret: &LocalSecret,
    blob: Oid,
) -> Result<Option<Oid>, Error> {
    let (checkout, name) = working_copy.locate(&secret.path);
    let history = History::of(working_copy, checkout)?;
    let encrypted = secret_path::encrypted(name);
    for revision in [history.checked_out()?, history.find("HEAD")?] {
        let commit = revision.commit.id();
        if checkout.files(Some(commit))?.get(&encrypted).is_some_and(|file| file.id == blob) {
            return Ok(Some(commit));
        }
    }
    Ok(None)
}

/// Has the server decrypt a committed secret. Returns `None` if the subcluster has no key.
fn fetch_from(
    remote: &mut Remote,
    checkout: &Checkout,
    commit: Oid,
    name: &[u8],
) -> Result<Option<Vec<u8>>, client::Error> {
    let paths = [String::from_utf8_lossy(name).into_owned()];
    let mut found = None;
    remote.fetch_secrets(&checkout.subcluster, commit.into(), &paths, |_, plaintext| {
        found = Some(plaintext);
        Ok::<_, client::Error>(())
    })?;
    Ok(found)
}

pub fn fetch(
    session: &Session,
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    commit: Oid,
    name: &[u8],
) -> Result<Vec<u8>, Error> {
    let mut remote = session.connect(working_copy, checkout, LoginAs::Caller)?;
    fetch_from(&mut remote, checkout, commit, name)?.ok_or_else(|| {
        let file = printable(&checkout.tree_path(&secret_path::encrypted(name))).to_string();
        Error::refused(format!("{file} is not encrypted to a key of this cluster"), [])
    })
}

pub(super) fn show(session: &Session, revision: Option<&str>, file: &Path) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let path = without_suffix(resolve(&working_copy, file)?);
    let (checkout, name) = working_copy.locate(&path);
    if revision.is_none()
        && find(&working_copy, &path)?.is_some_and(|secret| secret.status.is_some())
    {
        let path = printable(&path);
        session.output.warn(format_args!("{path} has uncommitted changes, which are not shown"));
    }
    let history =
        History::for_argument(session, &working_copy, checkout, revision.unwrap_or("BASE"))?;
    let revision = revision.map_or_else(|| history.checked_out(), |text| history.find(text))?;
    let commit = revision.commit.id();
    if !checkout.files(Some(commit))?.contains_key(&secret_path::encrypted(name)) {
        return Err(Error::refused(
            format!("revision {} has no secret {}", revision.number, printable(&path)),
            ["to list the secrets, run `eccfg secret list`"],
        ));
    }
    session.output.print_bytes(&fetch(session, &working_copy, checkout, commit, name)?)
}

fn status_of(secret: &LocalSecret) -> &'static str {
    match (secret.status, &secret.plaintext) {
        (Some(FileStatus::Conflict), _) => "conflict",
        (Some(FileStatus::Deleted | FileStatus::Missing), _) => "deleted",
        (Some(FileStatus::Modified), _) => "modified",
        (Some(_), _) => "added",
        (None, PlaintextState::Current) => "ok",
        (None, PlaintextState::Edited | PlaintextState::Replaced) => "edited",
        (None, PlaintextState::Missing) => "missing",
        (None, PlaintextState::Unavailable) => "encrypted",
    }
}

pub(super) fn list(session: &Session) -> Result<Vec<ListedSecret>, Error> {
    let secrets = session.working_copy()?.secrets().list()?;
    let listed = secrets.iter().map(|secret| ListedSecret {
        path: printable(&secret.path).to_string(),
        status: status_of(secret),
    });
    Ok(listed.collect())
}

impl CommandReport for Vec<ListedSecret> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        if self.is_empty() {
            output.info("There are no secrets. To add one, run `eccfg secret add FILE`.");
        } else {
            let rows = self.iter().map(|secret| [secret.status.to_owned(), secret.path.clone()]);
            let rows: Vec<_> =
                std::iter::once(["STATUS", "SECRET"].map(str::to_owned)).chain(rows).collect();
            lines(&rows).iter().for_each(|line| output.print(line));
        }
        Ok(())
    }
}

pub(super) fn remove(
    session: &Session,
    file: &Path,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let path = without_suffix(resolve_unambiguous(&working_copy, file)?);
    let secret = find(&working_copy, &path)?.ok_or_else(|| not_a_secret(&path))?;
    working_copy.editor(&lock).remove_secret(&path)?;
    print_file(session.output, FileStatus::Deleted, &secret_path::encrypted(&path), result);
    if secret.committed.is_some() {
        session.output.info(COMMIT_HINT);
    }
    Ok(())
}
