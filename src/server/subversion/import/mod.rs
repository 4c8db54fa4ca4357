//! Converts Subversion history to git and back.
//!
//! | module | purpose |
//! |---|---|
//! | `source` | opens a dump: a file, `svnadmin dump` or `svnrdump dump` |
//! | `dump` | parses records, properties and deltas |
//! | `text_store`, `directory`, `file_system` | keep every revision's files on disk, since any may be copied later |
//! | `trees`, `branches`, `authors` | convert files, directories and revisions to git objects |
//! | `pack_writer` | writes the new objects to a pack |
//! | `conversion`, `destination` | run the conversion and compute the subcluster's reference updates |
//! | `survey`, `import_tag` | record what git cannot store, for the report and for `export` |
//! | `verify` | compares the commits with the dump |
//! | `export` | writes later commits as a dump |
//!
//! Conversion is deterministic, so a repeated import needs no saved state. It converts the known revisions again,
//! compares them, and writes only the objects of later revisions.

mod authors;
mod branches;
mod conversion;
mod destination;
mod directory;
mod dump;
mod error;
mod export;
mod exported_secrets;
mod file_system;
mod ignores;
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
pub use export::SvnExport;
pub use exported_secrets::SecretHandling;
pub use import_tag::IMPORT_TAG;
pub use source::DumpSource;

/// The fuzz target: parses arbitrary bytes as a dump and replays its revisions.
#[doc(hidden)]
pub fn svn_dump(data: &[u8]) {
    let Ok(mut dump) = dump::DumpReader::new(data) else { return };
    let Ok(mut files) = file_system::FileSystem::new(&std::env::temp_dir()) else { return };
    while let Ok(Some(_)) = files.read_revision(&mut dump) {}
}
