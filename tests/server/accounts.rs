//! Managing accounts while the server is running.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::symlink;
use std::process::{ExitStatus, Stdio};
use std::time::Instant;

use argon2::{Argon2, PasswordHasher};
use headers::Authorization;
use headers::authorization::Credentials;
use serde_json::json;

use crate::fixture::passwords::{login, passwd};
use crate::fixture::{
    BINARY, Options, Raw, Server, eventually, fails, on_terminal, respond_to_prompts, succeeds,
    text,
};

#[test]
fn password_is_the_first_line_of_stdin() {
    let server = Server::start_with_real_accounts();
    succeeds(passwd(&server, &["editor"], "initial"));
    for (input, password) in [
        ("secret", "secret"),
        ("secret\n", "secret"),
        ("secret\r\n", "secret"),
        ("two words \n", "two words "),
        ("first\nsecond\n", "first"),
        ("paß:wörd\n", "paß:wörd"),
    ] {
        let printed = succeeds(passwd(&server, &["editor"], input));
        assert_eq!(printed, "Set the password of account editor.\n");
        assert_eq!(login(&server, "editor", password).status, 200, "{input:?}");
    }
}

#[test]
fn terminal_prompts_twice_without_echo() {
    let server = Server::start_with_real_accounts();
    let (status, shown) = passwd_on_terminal(&server, ["secret\n", "secret\n"]);
    assert!(
        status.success() && shown.contains("Created account editor with the role reader."),
        "{shown}"
    );
    assert!(!shown.contains("secret"), "{shown}");
    assert_eq!(login(&server, "editor", "secret").status, 200);

    let (status, shown) = passwd_on_terminal(&server, ["other\n", "another\n"]);
    assert!(!status.success() && shown.contains("the passwords do not match"), "{shown}");
    assert_eq!(login(&server, "editor", "secret").status, 200);
}

#[test]
fn mistyped_name_does_not_create_an_account() {
    let server = Server::start_with_real_accounts();
    let password = "four words of mine\n";
    let rejected = server.ecconfigd(&["passwd", "admni"], password);
    assert_eq!(rejected.status.code(), Some(64));
    let printed = fails(rejected);
    assert!(printed.contains("account \"admni\" does not exist"), "{printed}");
    assert!(printed.contains("`ecconfigd users add admni`"), "{printed}");

    let command = format!("{BINARY} passwd editor --root {}", server.root.display());
    for (response, code) in [("n", 64), ("y", 0)] {
        let mut responses = vec![("Create it? (y/n) ", response)];
        if code == 0 {
            responses.extend([("editor: ", password.trim()), ("new password: ", password.trim())]);
        }
        let (status, shown) = respond_with_echo(&command, &responses);
        assert_eq!(status.code(), Some(code), "{shown}");
        assert_eq!(succeeds(server.ecconfigd(&["users"], "")).contains("editor"), code == 0);
    }
    succeeds(server.ecconfigd(&["passwd", "editor"], "four other words of mine\n"));
}

#[test]
fn users_add_and_remove_manage_accounts() {
    let server = Server::start_with_real_accounts();
    let added = succeeds(server.ecconfigd(&["users", "add", "editor"], "four words of mine\n"));
    assert!(added.starts_with("Created account editor with the role reader.\n"), "{added}");
    assert!(added.contains("`eccfg account role editor administrator`"), "{added}");
    assert_eq!(login(&server, "editor", "four words of mine").status, 200);
    let printed =
        fails(server.ecconfigd(&["users", "add", "editor"], "four other words of mine\n"));
    assert!(printed.contains("account \"editor\" already exists"), "{printed}");
    assert_eq!(login(&server, "editor", "four words of mine").status, 200);
    succeeds(server.ecconfigd(&["users", "remove", "editor"], ""));
    assert!(!succeeds(server.ecconfigd(&["users"], "")).contains("editor"));
}

#[test]
fn weak_password_requires_force() {
    let server = Server::start_with_real_accounts();
    let rejected = server.ecconfigd(&["passwd", "admin"], "password1\n");
    assert_eq!(rejected.status.code(), Some(64));
    let printed = fails(rejected);
    assert!(printed.contains("easy to guess (") && printed.contains("--force"), "{printed}");
    assert_eq!(login(&server, "admin", &server.password("admin")).status, 200);
    succeeds(server.ecconfigd(&["passwd", "--force", "admin"], "password1\n"));
    assert_eq!(login(&server, "admin", "password1").status, 200);
}

#[test]
fn users_can_change_their_own_password_over_http() {
    let server = Server::start_with_real_accounts();
    succeeds(passwd(&server, &["editor"], "secret"));
    let new = "four words of mine";
    let put = |name: &str, password: &str, new: &str| {
        let user = format!("{name}:{password}");
        let curl = server.curl_anonymous("/password").args(["--user", &user]);
        curl.json("PUT", json!({ "password": new }))
    };
    let weak = put("editor", "secret", "editor1");
    assert_eq!(weak.status, 400);
    assert!(weak.text().contains("easy to guess") && !weak.text().contains("--force"), "{weak:?}");
    assert_eq!(put("editor", "wrong", new).status, 401);
    assert_eq!(put("editor", "secret", new).status, 200);
    assert_eq!(login(&server, "editor", new).status, 200);
    assert_eq!(login(&server, "editor", "secret").status, 401);
    let nodes = put("ecuser", &server.password("ecuser"), new);
    assert_eq!(nodes.status, 403);
    assert!(nodes.text().contains("because all nodes share it"), "{nodes:?}");
    eventually("the change is in the audit log", || {
        let recorded = succeeds(server.ecconfigd(&["audit"], ""));
        recorded.contains("editor changed their own password from 127.0.0.1")
    });
}

#[test]
fn invalid_names_and_passwords_are_rejected_without_changes() {
    let server = Server::start_with_real_accounts();
    let before = fs::read(server.state("accounts")).unwrap();
    let long_name = "n".repeat(65);
    let long_password = "p".repeat(1025);
    for (name, password, reason) in [
        ("", "secret", "invalid account name"),
        ("two words", "secret", "invalid account name"),
        ("a:b", "secret", "invalid account name"),
        ("two\nlines", "secret", "invalid account name"),
        ("édito", "secret", "invalid account name"),
        (&long_name, "secret", "1 to 64 letters"),
        ("ecconfigd", "secret", "is reserved"),
        ("editor", "", "no new password was given"),
        ("editor", "tab\tbed", "no control characters"),
        ("editor", &long_password, "1 to 1024 bytes"),
    ] {
        let output = passwd(&server, &["--", name], password);
        assert_eq!(output.status.code(), Some(64), "{}", text(&output));
        let printed = fails(output);
        let lines = printed
            .lines()
            .filter(|line| !line.starts_with("hint: ") && !line.starts_with("note: "));
        assert!(printed.contains(reason) && lines.count() == 1, "{name:?}: {printed}");
    }
    assert_eq!(fs::read(server.state("accounts")).unwrap(), before);
}

#[test]
fn longest_allowed_name_and_password_work() {
    let server = Server::start_with_real_accounts();
    let name = "n".repeat(64);
    let password = "p".repeat(1024);
    succeeds(passwd(&server, &[&name], &password));
    assert_eq!(login(&server, &name, &password).status, 200);
    assert_eq!(login(&server, &name, &format!("{password}p")).status, 401);
}

#[test]
fn users_lists_names_roles_and_last_logins() {
    let mut server = Server::start_with_real_accounts();
    succeeds(passwd(&server, &["editor"], "secret"));
    succeeds(passwd(&server, &["postmaster", "--role", "administrator"], "secret"));
    assert_eq!(login(&server, "editor", "secret").status, 200);
    server.stop();
    let listed = succeeds(server.ecconfigd(&["users"], ""));
    let words: Vec<Vec<&str>> =
        listed.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(words[0][..4], ["NAME", "ROLE", "LAST", "LOGIN"]);
    assert_eq!(words[1], ["admin", "administrator", "never", "-"]);
    assert_eq!(words[2], ["ecuser", "service", "never", "-"]);
    assert_eq!(words[3][..2], ["editor", "reader"]);
    assert_eq!(words[3][4..], ["127.0.0.1"]);
    assert!(listed.lines().all(|line| line.len() <= 80), "{listed}");
    assert_eq!(words[4][..2], ["postmaster", "administrator"]);
}

#[test]
fn request_in_flight_fails_when_its_account_is_deleted() {
    let server = Server::start_with_real_accounts();
    for request in [
        "POST /subclusters/default/rollout HTTP/1.1\r\nContent-Type: application/json\r\n",
        "PUT /config/default/running/mta1/running.conf HTTP/1.1\r\n",
    ] {
        succeeds(passwd(&server, &["intruder", "--role", "administrator"], "secret"));
        let Authorization(basic) = Authorization::basic("intruder", "secret");
        let mut raw = Raw::connect(&server);
        raw.send(format!(
            "{request}Host: x\r\nAuthorization: {}\r\nExpect: 100-continue\r\n\
             Content-Length: 17\r\n\r\n",
            basic.encode().to_str().unwrap()
        ));
        assert_eq!(raw.reply().unwrap().status, 100, "the server did not start reading the body");
        succeeds(server.ecconfigd(&["users", "delete", "intruder"], ""));
        eventually("the account is rejected", || {
            login(&server, "intruder", "secret").status == 401
        });
        raw.send("{\"order\":\"abort\"}");
        assert_eq!(raw.reply().unwrap().status, 401, "{request}");
    }
}

#[test]
fn last_administrator_cannot_be_deleted() {
    let server = Server::start_with_real_accounts();
    let rejected = server.ecconfigd(&["users", "delete", "admin"], "");
    assert_eq!(rejected.status.code(), Some(64));
    assert!(text(&rejected).contains("account \"admin\" is the only administrator"));
    succeeds(passwd(&server, &["postmaster", "--role", "administrator"], "secret"));
    succeeds(server.ecconfigd(&["users", "delete", "admin"], ""));
}

#[test]
fn account_deleted_on_a_stopped_server_stays_deleted_and_is_audited() {
    let mut server = Server::start();
    server.kill();
    succeeds(server.ecconfigd(&["users", "delete", "ecuser"], ""));
    let server = server.start_again(Options::default());
    assert_eq!(server.curl_as("ecuser", "/config/").send().status, 401);
    let page = server.curl("/audit?action=account").send().json();
    let [record] = &page["records"].as_array().unwrap()[..] else { panic!("{page}") };
    assert_eq!([&record["what"], &record["credential"]], ["deleted account ecuser", "host"]);
}

#[test]
fn set_role_keeps_the_password_and_is_audited() {
    let server = Server::start_with_real_accounts();
    succeeds(passwd(&server, &["editor"], "secret"));
    let git = server.git().at(format!("https://editor:secret@{}/config", server.address));
    let clone = git.clone_of("default");
    clone.write("default/a.conf", "# a\n");
    clone.commit("Add a file");
    fails(clone.git(&["push", "--quiet"]));

    let set_role = |name, role| server.ecconfigd(&["users", "set-role", name, role], "");
    let stdout = succeeds(set_role("editor", "administrator"));
    assert_eq!(stdout, "Changed the role of editor from reader to administrator.\n");
    eventually("the push is accepted", || clone.git(&["push", "--quiet"]).status.success());
    eventually("the change is in the audit log", || {
        let audit = succeeds(server.ecconfigd(&["audit"], ""));
        audit.contains("changed the role of editor to administrator (was reader)")
    });
    assert!(succeeds(set_role("editor", "administrator")).contains("already has the role"));
    assert!(fails(set_role("missing", "reader")).contains("does not exist"));
    succeeds(set_role("admin", "reader"));
    assert!(fails(set_role("editor", "service")).contains("is the only administrator"));
}

#[test]
fn passwd_changes_the_role_only_if_one_is_given() {
    let server = Server::start_with_real_accounts();
    let editor = server.git().at(format!("https://editor:secret@{}/config", server.address));
    succeeds(passwd(&server, &["editor", "--role=administrator"], "secret"));
    let clone = editor.clone_of("default");
    clone.push_file("default/a.conf", "administrator\n");

    succeeds(passwd(&server, &["editor"], "secret"));
    clone.push_file("default/a.conf", "administrator still\n");

    succeeds(passwd(&server, &["editor", "--role", "reader"], "secret"));
    clone.commit("Not allowed");
    eventually("a reader cannot push", || {
        text(&clone.git(&["push", "--quiet"])).contains("error: 403")
    });
}

#[test]
fn verified_password_is_not_hashed_again() {
    const REQUESTS: u32 = 200;
    let server = Server::start_with_real_accounts();
    assert_eq!(server.curl("/config/").send().status, 200);
    let path = format!("/config/?[1-{REQUESTS}]");
    let curl = server.curl(&path).args(["--no-include", "--write-out", "%{http_code}\n"]);
    let start = Instant::now();
    let output = curl.args(["--output", "/dev/null"]).command().output().unwrap();
    let all = start.elapsed();
    let text = succeeds(output);
    assert_eq!(text.lines().filter(|line| *line == "200").count(), REQUESTS as usize);
    let one_hash = hash_duration();
    assert!(all < one_hash * REQUESTS / 2, "{all:?} for {REQUESTS}, one hash takes {one_hash:?}");
}

#[test]
fn password_cache_does_not_admit_wrong_credentials() {
    let server = Server::start_with_real_accounts();
    assert_eq!(server.curl("/config/").send().status, 200);
    assert_eq!(login(&server, "admin", "wrong").status, 401);
    assert_eq!(login(&server, "ecuser", &server.password("admin")).status, 401);
    assert_eq!(login(&server, "Admin", &server.password("admin")).status, 401);
    assert_eq!(login(&server, "admin", "").status, 401);
}

#[test]
fn edit_of_the_accounts_file_is_reported_and_overwritten() {
    let server = Server::start();
    let good = fs::read_to_string(server.state("accounts")).unwrap();
    fs::write(server.state("accounts"), good.replace("\nadmin:", "\nintruder:")).unwrap();
    assert_eq!(login(&server, "intruder", &server.password("admin")).status, 401);
    server.wait_for_log("which was damaged, edited");
    eventually("the file is rewritten", || {
        fs::read_to_string(server.state("accounts")).unwrap() == good
    });
}

#[test]
fn concurrent_changes_are_not_lost() {
    const ACCOUNTS: usize = 12;
    let server = Server::start_with_real_accounts();
    std::thread::scope(|scope| {
        for number in 0..ACCOUNTS {
            let server = &server;
            scope.spawn(move || succeeds(passwd(server, &[&format!("editor{number}")], "secret")));
        }
    });
    let listed = succeeds(server.ecconfigd(&["users"], ""));
    assert_eq!(listed.lines().filter(|line| line.starts_with("editor")).count(), ACCOUNTS);
    assert_eq!(login(&server, "editor7", "secret").status, 200);
}

#[test]
fn passwd_does_not_follow_links_planted_by_the_service_user() {
    let mut server = Server::start_with_real_accounts();
    server.stop();
    for name in ["lock", "accounts.new"] {
        let link = server.state(name);
        let target = server.root.join("precious");
        fs::write(&target, "precious").unwrap();
        let _ = fs::remove_file(&link);
        symlink(&target, &link).unwrap();
        let _ = passwd(&server, &["editor"], "secret");
        assert_eq!(fs::read_to_string(&target).unwrap(), "precious", "{name}");
        let _ = fs::remove_file(&link);
    }
}

/// Responds to prompts, with echo enabled.
fn respond_with_echo(command: &str, responses: &[(&str, &str)]) -> (ExitStatus, String) {
    let mut child =
        on_terminal(command).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut keyboard = child.stdin.take().unwrap();
    let mut screen = child.stdout.take().unwrap();
    let mut shown = String::new();
    let mut buffer = [0; 1 << 10];
    for (prompt, response) in responses {
        while !shown.trim_end().ends_with(prompt.trim_end()) {
            let length = screen.read(&mut buffer).unwrap();
            assert_ne!(length, 0, "{shown}");
            shown.push_str(&String::from_utf8_lossy(&buffer[..length]));
        }
        writeln!(keyboard, "{response}").unwrap();
    }
    screen.read_to_string(&mut shown).unwrap();
    (child.wait().unwrap(), shown)
}

/// Responds to both password prompts, and returns the terminal's output.
fn passwd_on_terminal(server: &Server, responses: [&str; 2]) -> (ExitStatus, String) {
    let command =
        format!("{BINARY} passwd --create --force editor --root {}", server.root.display());
    let prompts = ["New password for editor: ", "Retype new password: "];
    respond_to_prompts(&command, &[(prompts[0], responses[0]), (prompts[1], responses[1])])
}

fn hash_duration() -> std::time::Duration {
    let start = Instant::now();
    Argon2::default().hash_password(b"secret").unwrap();
    start.elapsed()
}

/// A request's body may arrive long after its headers.
#[test]
fn account_deleted_during_an_upload_cannot_change_anything() {
    let server = Server::start_with_real_accounts();
    let git = "application/x-git-receive-pack-request";
    for (request, content_type, body) in [
        ("PUT /password", "application/json", "{\"password\": \"another long one of eve\"}"),
        ("POST /config/default/git-receive-pack", git, "0000"),
    ] {
        let create = ["--create", "--force", "--role", "administrator", "eve"];
        succeeds(passwd(&server, &create, "secret\n"));
        let mut connection = Raw::connect(&server);
        connection.send(format!(
            "{request} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic ZXZlOnNlY3JldA==\r\n\
             Content-Type: {content_type}\r\nContent-Length: {}\r\nExpect: 100-continue\r\n\r\n",
            body.len()
        ));
        assert_eq!(connection.reply().unwrap().status, 100, "{request}");
        succeeds(server.ecconfigd(&["users", "delete", "eve"], ""));
        eventually("the account is rejected", || login(&server, "eve", "secret").status == 401);
        connection.send(body);
        assert_eq!(connection.reply().unwrap().status, 401, "{request}");
        assert_eq!(login(&server, "eve", "another long one of eve").status, 401);
    }
}
