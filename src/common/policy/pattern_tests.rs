//! A pattern protects every file that it matches, whether or not its first component is read as a subcluster.

use ecconfigd_base::glob;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use crate::{approval, writers};

const SUBCLUSTERS: [&str; 4] = ["default", "east", "global", "west"];

fn matches_either_way(
    covers: fn(&str, &str) -> bool,
    pattern: &str,
    subcluster: &str,
    path: &str,
) -> bool {
    let is_ancestor = |path: &str| glob::normalize(pattern).starts_with(&format!("{path}/"));
    let matches = |path: &str| covers(pattern, path) || is_ancestor(path);
    matches(&format!("{subcluster}/{path}")) || subcluster != GLOBAL && matches(path)
}

fn patterns() -> impl Strategy<Value = Vec<String>> {
    let pattern = r"(/|\./)?(default|west|global|a|\*|\*\*|w\*|g\*|\?|[d]?\[a-w\]\*)(/(default|west|a|\*|\?)){0,2}/?";
    let distinct = prop::collection::btree_set(pattern, 1..5);
    distinct.prop_map(Vec::from_iter).prop_shuffle()
}

/// Every subcluster with every path of up to three components.
fn files() -> Vec<(&'static str, String)> {
    let names = ["default", "west", "a"];
    let below = |paths: &[String]| -> Vec<String> {
        paths.iter().flat_map(|path| names.map(|name| format!("{path}/{name}"))).collect()
    };
    let top = names.map(String::from).to_vec();
    let paths = [below(&below(&top)), below(&top), top].concat();
    paths.iter().flat_map(|path| SUBCLUSTERS.map(|name| (name, path.clone()))).collect()
}

proptest! {
    #[test]
    fn writers_deny_whatever_either_reading_denies(
        patterns in patterns(),
        is_listed in any::<[bool; 4]>(),
        known in subsequence(SUBCLUSTERS.to_vec(), 0..=4),
    ) {
        let rules: Vec<_> = patterns.iter().zip(is_listed).collect();
        let stanza = |(pattern, is_listed): &(&String, bool)| {
            let account = if *is_listed { "postmaster" } else { "admin" };
            format!("writers \"{pattern}\" {{ accounts = ( {account} ) }}\n")
        };
        let mut settings = Settings::parse(String::from_iter(rules.iter().map(stanza)).as_bytes()).unwrap();
        settings.subclusters = known.into_iter().map(String::from).collect();
        for (subcluster, path) in files() {
            let is_denied = [glob::covers, glob::covers_star_only].into_iter().any(|covers| {
                let last = rules.iter().rfind(|(pattern, _)| matches_either_way(covers, pattern, subcluster, &path));
                last.is_some_and(|(_, is_listed)| !is_listed)
            });
            let paths = std::slice::from_ref(&path);
            if writers::check(&settings, subcluster, "postmaster", paths).is_ok() {
                prop_assert!(!is_denied, "{subcluster}:{path}");
            } else {
                prop_assert!(writers::can_deny(&settings, subcluster, "postmaster"), "{subcluster}:{path}");
                prop_assert!(writers::restricts_anywhere(&settings, "postmaster"));
            }
        }
    }

    #[test]
    fn approvals_are_required_wherever_either_reading_matches(
        general in patterns(),
        own in prop::option::of(patterns()),
        named in select(SUBCLUSTERS.to_vec()),
        required in 0..3_usize,
    ) {
        let list = |patterns: &Vec<String>| format!("paths = ( \"{}\" )", patterns.join("\" \""));
        let text = format!(
            "approval {{ {} }} approval \"{named}\" {{ required = {required} {} }}",
            list(&general),
            own.as_ref().map(list).unwrap_or_default(),
        );
        let settings = Settings::parse(text.as_bytes()).unwrap();
        for (subcluster, path) in files() {
            let (patterns, required) = if subcluster == named {
                (own.as_ref().unwrap_or(&general), required)
            } else {
                (&general, 1)
            };
            if patterns.iter().any(|pattern| matches_either_way(glob::covers, pattern, subcluster, &path)) {
                prop_assert!(approval::required(&settings, subcluster, &path) >= required);
                prop_assert!(required == 0 || approval::protects(&settings, subcluster));
            }
        }
    }
}
