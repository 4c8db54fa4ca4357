//! An error in `global/ecconfigd.conf` never disables one of its rules.

use std::fs;
use std::os::unix::fs::symlink;

use crate::fixture::{Clone, Server, eventually, fails, succeeds, text};

const FILE: &str = "ecconfigd.conf";
const TYPO: &str = "metrics { alow = ( \"192.0.2.0/24\" ) }\n";
const FORCE: [&str; 3] = ["push", "-o", "force-invalid=urgent"];

/// Commits a file, and returns the rejection of its push.
#[track_caller]
fn rejected(clone: &Clone, path: &str, content: &str) -> String {
    clone.write(path, content);
    clone.commit("A change");
    let stderr = fails(clone.git(&FORCE));
    succeeds(clone.git(&["reset", "--hard", "HEAD~"]));
    stderr
}

#[test]
fn push_cannot_invalidate_the_settings() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    global.push_file(FILE, "# Valid\n");
    let file = global.path.join(FILE);
    let reject = |expected: &str, replace: &dyn Fn()| {
        fs::remove_file(&file).unwrap();
        replace();
        global.commit("Break the settings");
        for target in ["HEAD:boot", "HEAD:refs/heads/proposals/a"] {
            let stderr = fails(global.git(&[&FORCE[..], &["origin", target]].concat()));
            assert!(stderr.contains(expected) && stderr.contains("does not override"), "{stderr}");
        }
        succeeds(global.git(&["reset", "--hard", "HEAD~"]));
    };
    reject("did you mean allow?", &|| global.write(FILE, TYPO));
    reject("did you mean allow?", &|| global.write(FILE, [b"# \xfc\n", TYPO.as_bytes()].concat()));
    reject("unclosed-bracket", &|| global.write(FILE, "rollout {\n"));
    reject("larger than 1 MiB", &|| global.write(FILE, "# padding\n".repeat(110_000)));
    reject("regular file", &|| global.write("ecconfigd.conf/a", "\n"));
    reject("regular file", &|| symlink("msgc_server.conf", &file).unwrap());

    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    server.git().clone_of("west").push_file(FILE, TYPO);
    let reply = server.copy("west", "global", false);
    assert!(reply.text().contains("alow"), "{reply:?}");
    assert_eq!(server.revision("global"), 2);
}

#[test]
fn last_valid_version_applies_with_a_warning_until_the_file_is_fixed() {
    let mut server = Server::start();
    let global = server.git().clone_of("global");
    let rules = "approval \"default\" { paths = ( \"relay.conf\" ) }\n\
                 writers \"default/lists\" { accounts = ( postmaster ) }\n\
                 shared_node_password = off\nmetrics { allow = ( 127.0.0.1 ) }\nvalidation { errors = off }\n";
    let valid = global.push_file(FILE, rules);
    global.write(FILE, TYPO);
    server.commit_unchecked("global", &global);
    global.write(FILE, "rollout {\n");
    server.commit_unchecked("global", &global);
    let report = format!(
        "its last valid version (commit {valid:.7}) applies until it is fixed: line 1, column 9"
    );
    for round in 0..2 {
        let clone = server.git().clone_of("default");
        assert!(rejected(&clone, "relay.conf", "\n").contains("relay.conf require approval"));
        assert!(
            rejected(&clone, "lists/a", "\n").contains("admin is not allowed to change lists/a")
        );
        clone.write(&format!("{round}.conf"), "Domain a {\n");
        clone.commit("Not checked");
        let pushed = clone.git(&["push"]);
        assert!(pushed.status.success() && text(&pushed).contains(&report), "{}", text(&pushed));
        server.git().clone_of("global").push_file(&format!("{round}.conf"), "\n");
        assert_eq!(server.curl_as("ecuser", "/subclusters?name=default").send().status, 403);
        assert_eq!(server.curl_anonymous("/metrics").send().status, 200);
        assert_eq!(
            server.curl_anonymous("/readyz").send().text(),
            "ok, but global/ecconfigd.conf is invalid\n"
        );
        assert!(fails(server.ecconfigd(&["check", "default"], "")).contains(&report));
        if round == 0 {
            assert_eq!(server.log().matches(&report).count(), 1);
            server = server.restart();
        }
    }
    let global = server.git().clone_of("global");
    assert!(
        rejected(&global, FILE, rules).contains("ecconfigd.conf require approval"),
        "the repair needs approval too"
    );
    global.write(FILE, rules);
    server.commit_unchecked("global", &global);
    eventually("the server is ready", || server.curl_anonymous("/readyz").send().text() == "ok\n");
}

#[test]
fn invalid_version_cannot_be_extended_restored_or_given_a_new_fallback() {
    let mut server = Server::start();
    let global = server.git().clone_of("global");
    global.write(FILE, TYPO);
    server.commit_unchecked("global", &global);
    assert!(rejected(&global, FILE, &format!("{TYPO}# More\n")).contains("alow"));

    global.write(FILE, "node_access = all\n");
    global.commit("Valid");
    assert!(rejected(&global, FILE, TYPO).contains("alow"), "the commit in between would apply");
    succeeds(global.git(&["push"]));
    server.wait_for_log("global/ecconfigd.conf is valid again");
    assert!(
        rejected(&global, FILE, TYPO).contains("alow"),
        "must be rejected even though these files were live before"
    );
}

#[test]
fn without_a_valid_version_only_a_repair_is_accepted() {
    let mut server = Server::start();
    let global = server.git().clone_of("global");
    let clone = server.git().clone_of("default");
    global.write(FILE, format!("rollout {{ freeze = yes }}\n{TYPO}"));
    server.commit_unchecked("global", &global);
    for clone in [&global, &clone] {
        let stderr = rejected(clone, "a.conf", "\n");
        assert!(stderr.contains("has no earlier valid version"), "{stderr}");
    }
    let shared = || server.curl_as("ecuser", "/subclusters?name=default").send().status;
    eventually("the shared password is rejected", || shared() == 403);
    global.push_file(FILE, "rollout { freeze = yes }\n");
    clone.push_file("a.conf", "\n");
    eventually("the shared password is accepted", || shared() == 200);
}

#[test]
fn removing_the_file_is_reported() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    global.push_file(FILE, "# Valid\n");
    succeeds(global.git(&["mv", FILE, "ecconfigd.conf.old"]));
    global.commit("Rename");
    let pushed = global.git(&["push"]);
    let warning = "removing global/ecconfigd.conf disables all of its rules";
    assert!(pushed.status.success() && text(&pushed).contains(warning), "{}", text(&pushed));
    server.wait_for_log(warning);
}
