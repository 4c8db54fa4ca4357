//! Effective values and the files that nodes read, at any revision.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ecconfigd_api::{Inspection, NodeReport, ReleaseId, ValueOrigin};
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Error, Subcluster, browse};
use ecconfigd_validation::{
    FileReaders, InspectionError, Site, SiteQuery, file_readers, inspect, origins_to_blame,
};

use super::site_files::{RevisionTree, SiteFiles, with_global};
use crate::ConfigStore;

/// After this time, the authors of further values are not looked up.
const BLAME_TIME: Duration = Duration::from_secs(1);

/// A query about one subcluster.
#[derive(Debug)]
pub struct InspectionRequest {
    /// What to find out.
    pub query: SiteQuery,
    /// The node, or `None` for all of them.
    pub node: Option<String>,
    /// The subcluster's revision, or `None` for the latest.
    pub revision: Option<u64>,
    /// The revision of `global`, or `None` for the latest.
    pub global_revision: Option<u64>,
}

impl InspectionRequest {
    /// Unless it names a revision, makes a query about one node use the release that this node has reported. Returns a
    /// warning if the answer will be about other files.
    pub fn follow_node<'r>(
        &mut self,
        store: &ConfigStore,
        name: &str,
        mut reports: impl Iterator<Item = &'r NodeReport>,
    ) -> Option<String> {
        let node =
            self.node.as_ref().filter(|_| self.revision.or(self.global_revision).is_none())?;
        let report = reports
            .find(|report| report.subcluster == name && report.node.eq_ignore_ascii_case(node));
        let release = report.and_then(|report| {
            let number = |name, commit| store.get(name).ok()?.revision_of(commit);
            let loaded = report.agent.loaded.unwrap_or(report.agent.checked_out);
            Some((number(name, loaded.own)?, number(GLOBAL, loaded.global)?))
        });
        (self.revision, self.global_revision) = release.unzip();
        release.is_none().then(|| {
            format!("this is about the newest revision, because it is not known what {node} runs")
        })
    }

    /// Runs the query for these reported nodes. The inner error means that the query is at fault. Blocks.
    ///
    /// # Errors
    /// If the subcluster or a revision does not exist, or a repository cannot be read.
    pub fn run(
        &self,
        store: &ConfigStore,
        name: &str,
        nodes: &[NodeProfile],
    ) -> Result<Result<Inspection, InspectionError>, Error> {
        let own = store.get(name)?;
        let global = store.get(GLOBAL)?;
        // Taken together, so that they have both halves of a joint push or neither.
        let mut latest = [0; 2];
        for (latest, snapshot) in latest.iter_mut().zip(store.snapshots_of([name, GLOBAL])) {
            *latest = snapshot
                .transpose()?
                .and_then(|snapshot| snapshot.head)
                .map_or(0, |head| head.revision);
        }
        let [latest_own, latest_global] = latest;
        let revision = self.revision.unwrap_or(latest_own);
        let global_revision = match name {
            GLOBAL => revision,
            _ => self.global_revision.unwrap_or(latest_global),
        };

        let commit = browse::commit_of(&own, revision)?.into();
        let global_commit = browse::commit_of(&global, global_revision)?.into();
        let result = global.read(|repository| {
            let global = Some(RevisionTree::of(repository, global_commit)?);
            match name {
                GLOBAL => self.on_trees(store, nodes, None, global),
                _ => own.read(|repository| {
                    let own = RevisionTree::of(repository, commit)?;
                    self.on_trees(store, nodes, Some(own), global)
                }),
            }
        })?;
        let mut inspection = match result {
            Ok(inspection) => inspection,
            Err(InspectionError::Io(error)) => return Err(error.into()),
            Err(error) => return Ok(Err(error)),
        };
        inspection.revision = Some(revision);
        inspection.global_revision = Some(global_revision);

        let started = Instant::now();
        for origin in
            origins_to_blame(&mut inspection).take_while(|_| started.elapsed() < BLAME_TIME)
        {
            let file = origin.file.clone();
            match file.strip_prefix("global/") {
                Some(path) => add_author(origin, &global, global_revision, path)?,
                None => add_author(origin, &own, revision, &file)?,
            }
        }
        Ok(Ok(inspection))
    }

    fn on_trees(
        &self,
        store: &ConfigStore,
        nodes: &[NodeProfile],
        own: Option<RevisionTree<'_>>,
        global: Option<RevisionTree<'_>>,
    ) -> Result<Result<Inspection, InspectionError>, Error> {
        let _guard = store.checks.summary_lock.lock();
        let files = SiteFiles::list(own, global, &store.checks.analyses)?;
        Ok(inspect(&files, nodes, self.node.as_deref(), &self.query))
    }
}

/// The arguments of the stanzas that options can be scoped to.
pub struct ScopeNames {
    /// Those of `Binding` stanzas.
    pub bindings: BTreeSet<String>,
    /// Those of `Domain` stanzas.
    pub domains: BTreeSet<String>,
}

/// The names of the bindings and of the domains that have a stanza in a subcluster's latest revision. Blocks.
pub fn scope_names(store: &ConfigStore, name: &str) -> Result<ScopeNames, Error> {
    let subcluster = store.get(name)?;
    let head = subcluster.snapshot().head.map_or(Id::ZERO, |head| head.commit);
    let _guard = store.checks.summary_lock.lock();
    subcluster.read(|repository| {
        with_global(store, |global| {
            let own = RevisionTree::of(repository, head)?;
            let files = SiteFiles::list(Some(own), global, &store.checks.analyses)?;
            let site = Site::read_configuration(&files)?;
            let names_of = |kind| {
                let stanzas = site.configuration().stanzas().filter(|stanza| stanza.is(kind));
                stanzas.filter_map(|stanza| Some(stanza.argument()?.to_owned())).collect()
            };
            Ok(ScopeNames { bindings: names_of("binding"), domains: names_of("domain") })
        })
    })
}

/// The [`file_readers`] for the paths that have `changed` between two releases. Blocks.
pub fn readers_in_release(
    store: &ConfigStore,
    name: &str,
    from: ReleaseId,
    to: ReleaseId,
    changed: &BTreeSet<String>,
    nodes: &[NodeProfile],
) -> Result<Vec<FileReaders>, Error> {
    store.get(name)?.read(|own| {
        store.get(GLOBAL)?.read(|global| {
            let list = |release: ReleaseId| {
                let own = RevisionTree::of(own, release.own)?;
                let global = RevisionTree::of(global, release.global)?;
                SiteFiles::list(Some(own), Some(global), &store.checks.analyses)
            };
            Ok(file_readers(&list(from)?, &list(to)?, changed, nodes)?)
        })
    })
}

fn add_author(
    origin: &mut ValueOrigin,
    subcluster: &Subcluster,
    newest: u64,
    path: &str,
) -> Result<(), Error> {
    let lines = browse::blame(subcluster, newest, path)?;
    let lines = lines.get(origin.line as usize - 1..origin.last_line as usize).unwrap_or_default();
    // A line that the search did not reach is older than all that it did.
    origin.revision = lines.iter().flatten().max().copied();
    if let Some(revision) = origin.revision {
        origin.author = Some(browse::revision_info(subcluster, revision)?.author);
    }
    Ok(())
}
