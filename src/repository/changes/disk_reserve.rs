//! Reserved disk space for rolling back a change of several references.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum space that writing one reference takes, in bytes: a file, a line of its log, and the
/// growth of both directories, each one block of the file system.
const BYTES_PER_REFERENCE: u64 = 4 * 4096;

/// Space on the disk that no other process can use. It is released when this is dropped or the
/// process ends.
pub(super) struct DiskReserve(#[expect(dead_code, reason = "held, not used")] File);

impl DiskReserve {
    /// Reserves space for this number of references. Fails if the disk does not have it.
    pub(crate) fn allocate(dir: &Path, references: usize) -> io::Result<Self> {
        let mut file = tempfile::tempfile_in(dir)?;
        io::copy(&mut io::repeat(0).take(references as u64 * BYTES_PER_REFERENCE), &mut file)?;
        Ok(Self(file))
    }
}
