//! Which files of a working copy a node installs for its services, such as Postfix.
//!
//! A *name* is a path below `default` or a node's directory, such as `postfix/main.cf`.

use std::collections::BTreeMap;

use crate::secret_path;

/// The directory with the files of all nodes.
pub const SHARED: &str = "default";
/// The suffix of a file that is added to the end of another.
pub const APPEND: &str = ".append";

/// Whether `name` is `top`, or is in that directory.
pub fn is_within(name: &str, top: &str) -> bool {
    name.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether this is a hidden file, or a copy that an editor or a conflict has left.
pub fn is_ignored(name: &str) -> bool {
    name.split('/').any(|part| part.starts_with('.'))
        || name.ends_with('~')
        || name.ends_with(".mine")
}

/// For each name within `tops`, the `paths` that make up its content on `node`, in order.
///
/// The node's own file replaces the shared one, and files with the suffix [`APPEND`] follow. If the first path has that
/// suffix, there is nothing to append to. A secret is listed by its encrypted file, even if `paths` has both.
pub fn sources<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    node: &str,
    tops: &[String],
) -> BTreeMap<&'a str, Vec<&'a str>> {
    // The key sorts `default` before the node, and within each a whole file before its additions.
    let mut parts = BTreeMap::new();
    for path in paths {
        let Some((directory, file)) = path.split_once('/') else { continue };
        let plaintext = file.strip_suffix(secret_path::SUFFIX).unwrap_or(file);
        let name = plaintext.strip_suffix(APPEND).unwrap_or(plaintext);
        let is_own = directory != SHARED && directory.eq_ignore_ascii_case(node);
        if (is_own || directory == SHARED)
            && !is_ignored(name)
            && tops.iter().any(|top| is_within(name, top))
        {
            let part = parts.entry((name, is_own, name != plaintext)).or_insert(path);
            *part = path.max(part);
        }
    }

    let mut sources: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for ((name, _, is_addition), path) in parts {
        let paths = sources.entry(name).or_default();
        if !is_addition {
            paths.clear();
        }
        paths.push(path);
    }
    sources
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_files_replace_or_follow_the_shared_ones() {
        let cases = [
            ("default/mail/a mta2/mail/a global/mail/a", "default/mail/a"),
            ("MTA1/mail/a default/mail/a", "MTA1/mail/a"),
            ("mta1/mail/a.append default/mail/a", "default/mail/a mta1/mail/a.append"),
            ("default/mail/a default/mail/a.append mta1/mail/a", "mta1/mail/a"),
            ("mta1/mail/a mta1/mail/a.append default/mail/a", "mta1/mail/a mta1/mail/a.append"),
            ("default/mail/a.age default/mail/a", "default/mail/a.age"),
            ("default/mail/a.age mta1/mail/a", "mta1/mail/a"),
            (
                "default/mail/a mta1/mail/a.append mta1/mail/a.append.age",
                "default/mail/a mta1/mail/a.append.age",
            ),
            ("mta1/mail/a.append", "mta1/mail/a.append"),
            (
                "default/mail/a default/mail/a~ default/mail/a.mine default/mail/.a default/mail2",
                "default/mail/a",
            ),
        ];
        for (paths, expected) in cases {
            let found = sources(paths.split(' '), "mta1", &["mail".to_owned()]);
            let expected = BTreeMap::from([("mail/a", Vec::from_iter(expected.split(' ')))]);
            assert_eq!(found, expected, "{paths}");
        }
    }
}
