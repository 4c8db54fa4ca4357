//! A change that the mail server cannot load.

use std::fs;
use std::process::Output;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, eventually, succeeds, text};

/// Pulls with a mail server that copies the file that it loads to `loaded`, and rejects a file that contains `bad`.
fn pull(node: &Machine) -> Output {
    let file = node.conf.join("default/a.conf");
    let loaded = node.root.join("loaded");
    let reload = format!("! grep -q bad {file:?} && cp {file:?} {loaded:?}");
    node.eccfg(&["pull"]).env("ECCFG_RELOAD", reload).env("ECCFG_HEALTH", "true").output().unwrap()
}

fn loaded(node: &Machine) -> String {
    fs::read_to_string(node.root.join("loaded")).unwrap()
}

#[test]
fn bad_change_is_reverted_on_the_first_node_and_reaches_no_other() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let nodes = ["mta1", "mta2"].map(|name| Machine::named(&server, name));
    clone.push_file("default/a.conf", "# good\n");
    for node in &nodes {
        succeeds(pull(node));
    }
    let [mta1, mta2] = nodes;
    let settings = r#"
        group "canary" { nodes = ( "mta1" ) }
        rollout "default" { waves = ( "canary" "100%" ) }
    "#;
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);

    clone.push_file("default/a.conf", "# bad\n");
    eventually("the first node has tried the change", || {
        text(&pull(&mta1)).contains("failed to load on this node")
    });
    assert_eq!(mta1.read("default/a.conf"), "# good\n");
    assert_eq!(loaded(&mta1), "# good\n");

    succeeds(pull(&mta2));
    assert_eq!(loaded(&mta2), "# good\n");
    eventually("the rollout has stopped", || text(&mta2.run("rollout")).contains("stopped"));
}
