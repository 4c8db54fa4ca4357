//! Keeps the last validated revision of each subcluster, which is usually the base of its next change.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::config::{Code, Diagnostic, Severity};
use ecconfigd_repository::Error;
use ecconfigd_settings::ValidationSettings;
use ecconfigd_validation::{Files, Report, Site, validate_change};
use git2::Oid;
use parking_lot::Mutex;

use super::known_nodes::MAX_KNOWN_NODES;
use super::secret_key_files::SiteSecrets;
use super::site_files::{RevisionTree, SiteFiles};
use super::{CheckCaches, ClusterFacts};

/// Size limit of the cache of validated revisions, in bytes. A site that does not fit is parsed again for each change.
pub const MAX_SITE_BYTES: usize = 32 << 20;

/// The revisions of a subcluster and of `global` that make up a site.
#[derive(Clone, Copy)]
pub(super) struct SiteTrees<'a> {
    /// `None` if `global` is validated by itself.
    pub(super) own: Option<RevisionTree<'a>>,
    pub(super) global: Option<RevisionTree<'a>>,
}

/// What a site is read from.
#[derive(PartialEq, Eq)]
struct SiteKey {
    own_tree: Option<Oid>,
    global_tree: Option<Oid>,
    nodes: Vec<NodeProfile>,
    /// A site that was read while a key was missing does not know all of its secrets.
    recipients: Vec<String>,
}

/// The sites, least recently validated first.
#[derive(Default)]
pub(super) struct SiteCache(Mutex<VecDeque<CachedSite>>);

struct CachedSite {
    subcluster: String,
    key: SiteKey,
    site: Arc<Site>,
    bytes: usize,
}

impl SiteCache {
    fn get(&self, key: &SiteKey) -> Option<Arc<Site>> {
        self.0
            .lock()
            .iter()
            .find(|cached| cached.key == *key)
            .map(|cached| Arc::clone(&cached.site))
    }

    /// Replaces the subcluster's site, and evicts others until the total fits into `max_bytes`.
    fn insert(&self, subcluster: &str, key: SiteKey, site: Arc<Site>, max_bytes: usize) {
        let bytes = size_of::<CachedSite>() + site.size();
        // Freeing a large site takes milliseconds, so it happens after the lock is released.
        let mut evicted = Vec::new();
        let mut sites = self.0.lock();
        let own = sites.iter().position(|cached| cached.subcluster == subcluster);
        evicted.extend(own.and_then(|index| sites.remove(index)));
        if bytes <= max_bytes {
            sites.push_back(CachedSite { subcluster: subcluster.to_owned(), key, site, bytes });
        }
        let mut total: usize = sites.iter().map(|cached| cached.bytes).sum();
        while total > max_bytes
            && let Some(oldest) = sites.pop_front()
        {
            total -= oldest.bytes;
            evicted.push(oldest);
        }
    }
}

/// A validated change to a site.
pub(super) struct SiteChange<'a> {
    /// The files after the change.
    pub(super) files: SiteFiles<'a>,
    pub(super) report: Report,
}

impl CheckCaches {
    /// Validates a change with the same checks as `eccfg check`.
    ///
    /// `edited` lists the changed paths if the change neither adds nor removes one. A site depends only on the paths
    /// and on the files that it analyzes. If none of those is edited, both sites are equal and the result is `None`.
    ///
    /// The files are checked for each registered node of the subcluster, and for the nodes that the directories suggest.
    pub(super) fn compare<'a>(
        &'a self,
        subcluster: &str,
        cluster: Option<&dyn ClusterFacts>,
        trees: [SiteTrees<'a>; 2],
        edited: Option<&[String]>,
        policy: &ValidationSettings,
    ) -> Result<Option<SiteChange<'a>>, Error> {
        let secrets = SiteSecrets::new(subcluster, cluster, &self.secret_key_files);
        let compare_for = |nodes: &[NodeProfile]| {
            self.compare_for(subcluster, &secrets, nodes, trees, edited, policy)
        };
        let Some(cluster) = cluster else { return compare_for(&[]) };
        let names = cluster.registered_nodes(subcluster).into_iter().take(MAX_KNOWN_NODES);
        let nodes: Vec<_> = names.map(|name| NodeProfile::new(&name, None, None)).collect();
        let change = compare_for(&nodes)?;
        let mut found = change.iter().flat_map(|change| &change.report.diagnostics);
        let is_certain =
            |found: &Diagnostic| found.severity == Severity::Note && found.code != Code::UnreadFile;
        if nodes.is_empty() || found.all(|found| is_certain(&found.diagnostic)) {
            return Ok(change);
        }

        // A node with its own search path may find what seems to be missing, and a service may use what seems to be
        // unread. Only the reports show that, and collecting them takes too long to do for every change.
        let mut reported = cluster.reported_profiles(subcluster);
        let as_reported =
            |node: &NodeProfile| reported.remove(&node.name).unwrap_or_else(|| Some(node.clone()));
        let corrected: Vec<_> = nodes.iter().filter_map(as_reported).collect();
        if corrected == nodes {
            return Ok(change);
        }
        drop(change);
        compare_for(&corrected)
    }

    fn compare_for<'a>(
        &'a self,
        subcluster: &str,
        secrets: &SiteSecrets<'_>,
        nodes: &[NodeProfile],
        [old, new]: [SiteTrees<'a>; 2],
        edited: Option<&[String]>,
        policy: &ValidationSettings,
    ) -> Result<Option<SiteChange<'a>>, Error> {
        let _guard = self.validation_lock.lock();
        let list = |trees: SiteTrees<'a>| SiteFiles::list(trees.own, trees.global, &self.analyses);
        let key = |trees: SiteTrees<'_>| SiteKey {
            own_tree: trees.own.and_then(|own| own.tree),
            global_tree: trees.global.and_then(|global| global.tree),
            nodes: nodes.to_vec(),
            recipients: secrets.recipients(),
        };

        let before = match self.sites.get(&key(old)) {
            Some(site) => site,
            None => Arc::new(Site::read_with_nodes(&list(old)?.with_secrets(secrets), nodes)?),
        };
        if edited.is_some_and(|paths| !paths.iter().any(|path| before.is_analyzed(path))) {
            self.sites.insert(subcluster, key(new), before, MAX_SITE_BYTES);
            return Ok(None);
        }

        let files = list(new)?;
        let after = match self.sites.get(&key(new)) {
            Some(site) => site,
            None => Arc::new(next_site(&before, &files.with_secrets(secrets), edited, nodes)?),
        };
        let report = validate_change(&before, &after, policy);
        self.sites.insert(subcluster, key(new), after, MAX_SITE_BYTES);
        Ok(Some(SiteChange { files, report }))
    }
}

fn next_site(
    before: &Site,
    files: &dyn Files,
    edited: Option<&[String]>,
    nodes: &[NodeProfile],
) -> io::Result<Site> {
    if let Some(paths) = edited
        && let Some(site) = before.with_edits(files, paths)?
    {
        return Ok(site);
    }
    Site::read_with_nodes(files, nodes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use git2::Repository;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const MAIN: (&str, &str) = ("ecelerity.conf", "include \"relay\"\ninclude \"limits.conf\"\n");

    /// Writes a tree with these files in `default`.
    fn trees<'a>(repository: &'a Repository, files: &[(&str, &str)]) -> SiteTrees<'a> {
        let mut default = repository.treebuilder(None).unwrap();
        for (name, text) in files {
            default.insert(name, repository.blob(text.as_bytes()).unwrap(), 0o100644).unwrap();
        }
        let mut root = repository.treebuilder(None).unwrap();
        root.insert("default", default.write().unwrap(), 0o040000).unwrap();
        let own = RevisionTree { repository, tree: Some(root.write().unwrap()) };
        SiteTrees { own: Some(own), global: None }
    }

    #[test]
    fn only_edits_of_files_that_are_not_analyzed_skip_the_checks() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let listener = "ESMTP_Listener { Listen \":25\" { Open_Relay = false } }";
        let files = [MAIN, ("relay", listener), ("limits.conf", "#"), ("notes.txt", "a")];
        let caches = CheckCaches::default();
        let policy = ValidationSettings::default();
        let codes = |name: &str, text: &str| {
            let changed = [&files[..], &[(name, text)]].concat();
            let sites = [trees(&repository, &files), trees(&repository, &changed)];
            let edited = [format!("default/{name}")];
            let change = caches.compare("west", None, sites, Some(&edited), &policy).unwrap()?;
            Some(Vec::from_iter(
                change.report.diagnostics.iter().map(|found| found.diagnostic.code),
            ))
        };
        assert_eq!(codes("notes.txt", "b"), None::<Vec<Code>>);
        assert_eq!(codes("limits.conf", "# Why"), Some(vec![]));
        assert!(!codes("relay", &listener.replace("false", "true")).unwrap().is_empty());
    }

    const NAMES: &[&str] =
        &["ecelerity.conf", "relay", "limits.conf", "notes.txt", "unread.conf", "policy.lua"];
    const REFERENCES: &str =
        "TLS_Key = \"notes.txt\" scriptlet \"s\" { script \"p\" { source = \"policy\" } }";
    const STATEMENTS: &[&str] = &[
        MAIN.1,
        REFERENCES,
        "require(\"missing\")",
        "-----BEGIN PRIVATE KEY-----",
        "Domain \"a.test\" { include \"limits.conf\" }",
        "ESMTP_Listener { Listen \":25\" { Open_Relay = true } }",
        "Max_Outbound_Connections = 1",
        "Max_Outbound_Connections = 100",
        "SpoolBase = \"/var/spool/mail\"",
        "TLS_Certificate = \"notes.txt\"",
        "Domain \"unclosed\" {",
    ];

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn findings_equal_those_of_a_check_from_scratch(
            pushes in vec((select(NAMES), vec(select(STATEMENTS), 0..3), any::<bool>()), 1..20),
        ) {
            let dir = tempfile::tempdir().unwrap();
            let repository = Repository::init_bare(dir.path()).unwrap();
            let policy = ValidationSettings::default();
            let warm = CheckCaches::default();
            let mut live = BTreeMap::from_iter(NAMES.iter().map(|&name| (name, "\n".to_owned())));
            live.insert(MAIN.0, [MAIN.1, REFERENCES].concat());
            for (name, statements, is_accepted) in pushes {
                let mut pushed = live.clone();
                pushed.insert(name, statements.join("\n"));
                pushed.retain(|_, text| !text.is_empty());
                let sites = [&live, &pushed].map(|files| {
                    let files = files.iter().map(|(name, text)| (*name, text.as_str()));
                    trees(&repository, &Vec::from_iter(files))
                });
                let report = |caches: &CheckCaches, edited: Option<&[String]>| {
                    let change = caches.compare("west", None, sites, edited, &policy).unwrap();
                    change.map(|change| change.report).unwrap_or_default()
                };
                let paths = [format!("default/{name}")];
                let edited = live.keys().eq(pushed.keys()).then_some(&paths[..]);
                prop_assert_eq!(report(&warm, edited), report(&CheckCaches::default(), None));
                if is_accepted {
                    live = pushed;
                }
            }
        }
    }

    #[test]
    fn keeps_one_site_for_each_subcluster_within_the_limit() {
        let cache = SiteCache::default();
        let site = Arc::new(Site::default());
        let limit = 2 * (size_of::<CachedSite>() + site.size());
        let key = |number: u8| SiteKey {
            own_tree: Some(Oid::from_bytes(&[number; 20]).unwrap()),
            global_tree: None,
            nodes: Vec::new(),
            recipients: Vec::new(),
        };
        let cached = || Vec::from_iter((1..=4).filter(|&number| cache.get(&key(number)).is_some()));
        for (number, name) in [(1, "west"), (2, "east"), (3, "east")] {
            cache.insert(name, key(number), Arc::clone(&site), limit);
        }
        assert_eq!(cached(), [1, 3]);
        cache.insert("north", key(4), site, limit);
        assert_eq!(cached(), [3, 4]);
    }
}
