//! `eccfg diff`.

use std::os::unix::fs::symlink;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, succeeds};

#[test]
fn output_matches_git_diff() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("diff"), "");
    machine.write("default/common.conf", "changed\n");
    machine.write("default/eccluster.conf", [0, 1, 2, 0]);
    machine.remove("default/ecelerity.conf");
    machine.chmod("default/ecelerity-cluster.conf", 0o755);
    machine.write("default/unknown.conf", "unknown\n");
    symlink("nowhere", machine.conf.join("link")).unwrap();
    machine.git(".", &["add", "--intent-to-add", "link"]);
    let shown = machine.ok("diff");
    assert_eq!(shown, machine.git(".", &["diff", "HEAD"]));
    assert!(shown.contains("old mode 100644\nnew mode 100755\n"), "{shown}");
    assert!(shown.contains("deleted file mode 100644"), "{shown}");
    assert!(shown.contains("Binary files a/default/eccluster.conf"), "{shown}");
    let only = machine.ok("diff default/common.conf");
    assert_eq!(only, machine.git(".", &["diff", "HEAD", "--", "default/common.conf"]));
}

#[test]
fn effective_diff_shows_values_instead_of_lines() {
    let server = Server::start_without_validation();
    let machine = Machine::named(&server, "mta7");
    machine.commit_file("default/ecelerity.conf", "Max_Retries = 4\nMessage_Expiration = 600\n");
    machine.write("default/ecelerity.conf", "include \"moved.conf\"\nMessage_Expiration = 600\n");
    machine.write("default/moved.conf", "max_retries = \"4\"\n");
    assert_eq!(machine.ok("diff --effective"), "No effective changes.\n");

    machine.write("default/moved.conf", "Max_Retries = 5\n");
    let shown = machine.ok("diff --effective");
    assert!(shown.starts_with("max_retries: 4 -> 5\n"), "{shown}");
    let json = machine.ok("diff --effective --node mta7 --format json");
    let json = checked_json("eccfg diff --effective", &json);
    assert_eq!(json["changes"][0]["nodes"]["names"][0], "mta7");
    assert_eq!(json["changes"][0]["after"]["location"], "default/moved.conf:1");

    let committed = machine.run("commit --add-all -m Retries");
    assert!(String::from_utf8_lossy(&committed.stderr).contains("max_retries: 4 -> 5 for all"));
    assert!(!succeeds(committed).contains("max_retries"));
    assert_eq!(machine.ok("diff --effective -c 3"), shown);
}
