//! The files of a subcluster together with those of `global`, as a node has them.
//!
//! | file | what it knows |
//! |---|---|
//! | `tree` | where an include leads |
//! | `places` | in which scopes a file stands, by the files that include it |
//! | `findings` | what is wrong with files because of others |
//! | `restarts` | which changes take effect only when the mail server is started again |

mod findings;
mod places;
mod restarts;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

pub use restarts::{RestartNeeded, may_need_restart, restarts};

use self::tree::{IncludedFiles, Tree};
use super::configuration::OutlineInclude;
use super::{Examined, Format};

/// Maximum number of files that are looked at to find out where the includes of a site lead. Those beyond
/// it are not followed.
const MAX_STEPS: usize = 1_000_000;

/// The files of one revision, or of a working copy. Paths are those of the working copy: the files of
/// `global` are below `global/`.
pub trait Files {
    /// The paths of all files, those that are not checked among them.
    fn paths(&self) -> Vec<String>;

    /// What [`super::examine`] says of the content of this file in this format.
    ///
    /// # Errors
    /// If the file cannot be read.
    fn examined(&self, path: &str, format: Format) -> io::Result<Arc<Examined>>;

    /// Whether the mail server looks for files in this top-level directory. Unless one node is meant, each may be
    /// the directory of a node.
    fn is_searched(&self, _directory: &str) -> bool {
        true
    }
}

/// All that is known of the files together.
#[derive(Debug, Default)]
pub struct Site {
    /// The files that are checked.
    pub(super) files: BTreeMap<String, Arc<Examined>>,
    tree: Tree,
    includes: Vec<Inclusion>,
}

/// An include, and where it leads.
#[derive(Debug)]
struct Inclusion {
    /// The number of the file, and that of the include in it.
    file: usize,
    include: usize,
    target: IncludedFiles,
}

impl Site {
    /// Examines the files. What is included is configuration, whatever its name.
    ///
    /// # Errors
    /// If one cannot be read.
    pub fn read(files: &dyn Files) -> io::Result<Self> {
        let tree = Tree::new(files.paths(), |directory| files.is_searched(directory));
        let mut site = Self { tree, ..Self::default() };
        let formats = site.tree.paths().iter().map(|path| Format::of(path));
        let mut formats: Vec<_> = formats.collect();
        let is_checked = |&file: &usize| formats[file].is_some();
        let mut rest: Vec<_> = (0..formats.len()).filter(is_checked).collect();
        let mut steps = MAX_STEPS;
        while let Some(file) = rest.pop() {
            let Some(format) = formats[file] else { continue };
            let path = &site.tree.paths()[file];
            let examined = files.examined(path, format)?;
            site.files.insert(path.clone(), Arc::clone(&examined));
            for (include, written) in examined.outline.includes.iter().enumerate() {
                let target = site.tree.find(&written.path, file, &mut steps);
                for &file in target.files() {
                    if formats[file].is_none() {
                        formats[file] = Some(Format::Configuration);
                        rest.push(file);
                    }
                }
                site.includes.push(Inclusion { file, include, target });
            }
        }
        site.includes.sort_unstable_by_key(|inclusion| (inclusion.file, inclusion.include));
        Ok(site)
    }

    /// What is known of a file of the tree, if it is checked.
    fn examined(&self, file: usize) -> Option<&Examined> {
        self.files.get(&self.tree.paths()[file]).map(AsRef::as_ref)
    }

    /// The includes of a file.
    fn includes_of(&self, file: usize) -> &[Inclusion] {
        let start = self.includes.partition_point(|inclusion| inclusion.file < file);
        let rest = &self.includes[start..];
        &rest[..rest.partition_point(|inclusion| inclusion.file == file)]
    }

    /// The include as it is written.
    fn include(&self, inclusion: &Inclusion) -> Option<&OutlineInclude> {
        self.examined(inclusion.file)?.outline.includes.get(inclusion.include)
    }
}
