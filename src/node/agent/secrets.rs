//! Fetches the plaintexts of secrets over the node's key. Only the node's own working copy gets any.
//!
//! If a server is unreachable, the update fails like any other request and is retried. If the node is denied a secret,
//! the update is blocked, like one that conflicts with local edits. That stops a rollout in which the node counts.

use ecconfigd_api::ErrorCode;
use ecconfigd_base::message::{Message, ToMessage, log_warning};
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::secret_path;
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_secrets::Recipient;
use ecconfigd_worktree::{Checkout, SecretCache, UncachedSecret, WorkingCopy, WorkingCopyLock};
use git2::Oid;

use super::report::is_node_working_copy;
use crate::node::identity::NodeIdentity;
use crate::{Context, Error};

/// Maximum number of secrets that an error lists.
const MAX_LISTED: usize = 3;

/// Turns each new key in the place of a plaintext into an uncommitted change of its secret. Its certificate is such a
/// change too, and the mail server would otherwise load that with the old key.
pub(crate) fn keep_renewed_keys(
    remote: &mut Remote,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
) -> Result<(), Error> {
    for (path, content) in working_copy.secrets().renewed_keys()? {
        let keys = remote.secret_keys(&working_copy.locate(&path).0.subcluster)?;
        let recipient = keys.first().and_then(|key| key.recipient.parse::<Recipient>().ok());
        if let Some(Ok(ciphertext)) = recipient.map(|recipient| recipient.encrypt(&content)) {
            working_copy.editor(lock).write_encrypted(
                &path,
                ciphertext.as_bytes(),
                Some(&content),
            )?;
            log_warning(format!("{} has a new key, which is not committed yet", printable(&path)));
        }
    }
    Ok(())
}

/// The secrets of one commit that are not cached.
pub struct NeededSecrets<'a> {
    checkout: &'a Checkout,
    commit: Oid,
    secrets: Vec<UncachedSecret>,
}

/// The secrets that the node has to fetch before it can check out these commits, one per checkout.
pub fn needed_for<'a>(
    context: Context<'_>,
    working_copy: &'a WorkingCopy,
    commits: &[Oid],
) -> Result<Vec<NeededSecrets<'a>>, Error> {
    let mut needed = Vec::new();
    if is_node_working_copy(context, working_copy)? {
        for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
            let secrets = working_copy.secrets().uncached(checkout, commit)?;
            if !secrets.is_empty() {
                needed.push(NeededSecrets { checkout, commit, secrets });
            }
        }
    }
    Ok(needed)
}

/// Like [`needed_for`], for the checked-out commits.
pub fn needed_now<'a>(
    context: Context<'_>,
    working_copy: &'a WorkingCopy,
) -> Result<Vec<NeededSecrets<'a>>, Error> {
    let heads: Vec<Oid> = working_copy.heads()?.into_iter().flatten().collect();
    let mut needed = needed_for(context, working_copy, &heads)?;
    // After a commit on top of revisions that were not pulled, the head is a placeholder that no server knows.
    for NeededSecrets { checkout, commit, secrets } in &mut needed {
        let files = checkout.files(checkout.upstream())?;
        let is_upstream = |secret: &UncachedSecret| {
            let version = files.get(&secret_path::encrypted(&secret.path));
            version.is_some_and(|version| version.id == secret.blob)
        };
        if secrets.iter().all(is_upstream) {
            *commit = checkout.upstream().unwrap_or(*commit);
        }
    }
    Ok(needed)
}

/// Caches the plaintexts. They come from the server of `remote`, whoever is logged in there.
///
/// # Errors
/// [`Error::Refused`] if the node is denied a secret, or an error for which another server may succeed.
pub fn fetch(
    context: Context<'_>,
    remote: &mut Remote,
    _lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    needed: &[NeededSecrets<'_>],
) -> Result<(), Error> {
    let cache = SecretCache::of(&working_copy.paths);
    for needed in needed {
        let subcluster = &needed.checkout.subcluster;
        let denial = match fetch_with_key(context, remote, &cache, needed) {
            Ok(Fetched::Plaintexts) => continue,
            Ok(Fetched::NotSecrets) => None,
            Ok(Fetched::NoNodeKey) => Some(needed.denial(None)),
            Err(Error::Remote(error)) if is_denial(&error) => Some(needed.denial(Some(&error))),
            Err(error) => return Err(error),
        };
        // A denial matters only if the files really are secrets.
        if let Some(denial) = denial
            && subcluster_has_key(remote, subcluster)?
        {
            return Err(denial);
        }
        // The subcluster has no key. Without the marks, every pull would request these files again.
        for secret in &needed.secrets {
            cache.mark_ordinary(subcluster, secret.blob)?;
        }
    }
    Ok(())
}

enum Fetched {
    Plaintexts,
    /// The server treats the files as ordinary ones.
    NotSecrets,
    /// Nothing was requested, because the node is not registered.
    NoNodeKey,
}

/// Opens another connection to the server of `remote`, logs in with the node's key, and caches the plaintexts.
fn fetch_with_key(
    context: Context<'_>,
    remote: &Remote,
    cache: &SecretCache,
    needed: &NeededSecrets<'_>,
) -> Result<Fetched, Error> {
    let NeededSecrets { checkout, commit, secrets } = needed;
    let Some(identity) = NodeIdentity::load(context.layout)? else { return Ok(Fetched::NoNodeKey) };
    let mut remote = identity.connect(context, remote.address())?;

    let paths: Vec<String> =
        secrets.iter().map(|secret| String::from_utf8_lossy(&secret.path).into()).collect();
    let store = |number: usize, plaintext: Vec<u8>| {
        cache.insert(secrets[number].blob, &plaintext).map_err(Error::from)
    };
    let are_secrets =
        remote.fetch_secrets(&checkout.subcluster, (*commit).into(), &paths, store)?;
    Ok(if are_secrets { Fetched::Plaintexts } else { Fetched::NotSecrets })
}

fn is_denial(error: &client::Error) -> bool {
    use client::Error::{Authentication, Rejected, UnknownNode};
    matches!(error, Authentication(_) | UnknownNode(_) | Rejected(_))
        || error.code() == ErrorCode::InvalidSecret
}

/// Without a key, a subcluster's `*.age` files are ordinary files. Any account may look this up.
fn subcluster_has_key(remote: &mut Remote, subcluster: &str) -> Result<bool, Error> {
    match remote.secret_keys(subcluster) {
        Ok(keys) => Ok(!keys.is_empty()),
        Err(error) if is_denial(&error) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

impl NeededSecrets<'_> {
    /// The error for secrets that the node is denied. `cause` is the server's response, or `None` if the node has
    /// no key.
    fn denial(&self, cause: Option<&client::Error>) -> Error {
        const REGISTER: &str = "to give this node a key, run `eccfg register` as an administrator";
        let paths = self.secrets.iter().map(|secret| self.checkout.tree_path(&secret.path));
        let paths = printable_truncated_list(&Vec::from_iter(paths), MAX_LISTED);
        let noun = if self.secrets.len() == 1 { "secret" } else { "secrets" };
        // The first line and the details reach `eccfg nodes`, but the hints do not.
        let (reason, hint) = match cause {
            None => ("this node has no key (see `eccfg register`)".to_owned(), REGISTER),
            Some(error @ (client::Error::Authentication(_) | client::Error::UnknownNode(_))) => {
                (format!("{} (see `eccfg register`)", error.to_message().one_line()), REGISTER)
            }
            Some(error) => (
                error.to_message().one_line(),
                "to replace a secret that cannot be decrypted, run `eccfg secret add --from SOURCE PATH`",
            ),
        };
        Error::refused(
            Message::new(format!("cannot get the {noun} {paths}")).detail(reason),
            [hint],
        )
    }
}
