//! The first start migrates data written by an earlier version.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::fixture::{Options, Server, succeeds};

/// See the README in the same directory.
const STANDALONE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/server/kept/alone.tar.gz");

fn unpack(root: &Path) {
    let state = root.join("var/ecconfigd");
    fs::create_dir_all(&state).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--gzip", "--no-same-owner", "--file", STANDALONE, "--directory"])
        .arg(&state);
    succeeds(tar.output().unwrap());
    fs::write(state.join("initial-passwords"), "admin kept-password\njane kept-password\n")
        .unwrap();
}

#[track_caller]
fn read(server: &Server, path: &str) -> String {
    let reply = server.curl_as("jane", path).send();
    assert_eq!(reply.status, 200, "{path}: {}", server.log());
    String::from_utf8(reply.body).unwrap()
}

#[test]
fn state_of_an_earlier_standalone_server_is_migrated() {
    let mut server = Server::with(Options { prepare: Some(unpack), ..Options::default() });
    for _ in 0..2 {
        assert_eq!(read(&server, "/config/default/boot/default/a.conf"), "two\n");
        assert_eq!(read(&server, "/config/default/boot/default/a.conf?r=2"), "one\n");
        let subclusters = read(&server, "/subclusters");
        for state in [r#""name":"default","revision":3,"#, r#""name":"west","revision":1,"#] {
            assert!(subclusters.contains(state), "{subclusters}");
        }
        assert!(!server.log().contains("WARN"), "{}", server.log());
        server = server.restart();
    }
    let clone = server.git().clone_of("default");
    assert_eq!(clone.rev("before-the-change"), clone.rev("HEAD~1"));
    assert_eq!(clone.rev("origin/west"), clone.rev("HEAD"));
    clone.push_file("default/a.conf", "three\n");
    assert_eq!(server.revision("default"), 4);
}
