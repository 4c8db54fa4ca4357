//! The saved member list. It lets a newly admitted server find the cluster, and keeps a member that has lost its log
//! from starting standalone.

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

/// The file with the newest introduction, and a second copy that survives the loss of the log's directory.
pub struct IntroductionFile {
    paths: [PathBuf; 2],
    written: Mutex<Option<Introduction>>,
}

impl IntroductionFile {
    /// The files need not exist.
    pub fn new(paths: [PathBuf; 2]) -> Self {
        Self { paths, written: Mutex::default() }
    }

    /// Writes the files if the introduction has changed. A standalone server needs none. Blocks.
    ///
    /// # Errors
    /// If a file cannot be written. The message begins with its path.
    pub fn update(&self, introduction: Introduction) -> io::Result<()> {
        let mut written = self.written.lock();
        let [original, _copy] = &self.paths;
        let is_needed = introduction.members.len() > 1 || original.exists();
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
    /// If a file cannot be written. The message begins with its path.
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
    fn file_is_written_only_in_a_cluster_and_only_on_change() {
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
