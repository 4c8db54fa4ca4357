//! Two nodes that edit, commit and pull, following the walkthrough in the manual.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn two_nodes_share_a_configuration() {
    let server = Server::start_without_validation();
    let boot = Machine::new(&server);
    let two = Machine::new(&server);
    for (node, name) in [(&boot, "boot"), (&two, "two")] {
        node.write_etc("cluster.boot", &format!("cluster_name=default\nnode_name={name}\n"));
        assert!(node.bootstrap("-u admin").contains("/conf/default/ecelerity.conf\n"));
    }

    // An edit is committed on one node and pulled on the other.
    let before = boot.read("default/ecelerity.conf");
    boot.write("default/ecelerity.conf", format!("# Edited.\n{before}"));
    assert_eq!(boot.ok("status"), "M    default/ecelerity.conf\n");
    assert!(boot.ok("diff").contains("\n+# Edited.\n"));
    let printed = boot.ok("commit --message 'Edit it'");
    assert!(printed.starts_with("Sending        default/ecelerity.conf\n"), "{printed}");
    assert!(printed.contains("Transmitting file data.\nCommitted revision 2.\n"), "{printed}");
    assert!(two.ok("pull").starts_with("U    default/ecelerity.conf\n"));
    assert_eq!(two.read("default/ecelerity.conf"), boot.read("default/ecelerity.conf"));
    assert_eq!(two.reloads(), 1);

    // Edit both repositories: the node's directory and global.
    boot.write("boot/ecelerity.conf", "# Node boot only.\n");
    boot.write("global/msgc_server.conf", "# All nodes.\n");
    let printed = boot.ok("commit --add-all -m 'Node and global'");
    assert!(printed.contains("Committed revision 3.\n"), "{printed}");
    assert!(printed.contains("Committed revision 2 of global.\n"), "{printed}");
    two.ok("pull");
    assert_eq!(two.read("global/msgc_server.conf"), "# All nodes.\n");

    // Both nodes edit the same line. There are three ways to resolve the conflict.
    for (round, strategy) in ["--mine", "--theirs", "--manual"].into_iter().enumerate() {
        let line = |who: &str| format!("# {who} {round}\n{before}");
        boot.write("default/ecelerity.conf", line("boot"));
        boot.ok("commit -m 'By boot'");
        two.write("default/ecelerity.conf", line("two"));
        let printed = two.fails(1, "commit -m 'By two'");
        assert!(
            printed.contains("newer changes to the same files\n  default/ecelerity.conf"),
            "{printed}"
        );
        let printed = two.fails(1, "pull");
        assert!(printed.contains("C    default/ecelerity.conf"), "{printed}");
        assert_eq!(two.read("default/ecelerity.conf"), line("two"), "nothing was changed");
        match strategy {
            "--mine" => {
                two.ok("pull --mine");
                assert_eq!(two.read("default/ecelerity.conf"), line("two"));
                two.ok("commit -m 'Keep mine'");
            }
            "--theirs" => {
                two.ok("pull --theirs");
                assert_eq!(two.read("default/ecelerity.conf"), line("boot"));
            }
            _ => {
                two.fails(1, "pull --manual");
                assert!(two.read("default/ecelerity.conf").starts_with("<<<<<<< local\n# two 2\n"));
                two.write("default/ecelerity.conf", line("both"));
                two.ok("resolve default/ecelerity.conf");
                two.ok("commit -m 'Merge both'");
            }
        }
        two.assert_clean();
        boot.ok("pull");
        boot.assert_clean();
        assert_eq!(boot.read("default/ecelerity.conf"), two.read("default/ecelerity.conf"));
    }

    // Unwanted changes are reverted.
    two.write("default/common.conf", "wrong\n");
    two.ok("delete default/eccluster.conf");
    two.ok("revert default/common.conf default/eccluster.conf");
    two.assert_clean();

    // Clone the first node's directory to the second, then overlay it.
    two.ok("clone boot two");
    let printed = two.warns("pull");
    assert!(
        printed.contains("restart the mail server to apply the new node directory two"),
        "{printed}"
    );
    assert_eq!(two.read("two/ecelerity.conf"), "# Node boot only.\n");
    two.commit_file("two/own.conf", "own\n");
    boot.ok("pull");
    boot.commit_file("boot/more.conf", "more\n");
    two.ok("overlay boot two");
    two.ok("pull");
    assert_eq!(
        (two.read("two/own.conf"), two.read("two/more.conf")),
        ("own\n".into(), "more\n".into())
    );

    // Running configurations are saved on a separate branch.
    for (node, name) in [(&boot, "boot"), (&two, "two")] {
        node.ok(&format!("put running -u admin --running-command 'echo {name}'"));
        let saved = server.bare("default", &["show", &format!("running:{name}/running.conf")]);
        assert_eq!(saved, format!("{name}\n"));
        node.ok("pull");
        node.assert_clean();
    }
    assert_eq!(boot.files(), two.files());
    for subcluster in ["default", "global"] {
        server.fsck(subcluster);
        server.assert_no_leftovers(subcluster);
    }
}
