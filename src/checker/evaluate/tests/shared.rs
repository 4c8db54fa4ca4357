//! Nodes share the work of reading files, which must not change what any of them reads.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::{MAIN, TestSources, known, node, reads};
use crate::Configuration;

const NODES: [&str; 3] = ["mta1", "mta2", "mta3"];
const SITE: [(&str, &str); 7] = [
    (MAIN, "a = 0 include \"first\" include \"d\" include \"own\" b = 0"),
    ("default/first", "include \"e\""),
    ("default/d/1", "a = 1"),
    ("default/d/2", "b = 2"),
    ("default/e/1", "a = 3"),
    ("default/e/2", "Domain \"x\" { a = 4 }"),
    ("mta1/own", "b = 5"),
];
const PATHS: &[&str] = &[
    MAIN,
    "default/first",
    "default/d/1",
    "default/e/1",
    "mta2/own",
    "mta3/own",
    "mta2/ecelerity.conf",
];
const STATEMENTS: &[&str] = &[
    "a = 6",
    "b = 7",
    "Domain \"x\" { }",
    "include \"own\"",
    "include \"first\"",
    "include \"d\"",
    "include \"2\"",
    "include \"../e\"",
    "Domain \"x\" { include \"e\" }",
    "include \"missing\"",
];

/// Everything that depends on what a node reads, and on the order.
fn view(configuration: &Configuration, name: &str) -> Vec<String> {
    let node = node(configuration, name);
    let mut facts = vec![reads(configuration, name).join(" ")];
    for option in configuration.options().filter(|option| option.nodes().contains(node)) {
        facts.push(format!("{option:?} {:?} {:?}", option.winner(node), option.overridden(node)));
    }
    for stanza in configuration.stanzas().filter(|stanza| stanza.nodes().contains(node)) {
        facts.push(format!("{stanza} {:?}", stanza.position(node)));
    }
    for gap in configuration.gaps().filter(|gap| gap.nodes.contains(node)) {
        facts.push(gap.to_string());
    }
    facts.sort();
    facts
}

proptest! {
    #[test]
    fn node_reads_the_same_with_others_as_alone(
        edits in vec((select(PATHS), vec(select(STATEMENTS), 1..4)), 0..6),
    ) {
        let mut files = TestSources::new(&SITE);
        for (path, statements) in edits {
            files = files.with(&[(path, &statements.join("\n"))]);
        }
        let together = files.clone().with_nodes(known(&NODES)).site();
        for name in NODES {
            let mut alone = files.clone().with_nodes(known(&[name]));
            for path in PATHS.iter().chain(&["mta1/own"]) {
                // The directory of another node would bring that node back.
                if path.starts_with("mta") && !path.starts_with(name) {
                    alone = alone.with(&[(path, "")]);
                }
            }
            let alone = alone.site();
            prop_assert_eq!(view(&together.mail_server, name), view(&alone.mail_server, name));
        }
    }
}
