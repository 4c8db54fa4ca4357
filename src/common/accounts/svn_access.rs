//! Subversion's access rules, as described under "Path-Based Authorization" in the Subversion book.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A user's access to a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SvnRight {
    /// No access.
    NoAccess,
    /// Read only.
    Read,
    /// Read and commit.
    Write,
}

/// A parsed access file.
#[derive(Debug, Default)]
pub struct SvnAccess {
    /// The members of each `@group`, and the name behind each `&alias`.
    groups: BTreeMap<String, String>,
    rules: Vec<Rule>,
    /// Lines that are malformed or irrelevant to accounts and live directories, with their line numbers.
    pub other_lines: Vec<(usize, String)>,
}

#[derive(Debug)]
struct Rule {
    repository: Option<String>,
    path: String,
    who: String,
    right: SvnRight,
}

impl SvnAccess {
    /// Parses the file. `live` lists the directories that nodes check out, such as `/boot`.
    pub fn parse(text: &str, live: &[&Path]) -> Self {
        let mut access = Self::default();
        let mut section = String::new();
        for (number, line) in joined_lines(text) {
            if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                section = name.to_owned();
                continue;
            }
            let is_relevant = match line.split_once(['=', ':']) {
                Some((name, value)) => access.add(&section, name.trim(), value, live),
                None => false,
            };
            if !is_relevant {
                access.other_lines.push((number, format!("[{section}] {line}")));
            }
        }
        access
    }

    /// Adds a group, an alias or a rule. Returns whether it can affect an account's access to a `live` directory.
    fn add(&mut self, section: &str, name: &str, value: &str, live: &[&Path]) -> bool {
        if section == "groups" || section == "aliases" {
            let sign = if section == "groups" { '@' } else { '&' };
            self.groups.insert(format!("{sign}{name}"), value.to_owned());
            return true;
        }

        let (repository, path) = match section.split_once(':') {
            Some((repository, path)) if !section.starts_with('/') => {
                (Some(repository.to_owned()), path)
            }
            _ => (None, section),
        };
        let right = if value.contains('w') {
            SvnRight::Write
        } else if value.contains('r') {
            SvnRight::Read
        } else {
            SvnRight::NoAccess
        };
        self.rules.push(Rule { repository, path: path.to_owned(), who: name.to_owned(), right });
        let is_related = |live: &&Path| live.starts_with(path) || Path::new(path).starts_with(live);
        name != "$anonymous" && live.iter().any(is_related)
    }

    /// A user's access to a path. The innermost section that names the user wins, a repository's section takes
    /// precedence over a global one, and rights within a section are combined.
    pub fn right(&self, user: &str, repository: &str, path: impl AsRef<Path>) -> SvnRight {
        let rules = self
            .rules_of(repository)
            .filter(|rule| path.as_ref().starts_with(&rule.path) && self.names(&rule.who, user));
        let winner = rules.max_by_key(|rule| {
            let depth = Path::new(&rule.path).components().count();
            (depth, rule.repository.is_some(), rule.right)
        });
        winner.map_or(SvnRight::NoAccess, |rule| rule.right)
    }

    /// The live directory and the paths below it at which access may change, parents first.
    pub fn boundaries<'a>(&'a self, repository: &str, live: &'a Path) -> BTreeSet<&'a Path> {
        let paths =
            self.rules_of(repository).map(|rule| Path::new(&rule.path).components().as_path());
        paths.filter(|path| path.starts_with(live)).chain([live]).collect()
    }

    /// Whether any rule lets this user commit.
    pub fn can_write(&self, user: &str) -> bool {
        self.rules.iter().any(|rule| rule.right == SvnRight::Write && self.names(&rule.who, user))
    }

    fn rules_of<'a>(&'a self, repository: &str) -> impl Iterator<Item = &'a Rule> {
        self.rules
            .iter()
            .filter(move |rule| rule.repository.as_deref().is_none_or(|name| name == repository))
    }

    /// Whether the subject of a rule covers `user`. It is a name, `@group`, `&alias` or wildcard, and `~` negates it.
    fn names(&self, who: &str, user: &str) -> bool {
        // A group that is defined elsewhere cannot be negated, because its members are unknown.
        if let Some(group) = who.strip_prefix('~')
            && group.starts_with(['@', '&'])
            && !self.groups.contains_key(group)
        {
            return false;
        }

        // Each name is expanded only once, because groups may contain each other.
        let mut seen = BTreeSet::new();
        let mut next = vec![who.trim_start_matches('~')];
        while let Some(name) = next.pop() {
            if seen.insert(name)
                && let Some(members) = self.groups.get(name)
            {
                next.extend(members.split(',').map(str::trim));
            }
        }
        let is_named = [user, "*", "$authenticated"].iter().any(|name| seen.contains(name));
        if who.starts_with('~') { !is_named } else { is_named }
    }
}

/// The numbered lines without comments. An indented line continues the previous value.
fn joined_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let trimmed = line.trim();
        if trimmed.is_empty() || trimmed.starts_with('#') {
            continue;
        }
        let is_continuation = line.starts_with([' ', '\t']) && !line.contains('=');
        if is_continuation && let Some((_, previous)) = lines.last_mut() {
            previous.push_str(line);
        } else {
            lines.push((number, trimmed.to_owned()));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::SvnRight::{NoAccess, Read, Write};
    use super::*;

    #[test]
    fn innermost_section_that_names_a_user_wins() {
        let access = SvnAccess::parse(
            "\u{feff}[aliases]\nb = two\n[groups]\nops = one,\n  @more\nmore = &b, @ops\n[/]\n* = r\n@ops = rw\n\
             [/boot/a]\ntwo = rw\n~@ops =\n[west:/boot/a]\ntwo = r\n[:glob:/**/x]\none =\n",
            &[Path::new("/boot")],
        );
        let rights = |repository, path: &str| {
            ["one", "two", "three"].map(|user| access.right(user, repository, path))
        };
        assert_eq!(rights("west", "/boot/ab"), [Write, Write, Read]);
        assert_eq!(rights("east", "/boot/a"), [Write, Write, NoAccess]);
        assert_eq!(rights("west", "/boot/a/b"), [Write, Read, NoAccess]);
        assert_eq!(access.other_lines, [(16, "[:glob:/**/x] one =".to_owned())]);
    }
}
