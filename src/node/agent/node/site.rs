//! Evaluates the committed files for one node. Only the files that it reads are parsed.

use std::cell::RefCell;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::sync::Arc;

use ecconfigd_api::SmtpListener;
use ecconfigd_evaluate::{MANAGER_MAIN_FILE, NO_MAIN_FILE, NodeProfile};
use ecconfigd_momentum::answers::Product;
use ecconfigd_validation::{
    FileAnalysis, Files, Format, RestartNeeded, Site, analyze, restarts_of, smtp_listeners,
};
use ecconfigd_worktree::{FileVersion, GLOBAL, WorkingCopy};
use git2::{Oid, Repository};

use super::settings::settings_in;
use crate::Error;

/// Parse results by blob, so that a file that two releases share is parsed once.
type Analyses = RefCell<HashMap<(Oid, Format), Arc<FileAnalysis>>>;

/// The files of one commit for each checkout, by their paths on a node.
pub struct CommittedFiles<'a> {
    working_copy: &'a WorkingCopy,
    commits: &'a [Oid],
    files: BTreeMap<String, (&'a Repository, FileVersion)>,
}

impl<'a> CommittedFiles<'a> {
    /// Lists the files, without reading them.
    pub fn at(working_copy: &'a WorkingCopy, commits: &'a [Oid]) -> Result<Self, Error> {
        let mut files = BTreeMap::new();
        for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
            let prefix = if checkout.subcluster == GLOBAL { "global/" } else { checkout.prefix };
            for (path, version) in checkout.files(Some(commit))? {
                let path = format!("{prefix}{}", String::from_utf8_lossy(&path));
                files.insert(path, (&checkout.repository, version));
            }
        }
        Ok(Self { working_copy, commits, files })
    }

    /// Whether the node may run Momentum, and any directory has the main file of its mail server or manager.
    pub fn has_main_file(&self, node: &NodeProfile) -> bool {
        let names =
            [node.main_file.as_str(), MANAGER_MAIN_FILE].map(|path| Path::new(path).file_name());
        let is_main_file = |path| names.contains(&Path::new(path).file_name());
        node.main_file != NO_MAIN_FILE && self.files.keys().any(is_main_file)
    }

    /// The node's ESMTP listeners.
    pub fn listeners(&self, node: &NodeProfile) -> Result<Vec<SmtpListener>, Error> {
        let site = self.site(node, &Analyses::default())?;
        Ok(smtp_listeners(site.configuration()))
    }

    /// The options that differ in `after` and need a restart of this program on the node.
    pub fn restarts(
        &self,
        after: &Self,
        node: &NodeProfile,
        product: Product,
    ) -> Result<Vec<RestartNeeded>, Error> {
        let settings = settings_in(self.working_copy, self.commits);
        let policy = settings.validation.of(&self.working_copy.own_checkout().subcluster);
        if policy.is_off() {
            return Ok(Vec::new());
        }
        let analyses = Analyses::default();
        let mut needed =
            restarts_of(product, &self.site(node, &analyses)?, &after.site(node, &analyses)?);
        needed.retain(|option| !policy.ignores(&option.file));
        Ok(needed)
    }

    fn site(&self, node: &NodeProfile, analyses: &Analyses) -> Result<Site, Error> {
        let files = FilesOfNode { committed: self, node, analyses };
        Site::read_configuration(&files).map_err(Error::file("the configuration".as_ref()))
    }
}

struct FilesOfNode<'a> {
    committed: &'a CommittedFiles<'a>,
    node: &'a NodeProfile,
    analyses: &'a Analyses,
}

impl Files for FilesOfNode<'_> {
    fn paths(&self) -> Vec<String> {
        self.committed.files.keys().cloned().collect()
    }

    fn is_searched(&self, _directory: &str) -> bool {
        false
    }

    fn nodes(&self) -> Vec<NodeProfile> {
        vec![self.node.clone()]
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        // As in validation, symbolic links are not followed.
        let file = self.committed.files.get(path).filter(|(_, version)| !version.is_link());
        let Some((repository, version)) = file else { return Ok(Arc::default()) };
        match self.analyses.borrow_mut().entry((version.id, format)) {
            Entry::Occupied(known) => Ok(known.get().clone()),
            Entry::Vacant(new) => {
                let blob = repository.find_blob(version.id).map_err(io::Error::other)?;
                Ok(new.insert(Arc::new(analyze(format, blob.content()))).clone())
            }
        }
    }
}
