//! Summarizes the secrets that a configuration uses as keys or certificates.

use std::cell::Cell;

use ecconfigd_base::bounded_cache::BoundedCache;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::KeyFileSummary;
use git2::{Oid, Repository};

use super::{ClusterFacts, OVERHEAD};
use crate::secrets::SubclusterKeys;

/// Size limit of the cache of summaries, in bytes.
const MAX_SUMMARY_BYTES: usize = 8 << 20;
/// Maximum size of the ciphertexts that are summarized for one site, in bytes. Further secrets are not checked.
const MAX_DECRYPTED_BYTES: usize = 64 << 20;
/// The least that a secret counts toward that limit, because each one costs a key exchange.
const MIN_SECRET_BYTES: usize = 4 << 10;

/// The owner is part of the key, so that a ciphertext reveals nothing when it is copied to another subcluster.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SecretId {
    subcluster: String,
    blob: Oid,
}

#[derive(Clone, Copy)]
struct Summary {
    content: KeyFileSummary,
    /// What the secret counts toward [`MAX_DECRYPTED_BYTES`].
    cost: usize,
}

pub(super) struct SummaryCache(BoundedCache<SecretId, Summary>);

impl Default for SummaryCache {
    fn default() -> Self {
        Self(BoundedCache::new(MAX_SUMMARY_BYTES))
    }
}

/// The keys for the secrets of a subcluster and `global`.
pub(super) struct SiteSecrets<'a> {
    subcluster: &'a str,
    own_keys: SubclusterKeys,
    global_keys: SubclusterKeys,
    cache: &'a SummaryCache,
}

impl<'a> SiteSecrets<'a> {
    /// Without `cluster`, no secret can be read.
    pub(super) fn new(
        subcluster: &'a str,
        cluster: Option<&dyn ClusterFacts>,
        cache: &'a SummaryCache,
    ) -> Self {
        let keys_of = |name| cluster.map(|facts| facts.secret_keys(name)).unwrap_or_default();
        Self { subcluster, own_keys: keys_of(subcluster), global_keys: keys_of(GLOBAL), cache }
    }

    /// The public halves of the keys that this server has, which determine the secrets that it can read.
    pub(super) fn recipients(&self) -> Vec<String> {
        let keys = self.own_keys.available.iter().chain(&self.global_keys.available);
        keys.map(|(recipient, _)| recipient.clone()).collect()
    }

    /// The summary of the secret at this path of the working copy, or `None` if it cannot be decrypted. `spent` is the
    /// cost of the site's secrets so far.
    pub(super) fn summary(
        &self,
        path: &str,
        repository: &Repository,
        blob: Oid,
        spent: &Cell<usize>,
    ) -> Result<Option<KeyFileSummary>, git2::Error> {
        let is_global = path.split_once('/').is_some_and(|(top, _)| top == GLOBAL);
        let owner = if is_global { GLOBAL } else { self.subcluster };
        let keys = if is_global { &self.global_keys } else { &self.own_keys };
        if keys.available.is_empty() || spent.get() > MAX_DECRYPTED_BYTES {
            return Ok(None);
        }
        let id = SecretId { subcluster: owner.to_owned(), blob };
        // A cached secret counts too, or the limit would fall elsewhere for the revisions before and after a change.
        if let Some(summary) = self.cache.0.get(&id) {
            spent.update(|spent| spent + summary.cost);
            return Ok(Some(summary.content));
        }
        let (size, _) = repository.odb()?.header(blob)?;
        let cost = size.max(MIN_SECRET_BYTES);
        spent.update(|spent| spent + cost);
        let content = keys.key_file(repository, blob)?;
        if let Some(content) = content {
            self.cache.0.insert(id, Summary { content, cost }, OVERHEAD);
        }
        Ok(content)
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_secrets::SecretKey;

    use super::*;

    fn secrets<'a>(name: &'a str, key: &SecretKey, cache: &'a SummaryCache) -> SiteSecrets<'a> {
        let mut secrets = SiteSecrets::new(name, None, cache);
        secrets.own_keys.available.push((key.recipient().to_string(), key.clone()));
        secrets
    }

    #[test]
    fn secret_is_summarized_only_for_its_owner_and_within_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let key = SecretKey::generate();
        let blob = repository.blob(key.recipient().encrypt(b"text").unwrap().as_bytes()).unwrap();
        let cache = SummaryCache::default();
        let is_read = |secrets: &SiteSecrets<'_>, path: &str, spent: usize| {
            secrets.summary(path, &repository, blob, &Cell::new(spent)).unwrap().is_some()
        };

        let west = secrets("west", &key, &cache);
        assert!(is_read(&west, "default/a.age", 0));
        assert!(!is_read(&west, "default/a.age", MAX_DECRYPTED_BYTES + 1));
        assert!(!is_read(&west, "global/a.age", 0));
        assert!(!is_read(&secrets("east", &SecretKey::generate(), &cache), "default/a.age", 0));

        // Only the cache can answer for a server with the wrong key.
        assert!(is_read(&secrets("west", &SecretKey::generate(), &cache), "default/a.age", 0));
    }
}
