//! Texts from files and repositories as they can be printed on any terminal.

use std::fmt::Display;

use ecconfigd_base::print::harmless;

/// A path or another text, with a replacement character for each control character, each that changes the
/// direction of the text, and each byte that is not UTF-8.
pub fn printable(text: &[u8]) -> impl Display {
    String::from_utf8_lossy(text).chars().map(harmless).collect::<String>()
}

/// Several paths, separated by commas.
pub fn printable_list<'a>(paths: impl Iterator<Item = &'a [u8]>) -> String {
    paths.map(|path| printable(path).to_string()).collect::<Vec<_>>().join(", ")
}

/// The first `count` of these paths, separated by commas, and how many more there are.
pub fn printable_beginning(paths: &[Vec<u8>], count: usize) -> String {
    let listed = printable_list(paths.iter().take(count).map(Vec::as_slice));
    match paths.len().saturating_sub(count) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
