//! The meaning of the patterns in `writers` and `approval` stanzas.
//!
//! Unless its stanza has the option `subcluster`, a pattern has two readings: as a path in any subcluster, and as a
//! path that begins with a subcluster's name. A restriction applies under either reading, so that no rule is silently
//! ineffective. A grant does not extend to the directories that merely share another subcluster's name.

use std::collections::BTreeSet;

use ecconfigd_base::{glob, secret_path};
use ecconfigd_momentum::GLOBAL;

/// The name of both the first subcluster and the main directory of every subcluster.
pub(crate) const DEFAULT: &str = "default";
/// The value of the option `subcluster` that selects every subcluster.
pub(crate) const EVERY_SUBCLUSTER: &str = "*";

/// The files that a rule applies to. Paths are relative to a subcluster's repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RulePattern<'a> {
    /// The pattern as written.
    pub text: &'a str,
    /// The option `subcluster`. If it is set, `text` is only a path.
    pub subcluster: Option<&'a str>,
}

impl<'a> RulePattern<'a> {
    /// A pattern with both readings.
    pub fn unqualified(text: &'a str) -> Self {
        Self { text, subcluster: None }
    }

    /// Whether a restriction applies to the file.
    pub fn restricts(self, subcluster: &str, path: &str) -> bool {
        // A symlink that replaces a directory controls every file below it.
        let is_ancestor = |path: &str| {
            glob::normalize(self.text).strip_prefix(path).is_some_and(|rest| rest.starts_with('/'))
        };
        let covers = |name: &str| glob::covers(self.text, name) || is_ancestor(name);
        let matches = |path: &str| names(path).any(covers);
        match self.subcluster {
            Some(named) => selects(named, subcluster) && matches(path),
            None => {
                matches(&format!("{subcluster}/{path}")) || (subcluster != GLOBAL && matches(path))
            }
        }
    }

    /// Whether a grant applies to the file, given the names of the `known` subclusters. Implies [`Self::restricts`].
    pub fn grants(self, subcluster: &str, path: &str, known: &BTreeSet<String>) -> bool {
        // `?` and `[` may be literal, as in stanzas written by a takeover, so they never grant anything.
        let covers = |name: &str| {
            glob::covers_star_only(self.text, name)
                || glob::normalize(self.text).strip_suffix("/*") == Some(name)
        };
        let matches = |path: &str| names(path).any(covers);
        match self.subcluster {
            Some(named) => selects(named, subcluster) && matches(path),
            None => {
                matches(&format!("{subcluster}/{path}"))
                    || (subcluster != GLOBAL
                        && matches(path)
                        && !self.names_other_subcluster(subcluster, known))
            }
        }
    }

    /// Whether a grant applies to every possible file of the subcluster.
    pub fn grants_all(self, subcluster: &str) -> bool {
        let text = glob::normalize(self.text);
        match self.subcluster {
            Some(named) => {
                selects(named, subcluster) && glob::covers_star_only(text, "") && !text.is_empty()
            }
            None => {
                glob::covers_star_only(self.text, subcluster)
                    || (text.ends_with('*')
                        && glob::covers_star_only(self.text, &format!("{subcluster}/")))
            }
        }
    }

    /// Whether a restriction could apply to any file of the subcluster. May return false positives.
    pub fn can_restrict(self, subcluster: &str) -> bool {
        match self.subcluster {
            Some(named) => selects(named, subcluster),
            None if subcluster == GLOBAL => self.can_begin_with(GLOBAL),
            // No other subcluster can have a directory with that name.
            None => self.first_component() != GLOBAL,
        }
    }

    /// Whether the pattern is meant for other subclusters, so that it matches files of this one only in a directory
    /// that happens to have such a name. The directory `default` is no such accident.
    pub fn is_for_other_subcluster(self, subcluster: &str, known: &BTreeSet<String>) -> bool {
        let first = self.first_component();
        self.subcluster.is_none()
            && first != subcluster
            && first != DEFAULT
            && known.contains(first)
    }

    pub(crate) fn first_component(self) -> &'a str {
        let text = glob::normalize(self.text);
        text.split_once('/').map_or(text, |(first, _)| first)
    }

    fn names_other_subcluster(self, subcluster: &str, known: &BTreeSet<String>) -> bool {
        let can_name = |name: &str| glob::matches(self.first_component(), name);
        !can_name(subcluster) && (can_name(DEFAULT) || known.iter().any(|name| can_name(name)))
    }

    /// Whether the pattern could match a path below this directory. Wildcards also match slashes.
    fn can_begin_with(self, directory: &str) -> bool {
        let first = self.first_component();
        match first.find(['*', '?', '[', '\\']) {
            Some(wildcard) => directory.starts_with(&first[..wildcard]),
            None => first == directory,
        }
    }
}

/// The names that a rule can match a file by. Nodes write the secret `PATH.age` as `PATH`, so it has both.
fn names(path: &str) -> impl Iterator<Item = &str> {
    let plaintext = secret_path::decrypted(path.as_bytes()).map(|plain| &path[..plain.len()]);
    std::iter::once(path).chain(plaintext)
}

fn selects(named: &str, subcluster: &str) -> bool {
    named == subcluster || named == EVERY_SUBCLUSTER
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_for_a_file_also_applies_to_the_secret_that_nodes_write_as_that_file() {
        let pattern = RulePattern::unqualified("*.conf");
        assert!(pattern.restricts("west", "default/a.conf.age"));
        assert!(pattern.grants("west", "default/a.conf.age", &BTreeSet::new()));
        assert!(!pattern.restricts("west", "default/a.key.age"));
    }
}
