//! Compares the patterns in the settings with libgit2's pathspecs, whose syntax they accept.

use ecconfigd_base::glob;
use ecconfigd_settings::ValidationSettings;
use git2::{Pathspec, PathspecFlags};
use proptest::collection::vec;
use proptest::prelude::*;

const SEGMENT: &str =
    r"([ab1*?!^\]\[-]|\\[ab*?\[]|\[[!^]?([ab\]-]|a-b|\\\]|\[:digit:\]){1,3}\]){1,3}";
const PATH: &str = r"[ab][ab1*?\]\[-]{0,2}(/[ab1*?\]\[-]{1,2}){0,2}";

fn pattern() -> impl Strategy<Value = String> {
    let segments =
        vec(prop_oneof![SEGMENT, "[ab*?]{1,2}"], 1..3).prop_map(|segments| segments.join("/"));
    ("/?", segments, "/?")
        .prop_map(|(start, middle, end)| format!("{start}{middle}{end}"))
        .prop_filter("an exception", |pattern| !pattern.starts_with('!'))
}

fn pathspec(patterns: &[String], path: &str) -> bool {
    Pathspec::new(patterns).unwrap().matches_path(path.as_ref(), PathspecFlags::DEFAULT)
}

fn with_directories(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end]).chain([path])
}

/// A reference implementation of patterns in which only `*` is special.
fn stars(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start).is_some_and(|text| (0..=text.len()).any(|at| stars(rest, &text[at..])))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn pattern_covers_exactly_the_pathspec_and_star_matches(pattern in pattern(), paths in vec(PATH, 20)) {
        for path in &paths {
            let matches = |path| pathspec(std::slice::from_ref(&pattern), path) || stars(pattern.trim_matches('/'), path);
            prop_assert_eq!(glob::covers(&pattern, path), with_directories(path).any(matches), "{}", path);
            prop_assert_eq!(glob::matches_stars(&pattern, path), stars(&pattern, path), "{}", path);
        }
    }

    #[test]
    fn exceptions_in_ignore_work_as_in_a_pathspec(
        ignore in vec(r"!?([ab]{1,2}(/[ab])?|[ab?*]{0,2}(/[ab?])?\*)", 1..4).prop_filter("absolute", |all| all.iter().all(|pattern| !pattern.trim_start_matches('!').starts_with('/'))),
        path in "[ab]{1,2}(/[ab]{1,2}){0,2}",
    ) {
        let settings = ValidationSettings { ignore: ignore.clone().into(), ..Default::default() };
        prop_assert_eq!(settings.ignores(&path), pathspec(&ignore, &path));
    }
}

/// A matcher that backtracks over every star would never finish this test.
#[test]
fn many_stars_do_not_take_exponential_time() {
    let pattern = "*a?".repeat(100);
    let path = "a".repeat(2000);
    assert!(glob::covers(&pattern, &path) && !glob::covers(&format!("{pattern}b"), &path));
}
