//! The names of the members in a file of their own: a server that was admitted finds the cluster with
//! it, and one whose log is lost does not take itself for one that stands alone.

use std::io;
use std::path::PathBuf;

use ecconfigd_base::files;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::raft::MemberInfo;

/// A server's own host name in the cluster, and the members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    pub(crate) name: String,
    pub(crate) members: Vec<MemberInfo>,
}

/// The file that holds the newest introduction, and a copy of it that outlasts the loss of the
/// directory with the log.
pub struct IntroductionFile {
    paths: [PathBuf; 2],
    written: Mutex<Option<Introduction>>,
}

impl IntroductionFile {
    /// The files at these paths, which need not exist.
    pub fn new(paths: [PathBuf; 2]) -> Self {
        Self { paths, written: Mutex::default() }
    }

    /// Writes the files if they should hold something else. A server that stands alone needs none.
    /// Blocks.
    ///
    /// # Errors
    /// If the file cannot be written; the text names it.
    pub fn update(&self, introduction: Introduction) -> io::Result<()> {
        let mut written = self.written.lock();
        let is_needed = introduction.members.len() > 1 || self.paths[0].exists();
        if !is_needed || written.as_ref() == Some(&introduction) {
            return Ok(());
        }
        self.write(&introduction)?;
        *written = Some(introduction);
        Ok(())
    }

    /// Writes the files. Blocks.
    ///
    /// # Errors
    /// If a file cannot be written; the text names it.
    pub fn write(&self, introduction: &Introduction) -> io::Result<()> {
        let text = serde_json::to_string(introduction)?;
        self.paths.iter().try_for_each(|path| {
            let failed = |error| io::Error::other(format!("{}: {error}", path.display()));
            files::replace_private(path, &text).map_err(failed)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn introduction(names: &[&str]) -> Introduction {
        let member = |name: &&str| MemberInfo { name: (*name).into(), ..MemberInfo::default() };
        Introduction { name: "m0".into(), members: names.iter().map(member).collect() }
    }

    #[test]
    fn the_file_is_written_when_there_are_others_and_when_the_members_change() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("introduction");
        let file = IntroductionFile::new([path.clone(), dir.path().join("copy")]);
        file.update(introduction(&["m0"])).unwrap();
        assert!(!path.exists());
        for names in [&["m0", "m1"][..], &["m0"]] {
            file.update(introduction(names)).unwrap();
            let written = std::fs::read(&path).unwrap();
            assert_eq!(
                serde_json::from_slice::<Introduction>(&written).unwrap(),
                introduction(names)
            );
        }
        std::fs::write(&path, "unchanged").unwrap();
        file.update(introduction(&["m0"])).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"unchanged");
    }
}
