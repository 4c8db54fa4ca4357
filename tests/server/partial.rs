//! Partial clones, which fetch objects when they are needed.

use std::collections::BTreeSet;

use crate::fixture::{Clone, Server, fails, succeeds};

const SMALL: &str = "# small\n";
/// Size in bytes of the larger file.
const LARGE: usize = 4096;

#[test]
fn filters_omit_the_same_objects_as_git() {
    let server = server_with_two_revisions();
    for filter in [
        "blob:none",
        "blob:limit=0",
        "blob:limit=4k",
        "blob:limit=4097",
        "tree:0",
        "tree:1",
        "tree:2",
        "object:type=commit",
        "object:type=tree",
        "object:type=blob",
        "combine:tree:3+blob:limit=4k",
    ] {
        let kept = kept_by_git(&server, filter);
        let option = format!("--filter={filter}");
        for git in server.gits(&["0", "2"]) {
            let clone = git.clone_with("default", &[&option, "--no-checkout"]);
            assert_eq!(objects(&clone), kept, "{filter}");
        }
    }
}

#[test]
fn omitted_objects_are_fetched_on_checkout() {
    let server = server_with_two_revisions();
    for filter in ["--filter=blob:none", "--filter=blob:limit=1k", "--filter=tree:0"] {
        for git in server.gits(&["0", "2"]) {
            let clone = git.clone_with("default", &[filter]);
            assert_eq!(clone.read("default/large.conf").len(), LARGE);
            assert_eq!(succeeds(clone.git(&["show", "boot~1:default/small.conf"])), SMALL);
            succeeds(clone.git(&["fsck", "--full", "--strict"]));
        }
    }
}

#[test]
fn only_checked_out_blobs_are_fetched() {
    let server = server_with_two_revisions();
    for git in server.gits(&["0", "2"]) {
        let clone = git.clone_with("default", &["--filter=blob:none"]);
        let full = server.git().clone_of("default");
        let old = full.rev("boot~1:default/small.conf");
        let missing: Vec<String> = objects(&full).difference(&objects(&clone)).cloned().collect();
        assert_eq!(missing, [old]);
    }
}

#[test]
fn partial_clone_can_pull_and_push() {
    let server = server_with_two_revisions();
    for filter in ["--filter=blob:none", "--filter=tree:0"] {
        for git in server.gits(&["0", "2"]) {
            let clone = git.clone_with("default", &[filter]);
            let new = format!("# {:?}\n", clone.path);
            let commit = server.git().clone_of("default").push_file("default/theirs.conf", &new);
            succeeds(clone.git(&["pull", "--quiet", "--ff-only"]));
            assert_eq!((clone.rev("HEAD"), clone.read("default/theirs.conf")), (commit, new));
            clone.push_file("default/mine.conf", format!("# {:?}\n", clone.path));
        }
    }
    server.fsck("default");
}

#[test]
fn clone_can_be_partial_and_shallow() {
    let server = server_with_two_revisions();
    for git in server.gits(&["0", "2"]) {
        let clone = git.clone_with("default", &["--depth=1", "--filter=blob:none"]);
        assert_eq!(clone.read("default/large.conf").len(), LARGE);
        succeeds(clone.git(&["fetch", "--quiet", "--unshallow"]));
        assert_eq!(succeeds(clone.git(&["show", "boot~1:default/small.conf"])), SMALL);
    }
}

#[test]
fn unsupported_filter_error_lists_the_supported_filters() {
    let server = Server::start();
    for git in server.gits(&["0", "2"]) {
        let stderr =
            fails(git.run(&["clone", "--quiet", "--filter=sparse:oid=boot", &git.url("default")]));
        let expected = "filter 'sparse:oid' not supported; this server supports blob:none, ";
        assert!(stderr.contains(expected), "{stderr}");
    }
}

/// Commits `default/small.conf` and `default/large.conf`, then modifies the small file.
fn server_with_two_revisions() -> Server {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("default/small.conf", SMALL);
    clone.write("default/large.conf", "#".repeat(LARGE));
    clone.commit("First");
    clone.write("default/small.conf", "# changed\n");
    clone.commit("Second");
    succeeds(clone.git(&["push", "--quiet"]));
    server
}

/// The objects of the bare repository that the filter keeps.
fn kept_by_git(server: &Server, filter: &str) -> BTreeSet<String> {
    let filter = format!("--filter={filter}");
    let list = ["rev-list", "--objects", "--no-object-names", "--all", &filter];
    server.bare("default", &list).lines().map(str::to_owned).collect()
}

/// The objects that the clone has, without fetching any.
fn objects(clone: &Clone) -> BTreeSet<String> {
    let list = ["cat-file", "--batch-check=%(objectname)", "--batch-all-objects", "--unordered"];
    succeeds(clone.git(&list)).lines().map(str::to_owned).collect()
}
