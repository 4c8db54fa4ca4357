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
            } else if !line
                .split_once(['=', ':'])
                .is_some_and(|(name, value)| access.add(&section, name.trim(), value, live))
            {
                access.other_lines.push((number, format!("[{section}] {line}")));
            }
        }
        access
    }

    fn add(&mut self, section: &str, name: &str, value: &str, live: &[&Path]) -> bool {
        if let Some((_, sign)) =
            [("groups", '@'), ("aliases", '&')].iter().find(|(heading, _)| *heading == section)
        {
            self.groups.insert(format!("{sign}{name}"), value.to_owned());
            return true;
        }
        let (repository, path) = match section.split_once(':').filter(|_| !section.starts_with('/'))
        {
            Some((repository, path)) => (Some(repository.to_owned()), path),
            None => (None, section),
        };
        let right = match value {
            _ if value.contains('w') => SvnRight::Write,
            _ if value.contains('r') => SvnRight::Read,
            _ => SvnRight::NoAccess,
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
        let ranked = rules.map(|rule| {
            (Path::new(&rule.path).components().count(), rule.repository.is_some(), rule.right)
        });
        ranked.max().map_or(SvnRight::NoAccess, |(.., right)| right)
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

    fn names(&self, who: &str, user: &str) -> bool {
        // A group that is defined elsewhere cannot be negated, because its members are unknown.
        if who
            .strip_prefix('~')
            .is_some_and(|group| group.starts_with(['@', '&']) && !self.groups.contains_key(group))
        {
            return false;
        }
        let mut seen = BTreeSet::new();
        let mut next = vec![who.trim_start_matches('~')];
        while let Some(name) = next.pop() {
            if let (true, Some(members)) = (seen.insert(name), self.groups.get(name)) {
                next.extend(members.split(',').map(str::trim));
            }
        }
        [user, "*", "$authenticated"].iter().any(|name| seen.contains(name)) != who.starts_with('~')
    }
}

/// The numbered lines without comments. An indented line continues the previous value.
fn joined_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        match lines.last_mut() {
            _ if line.trim().is_empty() || line.trim().starts_with('#') => {}
            Some((_, last)) if line.starts_with([' ', '\t']) && !line.contains('=') => {
                last.push_str(line)
            }
            _ => lines.push((number, line.trim().to_owned())),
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
