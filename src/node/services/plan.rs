//! Decides what the host should have. Nothing here changes a file.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_base::message::Message;
use ecconfigd_base::service_files::is_within;
use serde::{Deserialize, Serialize};

use crate::files::{EntryContent, HostEntries, HostEntry, NEW_PREFIX};
use crate::permissions::{self, Permissions};
use crate::service::{ManagedService, lines};
use crate::sources::{ServiceFiles, stem};

/// The current installation and the two before it have copies. A revert to an older one has to write its files.
const MAX_RECENT: usize = 3;

/// What has been installed for a service.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct InstallRecord {
    /// The [`Wanted::digests`] of the last complete installation.
    pub wanted: BTreeMap<String, String>,
    /// The [`HostEntry::digest`] of each installed file. Version 1.0.0-rc.2 stored none for a generated one.
    pub installed: BTreeMap<String, Option<String>>,
    /// Set from the start of an installation until the service has loaded the files.
    pub needs_load: bool,
    /// The warnings that the service has run with. They must not block a revert.
    pub warnings: BTreeSet<String>,
    /// The installations whose files have copies, newest first.
    #[serde(default)]
    pub recent: Vec<PastInstallation>,
}

impl InstallRecord {
    /// False from the start of an installation until all of its files are in place.
    pub fn is_complete(&self) -> bool {
        self.wanted.is_empty() == self.installed.is_empty()
    }
}

/// The digests of an installation, as in [`InstallRecord`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastInstallation {
    pub wanted: BTreeMap<String, String>,
    pub installed: BTreeMap<String, String>,
}

/// A file of the host's own that an installed one has replaced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OwnFile {
    pub entry: HostEntry,
    /// Whether the first installation has replaced it. Those files are one configuration, and come back only all at
    /// once. Otherwise an adopted file could never be deleted.
    pub is_first: bool,
}

pub type OwnFiles = BTreeMap<String, OwnFile>;

/// What the repository has for a service.
pub struct Wanted {
    pub files: HostEntries,
    listed: BTreeMap<String, Permissions>,
}

impl Wanted {
    pub fn new(service: &ManagedService, sources: &ServiceFiles) -> Result<Self, Message> {
        let listed = permissions::listed(service, sources)?;
        let is_local = sources.local_files(service);
        let mut files = HostEntries::new();
        for (name, source) in sources.0.iter().filter(|(name, _)| service.places.has(name)) {
            if is_local(name) {
                let list = service.list_name("local");
                return Err(Message::new(format!(
                    "{name} is in the repository, but listed in {list}"
                ))
                .hint("delete the file or its line"));
            }
            let mut permissions = match listed.get(name) {
                Some(permissions) => *permissions,
                None => permissions::default_for(service, name, source)?,
            };
            permissions.mode &= 0o777;
            files.insert(
                name.clone(),
                HostEntry { content: EntryContent::File(source.content.clone()), permissions },
            );
        }
        for (directory, &permissions) in &listed {
            if files.keys().any(|name| name != directory && is_within(name, directory)) {
                files.insert(
                    directory.clone(),
                    HostEntry { content: EntryContent::Directory, permissions },
                );
            }
        }
        Ok(Self { files, listed })
    }

    /// Differs if an installation would.
    pub fn digests(&self) -> BTreeMap<String, String> {
        let generated = self.listed.iter().filter(|(name, _)| self.files.contains_key(stem(name)));
        let generated =
            generated.map(|(name, permissions)| (name.clone(), format!("{permissions:?}")));
        generated
            .chain(self.files.iter().map(|(name, entry)| (name.clone(), entry.digest())))
            .collect()
    }
}

/// The installation of one service's files.
pub struct InstallPlan {
    pub wanted: Wanted,
    pub record: InstallRecord,
    pub own: OwnFiles,
    /// Everything in the service's places, now and afterwards.
    pub before: HostEntries,
    pub after: HostEntries,
    /// The files that the `prepare` command has added, and the warnings that it has printed.
    pub generated: BTreeSet<String>,
    pub warnings: Vec<String>,
}

impl InstallPlan {
    pub fn new(
        wanted: Wanted,
        is_local: impl Fn(&str) -> bool,
        mut record: InstallRecord,
        mut own: OwnFiles,
        before: HostEntries,
    ) -> Self {
        let mut restored = own.clone();
        restored.retain(|_, file| wanted.files.is_empty() || !file.is_first);
        // A file that is left to the node stays as it is, with what was generated from it.
        let is_kept = |name: &str| {
            let is_listed = is_local(name) || is_local(stem(name));
            is_listed && !wanted.files.contains_key(name) && !restored.contains_key(name)
        };
        record.installed.retain(|name, _| !is_kept(name));
        own.retain(|name, _| !is_kept(name));

        let mut after = before.clone();
        after.retain(|name, entry| {
            let is_left_by_crash = name.contains(&format!("/{NEW_PREFIX}"));
            entry.is_directory() || !(record.installed.contains_key(name) || is_left_by_crash)
        });
        after.extend(restored.into_iter().map(|(name, file)| (name, file.entry)));
        after.extend(wanted.files.clone());
        Self {
            wanted,
            record,
            own,
            before,
            after,
            generated: BTreeSet::new(),
            warnings: Vec::new(),
        }
    }

    /// Takes over what the `prepare` command has added or changed.
    pub fn add_prepared(&mut self, prepared: HostEntries) {
        for (name, mut entry) in prepared {
            if entry.is_directory() || self.after.get(&name) == Some(&entry) {
                continue;
            }
            if !self.wanted.files.contains_key(&name) {
                entry.permissions = *self.wanted.listed.get(&name).unwrap_or(&entry.permissions);
                entry.permissions.mode &= 0o777;
                self.generated.insert(name.clone());
            }
            self.after.insert(name, entry);
        }
    }

    /// The warnings that are neither `accepted` nor known to this node. An edit elsewhere can change a line number.
    pub fn new_warnings(&self, accepted: &str) -> Vec<&str> {
        let without_number = |warning: &str| match warning.split_once("line ") {
            Some((start, end)) => start.to_owned() + end.trim_start_matches(char::is_numeric),
            None => warning.to_owned(),
        };
        let known = self.record.warnings.iter().map(String::as_str).chain(lines(accepted));
        let known = BTreeSet::from_iter(known.map(without_number));
        let warnings = self.warnings.iter().map(String::as_str);
        warnings.filter(|warning| !known.contains(&without_number(warning))).collect()
    }

    /// The record and the host's own files once the installation is complete.
    pub fn outcome(&self) -> (InstallRecord, OwnFiles) {
        let names = self.wanted.files.keys().chain(&self.generated);
        let digests =
            BTreeMap::from_iter(names.map(|name| (name.clone(), self.after[name].digest())));
        let installed = BTreeMap::from_iter(
            digests.clone().into_iter().map(|(name, digest)| (name, Some(digest))),
        );
        let wanted = self.wanted.digests();
        let mut recent = vec![PastInstallation { wanted: wanted.clone(), installed: digests }];
        recent.extend(self.record.recent.iter().filter(|past| past.wanted != wanted).cloned());
        recent.truncate(MAX_RECENT);

        let mut own = self.own.clone();
        own.retain(|name, file| {
            installed.contains_key(name) || (file.is_first && !installed.is_empty())
        });
        for name in installed.keys().filter(|name| !self.record.installed.contains_key(*name)) {
            if let Some(entry) = self.before.get(name) {
                own.insert(
                    name.clone(),
                    OwnFile {
                        entry: entry.clone(),
                        is_first: self.record.installed.is_empty() && !entry.is_directory(),
                    },
                );
            }
        }
        // A service is running with the files that were adopted from it, and a needless restart would refuse mail.
        let needs_load = self.record.needs_load
            || !self.record.installed.is_empty()
            || self.after != self.before;
        let warnings = self.record.warnings.iter().chain(&self.warnings).cloned().collect();
        (InstallRecord { wanted, installed, needs_load, warnings, recent }, own)
    }

    /// The files that would be lost, because a person has written them.
    pub fn overwritten(&self) -> impl Iterator<Item = (&String, &HostEntry)> {
        self.before.iter().filter(|(name, entry)| {
            let is_ours = |digest: &Option<String>| {
                digest.as_ref().is_none_or(|digest| *digest == entry.digest())
            };
            // The host's own tables are compiled again when they are adopted, and come back with its own files.
            let is_expected = match self.record.installed.get(*name) {
                Some(digest) => is_ours(digest),
                None => self.generated.contains(*name),
            };
            self.after.get(*name) != Some(entry) && !entry.is_directory() && !is_expected
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::Bytes;

    /// Each letter is a file, whose content is `version`.
    fn files(names: &str, version: &str) -> HostEntries {
        let content = EntryContent::File(Bytes(version.into()));
        let entry = HostEntry { content, permissions: Permissions::of_root(0o644) };
        names.chars().map(|name| (name.to_string(), entry.clone())).collect()
    }

    #[derive(Clone, Default)]
    struct Host {
        files: HostEntries,
        record: InstallRecord,
        own: OwnFiles,
    }

    impl Host {
        fn plan(&self, files: HostEntries, local: &str) -> InstallPlan {
            let Self { files: before, record, own } = self.clone();
            let wanted = Wanted { files, listed: BTreeMap::new() };
            InstallPlan::new(wanted, |name| name == local, record, own, before)
        }

        fn install(&self, names: &str, local: &str) -> Self {
            let plan = self.plan(files(names, names), local);
            let (record, own) = plan.outcome();
            Self { files: plan.after, record, own }
        }
    }

    #[test]
    fn every_installation_can_be_reverted() {
        const RELEASES: [&str; 7] = ["a", "b", "c", "ab", "ac", "bc", "abc"];
        let adopted = Host { files: files("abz", "own"), ..Host::default() };
        let mut hosts = vec![("", adopted.clone())];
        for _ in 0..4 {
            for (current, host) in std::mem::take(&mut hosts) {
                for release in RELEASES {
                    let next = host.install(release, "");
                    assert_eq!(next.install(current, "").files, host.files, "{current} {release}");
                    assert_eq!(next.install("", "").files, adopted.files, "{current} {release}");
                    assert_eq!(next.files["z"], adopted.files["z"]);
                    hosts.push((release, next));
                }
            }
        }
    }

    #[test]
    fn deleted_file_goes_unless_it_is_left_to_the_node() {
        let host = Host { files: files("ab", "own"), ..Host::default() }.install("ab", "");
        assert_eq!(host.install("a", "").files, files("a", "a"));
        assert_eq!(host.install("a", "b").install("a", "").files["b"], host.files["b"]);
    }

    #[test]
    fn adopting_the_running_files_needs_no_load() {
        let host = Host { files: files("ab", "a"), ..Host::default() };
        assert!(!host.install("a", "").record.needs_load);
        assert!(host.install("ab", "").record.needs_load);
    }

    #[test]
    fn taking_over_a_local_file_can_be_reverted() {
        let host = Host { files: files("b", "own"), ..Host::default() }.install("a", "b");
        assert_eq!(host.install("ab", "").install("a", "b").files, host.files);
    }

    #[test]
    fn only_files_that_a_person_has_written_are_saved() {
        let mut host = Host::default().install("abc", "");
        host.files.extend(files("bcyz", "edited"));
        let plan = host.plan(files("aby", "new"), "");
        assert_eq!(String::from_iter(plan.overwritten().map(|(name, _)| name.as_str())), "bcy");
    }

    #[test]
    fn warning_is_known_on_any_line() {
        let mut plan = Host::default().plan(HostEntries::new(), "");
        plan.record.warnings.insert("a, line 1: old".to_owned());
        plan.warnings =
            ["a, line 20: old", "a, line 3: listed", "a, line 4: new"].map(String::from).into();
        assert_eq!(plan.new_warnings("a, line 9: listed"), ["a, line 4: new"]);
    }
}
