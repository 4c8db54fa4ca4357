//! The allowlist of files in an archive, with their limits. No other file is archived or extracted.

use ecconfigd_repository::{FileKind, SubclusterName, file_kind};
use ecconfigd_state::AuditIndex;

/// The archive directory that holds the server's files.
pub(super) const STATE: &str = "ecconfigd";
pub(super) const FORMAT: &str = "ecconfigd-backup/format.json";
pub(super) const MANIFEST: &str = "ecconfigd-backup/manifest.json";

/// Files below [`STATE`] that only the server may read.
pub(super) const PRIVATE: [&str; 9] = [
    INITIAL_STATE,
    "secret-keys",
    "logins",
    "audit-notes",
    "accounts",
    "node-keys",
    "repo/svn-auth.htdigest",
    "apache/server.key",
    INTRODUCTION,
];
/// The replicated state, below [`STATE`].
pub(super) const INITIAL_STATE: &str = "initial-state";
/// The directory below [`STATE`] with the repositories of live subclusters.
pub(super) const LIVE: &str = "repo";
/// The directory below [`STATE`] with the repositories of deleted subclusters.
pub(super) const DELETED: &str = "removed/from-backup";
/// World-readable files below [`STATE`].
pub(super) const PLAIN: [&str; 3] = ["format", "nodes", "apache/server.crt"];
/// The cluster's member list.
pub(super) const INTRODUCTION: &str = "cluster/introduction";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileRule {
    /// The permissions of the extracted file.
    pub(super) mode: u32,
    /// Maximum length of the file, in bytes.
    pub(super) max_length: u64,
}

/// The rule for the file with this name. `None` if an archive must not contain such a file.
pub(super) fn rule_for(path: &str) -> Option<FileRule> {
    let small = |mode| Some(FileRule { mode, max_length: MAX_FILE });
    if path == FORMAT {
        return Some(FileRule { mode: 0o600, max_length: MAX_FORMAT });
    }
    if path == MANIFEST {
        return Some(FileRule { mode: 0o600, max_length: MAX_MANIFEST });
    }
    let within = path.strip_prefix(STATE)?.strip_prefix('/')?;
    if PRIVATE.contains(&within)
        // Only earlier versions have archived it.
        || within == "initial-passwords"
        || within.strip_prefix("audit/").is_some_and(AuditIndex::is_file_name)
    {
        return small(0o600);
    }
    if PLAIN.contains(&within) {
        return small(0o644);
    }
    let below = within.strip_prefix(LIVE).or(within.strip_prefix(DELETED))?;
    let (name, file) = below.strip_prefix('/')?.split_once('/')?;
    SubclusterName::new(name)?;
    match file_kind(file)? {
        FileKind::Pack => Some(FileRule { mode: 0o440, max_length: MAX_PACK }),
        FileKind::Object => small(0o440),
        FileKind::Other => small(0o640),
    }
}

/// Maximum number of files and directories.
pub(super) const MAX_ENTRIES: usize = 1_000_000;
/// Maximum size of any file other than a pack, in bytes.
const MAX_FILE: u64 = 256 << 20;
/// Maximum size of a pack, in bytes.
const MAX_PACK: u64 = 1 << 40;
/// Maximum size of the header file, in bytes.
const MAX_FORMAT: u64 = 1 << 20;
/// Maximum size of the manifest, in bytes. It is held in memory.
const MAX_MANIFEST: u64 = 256 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_files_are_allowed_and_secrets_are_private() {
        for path in ["ecconfigd/accounts", "ecconfigd/apache/server.key", FORMAT, MANIFEST] {
            assert_eq!(rule_for(path).unwrap().mode, 0o600, "{path}");
        }
        let pack = format!("ecconfigd/repo/west/objects/pack/pack-{}.pack", "a".repeat(40));
        assert_eq!(rule_for(&pack).unwrap().max_length, MAX_PACK);
        assert!(rule_for("ecconfigd/repo/west/logs/refs/heads/topic/one").is_some());
    }

    #[test]
    fn all_other_paths_are_rejected() {
        for path in [
            "",
            "/etc/passwd",
            "ecconfigd",
            "ecconfigd/",
            "ecconfigd/../accounts",
            "ecconfigd//accounts",
            "/ecconfigd/accounts",
            "./ecconfigd/accounts",
            "ecconfigd/cluster/log",
            "ecconfigd/lock",
            "ecconfigd/apache/other",
            "ecconfigd/repo/../accounts",
            "ecconfigd/repo/West/HEAD",
            "ecconfigd/repo/west",
            "ecconfigd/repo/west/",
            "ecconfigd/repo/west/../east/HEAD",
            "ecconfigd/repo/west/logs/../../../accounts",
            "ecconfigd/repo/west/logs/refs//x",
            "ecconfigd/repo/west/logs/x/./y",
            "ecconfigd/repo/west/hooks/pre-receive",
            "ecconfigd/repo/west/objects/info/alternates",
            "ecconfigd/repo/west/objects/pack/pack-..pack",
            "ecconfigd/repo/west/objects/zz/0",
            "ecconfigd/repo/west/refs/heads/boot",
            "ecconfigd-backup/other",
        ] {
            assert_eq!(rule_for(path), None, "{path}");
        }
    }
}
