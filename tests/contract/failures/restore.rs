//! A server is lost, and restored from its backup.

use std::fs::{self};

use crate::fixture::backup::{backup, mode};
use crate::fixture::{Options, Server, succeeds};

#[test]
fn restored_server_has_the_same_data_accounts_and_key() {
    let mut server = Server::start();
    succeeds(server.ecconfigd(
        &["passwd", "--create", "--force", "--role", "reader", "editor"],
        "secret of editor\n",
    ));
    let clone = server.git().clone_of("default");
    let commit = clone.push_file("default/a.conf", "a\n");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:topic/one", "boot:running"]));
    succeeds(clone.git(&["tag", "--annotate", "--message", "tagged", "v1"]));
    succeeds(clone.git(&["push", "--quiet", "origin", "v1"]));
    succeeds(clone.git(&["push", "--quiet", "origin", ":topic/one"]));
    // Backups do not include last logins.
    let accounts = |server: &Server| -> Vec<String> {
        let listed = succeeds(server.ecconfigd(&["users"], ""));
        let names = listed.lines().map(|line| line.split_whitespace().take(2));
        names.map(|words| words.collect::<Vec<_>>().join(" ")).collect()
    };
    let users = accounts(&server);
    let references = server.bare("default", &["for-each-ref"]);
    let key = fs::read(server.state("apache/server.key")).unwrap();
    let file = backup(&server, "backup.tar");
    server.stop();
    fs::rename(server.state(""), server.root.join("var/old")).unwrap();
    let printed = succeeds(server.ecconfigd(&["restore", file.to_str().unwrap()], ""));
    assert!(
        printed.contains(&format!("default          revision 2, commit {commit:.7}, OK")),
        "{printed}"
    );
    assert_eq!(mode(&server.state("apache/server.key")), 0o600);
    assert_eq!(mode(&server.state("accounts")), 0o600);
    assert_eq!(mode(&server.state("apache")), 0o755);
    assert_eq!(mode(&server.certificate()), 0o644);
    assert_eq!(mode(&server.state("repo")), 0o750);
    let server = server.start_again(Options::default());
    assert!(!server.log().contains("ERROR"), "{}", server.log());
    assert_eq!(fs::read(server.state("apache/server.key")).unwrap(), key);
    assert_eq!(accounts(&server), users);
    assert_eq!(server.bare("default", &["for-each-ref"]), references);
    server.fsck("default");
    let known = server.curl(&format!("/subclusters/default?commit={commit}")).send().json();
    assert_eq!(known["pushed_by"][&commit], "admin", "the pusher is restored");
    let clone = server.git().clone_of("default");
    assert_eq!(clone.rev("HEAD"), commit);
    clone.push_file("default/a.conf", "b\n");
    assert_eq!(server.revision("default"), 3);
    let reflog = server.bare("default", &["reflog", "boot"]);
    assert_eq!(reflog.lines().count(), 3, "{reflog}");
}
