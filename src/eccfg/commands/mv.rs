//! `eccfg mv`: renames a file or directory, and tells the next commit so.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::transfer::Transfer;
use crate::Error;
use crate::printable::printable;
use crate::session::Session;
use crate::working_copy::FileStatus;

pub fn run(session: &Session, source: &Path, destination: &Path) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let Transfer { from, to, tracked } = Transfer::check(&working_copy, source, destination)?;
    let on_disk = |path: &[u8]| working_copy.paths.tree.join(OsStr::from_bytes(path));
    let target = on_disk(&to);
    let parent = target.parent().unwrap_or(&target);
    fs::create_dir_all(parent).map_err(Error::file(parent))?;
    fs::rename(on_disk(&from), &target).map_err(Error::file(&target))?;
    working_copy.delete(&lock, &tracked)?;
    for path in &tracked {
        session.output.info(format_args!("D    {}", printable(path)));
    }
    // What nobody has committed before is moved along, and stays as unknown as it was.
    let moved = |file: &Vec<u8>| [&to[..], &file[from.len()..]].concat();
    let moved: BTreeSet<Vec<u8>> = tracked.iter().map(moved).collect();
    for change in working_copy.changes()?.into_iter().chain(working_copy.ignored_files()?) {
        let path = working_copy.path_of(&change);
        let is_new = matches!(change.status, FileStatus::Unknown | FileStatus::Ignored);
        if is_new && moved.contains(&path) {
            working_copy.add(&lock, &change)?;
            session.output.info(format_args!("A    {}", printable(&path)));
        }
    }
    Ok(())
}
