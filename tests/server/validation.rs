//! Validation of pushes: how errors are reported, and how they can be overridden.

use std::fs;

use serde_json::json;

use crate::fixture::post::{packets, post, push_body, request_type};
use crate::fixture::{Clone, Server, eventually, fails, run_with_input, succeeds, text};

/// The first brace is not closed.
const UNCLOSED: &str = "Domain a.org {\n  Max_Retries = 5\nRelay_Hosts = ( 10.0.0.0/8 )\n";
const CLOSED: &str = "Domain a.org {\n  Max_Retries = 5\n}\nRelay_Hosts = ( 10.0.0.0/8 )\n";
/// The start of the rejection reason.
const FIRST_ERROR: &str = "default/listener.conf, line 1: ";

/// Commits the file and pushes it with these options. Returns whether that succeeded, and git's output.
fn push(clone: &Clone, path: &str, content: &str, options: &[&str]) -> (bool, String) {
    clone.write(path, content);
    clone.commit(&format!("Change {path}"));
    let output = clone.git(&[&["push"], options].concat());
    (output.status.success(), text(&output))
}

#[track_caller]
fn accepted((is_accepted, stderr): (bool, String)) -> String {
    assert!(is_accepted, "{stderr}");
    stderr
}

#[track_caller]
fn rejected((is_accepted, stderr): (bool, String)) -> String {
    assert!(!is_accepted, "{stderr}");
    stderr
}

#[test]
fn missing_brace_is_rejected_with_file_line_and_caret() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let stderr = rejected(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    for line in [
        "remote: error[unclosed-bracket]: ",
        "default/listener.conf:1:14",
        "remote: 1 | Domain a.org {",
        "remote:   |              ^",
        "git push -o force-invalid=REASON",
        &format!("[remote rejected] boot -> boot (invalid-configuration: {FIRST_ERROR}"),
    ] {
        assert!(stderr.contains(line), "{line}: {stderr}");
    }
    assert_eq!(server.revision("default"), 1);
    succeeds(clone.git(&["push", "origin", "boot:topic"]));

    let stderr = accepted(push(&clone, "default/listener.conf", CLOSED, &[]));
    assert!(stderr.contains("Committed revision 3."), "{stderr}");
    assert!(!stderr.contains("error") && !stderr.contains("warning"), "{stderr}");
}

#[test]
fn client_without_side_band_gets_a_one_line_reason() {
    let server = Server::start();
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
    let rejection = String::from_utf8_lossy(lines[1]).into_owned();
    assert!(
        rejection.starts_with(&format!("ng refs/heads/boot invalid-configuration: {FIRST_ERROR}")),
        "{rejection}"
    );
    assert!(rejection.len() < 300 && rejection.ends_with('\n'), "{rejection}");
}

#[test]
fn warnings_are_reported_and_accepted() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let stderr = accepted(push(&clone, "default/notes.conf", "Max_Retries = many\n", &[]));
    assert!(stderr.contains("remote: warning["), "{stderr}");
    assert!(stderr.contains("Committed revision 2."), "{stderr}");
    assert!(server.log().contains(
        "revision 2 of default was committed with validation warnings: default/notes.conf"
    ));
}

#[test]
fn existing_errors_do_not_block_other_changes() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let path = "default/listener.conf";
    accepted(push(&clone, path, UNCLOSED, &["-o", "force-invalid=the site begins"]));
    let stderr = accepted(push(&clone, path, &format!("# Mail\n{UNCLOSED}"), &[]));
    assert!(stderr.contains("remote: warning[unclosed-bracket]"), "{stderr}");
    let stderr = accepted(push(&clone, "default/other.conf", "a = 1\n", &[]));
    assert!(!stderr.contains("listener.conf"), "{stderr}");
    let stderr = rejected(push(&clone, path, &format!("a : 1\n{UNCLOSED}"), &[]));
    assert!(stderr.contains("error[colon-for-equals]"), "{stderr}");
    assert!(stderr.contains("warning[unclosed-bracket]"), "{stderr}");
}

#[test]
fn previously_live_files_can_be_restored() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let path = "default/listener.conf";
    accepted(push(&clone, path, UNCLOSED, &["-o", "force-invalid=first"]));
    accepted(push(&clone, path, CLOSED, &[]));
    let stderr = accepted(push(&clone, path, UNCLOSED, &[]));
    assert!(stderr.contains("this change restores a stable revision"), "{stderr}");
    assert!(server.log().contains("revision 4 of default was committed with validation warnings"));
    rejected(push(&clone, path, &format!("{UNCLOSED}a : 1\n"), &[]));
}

#[test]
fn force_invalid_requires_and_records_a_reason() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let path = "default/listener.conf";
    for (option, expected) in [
        ("force-invalid", "requires a reason: force-invalid=REASON"),
        ("force-invalid= ", "requires a reason: force-invalid=REASON"),
        ("force_invalid=yes", "ignoring unknown push option \"force_invalid\""),
    ] {
        let stderr = rejected(push(&clone, path, UNCLOSED, &["-o", option]));
        assert!(stderr.contains(expected), "{stderr}");
    }
    let option = "force-invalid=the new module needs it";
    let stderr = accepted(push(&clone, path, UNCLOSED, &["-o", option]));
    assert!(stderr.contains("remote: error[unclosed-bracket]"), "{stderr}");
    assert!(
        stderr
            .contains("validation errors are overridden by force-invalid: the new module needs it"),
        "{stderr}"
    );
    let commit = clone.rev("HEAD");
    let entry = "admin forced invalid revision 5 of default from 127.0.0.1";
    assert!(server.log().contains(entry), "{}", server.log());
    eventually("the reason is recorded", || {
        let status = server.curl(&format!("/subclusters/default?commit={commit}")).send().json();
        status["forced"] == json!({ &commit: "the new module needs it" })
    });
    let audit = succeeds(server.ecconfigd(&["audit", "--listen", &server.address.to_string()], ""));
    let expected = format!(
        "admin forced invalid commit {commit} of subcluster default (the new module needs it)"
    );
    assert!(audit.contains(&expected), "{audit}");

    // No reason is recorded for a valid commit.
    accepted(push(&clone, path, CLOSED, &["-o", option]));
    let commit = clone.rev("HEAD");
    let status = server.curl(&format!("/subclusters/default?commit={commit}")).send().json();
    assert_eq!(status["forced"], json!({}));
}

#[test]
fn change_is_validated_with_the_previous_settings() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    let clone = server.git().clone_of("default");
    let stderr = rejected(push(&global, "ecconfigd.conf", "validation { error = off }\n", &[]));
    for line in ["global/ecconfigd.conf:1:14", "did you mean errors?"] {
        assert!(stderr.contains(line), "{line}: {stderr}");
    }
    // A push cannot both break a file and disable its validation.
    global.write("broken.conf", UNCLOSED);
    let off = "validation \"global\" { errors = off }\nvalidation \"default\" { errors = warn }\n";
    let stderr = rejected(push(&global, "ecconfigd.conf", off, &[]));
    assert!(stderr.contains("global/broken.conf, line 1"), "{stderr}");
    global.write("broken.conf", CLOSED);
    accepted(push(&global, "ecconfigd.conf", off, &[]));
    accepted(push(&global, "broken.conf", UNCLOSED, &[]));
    let stderr = accepted(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    assert!(stderr.contains("warning[unclosed-bracket]"), "{stderr}");
    // Invalid settings are always rejected, even with validation turned off.
    rejected(push(&global, "ecconfigd.conf", "validation {\n", &[]));
}

#[test]
fn too_many_files_switch_off_neither_refused_risks_nor_the_validation_of_global() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    let clone = server.git().clone_of("default");
    accepted(push(&global, "ecconfigd.conf", "validation { refuse_risks = ( all ) }\n", &[]));
    // Each repository stays within the limit of a commit, and together they exceed that of validation.
    for number in 0..2_000 {
        global.write(&format!("many/{number}"), "");
        clone.write(&format!("many/{number}"), "");
    }
    accepted(push(&global, "many/last", "", &[]));
    succeeds(clone.git(&["add", "many"]));
    let tree = text(&clone.git(&["write-tree", "--prefix=many/"]));
    for copy in 1..24 {
        succeeds(clone.git(&["read-tree", &format!("--prefix={copy}/"), tree.trim()]));
    }
    succeeds(clone.git(&["commit", "--quiet", "--message", "Add many files"]));
    let output = clone.git(&["push"]);
    let stderr = rejected((output.status.success(), text(&output)));
    assert!(stderr.contains("cannot enforce `refuse_risks`"), "{stderr}");
    succeeds(clone.git(&["push", "-o", "force-invalid=import"]));

    let stderr = rejected(push(&global, "common.conf", UNCLOSED, &[]));
    assert!(stderr.contains("error[unclosed-bracket]"), "{stderr}");
    let stderr = accepted(push(&global, "common.conf", CLOSED, &[]));
    assert!(stderr.contains("not validated with subcluster default"), "{stderr}");
}

#[test]
fn removing_an_included_file_is_a_risk() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    let clone = server.git().clone_of("default");
    accepted(push(&global, "shared.conf", "# For all\n", &[]));
    let include = "include \"shared.conf\"\ninclude \"own.conf\"\n";
    clone.write("default/own.conf", "# For this subcluster\n");
    let stderr = accepted(push(&clone, "default/ecelerity.conf", include, &[]));
    assert!(!stderr.contains("warning"), "{stderr}");
    fs::remove_file(global.path.join("shared.conf")).unwrap();
    global.commit("Remove the shared file");
    assert!(fails(global.git(&["push"])).contains("unacknowledged risks (missing-include)"));
    let stderr = text(&global.git(&["push", "-o", "allow=missing-include"]));
    for line in ["In subcluster default:", "warning[missing-include]", "default/ecelerity.conf:1:9"]
    {
        assert!(stderr.contains(line), "{line}: {stderr}");
    }
    assert!(stderr.contains("Committed revision 3."), "{stderr}");
    fs::remove_file(clone.path.join("default/own.conf")).unwrap();
    clone.commit("Remove the local file");
    let stderr = fails(clone.git(&["push"]));
    assert!(
        stderr.contains("default/ecelerity.conf:2:9") && !stderr.contains("shared.conf"),
        "{stderr}"
    );
}

#[test]
fn edits_are_validated_as_the_subclusters_read_them() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    let clone = server.git().clone_of("default");
    let listener = |option| format!("ESMTP_Listener {{ Listen \":26\" {{ {option} }} }}\n");
    accepted(push(&global, "inbound", &listener(""), &[]));
    clone.write("default/own.conf", listener("Open_Relay = false"));
    let main = "include \"inbound\"\ninclude \"own.conf\"\nPathway \"apps\" { }\n";
    accepted(push(&clone, "default/ecelerity.conf", main, &[]));

    // Only the subcluster defines the pathway, and shows that the file is configuration.
    let stderr = accepted(push(&global, "inbound", &listener("Pathway = apps"), &[]));
    assert!(!stderr.contains("warning"), "{stderr}");
    let stderr = rejected(push(&global, "inbound", UNCLOSED, &[]));
    assert!(stderr.contains("In subcluster default:"), "{stderr}");
    assert!(stderr.contains("global/inbound:1:14"), "{stderr}");

    let stderr = rejected(push(&clone, "default/own.conf", &listener("Open_Relay = true"), &[]));
    assert!(stderr.contains("error[open-relay]"), "{stderr}");
}

#[test]
fn manually_committed_invalid_settings_have_no_effect() {
    let mut server = Server::start();
    let global = server.git().clone_of("global");
    let clone = server.git().clone_of("default");
    let broken = "validation { errors = off warnings = of }\n";
    global.push_file("ecconfigd.conf", "validation { }\n");
    global.write("ecconfigd.conf", broken);
    server.commit_unchecked("global", &global);
    rejected(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    rejected(push(&clone, "default/listener.conf", UNCLOSED, &[]));
    let warning = "global/ecconfigd.conf is invalid, so its last valid version";
    assert_eq!(server.log().matches(warning).count(), 1);
}

#[test]
fn copy_is_rejected_over_a_subcluster_and_only_logged_with_history() {
    let server = Server::start();
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    assert!(!server.log().contains("has validation problems"), "the templates are valid");
    let clone = server.git().clone_of("default");
    accepted(push(&clone, "default/listener.conf", UNCLOSED, &["-o", "force-invalid=test"]));
    let copy = |to, history| server.copy("default", to, history);
    let reply = copy("west", false);
    assert_eq!(reply.status, 409);
    assert!(reply.text().starts_with(FIRST_ERROR), "{reply:?}");
    assert_eq!(server.revision("west"), 1);
    assert_eq!(copy("east", true).status, 201);
    assert!(server.log().contains("new subcluster east has validation problems"));
}

#[test]
fn check_command_validates_an_entire_subcluster() {
    let server = Server::start();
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
fn restart_note_covers_included_files() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let root = fs::read_to_string(clone.path.join("default/ecelerity.conf")).unwrap();
    clone.write("default/ecelerity.conf", format!("{root}\ninclude \"spool.conf\"\n"));
    accepted(push(&clone, "default/spool.conf", "SpoolBase = \"/a\"\n", &[]));
    let stderr = accepted(push(&clone, "default/spool.conf", "SpoolBase = \"/b\"\n", &[]));
    assert!(
        stderr.contains("SpoolBase (default/spool.conf:1) requires a mail server restart"),
        "{stderr}"
    );
}

/// Uses the examples in docs/diagnostics.md.
#[test]
fn git_shows_each_kind_of_error_with_a_caret() {
    let page = include_str!("../../docs/diagnostics.md");
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let mut shown = 0;
    for section in page.split("\n### ").skip(1) {
        let (code, text) = section.split_once('\n').unwrap();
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
        // A risk is found only in a file that a node reads.
        let path = if file.contains('/') { file.to_owned() } else { format!("{code}/{file}") };
        let stderr = rejected(push(&clone, &path, content, &[]));
        assert!(stderr.contains(&format!("remote: {error}")), "{code}: {stderr}");
        let is_caret = |line: &str| line.starts_with("remote: ") && line.contains('^');
        assert!(stderr.lines().any(is_caret), "{code}: {stderr}");
        succeeds(clone.git(&["reset", "--quiet", "--hard", "origin/boot"]));
        shown += 1;
    }
    assert!(shown > 20, "{shown} examples were found");
}
