//! Abbreviated long options.

use clap::Arg;

/// The options of the original tool. An abbreviation that is unique among these keeps working, even if a newer option
/// has the same prefix.
const ORIGINAL: [&str; 18] = [
    "add-all",
    "auto",
    "clustername",
    "debug",
    "delete-all",
    "help",
    "manual",
    "message",
    "mine",
    "password",
    "quiet",
    "revert",
    "singlenode",
    "theirs",
    "username",
    "version",
    "wc",
    "with-history",
];

/// The minimum length of an abbreviation for any other option. This prevents a short option from Subversion or git
/// from being mistaken for a long option that starts with the same letter.
const MIN_ABBREVIATION: usize = 3;

/// Finds an option by its name or abbreviation. Returns `None` if it is unknown or ambiguous.
pub fn find<'a>(options: &[&'a Arg], typed: &str) -> Option<&'a Arg> {
    if let Some(&exact) = options.iter().find(|option| names(option).any(|name| name == typed)) {
        return Some(exact);
    }
    let is_original = |name: &str| ORIGINAL.contains(&name) && name.starts_with(typed);
    let is_other = |name: &str| typed.len() >= MIN_ABBREVIATION && name.starts_with(typed);
    unique_match(options, is_original).or_else(|| unique_match(options, is_other))
}

/// The matching option, if there is exactly one.
fn unique_match<'a>(options: &[&'a Arg], is_match: impl Fn(&str) -> bool) -> Option<&'a Arg> {
    let mut found = options.iter().filter(|option| names(option).any(&is_match));
    let first = *found.next()?;
    if found.next().is_some() { None } else { Some(first) }
}

fn names<'a>(option: &&'a Arg) -> impl Iterator<Item = &'a str> + use<'a> {
    let aliases = option.get_all_aliases().unwrap_or_default();
    option.get_long().into_iter().chain(aliases)
}
