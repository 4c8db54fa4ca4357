//! A commit is acknowledged once it is in the log, so a power loss can leave its files in the repository empty.

use std::fs;

use crate::fixture::{Options, Server, eventually, succeeds};

enum Lost {
    Ref,
    Pack,
    /// A pack that replaying the log does not rewrite.
    OtherPack,
}

fn count_checkpoints(server: &Server, branch: &str) -> usize {
    let wal = fs::read(server.state("cluster/journal-1")).unwrap();
    String::from_utf8_lossy(&wal).matches(&format!("default/refs/heads/{branch}")).count()
}

/// Returns false if a checkpoint happened before the kill, in which case nothing can be lost.
fn simulate_power_loss(branch: &str, lost: &[Lost]) -> bool {
    let mut server = Server::start();
    let push = |server: &Server, content: &str| {
        let clone = server.git().clone_of("default");
        clone.write("some.conf", content);
        let commit = clone.commit("Change");
        succeeds(clone.git(&["push", "--quiet", "origin", &format!("+HEAD:refs/heads/{branch}")]));
        commit
    };
    push(&server, "before");
    server = server.restart();
    let repository = server.repository("default");
    let packs = || {
        fs::read_dir(repository.join("objects/pack")).unwrap().map(|entry| entry.unwrap().path())
    };
    let packs_before = Vec::from_iter(packs());
    let checkpoints_before = count_checkpoints(&server, branch);
    assert!(checkpoints_before > 0);
    let commit = push(&server, "after");
    server.kill();
    if count_checkpoints(&server, branch) > checkpoints_before {
        return false;
    }
    let other_pack = ["pack", "idx"]
        .map(|extension| repository.join(format!("objects/pack/pack-{commit}.{extension}")));
    let files = lost.iter().flat_map(|lost| match lost {
        Lost::Ref => vec![repository.join("refs/heads").join(branch)],
        Lost::Pack => packs().filter(|file| !packs_before.contains(file)).collect(),
        Lost::OtherPack => other_pack.to_vec(),
    });
    for file in files {
        let _ = fs::remove_file(&file);
        fs::write(file, "").unwrap();
    }
    let server = server.start_again(Options::default());
    let file = format!("/config/default/{branch}/some.conf");
    eventually("the commit is served again", || server.curl(&file).send().text() == "after");
    assert_eq!(server.bare("default", &["rev-parse", branch]).trim(), commit);
    push(&server, "later");
    assert!(other_pack.iter().all(|file| !file.exists()));
    server.fsck("default");
    true
}

#[test]
fn commit_with_an_empty_ref_is_replayed() {
    for branch in ["boot", "topic"] {
        assert!((0..20).any(|_| simulate_power_loss(branch, &[Lost::Ref])));
    }
}

#[test]
fn commit_with_an_empty_ref_and_pack_is_replayed() {
    for branch in ["boot", "topic"] {
        assert!((0..20).any(|_| simulate_power_loss(branch, &[Lost::Ref, Lost::Pack])));
    }
}

#[test]
fn empty_pack_that_is_not_replayed_is_moved_aside() {
    assert!((0..20).any(|_| simulate_power_loss("boot", &[Lost::OtherPack])));
}
