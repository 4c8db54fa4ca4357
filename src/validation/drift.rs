//! Compares a mail server's running configuration with its committed files.

use std::collections::BTreeSet;
use std::fmt;

use ecconfigd_momentum::{EffectiveOptions, IncludeTarget};

use super::options::specs;

/// The saved running configuration, in the node's directory on the `running` branch.
pub const RUNNING_FILE: &str = "running.conf";
/// A patch of the node's latest uncommitted changes, in the same directory.
pub const EDITS_FILE: &str = "edits.diff";

/// An option whose running value differs from the committed one. `Display` formats it as patch lines.
#[derive(Debug)]
pub struct DriftedOption {
    /// The option's name, prefixed with its enclosing stanzas.
    pub name: String,
    committed: BTreeSet<String>,
    running: BTreeSet<String>,
}

/// Compares a running configuration with a node's files, which `find` looks up. Returns an empty list if either side
/// cannot be parsed.
pub fn drifted_options(
    running: &[u8],
    node: &str,
    find: &mut dyn FnMut(&str) -> Option<IncludeTarget>,
) -> Vec<DriftedOption> {
    let Some(running) = EffectiveOptions::of_text(running) else { return Vec::new() };
    let Some(files) = EffectiveOptions::of_node(node, find) else { return Vec::new() };
    let keys: BTreeSet<_> = files.values.keys().chain(running.values.keys()).collect();
    let drifted = keys.into_iter().filter_map(|key @ (stanzas, name)| {
        let [committed, running] =
            [&files, &running].map(|it| it.values.get(key).cloned().unwrap_or_default());
        let is_default = |value: &String| {
            specs(name).iter().any(|it| EffectiveOptions::word(it.default) == *value)
        };
        let is_same = match (committed.is_empty(), running.is_empty()) {
            (true, _) => !files.is_complete(stanzas) || running.iter().all(is_default),
            (_, true) => committed.iter().any(is_default),
            // If the files set an option more than once, only one value may take effect.
            _ => running.is_subset(&committed),
        };
        (!is_same).then(|| DriftedOption { name: format!("{stanzas}{name}"), committed, running })
    });
    drifted.collect()
}

impl fmt::Display for DriftedOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.committed.iter().try_for_each(|value| writeln!(f, "-{} = {value}", self.name))?;
        self.running.iter().try_for_each(|value| writeln!(f, "+{} = {value}", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drift(running: &str, main: &str) -> String {
        let find = &mut |path: &str| {
            (path == "mta1/ecelerity.conf").then(|| IncludeTarget::File(main.into()))
        };
        drifted_options(running.as_bytes(), "mta1", find).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn layout_differences_are_not_drift() {
        let files =
            "# Text\nA = yes\nS \"X\" { b = [ k = 1 l = 2 ] }\nS \"x\" { c = word }\nd = 1\nd = 2";
        assert_eq!(
            drift("d = 2\ns \"x\" {\nc = \"word\"\nB = [ l = 2 k = 1 ] }\na = true", files),
            ""
        );
    }

    #[test]
    fn option_may_come_from_a_node_local_include() {
        let files = "s { include \"/etc/local.conf\" }\nc = 1";
        assert_eq!(drift("s { a = 1 }\nb = 2", files), "+b = 2\n-c = 1\n");
    }

    #[test]
    fn include_cycle_terminates() {
        let files = "a = 1\ninclude \"ecelerity.conf\"\ninclude \"ecelerity.conf\"";
        assert_eq!(drift("a = 2", files), "-a = 1\n+a = 2\n");
    }
}
