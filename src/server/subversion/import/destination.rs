//! A subcluster's state before an import, and the references that the import may move.

use std::collections::BTreeMap;

use ecconfigd_base::message::Message;
use ecconfigd_git::first_revision::is_from_templates;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, RefUpdate};
use git2::{Oid, Repository};

use super::branches::SvnBranches;
use super::import_tag::{IMPORT_TAG, ImportTag};
use super::{Error, ImportSettings};

#[derive(Default)]
pub struct Destination {
    refs: BTreeMap<String, Id>,
    /// The earlier import that this one continues.
    earlier: Option<ImportTag>,
    /// Whether the subcluster holds only the sample configuration, as `default` and `global` do after installation.
    is_unused: bool,
}

impl Destination {
    pub fn read(settings: &ImportSettings<'_>) -> Result<Self, Error> {
        if !settings.repository.exists() {
            return Ok(Self::default());
        }
        let repository = Repository::open_bare(settings.repository)?;
        let mut refs = BTreeMap::new();
        for reference in repository.references()? {
            let reference = reference?;
            let name = String::from_utf8_lossy(reference.name_bytes()).into_owned();
            if let Some(id) = reference.target() {
                refs.insert(name, Id::from(id));
            }
        }
        let head = refs.get(BOOT).map(|id| repository.find_commit((*id).into())).transpose()?;
        let is_unused = head.is_none_or(|head| is_from_templates(&head));

        let earlier = ImportTag::read(&repository)?;
        if settings.replaces {
            return Ok(Self { refs, earlier: None, is_unused });
        }
        if earlier.is_none() && !is_unused {
            return Err(history_conflict(
                "the subcluster has revisions that are not from Subversion",
            ));
        }
        Ok(Self { refs, earlier, is_unused })
    }

    /// The newest previously imported revision, or 0.
    pub fn last_imported(&self) -> u64 {
        self.earlier.as_ref().map_or(0, |tag| tag.revision)
    }

    /// The reference updates. A replaced history is kept in a tag, which is noted in `report`.
    pub fn updates(
        &self,
        branches: &SvnBranches,
        newest: u64,
        tag: Oid,
        report: &mut Vec<String>,
    ) -> Result<Vec<RefUpdate>, Error> {
        let last_imported = self.last_imported();
        // Conversion is deterministic, so this one commit ID vouches for all earlier revisions of `boot`.
        if branches.boot_at(last_imported) != self.earlier.as_ref().map(|tag| tag.commit) {
            return Err(history_conflict(&format!(
                "the {last_imported} previously imported revisions do not match this source\n\
                 the source is older or a different repository, or its authors or messages differ"
            )));
        }
        let mut values = BTreeMap::from([(IMPORT_TAG.to_owned(), Id::from(tag))]);
        for branch in branches.by_path.values() {
            let before = branch.at(last_imported).map_or(Id::ZERO, Id::from);
            let after = branch.at(newest).map_or(Id::ZERO, Id::from);
            let name = &branch.reference;
            let here = self.value(&branch.reference);
            if before == after || here == after {
                continue;
            }
            let is_sample = name == BOOT && self.is_unused;
            if here != before && !is_sample {
                if self.earlier.is_some() {
                    return Err(history_conflict(&format!(
                        "{name} has changed both here and in Subversion since revision {last_imported}"
                    )));
                }
                let kept = format!("before-import/{here}");
                report.push(format!("The previous {name} is saved in the tag {kept}."));
                values.insert(format!("refs/tags/{kept}"), here);
            }
            values.insert(name.clone(), after);
        }
        let updates =
            values.into_iter().map(|(name, new)| RefUpdate { old: self.value(&name), new, name });
        Ok(updates.filter(|update| update.old != update.new).collect())
    }

    fn value(&self, name: &str) -> Id {
        self.refs.get(name).copied().unwrap_or(Id::ZERO)
    }
}

fn history_conflict(reason: &str) -> Error {
    Error::Rejected(
        Message::new(reason)
            .hint("to replace the current history, which is then kept in a tag, add `--replace`"),
    )
}
