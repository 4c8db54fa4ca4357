//! Which failures a node blames on a release, and for how long.

use std::fs;

use super::{DIRECT, NO_BAKE, Site, WAVES};
use crate::fixture::machine::HealthyPeer;
use crate::fixture::{eventually, succeeds, text};

#[test]
fn undo_of_another_change_does_not_bring_back_the_release_that_killed_the_mail_server() {
    let site = Site::new(DIRECT);
    let peer = HealthyPeer::of(&site.server);
    site.use_commands(&["reload", "health"]);
    site.deploy("crash");
    peer.pull();
    fs::remove_file(site.node.root.join("down")).unwrap();
    site.pull();
    site.clone.push_file("b.txt", "b2\n");
    peer.pull();

    let undone = text(&site.node.eccfg(&["undo", "--yes"]).output().unwrap());
    assert!(undone.contains("Committed revision 5."), "{undone}");
    let printed = text(&site.pull());

    assert_eq!(site.loads("crash"), 1, "{printed}");
}

#[test]
fn outage_does_not_bring_back_a_change_that_git_has_reverted() {
    let site = Site::new(NO_BAKE);
    site.deploy("open");
    succeeds(site.pull());
    let settings = format!("nodes {{ confirm = 2 }}\n{WAVES}\n");
    site.server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    site.clone.push_file("a.txt", "a1\n");
    eventually("the node loads the revert", || {
        site.pull();
        site.loaded() == "a1 b1"
    });

    fs::write(site.node.root.join("down"), "").unwrap();
    let printed = text(&site.pull());

    assert_eq!(site.loads("open"), 1, "{printed}");
    assert_eq!(site.node.read("a.txt"), "a1\n");
}

#[test]
fn canary_stops_the_rollout_if_somebody_edits_the_change_itself() {
    for (path, edit, is_stopped) in
        [("a.txt", "repaired\n", true), ("a.txt", "a1\n", true), ("b.txt", "b2\n", false)]
    {
        let site = Site::new(WAVES);
        site.deploy("a2");
        site.node.write(path, edit);
        site.reload_by_hand();

        let printed = text(&site.pull());

        assert_eq!(printed.contains("repaired by hand"), is_stopped, "{edit}{printed}");
        let status = text(&site.node.eccfg(&["rollout"]).output().unwrap());
        assert_eq!(status.contains("stopped"), is_stopped, "{edit}{status}");
    }
}
