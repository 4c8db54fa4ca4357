//! A first clone reuses the repository's stored pack entries.

use crate::fixture::{Server, succeeds};

fn text(lines: usize) -> String {
    (0..lines).map(|number| format!("# {}\n", number * 7919)).collect()
}

#[test]
fn clone_is_complete_and_omits_unreachable_delta_bases() {
    let server = Server::start();
    let clone = server.git().clone_with("default", &["--depth", "100"]);
    for lines in 200..205 {
        clone.push_file("some.conf", text(lines));
    }
    // git stores the longest version undeltified, and the others as deltas against it.
    clone.write("some.conf", text(220));
    clone.commit("Not for long");
    succeeds(clone.git(&["push", "--quiet", "origin", "HEAD:refs/heads/gone"]));
    server.bare("default", &["repack", "-a", "-d", "-f", "-q"]);
    succeeds(clone.git(&["push", "--quiet", "origin", ":refs/heads/gone"]));
    let full = server.git().clone_of("default");
    succeeds(full.git(&["fsck", "--full", "--strict"]));
    assert_eq!(full.read("some.conf"), text(204));
    assert!(!full.git(&["cat-file", "-e", &clone.rev("HEAD:some.conf")]).status.success());
}

#[test]
fn objects_are_not_recompressed() {
    let server = Server::start();
    server.git().clone_with("default", &["--depth", "100"]).push_file("some.conf", text(30_000));
    server.bare("default", &["-c", "pack.compression=0", "repack", "-a", "-d", "-F", "-q"]);
    let sizes = ["cat-file", "--batch-all-objects", "--batch-check=%(objectsize:disk)"];
    let sizes = succeeds(server.git().clone_of("default").git(&sizes));
    assert!(
        sizes.lines().any(|size| size.parse::<usize>().unwrap() > text(30_000).len()),
        "{sizes}"
    );
}
