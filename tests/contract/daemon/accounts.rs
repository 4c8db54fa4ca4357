//! Managing accounts while the server is running.

use crate::fixture::passwords::{login, passwd};
use crate::fixture::{Server, eventually, fails, succeeds, text};

#[test]
fn new_account_works_immediately() {
    let server = Server::start_with_real_accounts();
    for name in ["editor", "viewer", "x"] {
        assert_eq!(login(&server, name, "secret").status, 401);
        succeeds(passwd(&server, &[name], "secret\n"));
        assert_eq!(login(&server, name, "secret").status, 200);
    }
}

#[test]
fn new_password_replaces_the_old_one_immediately() {
    let server = Server::start_with_real_accounts();
    let mut old = server.password("admin");
    for new in ["first", "second", "third"] {
        assert_eq!(login(&server, "admin", &old).status, 200);
        succeeds(passwd(&server, &["admin"], new));
        assert_eq!(login(&server, "admin", new).status, 200);
        eventually("the old password is rejected", || login(&server, "admin", &old).status == 401);
        old = new.into();
    }
}

#[test]
fn deleted_account_is_rejected_immediately() {
    let server = Server::start_with_real_accounts();
    succeeds(passwd(&server, &["editor"], "secret"));
    assert_eq!(login(&server, "editor", "secret").status, 200);
    succeeds(server.ecconfigd(&["users", "delete", "editor"], ""));
    eventually("the account is rejected", || login(&server, "editor", "secret").status == 401);
    assert!(!succeeds(server.ecconfigd(&["users"], "")).contains("editor"));

    let again = server.ecconfigd(&["users", "delete", "editor"], "");
    assert_eq!(again.status.code(), Some(64));
    assert!(text(&again).contains("account \"editor\" does not exist"));
}

#[test]
fn reader_can_read_everything_but_not_write() {
    let server = Server::start_with_real_accounts();
    succeeds(passwd(&server, &["editor", "--role", "reader"], "secret"));
    let git = server.git().at(format!("https://editor:secret@{}/config", server.address));
    for subcluster in ["default", "global"] {
        let clone = git.clone_of(subcluster);
        clone.commit("Not allowed");
        for branch in ["boot", "running", "topic"] {
            let printed = fails(clone.git(&["push", "origin", &format!("HEAD:{branch}")]));
            assert!(printed.contains("403"), "{printed}");
        }
    }
    let reply = server
        .curl_anonymous("/config/default/git-receive-pack")
        .args(["--user", "editor:secret", "--data", "0000"])
        .header("content-type: application/x-git-receive-pack-request")
        .send();
    assert_eq!(reply.status, 403, "{reply:?}");
    assert!(reply.text().contains("is read-only"), "{reply:?}");
}

#[test]
fn service_can_read_everything_but_write_only_running() {
    let server = Server::start_with_real_accounts();
    let git = server.git().at(server.url_as("ecuser", "/config"));
    for subcluster in ["default", "global"] {
        let clone = git.clone_of(subcluster);
        let boot = clone.rev("HEAD");
        clone.commit("Running configuration");
        succeeds(clone.git(&["push", "origin", "HEAD:running"]));
        for target in ["boot", "topic", "refs/tags/v1"] {
            let printed = fails(clone.git(&["push", "origin", &format!("HEAD:{target}")]));
            assert!(
                printed.contains("this account can only push to the running branch"),
                "{printed}"
            );
        }
        fails(clone.git(&["push", "origin", ":running"]));
        assert_eq!(server.git().clone_of(subcluster).rev("HEAD"), boot);
    }
}
