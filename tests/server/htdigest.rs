//! Passwords in the original's htdigest file are imported at the first start.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use md5::{Digest, Md5};

use crate::fixture::{Git, Options, Reply, Server, fails, succeeds};

const REALM: &str = "ecconfigd repo";

#[test]
fn htdigest_passwords_work_and_no_initial_passwords_are_generated() {
    let server = migrated();
    for account in ["admin", "ecuser", "viewer"] {
        assert_eq!(login(&server, account, "wrong").status, 401);
        assert_eq!(login(&server, account, "secret").status, 200);
        assert_eq!(login(&server, account, "secret").status, 200);
    }
    assert!(!server.state("initial-passwords").exists());
}

#[test]
fn imported_account_does_not_depend_on_the_file() {
    let server = migrated();
    succeeds(server.ecconfigd(&["users", "set-role", "viewer", "administrator"], ""));
    fs::remove_file(server.state("repo/svn-auth.htdigest")).unwrap();
    let server = server.restart();
    let git =
        Git::new(format!("https://viewer:secret@{}/config", server.address), server.certificate());
    git.clone_of("default").push_file("default/a.conf", "a\n");
}

#[test]
fn htdigest_accounts_get_their_default_roles() {
    let server = migrated();
    let git = |account| {
        let url = format!("https://{account}:secret@{}/config", server.address);
        Git::new(url, server.certificate())
    };
    git("admin").clone_of("default").push_file("default/a.conf", "a\n");
    let service = git("ecuser").clone_of("default");
    succeeds(service.git(&["push", "origin", "HEAD:running"]));
    fails(service.git(&["push", "origin", "HEAD:topic"]));
    fails(git("viewer").clone_of("default").git(&["push", "origin", "HEAD:running"]));
}

#[test]
fn local_password_overrides_htdigest() {
    let server = migrated();
    succeeds(server.ecconfigd(&["passwd", "--create", "--force", "admin"], "new"));
    assert_eq!(login(&server, "admin", "new").status, 200);
    assert_eq!(login(&server, "admin", "secret").status, 401);
    let listed = succeeds(server.ecconfigd(&["users"], ""));
    let admin = listed.lines().find(|line| line.starts_with("admin")).unwrap();
    assert!(admin.contains("administrator"), "{listed}");
}

#[test]
fn other_realms_and_malformed_lines_are_ignored() {
    let server = Server::with(Options {
        prepare: Some(|root| {
            let other = line("admin", "another realm", "secret");
            write(
                root,
                &format!(
                    "# A comment\n\n{other}{}nonsense:{REALM}:\n",
                    line("viewer", REALM, "secret")
                ),
            );
        }),
        ..Options::real_accounts()
    });
    assert_eq!(login(&server, "admin", "secret").status, 401);
    assert_eq!(login(&server, "nonsense", "").status, 401);
    assert_eq!(login(&server, "viewer", "secret").status, 200);
    assert_eq!(server.curl("/config/").send().status, 200, "admin has a generated password");
}

#[test]
fn htdigest_file_is_never_written() {
    let mut server = migrated();
    let file_state = |server: &Server| {
        let path = server.state("repo/svn-auth.htdigest");
        let metadata = fs::metadata(&path).unwrap();
        (metadata.ino(), metadata.mtime(), metadata.mtime_nsec(), fs::read(path).unwrap())
    };
    let before = file_state(&server);
    assert_eq!(login(&server, "admin", "secret").status, 200);
    succeeds(server.ecconfigd(&["passwd", "--create", "--force", "viewer"], "new"));
    server = server.restart();
    assert_eq!(login(&server, "ecuser", "secret").status, 200);
    assert!(file_state(&server) == before);
}

#[test]
fn start_warns_about_reduced_access_and_restricts_the_htdigest_file() {
    let prepare: fn(&Path) = |root| {
        write(root, &(line("outsider", "another realm", "x") + &line("viewer", REALM, "secret")));
        fs::write(root.join("var/ecconfigd/repo/svn-access"), "[/]\nviewer = rw\n").unwrap();
    };
    let server = Server::with(Options { prepare: Some(prepare), ..Options::real_accounts() });
    let log = server.log();
    assert!(
        log.contains("account outsider cannot log in: its entry in ")
            && log.contains("\"another realm\""),
        "{log}"
    );
    assert!(
        log.contains("account viewer is read-only")
            && log.contains("set-role viewer administrator"),
        "{log}"
    );
    let mode = fs::metadata(server.state("repo/svn-auth.htdigest")).unwrap().mode();
    assert_eq!(mode & 0o777, 0o640);
}

#[test]
fn file_neither_adds_nor_revives_accounts_after_the_first_start() {
    let server = migrated();
    succeeds(server.ecconfigd(&["users", "delete", "viewer"], ""));
    write(&server.root, &(line("viewer", REALM, "secret") + &line("auditor", REALM, "secret")));
    server.wait_for_log("which is imported only at the first start");
    let server = server.restart();
    assert_eq!(
        ["viewer", "auditor", "admin"].map(|name| login(&server, name, "secret").status),
        [401, 401, 200]
    );
}

/// A server with an htdigest file that gives three users the password `secret`.
fn migrated() -> Server {
    let prepare: Option<fn(&Path)> = Some(|root| {
        let lines = ["admin", "ecuser", "viewer"].map(|name| line(name, REALM, "secret"));
        write(root, &lines.concat());
    });
    Server::with(Options { prepare, ..Options::real_accounts() })
}

fn write(root: &Path, text: &str) {
    let dir = root.join("var/ecconfigd/repo");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("svn-auth.htdigest"), text).unwrap();
}

/// A line in the format of Apache's htdigest(1).
fn line(name: &str, realm: &str, password: &str) -> String {
    let digest = Md5::digest(format!("{name}:{realm}:{password}"));
    let digest: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{name}:{realm}:{digest}\n")
}

fn login(server: &Server, name: &str, password: &str) -> Reply {
    server.curl_anonymous("/config/").args(["--user", &format!("{name}:{password}")]).send()
}
