//! What administrators have decided for the nodes: the stanza `nodes` of the [settings](super::settings).

use std::time::Duration;

use ecconfigd_momentum::config::ParseError;

use super::settings::{self, Settings};

/// What holds for the nodes of one subcluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// How long the mail server of a node has to become healthy with a new revision, before the node goes back.
    pub confirm: Duration,
    /// How long a file has to be left alone before a local change of it is undone. `None` if changes only are reported.
    pub restore_after: Option<Duration>,
}

/// How long a file has to be left alone, if administrators have not said it.
const RESTORE_AFTER: Duration = Duration::from_secs(300);

impl Default for NodeSettings {
    fn default() -> Self {
        Self { confirm: Duration::from_secs(60), restore_after: None }
    }
}

impl NodeSettings {
    /// Reads what holds for a subcluster from the content of [`SETTINGS_FILE`](super::SETTINGS_FILE).
    ///
    /// # Errors
    /// The first mistake in the file.
    pub fn read(content: &[u8], subcluster: &str) -> Result<Self, ParseError> {
        settings::read(content, subcluster, Self::of)
    }

    pub(super) fn of(settings: &Settings<'_>) -> Self {
        let default = Self::default();
        let seconds = |option| settings.number("nodes", option).map(Duration::from_secs);
        let restores = match settings.word("nodes", "drift") {
            Some(word) => word == "restore",
            None => settings.says("drift", "restore"),
        };
        Self {
            confirm: seconds("confirm").unwrap_or(default.confirm),
            restore_after: restores.then(|| seconds("restore_after").unwrap_or(RESTORE_AFTER)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subcluster_may_have_its_own_time() {
        let file = b"nodes { confirm = 30 }\nnodes \"west\" { confirm = 5 }\n";
        let confirm = |file: &[u8], name: &str| NodeSettings::read(file, name).unwrap().confirm;
        assert_eq!(confirm(file, "west").as_secs(), 5);
        assert_eq!(confirm(file, "east").as_secs(), 30);
        assert_eq!(confirm(b"", "east").as_secs(), 60);
    }

    #[test]
    fn local_changes_are_undone_only_if_somebody_wants_that() {
        let after = |file: &[u8]| NodeSettings::read(file, "").unwrap().restore_after;
        assert_eq!(after(b"nodes { restore_after = 5 }"), None);
        assert_eq!(after(b"nodes { drift = report }"), None);
        assert_eq!(after(b"nodes { drift = restore }"), Some(RESTORE_AFTER));
        assert_eq!(after(b"nodes { drift = restore restore_after = 0 }"), Some(Duration::ZERO));
    }

    #[test]
    fn a_number_out_of_range_is_told_with_the_range() {
        for value in ["0", "601", "soon", "( 1 )", "99999999999999999999999"] {
            let file = format!("nodes {{ confirm = {value} }}");
            let mistake = NodeSettings::read(file.as_bytes(), "west").unwrap_err().to_string();
            assert_eq!(
                mistake,
                "line 1, column 19: confirm is a number from 1 to 600; write confirm = 60"
            );
        }
    }
}
