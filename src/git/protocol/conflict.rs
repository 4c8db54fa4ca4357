//! The words with which a server refuses what concerns a subcluster in CONFLICT. git shows them to people,
//! and eccfg recognises them.

const SUBJECT: &str = "subcluster ";
const PREDICATE: &str = "is in CONFLICT: ";

/// The beginning of the refusal.
pub fn in_conflict(subcluster: &str) -> String {
    format!("{SUBJECT}{subcluster} {PREDICATE}")
}

/// Whether a refusal says that a subcluster is in CONFLICT. Others may name files that are called so.
pub fn is_conflict(refusal: &str) -> bool {
    let rest = refusal.strip_prefix(SUBJECT).and_then(|rest| rest.split_once(' '));
    rest.is_some_and(|(_subcluster, rest)| rest.starts_with(PREDICATE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_are_those_of_the_versions_in_use() {
        assert_eq!(in_conflict("default"), "subcluster default is in CONFLICT: ");
        assert!(is_conflict("subcluster default is in CONFLICT: updates and commits are refused"));
        assert!(!is_conflict("the file default/CONFLICT is larger than 1 MB"));
        assert!(!is_conflict("subcluster default has no file \"is in CONFLICT: \""));
    }
}
