//! Clone, commit and push with every git version and protocol version.

use crate::fixture::{Git, Server, all_gits, fails, succeeds};

/// Every combination of git version and protocol version.
fn all_clients(server: &Server) -> Vec<Git> {
    let mut clients = Vec::new();
    for program in all_gits() {
        for protocol in ["0", "1", "2"] {
            let git = server.git().program(&program);
            clients.push(git.option(&format!("protocol.version={protocol}")));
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

/// Over HTTP/2, git hangs with libcurl 7.84 to 8.1 on most pushes that end just after a flow-control window.
#[test]
fn pushes_of_one_mebibyte_do_not_hang() {
    let server = Server::start();
    for program in all_gits() {
        let clone = server.git().program(&program).clone_of("default");
        for _ in 0..4 {
            let mut noise = vec![0; 1 << 20];
            getrandom::fill(&mut noise).unwrap();
            clone.push_file("default/geo.db", noise);
        }
    }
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
