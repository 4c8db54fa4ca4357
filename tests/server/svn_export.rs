//! `ecconfigd export-svn` keeps the old repository in sync, revision by revision.

use crate::fixture::{Server, Svn, fails, succeeds};

#[test]
#[ignore = "needs Subversion"]
fn exported_revisions_reach_the_old_repository_and_its_working_copies() {
    let (server, svn) =
        (Server::start(), Svn::new("default", "mkdir -p boot/{empty/below,other}; ci"));
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    let clone = server.git().clone_of("default");
    for change in [
        "echo 2 >default/a.conf; mkdir empty; echo >empty/a; ln -s a.conf default/link; : >other",
        "mkdir -p empty/below new/deep; echo >empty/below/b; echo >'new/deep/é b'; chmod +x default/a.conf",
        "rm -r empty other default/link; mkdir other; echo >other/a; echo >default/link",
        "mkdir empty; mv new empty/below",
    ] {
        svn.run_in(&clone.path, change);
        clone.push_file("change", change);
        svn.run(&format!("$ECCONFIGD --root {:?} export-svn default --after $(svnlook youngest $REPO) | svnadmin load -q $REPO
            svn update -q; diff -r -x .git -x below boot {:?}", server.root, clone.path));
    }
    svn.assert_same_as(&server.repository("default"));
    assert!(
        fails(server.ecconfigd(&["export-svn", "default", "--after", "7"], ""))
            .contains("from 2 to 6")
    );
}

#[test]
#[ignore = "needs Subversion"]
fn old_nodes_get_the_committed_line_endings() {
    let script = "cd boot; for n in kept changed; do echo 1 >$n; svn add $n; svn ps svn:eol-style CRLF $n; svn ps owner x $n; done; ci";
    let (server, svn) = (Server::start(), Svn::new("default", script));
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    let clone = server.git().clone_of("default");
    clone.write("default/a.conf", "no property\r\n");
    clone.write("kept", "2\r\n");
    clone.push_file("changed", "2\n");
    svn.run(&format!(
        "$ECCONFIGD --root {:?} export-svn default | svnadmin load -q $REPO; svn update -q",
        server.root
    ));
    svn.assert_same_as(&server.repository("default"));
    assert_eq!(svn.run("svn pg svn:eol-style boot/kept; svn pg owner boot/changed"), "CRLF\nx\n");
}

#[test]
fn subversion_metadata_cannot_go_live_and_is_not_exported_from_history() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    for path in ["default/policy/.svn/entries", ".SVN"] {
        clone.write(path, "10\n");
        clone.commit("Add");
        assert!(fails(clone.git(&["push"])).contains("is Subversion metadata"));
        succeeds(clone.git(&["rm", path]));
    }
    clone.push_file("default/policy/rules.lua", "return {}\n");
    let dump = succeeds(server.ecconfigd(&["export-svn", "default"], ""));
    assert!(dump.contains("policy/rules.lua") && !dump.to_lowercase().contains(".svn"), "{dump}");
}
