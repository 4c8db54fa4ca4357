//! Subversion's histories as git's, and back.
//!
//! | module | what it knows |
//! |---|---|
//! | `source` | where a dump comes from: a file, `svnadmin dump` or `svnrdump dump` |
//! | `dump` | the format of a dump: records, properties, deltas |
//! | `text_store`, `directory`, `file_system` | the files of every revision, on disk, since any may be copied later |
//! | `trees`, `branches`, `authors` | what files, directories and revisions become |
//! | `pack_writer` | the pack of the new objects |
//! | `conversion`, `destination` | all of that for one dump, and what it changes in a subcluster |
//! | `survey`, `import_tag` | what git does not keep, for people and for `export` |
//! | `verify` | whether the commits have the files of the dump |
//! | `export` | later commits as a dump |
//!
//! The same dump always gives the same commits. So a second import needs no state of its own: it converts
//! the known revisions again, compares, and writes the objects of the later ones.

mod authors;
mod branches;
mod conversion;
mod destination;
mod directory;
mod dump;
mod error;
mod export;
mod file_system;
mod import_tag;
mod pack_writer;
mod source;
mod survey;
mod text_store;
mod trees;
mod verify;

pub use authors::AuthorMap;
pub use conversion::{Conversion, ImportSettings};
pub use error::Error;
pub use export::export;
pub use import_tag::IMPORT_TAG;
pub use source::DumpSource;

/// Reads any bytes as a dump, and builds the files of its revisions.
#[doc(hidden)]
pub fn svn_dump(data: &[u8]) {
    let Ok(mut dump) = dump::DumpReader::new(data) else { return };
    let Ok(mut files) = file_system::FileSystem::new(&std::env::temp_dir()) else { return };
    while let Ok(Some(_)) = files.read_revision(&mut dump) {}
}
