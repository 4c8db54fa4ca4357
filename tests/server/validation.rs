//! Nothing broken goes live: what a person sees whose push has a mistake, and who may decide otherwise.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::json;

use crate::fixture::post::{packets, post, push_body, request_type};
use crate::fixture::{Clone, Server, eventually, fails, run_with_input, succeeds, text};

/// Its first brace is never closed.
const UNCLOSED: &str = "Domain a.org {\n  Max_Retries = 5\nRelay_Hosts = ( 10.0.0.0/8 )\n";
const CLOSED: &str = "Domain a.org {\n  Max_Retries = 5\n}\nRelay_Hosts = ( 10.0.0.0/8 )\n";
/// What a refusal begins with.
const MISTAKE: &str = "default/listener.conf, line 1: ";

/// Commits the file and pushes it with these options. Returns what git prints.
fn push(clone: &Clone, path: &str, content: &str, options: &[&str]) -> (bool, String) {
    clone.write(path, content);
    clone.commit(&format!("Change {path}"));
    let output = clone.git(&[&["push"], options].concat());
    (output.status.success(), text(&output))
}

#[track_caller]
fn accepted((is_accepted, told): (bool, String)) -> String {
    assert!(is_accepted, "{told}");
    told
}

#[track_caller]
fn refused((is_accepted, told): (bool, String)) -> String {
    assert!(!is_accepted, "{told}");
    told
}

#[test]
fn a_missing_brace_is_refused_with_file_line_and_caret() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let told = refused(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    for line in [
        "remote: error[unclosed-bracket]: ",
        "default/listener.conf:1:14",
        "remote: 1 | Domain a.org {",
        "remote:   |              ^",
        "git push -o force-invalid=REASON",
        &format!("[remote rejected] boot -> boot (invalid-configuration: {MISTAKE}"),
    ] {
        assert!(told.contains(line), "{line}: {told}");
    }
    assert_eq!(server.revision("default"), 1);
    succeeds(clone.git(&["push", "origin", "boot:topic"]));

    let told = accepted(push(&clone, "default/listener.conf", CLOSED, &[]));
    assert!(told.contains("Committed revision 3."), "{told}");
    assert!(!told.contains("error") && !told.contains("warning"), "{told}");
}

#[test]
fn a_client_without_side_band_gets_the_sentence() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let old = clone.rev("HEAD");
    clone.write("default/listener.conf", UNCLOSED);
    let new = clone.commit("A listener");
    let mut command = clone.git.command(&clone.path);
    command.args(["pack-objects", "--quiet", "--revs", "--stdout"]);
    let pack = run_with_input(&mut command, format!("{new}\n^{old}\n")).stdout;
    let request = push_body(old, new, "refs/heads/boot", &pack);
    let curl = server.curl("/config/default/git-receive-pack");
    let reply = post(curl, &request_type("receive-pack"), request);
    let lines = packets(&reply.body);
    let refusal = String::from_utf8_lossy(lines[1]).into_owned();
    assert!(
        refusal.starts_with(&format!("ng refs/heads/boot invalid-configuration: {MISTAKE}")),
        "{refusal}"
    );
    assert!(refusal.len() < 300 && refusal.ends_with('\n'), "{refusal}");
}

#[test]
fn what_may_be_a_mistake_is_told_and_goes_live() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let told = accepted(push(&clone, "default/notes.conf", "to do\n", &[]));
    assert!(told.contains("remote: warning["), "{told}");
    assert!(told.contains("Committed revision 2."), "{told}");
    assert!(server.log().contains(
        "revision 2 of default was committed with validation warnings: default/notes.conf"
    ));
}

#[test]
fn errors_that_were_there_keep_nobody_from_working() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let path = "default/listener.conf";
    accepted(push(&clone, path, UNCLOSED, &["-o", "force-invalid=the site begins"]));
    let told = accepted(push(&clone, path, &format!("# Mail\n{UNCLOSED}"), &[]));
    assert!(told.contains("remote: warning[unclosed-bracket]"), "{told}");
    let told = accepted(push(&clone, "default/other.conf", "a = 1\n", &[]));
    assert!(!told.contains("listener.conf"), "{told}");
    let told = refused(push(&clone, path, &format!("a : 1\n{UNCLOSED}"), &[]));
    assert!(told.contains("error[colon-for-equals]"), "{told}");
    assert!(told.contains("warning[unclosed-bracket]"), "{told}");
}

#[test]
fn what_was_live_before_may_be_live_again() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let path = "default/listener.conf";
    accepted(push(&clone, path, UNCLOSED, &["-o", "force-invalid=first"]));
    accepted(push(&clone, path, CLOSED, &[]));
    let told = accepted(push(&clone, path, UNCLOSED, &[]));
    assert!(told.contains("this change restores an earlier revision"), "{told}");
    assert!(server.log().contains("revision 4 of default was committed with validation warnings"));
    refused(push(&clone, path, &format!("{UNCLOSED}a : 1\n"), &[]));
}

#[test]
fn an_administrator_may_decide_otherwise_and_says_why() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let path = "default/listener.conf";
    for (option, expected) in [
        ("force-invalid", "requires a reason: force-invalid=REASON"),
        ("force-invalid= ", "requires a reason: force-invalid=REASON"),
        ("force_invalid=yes", "ignoring unknown push option \"force_invalid\""),
    ] {
        let told = refused(push(&clone, path, UNCLOSED, &["-o", option]));
        assert!(told.contains(expected), "{told}");
    }
    let option = "force-invalid=the new module needs it";
    let told = accepted(push(&clone, path, UNCLOSED, &["-o", option]));
    assert!(told.contains("remote: error[unclosed-bracket]"), "{told}");
    assert!(
        told.contains("validation errors are overridden by force-invalid: the new module needs it"),
        "{told}"
    );
    let commit = clone.rev("HEAD");
    let sentence = "admin forced invalid revision 5 of default from 127.0.0.1";
    assert!(server.log().contains(sentence), "{}", server.log());
    eventually("the reason is recorded", || {
        let status = server.curl(&format!("/subclusters/default?commit={commit}")).send().json();
        status["forced"] == json!({ &commit: "the new module needs it" })
    });
    let audit = succeeds(server.ecconfigd(&["audit", "--listen", &server.address.to_string()], ""));
    let expected = format!(
        "admin had the invalid commit {commit:.7} of default go live (the new module needs it)"
    );
    assert!(audit.contains(&expected), "{audit}");

    // What is valid needs no reason, and none is recorded.
    accepted(push(&clone, path, CLOSED, &["-o", option]));
    let commit = clone.rev("HEAD");
    let status = server.curl(&format!("/subclusters/default?commit={commit}")).send().json();
    assert_eq!(status["forced"], json!({}));
}

#[test]
fn the_rules_of_global_decide_and_those_before_a_change_judge_it() {
    let server = Server::start_with_checks();
    let (global, clone) = (server.git().clone_of("global"), server.git().clone_of("default"));
    let told = refused(push(&global, "ecconfigd.conf", "validation { error = off }\n", &[]));
    for line in ["global/ecconfigd.conf:1:14", "did you mean errors?"] {
        assert!(told.contains(line), "{line}: {told}");
    }
    // Whoever breaks a file cannot switch its check off with the same push.
    global.write("broken.conf", UNCLOSED);
    let off = "validation \"global\" { errors = off }\nvalidation \"default\" { errors = warn }\n";
    let told = refused(push(&global, "ecconfigd.conf", off, &[]));
    assert!(told.contains("global/broken.conf, line 1"), "{told}");
    global.write("broken.conf", CLOSED);
    accepted(push(&global, "ecconfigd.conf", off, &[]));
    accepted(push(&global, "broken.conf", UNCLOSED, &[]));
    let told = accepted(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    assert!(told.contains("warning[unclosed-bracket]"), "{told}");
    // Rules that cannot be read must not become live, whatever the rules say.
    refused(push(&global, "ecconfigd.conf", "validation {\n", &[]));
}

#[test]
fn whoever_takes_away_what_others_include_is_told() {
    let server = Server::start_with_checks();
    let (global, clone) = (server.git().clone_of("global"), server.git().clone_of("default"));
    accepted(push(&global, "shared.conf", "# For all\n", &[]));
    let include = "include \"shared.conf\"\ninclude \"own.conf\"\n";
    clone.write("default/own.conf", "# Of this one\n");
    let told = accepted(push(&clone, "default/uses.conf", include, &[]));
    assert!(!told.contains("warning"), "{told}");
    fs::remove_file(global.path.join("shared.conf")).unwrap();
    global.commit("Nobody needs it");
    let told = text(&global.git(&["push"]));
    for line in ["In subcluster default:", "warning[missing-include]", "default/uses.conf:1:9"] {
        assert!(told.contains(line), "{line}: {told}");
    }
    assert!(told.contains("Committed revision 3."), "{told}");
    fs::remove_file(clone.path.join("default/own.conf")).unwrap();
    clone.commit("Nor that");
    let told = text(&clone.git(&["push"]));
    assert!(told.contains("default/uses.conf:2:9") && !told.contains("shared.conf"), "{told}");
}

#[test]
fn broken_rules_that_are_there_all_the_same_do_nothing() {
    let server = Server::start_with_checks();
    let (global, clone) = (server.git().clone_of("global"), server.git().clone_of("default"));
    let broken = "validation { errors = off warnings = of }\n";
    global.push_file("ecconfigd.conf", "validation { }\n");
    global.write("ecconfigd.conf", broken);
    server.commit_by_hand("global", &global);
    refused(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    refused(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    let warning = "global/ecconfigd.conf is invalid, so its last valid version";
    assert_eq!(server.log().matches(warning).count(), 1);
}

#[test]
fn a_copy_over_another_one_is_judged_and_a_copy_with_its_history_told() {
    let server = Server::start_with_checks();
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    assert!(!server.log().contains("has validation problems"), "the templates are good");
    let clone = server.git().clone_of("default");
    accepted(push(&clone, "default/listener.conf", UNCLOSED, &["-o", "force-invalid=test"]));
    let copy = |to: &str, history: bool| {
        let body = json!({ "to": to, "history": history });
        server.curl("/subclusters/default/copy").json("POST", body)
    };
    let reply = copy("west", false);
    assert_eq!(reply.status, 409);
    assert!(reply.text().starts_with(MISTAKE), "{reply:?}");
    assert_eq!(server.revision("west"), 1);
    assert_eq!(copy("east", true).status, 201);
    assert!(server.log().contains("new subcluster east has validation problems"));
}

#[test]
fn what_is_moved_by_hand_is_told_in_the_journal() {
    let mut server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    clone.write("default/listener.conf", UNCLOSED);
    clone.commit("A listener");
    succeeds(clone.git(&["push", "origin", "boot:topic"]));
    let mut by_hand = Command::new("git");
    by_hand.arg("--git-dir").arg(server.repository("default"));
    succeeds(by_hand.args(["update-ref", "refs/heads/boot", "topic"]).output().unwrap());
    server.signal(Signal::SIGHUP);
    server.wait_for("READY=1");
    assert_eq!(server.revision("default"), 2);
    server.wait_for_log(&format!("files added manually to subcluster default: {MISTAKE}"));
}

#[test]
fn a_whole_subcluster_can_be_checked_beforehand() {
    let server = Server::start_with_checks();
    let check = |name: &str| server.ecconfigd(&["check", name], "");
    assert!(succeeds(check("default")).contains("No problems found"));
    assert!(succeeds(check("global")).contains("No problems found"));
    let clone = server.git().clone_of("default");
    accepted(push(&clone, "default/listener.conf", UNCLOSED, &["-o", "force-invalid=test"]));
    eventually("the repository has the change", || {
        let output = check("default");
        output.status.code() == Some(1) && text(&output).contains("default/listener.conf:1:14")
    });
    assert!(fails(check("west")).contains("subcluster \"west\" does not exist"));
}

#[test]
fn a_restart_is_told_also_for_an_option_in_an_included_file() {
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let root = fs::read_to_string(clone.path.join("default/ecelerity.conf")).unwrap();
    clone.write("default/ecelerity.conf", format!("{root}\ninclude \"spool.conf\"\n"));
    accepted(push(&clone, "default/spool.conf", "SpoolBase = \"/a\"\n", &[]));
    let told = accepted(push(&clone, "default/spool.conf", "SpoolBase = \"/b\"\n", &[]));
    assert!(told.contains("needs a restart of the mail server: SpoolBase"), "{told}");
}

/// The page on diagnostics has an example of each kind of mistake.
#[test]
fn git_shows_each_kind_of_error_with_a_caret() {
    let page = include_str!("../../docs/diagnostics.md");
    let server = Server::start_with_checks();
    let clone = server.git().clone_of("default");
    let mut shown = 0;
    for chapter in page.split("\n### ").skip(1) {
        let (code, text) = chapter.split_once('\n').unwrap();
        let error = format!("error[{code}]: ");
        let Some((_, example)) = text.split_once("\n```conf").filter(|_| text.contains(&error))
        else {
            continue;
        };
        let (file, rest) = example.split_once('\n').unwrap();
        let (content, _) = rest.split_once("```").unwrap();
        let file = if file.is_empty() { "ecelerity.conf" } else { file.trim() };
        if file.starts_with("global/") {
            continue;
        }
        let told = refused(push(&clone, &format!("{code}/{file}"), content, &[]));
        assert!(told.contains(&format!("remote: {error}")), "{code}: {told}");
        let is_caret = |line: &str| line.starts_with("remote: ") && line.contains('^');
        assert!(told.lines().any(is_caret), "{code}: {told}");
        succeeds(clone.git(&["reset", "--quiet", "--hard", "origin/boot"]));
        shown += 1;
    }
    assert!(shown > 20, "{shown} examples were found");
}
