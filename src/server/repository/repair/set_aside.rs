//! Saves commits that the log does not know, before a repair resets the branch that has them.
//!
//! They may have been acknowledged by a server whose log was then replaced with an older one.

use std::fs::DirBuilder;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::AtomicFile;
use ecconfigd_base::layout::Layout;
use ecconfigd_git::protocol::Id;
use git2::{Oid, Repository};

use super::offline::{path_of, refs_on_disk};
use crate::refs::snapshot::ref_on_disk;
use crate::{BOOT, Error, Store, new_objects};

/// Writes all branches and tags on disk to a git bundle in [`Layout::set_aside`], unless the commit of `boot` is
/// missing or in the history of one of `known`. Returns the path of the bundle.
pub fn set_aside_unknown_commits(
    store: &Store,
    name: &str,
    known: &[Id],
    layout: &Layout,
) -> Result<Option<PathBuf>, Error> {
    let repository = Repository::open_bare(path_of(store, name)?)?;
    let boot = Oid::from(ref_on_disk(&repository, BOOT)?);
    let contains_boot = |tip: &Id| {
        let tip = Oid::from(*tip);
        tip == boot || repository.graph_descendant_of(tip, boot).unwrap_or(false)
    };
    if repository.find_commit(boot).is_err() || known.iter().any(contains_boot) {
        return Ok(None);
    }
    DirBuilder::new().recursive(true).mode(0o700).create(layout.set_aside())?;
    let path = layout.set_aside().join(format!("{name}-{boot:.7}.bundle"));
    write_bundle(&repository, &path, &layout.spool())?;
    Ok(Some(path))
}

/// The format is that of gitformat-bundle(5). The history is complete, so that git can clone it.
fn write_bundle(repository: &Repository, path: &Path, spool_dir: &Path) -> Result<(), Error> {
    let mut refs = refs_on_disk(repository, &[])?;
    refs.retain(|(_, id)| repository.find_object((*id).into(), None).is_ok());
    let tips = Vec::from_iter(refs.iter().map(|(_, id)| Oid::from(*id)));
    let pack = new_objects::build_pack(repository, &tips, &[], spool_dir)?;

    let mut bundle = AtomicFile::create(path, 0o600)?;
    writeln!(bundle, "# v2 git bundle")?;
    for (name, id) in &refs {
        writeln!(bundle, "{id} {name}")?;
    }
    writeln!(bundle)?;
    io::copy(&mut pack.reader(), &mut bundle)?;
    Ok(bundle.commit()?)
}
