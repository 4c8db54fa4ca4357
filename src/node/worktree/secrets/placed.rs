//! Records which files in the tree are plaintexts, for eccfg and for git.
//!
//! The list belongs to a generation, so it is swapped with the tree. A file stays on it until eccfg has removed the
//! file, so a plaintext cannot be committed even if its `.age` file is deleted by hand.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{self, if_present};

use crate::generation::Generation;
use crate::paths::remove_file;
use crate::{Checkout, Error};

/// Paths within one checkout.
pub(crate) type PlacedPaths = BTreeSet<Vec<u8>>;

const BEGIN: &[u8] = b"# Plaintexts of secrets. eccfg rewrites this section.\n";
const END: &[u8] = b"# End of the plaintexts.\n";

fn list_file(checkout: &Checkout, generation: Generation) -> PathBuf {
    generation.directory(checkout.repository.path()).join("plaintexts")
}

fn read_file(file: &Path) -> Result<Vec<u8>, Error> {
    Ok(if_present(fs::read(file)).map_err(Error::file(file))?.unwrap_or_default())
}

pub(crate) fn read(
    checkout: &Checkout,
    generation: Option<Generation>,
) -> Result<PlacedPaths, Error> {
    let Some(generation) = generation else { return Ok(PlacedPaths::new()) };
    let list = read_file(&list_file(checkout, generation))?;
    Ok(list.split(|&byte| byte == 0).filter(|path| !path.is_empty()).map(<[u8]>::to_vec).collect())
}

/// The paths that hold a plaintext before or after an update.
pub fn read_both(checkout: &Checkout) -> Result<PlacedPaths, Error> {
    Ok(&read(checkout, Some(Generation::A))? | &read(checkout, Some(Generation::B))?)
}

pub(crate) fn write(
    checkout: &Checkout,
    generation: Generation,
    paths: &PlacedPaths,
) -> Result<(), Error> {
    if read(checkout, Some(generation))? == *paths {
        return Ok(());
    }
    let file = list_file(checkout, generation);
    if paths.is_empty() {
        return remove_file(&file);
    }
    let list = Vec::from_iter(paths.iter().cloned()).join(&0);
    files::replace(&file, &list, 0o644, None).map_err(Error::file(&file))
}

/// Makes git ignore exactly these paths, in addition to the other patterns in `info/exclude`.
pub(crate) fn exclude(checkout: &Checkout, paths: &PlacedPaths) -> Result<(), Error> {
    let file = checkout.repository.path().join("info/exclude");
    let before = read_file(&file)?;
    let after = with_section(&before, paths);
    if after == before {
        Ok(())
    } else {
        files::replace(&file, &after, 0o644, None).map_err(Error::file(&file))
    }
}

/// The section comes last, because the last matching pattern wins.
fn with_section(text: &[u8], paths: &PlacedPaths) -> Vec<u8> {
    let mut result = Vec::new();
    let mut is_inside = false;
    for line in text.split_inclusive(|&byte| byte == b'\n') {
        match line {
            BEGIN => is_inside = true,
            END => is_inside = false,
            _ if is_inside => {}
            _ => result.extend(line),
        }
    }
    if !paths.is_empty() {
        if !result.is_empty() && !result.ends_with(b"\n") {
            result.push(b'\n');
        }
        result.extend(BEGIN);
        result.extend(paths.iter().flat_map(|path| pattern(path)));
        result.extend(END);
    }
    result
}

/// The gitignore(5) line for one file.
fn pattern(path: &[u8]) -> Vec<u8> {
    let mut line = vec![b'/'];
    for &byte in path {
        match byte {
            // A line break cannot be escaped.
            b'\n' | b'\r' => line.push(b'?'),
            b'*' | b'?' | b'[' | b'\\' | b' ' => line.extend([b'\\', byte]),
            _ => line.push(byte),
        }
    }
    line.push(b'\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_is_replaced_and_other_patterns_are_kept() {
        let paths = PlacedPaths::from([b"a [1]*\n!b".to_vec()]);
        let with = with_section(b"*~", &paths);
        assert_eq!(with, [b"*~\n", BEGIN, b"/a\\ \\[1]\\*?!b\n", END].concat());
        assert_eq!(with_section(&with, &paths), with);
        let extended = [&with[..], b"local\n"].concat();
        assert_eq!(with_section(&extended, &PlacedPaths::new()), b"*~\nlocal\n");
    }
}
