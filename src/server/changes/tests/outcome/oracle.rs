//! What nodes may be assigned. This knows only what the rules are meant to protect, and what approvers were shown.

use std::collections::BTreeMap;

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;

use crate::requests::{RELAY, Request, Rules, SETTINGS};
use crate::site::{Shown, SiteTree, TestSite};

pub struct ApprovalOracle {
    rules: Rules,
    /// The acceptable sets of protected files of each subcluster. The last one must be live. A subcluster that was
    /// deleted stays here, because its nodes are still waiting for it.
    approved: BTreeMap<&'static str, Vec<SiteTree>>,
    /// The revisions at the last check.
    revisions: BTreeMap<&'static str, Vec<Id>>,
}

impl ApprovalOracle {
    pub fn new(rules: Rules) -> Self {
        Self { rules, approved: BTreeMap::new(), revisions: BTreeMap::new() }
    }

    fn requires_approval(&self) -> bool {
        matches!(self.rules, Rules::ApproveAll | Rules::ApproveRelay)
    }

    fn is_exempt(&self, subcluster: &str) -> bool {
        subcluster == "test" && self.requires_approval()
    }

    fn protected(&self, subcluster: &str, mut files: SiteTree) -> SiteTree {
        if matches!(self.rules, Rules::ApproveRelay | Rules::Writers) {
            files.retain(|path, _| path == if subcluster == GLOBAL { SETTINGS } else { RELAY });
        }
        files
    }

    fn files(&self, site: &TestSite, subcluster: &str, commit: Id) -> SiteTree {
        self.protected(subcluster, site.files(subcluster, commit))
    }

    /// Accepts what happens before the rules take effect.
    pub fn accept_everything(&mut self, site: &TestSite) {
        for name in site.names() {
            self.accept(site, name);
        }
    }

    fn accept(&mut self, site: &TestSite, name: &'static str) {
        let revisions = site.revisions(name);
        let files: Vec<_> = revisions.iter().map(|id| self.files(site, name, *id)).collect();
        let files = if files.is_empty() { vec![SiteTree::new()] } else { files };
        self.approved.entry(name).or_default().extend(files);
        self.revisions.insert(name, revisions);
    }

    /// Takes note of a request that the site has accepted.
    pub fn note(&mut self, site: &TestSite, request: &Request, shown: Shown) {
        match *request {
            Request::Approve(name) if self.requires_approval() && !self.is_exempt(name) => {
                let mut files = self.approved[name].last().unwrap().clone();
                for (path, content) in shown {
                    match content {
                        Some(content) => files.insert(path, content),
                        None => files.remove(&path),
                    };
                }
                let files = self.protected(name, files);
                self.approved.get_mut(name).unwrap().push(files);
            }
            Request::Create(to) | Request::Copy { to, .. } | Request::Undelete(to)
                if !self.is_exempt(to) =>
            {
                assert!(!self.approved.contains_key(to), "the nodes of {to} get another history");
                let mut allowed = vec![self.protected(to, site.templates.clone())];
                if let Request::Copy { from, .. } = *request
                    && !self.is_exempt(from)
                {
                    allowed.extend_from_slice(&self.approved[from]);
                }
                for revision in site.revisions(to) {
                    let files = self.files(site, to, revision);
                    assert!(allowed.contains(&files), "{to} starts with unapproved files");
                }
                self.accept(site, to);
            }
            _ => {}
        }
    }

    pub fn check(&mut self, site: &TestSite) {
        let check = |name: &str, commit: Id, what: &str| {
            assert!(
                self.is_exempt(name)
                    || self.approved[name].contains(&self.files(site, name, commit)),
                "{what} of {name} has unapproved files"
            );
        };
        for (name, release) in site.assignments() {
            check(name, release.own.commit, "an assigned release");
            check(GLOBAL, release.global.commit, "an assigned release");
        }
        let mut current = BTreeMap::new();
        for name in site.names().into_iter().filter(|name| !self.is_exempt(name)) {
            let before = &self.revisions[name];
            let revisions = site.revisions(name);
            assert!(revisions.starts_with(before), "the revisions of {name} were renumbered");
            revisions[before.len()..].iter().for_each(|id| check(name, *id, "a revision"));
            let live = revisions.last().map(|id| self.files(site, name, *id)).unwrap_or_default();
            assert_eq!(Some(&live), self.approved[name].last(), "the files of {name} were reset");
            current.insert(name, revisions);
        }
        self.revisions = current;
    }
}
