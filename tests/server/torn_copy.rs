//! A copy taken during pushes can have references that are newer than its packs. A server started on such a copy falls
//! back to the latest complete revision, and logs what is missing.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::fixture::{Clone, Options, Server, succeeds, text};

#[test]
fn dangling_references_fall_back_to_the_latest_complete_revision() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let complete = clone.push_file("default/a.conf", "whole\n");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:running", "boot:topic/one"]));
    let (server, lost) = start_on_torn_copy(server, "var/ecconfigd/repo/default/objects", &clone);
    let warning = warning(&server, "refs/heads/boot");
    let expected = format!("reset refs/heads/boot to revision 2, commit {complete}");
    assert!(warning.contains(&expected), "{warning}");
    let newest_first = [&lost[2], &lost[1], &lost[0]].map(|id| id.as_str()).join(", ");
    assert!(warning.contains(&format!("newest first: {newest_first});")), "{warning}");
    for name in ["running", "topic/one"] {
        self::warning(&server, &format!("refs/heads/{name}"));
    }
    assert!(!server.log().contains("ERROR"), "{}", server.log());
    assert_eq!(server.revision("default"), 2);
    server.fsck("default");
    let clone = server.git().clone_of("default");
    assert_eq!(clone.rev("HEAD"), complete);
    assert_eq!(clone.rev("origin/running"), complete);
    clone.push_file("default/a.conf", "after\n");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:running"]));
    let logged = server.log().len();
    let server = server.restart();
    assert_eq!(server.revision("default"), 3);
    assert!(
        !server.log()[logged..].contains("is missing its latest revisions"),
        "{}",
        server.log()
    );
}

/// The revision list is a separate file, which may have been copied without the reflogs.
#[test]
fn latest_complete_revision_is_found_without_reflogs() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let complete = clone.push_file("default/a.conf", "whole\n");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:running", "boot:topic/one"]));
    let objects = "var/ecconfigd/repo/default/objects";
    let (server, _) = start_on_torn_copy_without(server, objects, &clone, &["logs"]);
    warning(&server, "refs/heads/boot");
    assert_eq!(server.git().clone_of("default").rev("HEAD"), complete);
}

/// The pack may still be repaired, so no reference is reset.
#[test]
fn references_are_not_reset_while_a_pack_is_corrupt() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    server.stop();
    let packs = server.repository("default").join("objects/pack");
    for entry in fs::read_dir(&packs).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().unwrap() == "pack" {
            let length = fs::metadata(&path).unwrap().len();
            fs::remove_file(&path).unwrap();
            fs::write(&path, vec![0; length as usize]).unwrap();
        }
    }
    let boot = server.repository("default").join("refs/heads/boot");
    let server = server.start_again(Options::default());
    assert_eq!(server.curl("/config/default/boot/").send().status, 503);
    assert_eq!(fs::read_to_string(boot).unwrap().trim(), clone.rev("HEAD"));
}

#[test]
fn corrupt_index_is_rebuilt_and_no_revision_is_lost() {
    let (server, commit) = start_with_corrupt_newest(&["idx"]);
    assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
    assert!(server.log().contains("was corrupt and has been rebuilt"), "{}", server.log());
    server.fsck("default");
}

#[test]
fn references_are_not_reset_if_a_corrupt_index_cannot_be_rebuilt() {
    let (server, commit) = start_with_corrupt_newest(&["idx", "pack"]);
    assert_eq!(server.curl("/config/default/boot/").send().status, 503);
    let boot = server.repository("default").join("refs/heads/boot");
    assert_eq!(fs::read_to_string(boot).unwrap().trim(), commit);
}

/// Corrupts these files of the newest commit's pack, except for their checksums. Returns that commit.
fn start_with_corrupt_newest(extensions: &[&str]) -> (Server, String) {
    let mut server = Server::start();
    let dir = server.repository("default").join("objects/pack");
    let files = || fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
    let older = Vec::from_iter(files());
    let commit = server.git().clone_of("default").push_file("default/a.conf", "whole\n");
    server.stop();
    let newest = files().find(|file| !older.contains(file)).unwrap();
    for extension in extensions {
        let file = newest.with_extension(extension);
        let mut content = fs::read(&file).unwrap();
        let checksums = content.len() - 40;
        content[12..checksums].fill(0);
        fs::remove_file(&file).unwrap();
        fs::write(&file, content).unwrap();
    }
    (server.start_again(Options::default()), commit)
}

fn start_on_torn_copy(server: Server, first: &str, clone: &Clone) -> (Server, Vec<String>) {
    start_on_torn_copy_without(server, first, clone, &[])
}

/// Starts the server on a copy in which `first` was copied before three pushes, and everything else after them. Returns
/// the missing commits.
fn start_on_torn_copy_without(
    mut server: Server,
    first: &str,
    clone: &Clone,
    excluded: &[&str],
) -> (Server, Vec<String>) {
    let archive = server.root.join("copy.tar");
    tar(&server.root, &["-cf", "copy.tar", first]);
    let mut lost = Vec::new();
    for number in 0..3 {
        lost.push(clone.push_file("default/a.conf", format!("{number}\n")));
        succeeds(clone.git(&["push", "--quiet", "origin", "boot:running", "boot:topic/one"]));
    }
    let exclude: Vec<String> =
        excluded.iter().chain(&[first]).map(|path| format!("--exclude={path}")).collect();
    let mut arguments = vec!["-rf", "copy.tar"];
    arguments.extend(exclude.iter().map(String::as_str));
    arguments.push("var/ecconfigd");
    tar(&server.root, &arguments);
    server.stop();
    fs::remove_dir_all(server.root.join("var")).unwrap();
    tar(&server.root, &["-xf", "copy.tar"]);
    fs::remove_file(archive).unwrap();
    (server.start_again(Options::default()), lost)
}

/// tar exits with status 1 if a file changes while it is read.
fn tar(root: &Path, arguments: &[&str]) {
    let output = Command::new("tar").args(arguments).current_dir(root).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", text(&output));
}

#[track_caller]
fn warning(server: &Server, reference: &str) -> String {
    let log = server.log();
    let expected = format!("reset {reference} to ");
    let line = log.lines().find(|line| line.contains(&expected) && line.contains("WARN"));
    line.unwrap_or_else(|| panic!("no warning about {reference}: {log}")).to_owned()
}
