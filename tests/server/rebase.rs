//! The server rebases a commit onto the newest revision if the client requests it.

use std::fs;

use crate::fixture::{Clone, Server, succeeds};

/// Pushes the clone's last commit without first requesting the refs, and returns the status report.
fn push(server: &Server, clone: &Clone, header: &str) -> String {
    let (old, new, file) = (clone.rev("@~"), clone.rev("@"), server.root.join("body"));
    fs::write(&file, format!("{new}\n^{old}\n")).unwrap();
    let pack = clone
        .git
        .command(&clone.path)
        .args(["pack-objects", "--revs", "--stdout"])
        .stdin(fs::File::open(&file).unwrap())
        .output()
        .unwrap()
        .stdout;
    let line = format!("{old} {new} refs/heads/boot\0report-status side-band-64k");
    fs::write(&file, [format!("{:04x}{line}0000", line.len() + 4).as_bytes(), &pack].concat())
        .unwrap();
    let curl = server.curl("/config/default/git-receive-pack").args([
        "-H",
        "Content-Type: application/x-git-receive-pack-request",
        "-H",
        header,
    ]);
    curl.args(["--data-binary", &format!("@{}", file.display())]).send().text()
}

const REBASE: &str = "X-Config-Rebase: yes";

#[test]
fn rebases_only_on_request_and_without_overlapping_files() {
    let server = Server::start();
    let clones: Vec<Clone> = (0..5).map(|_| server.git().clone_of("default")).collect();
    clones[0].push_file("n1/a", "first");
    for (clone, path) in clones[1..].iter().zip(["n1/a", "n1", "n1/a/below", "n1/b"]) {
        clone.write(path, "second");
        succeeds(clone.git(&["rm", "default/common.conf"]));
        clone.commit("Late");
        assert!(push(&server, clone, "X-Other: yes").contains("fetch first"));
        let output = push(&server, clone, REBASE);
        assert!(
            output.contains(if path == "n1/b" { "Committed revision 3." } else { "fetch first" }),
            "{path}: {output}"
        );
    }
    assert!(
        push(&server, &clones[4], REBASE).contains("fetch first"),
        "the commit was applied twice"
    );
    assert_eq!(
        server.bare("default", &["show", "--name-status", "--format=%s"]),
        "Late\n\nD\tdefault/common.conf\nA\tn1/b\n"
    );
    assert_eq!(server.git().clone_of("default").read("n1/a"), "first");
    for command in [&["pull"][..], &["revert", "--no-edit", "@"], &["push"]] {
        succeeds(clones[0].git(command));
    }
    assert!(
        push(&server, &clones[4], REBASE).contains("fetch first"),
        "the commit was applied again after its revert"
    );
    server.fsck("default");
}

#[test]
fn rebased_commit_is_validated_again() {
    let server = Server::start();
    server
        .git()
        .clone_of("global")
        .push_file("ecconfigd.conf", "validation { warnings = refuse }\n");
    let first = server.git().clone_of("default");
    let main = include_str!("../../compat/sample-configs/default/ecelerity.conf");
    first
        .write("default/ecelerity.conf", format!("{main}include \"a.conf\"\ninclude \"b.conf\"\n"));
    first.write("default/a.conf", "# a\n");
    first.push_file("default/b.conf", "# b\n");
    let second = server.git().clone_of("default");
    first.push_file("default/a.conf", "include \"b.conf\"\n");
    second.write("default/b.conf", "include \"a.conf\"\n");
    second.commit("Include a.conf");
    let output = push(&server, &second, REBASE);
    assert!(output.contains("ng refs/heads/boot") && output.contains("include"), "{output}");
    assert_eq!(server.revision("default"), 3);
}

#[test]
fn signed_commit_is_not_rebased() {
    let server = Server::start();
    let (clone, key) = (server.git().clone_of("default"), server.root.join("key"));
    server.git().clone_of("default").push_file("a", "first");
    succeeds(
        std::process::Command::new("ssh-keygen")
            .args(["-t", "ed25519", "-N", "", "-f"])
            .arg(&key)
            .output()
            .unwrap(),
    );
    clone.write("b", "second");
    clone.commit("Signed");
    succeeds(clone.git(&[
        "-c",
        "gpg.format=ssh",
        "commit",
        "--amend",
        "--no-edit",
        &format!("-S{}", key.display()),
    ]));
    assert!(push(&server, &clone, REBASE).contains("fetch first"));
}
