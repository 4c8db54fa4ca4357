//! Clone, commit and push with every git version, protocol version and HTTP version.

use crate::fixture::{Git, Server, all_gits, fails, succeeds};

/// Every combination of git version, protocol version and HTTP version.
fn all_clients(server: &Server) -> Vec<Git> {
    let mut clients = Vec::new();
    for program in all_gits() {
        for protocol in ["0", "1", "2"] {
            for http in ["HTTP/1.1", "HTTP/2"] {
                let git = server.git().program(&program);
                let git = git.option(&format!("protocol.version={protocol}"));
                clients.push(git.option(&format!("http.version={http}")));
            }
        }
    }
    clients
}

#[test]
fn every_client_can_clone_push_and_fetch() {
    let server = Server::start();
    for (number, git) in all_clients(&server).into_iter().enumerate() {
        let one = git.clone_of("default");
        let other = git.clone_of("default.git");
        assert!(one.read("default/ecelerity.conf").starts_with('#'));
        let commit = one.push_file("default/ecelerity.conf", format!("# {number}\n"));
        succeeds(other.git(&["pull", "--quiet", "--ff-only"]));
        assert_eq!(other.rev("HEAD"), commit);
        succeeds(other.git(&["fsck", "--full", "--strict"]));
        let refs = succeeds(git.run(&["ls-remote", &git.url("default")]));
        assert!(refs.contains(&format!("{commit}\trefs/heads/boot")), "{refs}");
    }
    server.fsck("default");
}

#[test]
fn push_reports_the_new_revision() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("default/ecelerity.conf", "# two\n");
    clone.commit("Second");
    let output = clone.git(&["push"]);
    assert!(output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("remote: Committed revision 2."));
    assert!(server.log().contains("admin committed revision 2 of default from 127.0.0.1"));
}

#[test]
fn stale_push_is_rejected_with_fetch_first() {
    let server = Server::start();
    let one = server.git().clone_of("default");
    let other = server.git().clone_of("default");
    one.push_file("default/a.conf", "a\n");
    other.write("default/b.conf", "b\n");
    other.commit("Too late");
    let stderr = fails(other.git(&["push"]));
    assert!(stderr.contains("[rejected]") && stderr.contains("(fetch first)"), "{stderr}");
    succeeds(other.git(&["pull", "--quiet", "--rebase"]));
    succeeds(other.git(&["push", "--quiet"]));
}
