//! Purging the package deletes only the files that the server created.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::fixture::{Server, succeeds};

/// Runs the purge script, and returns its list of the files that it did not delete.
fn purge(server: &Server) -> String {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/lib/purge");
    let shell = "set -e; . \"$1\"; delete_state \"$2\"";
    let state = server.root.join("var/ecconfigd");
    succeeds(Command::new("sh").args(["-c", shell, "sh", script]).arg(state).output().unwrap())
}

fn used_server() -> Server {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    succeeds(server.ecconfigd(&["passwd", "--create", "--force", "editor"], "secret\n"));
    assert!(server.stop().success());
    server
}

#[test]
fn purge_deletes_everything_the_server_created() {
    let server = used_server();
    assert_eq!(purge(&server), "");
    let left = fs::read_dir(server.root.join("var/ecconfigd")).unwrap();
    let left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn purge_keeps_and_reports_other_files() {
    let server = used_server();
    let state = server.root.join("var/ecconfigd");
    let copy = |to: &str| {
        let from = state.join("repo/default");
        let to = state.join(to);
        succeeds(Command::new("cp").arg("-a").arg(from).arg(to).output().unwrap());
    };
    copy("repo/east");
    copy("repo/default.old");
    let files = ["repo/default/refs/heads/notes", "repo/svn/format", "repo/todo", "cluster/plan"];
    for file in files {
        let file = state.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "5\n").unwrap();
    }
    std::os::unix::fs::symlink(state.join("repo/east"), state.join("repo.before-joining-1"))
        .unwrap();
    let output = purge(&server);
    let expected = [
        "repo/east",
        "repo/default.old",
        "repo/default/refs/heads/notes",
        "repo/svn",
        "repo/todo",
        "cluster/plan",
        "repo.before-joining-1",
    ];
    for path in expected {
        assert!(fs::symlink_metadata(state.join(path)).is_ok(), "{path}: {output}");
        let line = format!("note: kept {} (not created", state.join(path).display());
        assert!(output.contains(&line), "{path}: {output}");
    }
    assert_eq!(output.lines().count(), expected.len(), "{output}");
    let is_repository =
        |path: &Path| path.join("HEAD").is_file() && path.join("objects/pack").is_dir();
    assert!(is_repository(&state.join("repo/east")));
}
