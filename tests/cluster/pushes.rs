//! Changes through one member reach all members.

use crate::fixture::machines::Machines;
use crate::fixture::post::{post, push_body};
use crate::fixture::{fails, succeeds};

#[test]
fn second_commit_on_the_same_revision_is_rejected() {
    let machines = Machines::cluster(3);
    let clones: Vec<_> = (0..2).map(|n| machines.git(n).clone_of("default")).collect();
    for (number, clone) in clones.iter().enumerate() {
        clone.write(&format!("{number}.conf"), "x\n");
        clone.commit("mine");
    }
    succeeds(clones[0].git(&["push"]));
    assert!(fails(clones[1].git(&["push"])).contains("fetch first"));
    succeeds(clones[1].git(&["pull", "--rebase"]));
    succeeds(clones[1].git(&["push"]));
    machines.assert_same("default");
}

#[test]
fn push_that_omits_objects_of_one_member_reaches_all() {
    let mut machines = Machines::standalone(2);
    let clone = machines.git(0).clone_of("default");
    clone.write("draft.txt", "draft\n");
    clone.commit("draft");
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/draft"]));
    succeeds(clone.git(&["push", "origin", ":refs/heads/draft"]));
    machines.list(&[0, 1]);
    machines.join(1);
    machines.wait_for_members(0..2);

    clone.write("work.txt", "work\n");
    let tip = clone.commit("work");
    let bundle = clone.git(&["bundle", "create", "-", "HEAD^..HEAD"]).stdout;
    let pack = bundle.windows(6).position(|bytes| bytes == b"\n\nPACK").unwrap() + 2;
    let body = push_body("0".repeat(40), tip, "refs/heads/work", &bundle[pack..]);
    let curl = machines.curl(0, "/config/default/git-receive-pack");
    let report = post(curl, "application/x-git-receive-pack-request", body).text();
    assert!(report.contains("ok refs/heads/work"), "{report}");
    machines.assert_same("default");
    assert!(!machines.all[1].log().contains("was damaged"));
}
