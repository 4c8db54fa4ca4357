//! A file in memory, as a standard stream of another program.
//!
//! A pipe has to be read until everybody has closed it, which a daemon that the program has started
//! may never do. And that daemon would be killed by SIGPIPE when it writes something later.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;
use std::process::Stdio;

use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use rustix::fs::{MemfdFlags, memfd_create};

/// A file that has no name and is gone when everybody has closed it.
pub struct MemoryFile(File);

impl MemoryFile {
    /// A file with this content, to be read from its beginning.
    pub fn new(content: &[u8]) -> io::Result<Self> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let mut file = File::from(memfd_create("eccfg", flags)?);
        file.write_all(content)?;
        file.rewind()?;
        Ok(Self(file))
    }

    /// The file as a stream of a program that is about to start.
    pub fn stream(&self) -> io::Result<Stdio> {
        Ok(self.0.try_clone()?.into())
    }

    /// What was written so far. Whoever writes more gets an error, and no signal.
    pub fn finish(&self) -> io::Result<Vec<u8>> {
        let is_final = SealFlag::F_SEAL_GROW | SealFlag::F_SEAL_SHRINK;
        fcntl(&self.0, FcntlArg::F_ADD_SEALS(is_final))?;
        // Reading by the file's own position would move that of the writers.
        let mut content = vec![0; self.0.metadata()?.len() as usize];
        self.0.read_exact_at(&mut content, 0)?;
        Ok(content)
    }
}
