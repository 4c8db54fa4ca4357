//! Many branches in one push are checked in one walk, and get no segments.

use crate::fixture::{Server, fails, succeeds};

#[test]
fn only_the_reserved_branch_is_rejected_and_the_others_can_be_fetched() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let other = server.git().clone_of("default");
    for (kind, bad) in [("first", None), ("second", Some(7))] {
        for number in 0..12 {
            let prefix = if bad == Some(number) { "cancelled" } else { kind };
            succeeds(clone.git(&["checkout", "-b", &format!("{prefix}/{number}"), "boot"]));
            clone.write(kind, format!("{number} text\n"));
            clone.commit("A topic");
        }
        let pushed = clone.git(&["push", "--all"]);
        let output = if bad.is_some() { fails(pushed) } else { succeeds(pushed) };
        assert_eq!(output.matches("remote rejected").count(), bad.iter().count(), "{output}");
        succeeds(other.git(&["fetch"]));
    }
    for copy in [other, server.git().clone_of("default")] {
        succeeds(copy.git(&["fsck", "--full", "--strict"]));
        assert_eq!(succeeds(copy.git(&["rev-list", "--count", "--all"])), "24\n");
    }
}

#[test]
fn forbidden_file_is_detected_when_its_blob_also_has_another_name() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    for path in ["a", "z/.gitattributes"] {
        clone.write(path, "* text\n");
    }
    clone.commit("Twice");
    assert!(fails(clone.git(&["push"])).contains("enables content conversion"));
}
