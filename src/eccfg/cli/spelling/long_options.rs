//! Shortened long options.

use clap::Arg;

/// The options that the tool before eccfg had. They may be shortened while they stay unique among
/// themselves, whatever options have come since.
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

/// All other options need this many letters. So a single letter that people know from Subversion or git is
/// never taken for an option that only begins with it.
const MIN_LETTERS: usize = 3;

/// The option that a name means, which may be shortened. None if there is none, or more than one.
pub fn find<'a>(options: &[&'a Arg], typed: &str) -> Option<&'a Arg> {
    let exact = options.iter().find(|option| names(option).any(|name| name == typed));
    let is_original = |name: &str| ORIGINAL.contains(&name) && name.starts_with(typed);
    let is_other = |name: &str| typed.len() >= MIN_LETTERS && name.starts_with(typed);
    let exact = exact.copied();
    exact.or_else(|| only(options, is_original)).or_else(|| only(options, is_other))
}

/// The only option that has such a name.
fn only<'a>(options: &[&'a Arg], is_wanted: impl Fn(&str) -> bool) -> Option<&'a Arg> {
    let mut found = options.iter().filter(|option| names(option).any(&is_wanted));
    found.next().copied().filter(|_| found.next().is_none())
}

fn names<'a>(option: &&'a Arg) -> impl Iterator<Item = &'a str> + use<'a> {
    let aliases = option.get_all_aliases().unwrap_or_default();
    option.get_long().into_iter().chain(aliases)
}
