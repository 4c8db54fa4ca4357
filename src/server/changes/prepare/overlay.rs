//! Copies the files of one subcluster into another.

use std::collections::HashMap;

use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::MAX_DEPTH;
use ecconfigd_repository::{Subcluster, add_objects, new_objects};
use git2::build::TreeUpdateBuilder;
use git2::{ObjectType, Oid, Repository};

use super::Error;

/// The source's secrets, by their paths without the suffix.
#[derive(Debug, Default)]
pub struct OverlaidSecrets {
    /// Those that the destination already has.
    pub same: Vec<String>,
    /// The others, each with its ciphertext for the destination.
    pub reencrypted: Vec<(String, String)>,
}

/// The files of a revision of another subcluster.
pub struct OverlaidFiles<'a> {
    /// The other subcluster.
    pub source: &'a Subcluster,
    /// Its revision.
    pub commit: Id,
    /// What takes the place of its secrets.
    pub secrets: OverlaidSecrets,
}

/// Copies the files over the tree `lower`, keeping those that the source lacks.
pub(super) fn overlaid_tree(
    repository: &Repository,
    lower: Oid,
    files: &OverlaidFiles<'_>,
) -> Result<Oid, Error> {
    add_objects(&repository.odb()?, &files.source.objects())?;
    let upper = with_secrets(repository, files.commit.into(), &files.secrets)?;
    TreeOverlay { repository, merged: HashMap::new() }.merge(upper, lower, MAX_DEPTH)
}

/// The tree of `commit` without the secrets that the destination has, and with the others encrypted for it.
fn with_secrets(
    repository: &Repository,
    commit: Oid,
    OverlaidSecrets { same, reencrypted }: &OverlaidSecrets,
) -> Result<Oid, Error> {
    let tree = repository.find_commit(commit)?.tree()?;
    let mut update = TreeUpdateBuilder::new();
    if same.is_empty() && reencrypted.is_empty() {
        return Ok(tree.id());
    }
    let path = |name: &str| format!("{name}{}", secret_path::SUFFIX);
    for name in same {
        update.remove(path(name))?;
    }
    for (name, ciphertext) in reencrypted {
        let mode = new_objects::blob_mode(tree.get_path(path(name).as_ref())?.filemode());
        update.upsert(path(name), repository.blob(ciphertext.as_bytes())?, mode)?;
    }
    Ok(update.create_updated(repository, &tree)?)
}

/// Merges trees. Each pair is merged once, because a few shared trees can expand to a huge number of files.
struct TreeOverlay<'a> {
    repository: &'a Repository,
    merged: HashMap<(Oid, Oid), Oid>,
}

impl TreeOverlay<'_> {
    fn merge(&mut self, upper: Oid, lower: Oid, depth: usize) -> Result<Oid, Error> {
        if upper == lower {
            return Ok(upper);
        }
        if let Some(&merged) = self.merged.get(&(upper, lower)) {
            return Ok(merged);
        }
        let Some(depth) = depth.checked_sub(1) else {
            return Err(Error::Inapplicable(
                format!("directories are nested more than {MAX_DEPTH} levels deep").into(),
            ));
        };
        let base = self.repository.find_tree(lower)?;
        let mut tree = self.repository.treebuilder(Some(&base))?;
        for entry in self.repository.find_tree(upper)?.iter() {
            let name = entry.name_bytes();
            let is_tree = |kind: Option<ObjectType>| kind == Some(ObjectType::Tree);
            let below = base.get_name_bytes(name).filter(|below| is_tree(below.kind()));
            let id = match below {
                Some(below) if is_tree(entry.kind()) => {
                    self.merge(entry.id(), below.id(), depth)?
                }
                _ => entry.id(),
            };
            tree.insert(name, id, entry.filemode())?;
        }
        let merged = tree.write()?;
        self.merged.insert((upper, lower), merged);
        Ok(merged)
    }
}
