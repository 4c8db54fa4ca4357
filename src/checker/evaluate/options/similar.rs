//! Suggests corrections for misspelled names.

use std::sync::LazyLock;

use strsim::osa_distance;

use super::{OptionSpec, all};

/// The closest name in `known` that is within one or two edits of `name`.
pub fn similar<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    let written = letters(name);
    let max_distance = max_distance(&written)?;
    let distance = |known: &'k str| {
        // There may be thousands of candidates, and their length rules out most of them.
        let length = known.bytes().filter(|byte| !matches!(byte, b'_' | b'-')).count();
        if length.abs_diff(written.len()) > max_distance {
            return None;
        }
        let letters = letters(known);
        // `server2` is not a misspelling of `server1`.
        if differ_only_in_number(&written, &letters) {
            return None;
        }
        Some((osa_distance(&written, &letters), known))
    };
    let (edits, closest) = known.into_iter().filter_map(distance).min()?;
    (edits <= max_distance).then_some(closest)
}

/// Like [`similar`], among the documented names that satisfy `is_possible`. A site can have thousands of unknown
/// names, so candidates are filtered cheaply before the edit distance is computed.
pub fn similar_option(
    name: &str,
    is_possible: impl Fn(&OptionSpec) -> bool,
) -> Option<&'static str> {
    let written = letters(name);
    let max_distance = max_distance(&written)?;
    let set = letter_set(&written);
    let shortest = written.len() - max_distance;
    let start = KNOWN.partition_point(|known| known.letters.len() < shortest);
    let longest = written.len() + max_distance;
    let candidates = KNOWN[start..].iter().take_while(|known| known.letters.len() <= longest);
    let is_candidate = |known: &&Known| {
        // A substitution removes at most one letter from the set and adds at most one.
        (known.set ^ set).count_ones() as usize <= 2 * max_distance
            && is_possible(known.spec)
            && !differ_only_in_number(&written, &known.letters)
    };
    let distance = |known: &Known| (osa_distance(&written, &known.letters), known.spec.name);
    let (edits, closest) = candidates.filter(is_candidate).map(distance).min()?;
    (edits <= max_distance).then_some(closest)
}

/// A documented name, normalized for comparison.
struct Known {
    letters: String,
    set: u32,
    spec: &'static OptionSpec,
}

/// All documented names, shortest first.
static KNOWN: LazyLock<Vec<Known>> = LazyLock::new(|| {
    let known = |spec: &'static OptionSpec| {
        let letters = letters(spec.name);
        Known { set: letter_set(&letters), letters, spec }
    };
    let mut all: Vec<Known> = all().iter().map(known).collect();
    all.sort_by_key(|known| known.letters.len());
    all
});

/// A bit set of the letters that occur in a name.
fn letter_set(letters: &str) -> u32 {
    letters.bytes().fold(0, |set, byte| set | 1 << (byte % 32))
}

/// The maximum edit distance, or `None` if the name is too short for a reliable suggestion.
fn max_distance(letters: &str) -> Option<usize> {
    match letters.len() {
        0..4 => None,
        4..8 => Some(1),
        _ => Some(2),
    }
}

/// The name in lower case and without separators, which users often get wrong.
fn letters(name: &str) -> String {
    name.chars().filter(|c| !matches!(c, '_' | '-')).map(|c| c.to_ascii_lowercase()).collect()
}

/// Whether the names differ only in a trailing number, such as `server1` and `server2`.
fn differ_only_in_number(left: &str, right: &str) -> bool {
    let stem = |name: &str| name.trim_end_matches(|c: char| c.is_ascii_digit()).len();
    left != right && left[..stem(left)] == right[..stem(right)]
}

/// Capitalizes `known` to match `written`. For example, `TLS_Verfy` yields `TLS_Verify`.
pub fn match_case(written: &str, known: &str) -> String {
    let is_upper = |word: &str| word.len() > 1 && !word.contains(|c: char| c.is_ascii_lowercase());
    if !written.starts_with(|c: char| c.is_ascii_uppercase()) {
        return known.to_owned();
    }
    let mut written_words = written.split('_');
    let spell = |word: &str| {
        let is_all_capitals = written_words.next().is_some_and(is_upper);
        let end = if is_all_capitals { word.len() } else { word.len().min(1) };
        word[..end].to_ascii_uppercase() + &word[end..]
    };
    known.split('_').map(spell).collect::<Vec<_>>().join("_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_the_closest_name() {
        let known = ["tls", "server", "max_retries", "retry_interval", "max_retry_interval"];
        for (written, suggestion) in [
            ("Max_Retrys", Some("max_retries")),
            ("MaxRetryInterval", Some("max_retry_interval")),
            ("retry-intreval", Some("retry_interval")),
            ("sever", Some("server")),
            ("seer", None),
            ("server2", None),
            ("tsl", None),
            ("min_retries_", Some("max_retries")),
            ("frobnicate", None),
        ] {
            assert_eq!(similar(written, known), suggestion, "{written}");
        }
    }

    #[test]
    fn suggestion_matches_the_written_capitalization() {
        assert_eq!(match_case("TLS_Verfy", "tls_verify"), "TLS_Verify");
        assert_eq!(match_case("MaxRetries", "max_retries"), "Max_Retries");
        assert_eq!(match_case("max_retrys", "max_retries"), "max_retries");
    }
}
