//! Which refs each account may create, update and delete, and the reasons given for rejections.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Output;
use std::thread;
use std::time::Duration;

use crate::fixture::first_start::without_new_site;
use crate::fixture::{Clone, Server, fails, succeeds};

#[test]
fn name_conflict_rejects_only_that_reference() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    succeeds(clone.git(&["push", "--quiet", "origin", "HEAD:refs/tags/taken/one"]));
    let message =
        fails(clone.git(&["push", "origin", "HEAD:refs/tags/free", "HEAD:refs/tags/taken"]));
    assert_eq!(message.matches("[remote rejected]").count(), 1, "{message}");
    assert!(server.bare("default", &["tag"]).contains("free"), "{message}");
}

#[test]
#[ignore = "long: run by .ci/extended"]
fn one_rejected_tag_does_not_block_two_thousand_others() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let other = server.git().clone_of("default");
    // This causes a directory/file conflict with the tag `taken`.
    succeeds(other.git(&["push", "--quiet", "origin", "HEAD:refs/tags/taken/one"]));
    let head = clone.rev("HEAD");
    let names = (0..1_999).map(|number| format!("day/{number}")).chain(["taken".to_owned()]);
    let tags: String = names.map(|name| format!("{head} refs/tags/{name}\n")).collect();
    let packed = clone.path.join(".git/packed-refs");
    let others = fs::read_to_string(&packed).unwrap();
    // Drop the header, which claims that the file is sorted.
    fs::write(
        packed,
        others.lines().skip(1).map(|line| format!("{line}\n")).collect::<String>() + &tags,
    )
    .unwrap();
    let message = fails(clone.git(&["push", "--tags"]));
    assert_eq!(message.matches("[remote rejected]").count(), 1, "{message}");
    assert!(message.contains("taken and refs/tags/taken/one cannot both exist"), "{message}");
    let created = server.bare("default", &["for-each-ref", "--format=%(refname)", "refs/tags/day"]);
    assert_eq!(created.lines().count(), 1_999);
    clone.push_file("a.conf", "a\n");
}

#[test]
fn branch_with_slashes_can_be_created_and_deleted() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:feature/a/b", "boot:feature/c"]));
    assert_eq!(refs(&server), ["heads/boot", "heads/feature/a/b", "heads/feature/c"]);
    succeeds(push(&clone, &[":feature/a/b"]));
    succeeds(push(&clone, &["boot:feature/a"]));
    assert_eq!(refs(&server), ["heads/boot", "heads/feature/a", "heads/feature/c"]);
}

#[test]
fn branch_at_an_existing_commit_adds_no_pack() {
    let (server, clone) = server_and_clone();
    let packs = || fs::read_dir(server.repository("default").join("objects/pack")).unwrap().count();
    let before = packs();
    succeeds(push(&clone, &["boot:topic"]));
    assert_eq!(server.git().clone_of("default").rev("origin/topic"), clone.rev("boot"));
    assert_eq!(packs(), before);
}

#[test]
fn topic_branch_can_be_force_pushed() {
    let (server, clone) = server_and_clone();
    clone.commit("Too much");
    succeeds(push(&clone, &["boot:topic"]));
    succeeds(push(&clone, &["+boot~1:topic"]));
    assert_eq!(server.git().clone_of("default").rev("origin/topic"), clone.rev("boot~1"));
}

#[test]
fn push_waits_for_a_briefly_locked_ref() {
    let (server, clone) = server_and_clone();
    let lock = server.repository("default").join("refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    let commit = clone.commit("Meanwhile");
    thread::scope(|scope| {
        let pushed = scope.spawn(|| push(&clone, &["boot"]));
        server.wait_for_entry(&commit);
        // The server starts trying the lock within milliseconds, and retries for a second.
        thread::sleep(Duration::from_millis(100));
        fs::remove_file(&lock).unwrap();
        succeeds(pushed.join().unwrap());
    });
    assert_eq!(server.revision("default"), 2);
}

#[test]
fn persistent_lock_is_reported() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:topic"]));
    server.bare("default", &["pack-refs", "--all"]);
    clone.commit("Too early");
    for (lock, refspec, message) in [
        ("refs/heads/boot.lock", "boot", "refs/heads/boot is locked by another process; try again"),
        ("packed-refs.lock", ":topic", "packed-refs is locked by another process; try again"),
    ] {
        let lock = server.repository("default").join(lock);
        fs::write(&lock, "").unwrap();
        let stderr = fails(push(&clone, &[refspec]));
        assert!(stderr.contains(message), "{stderr}");
        fs::remove_file(&lock).unwrap();
        succeeds(push(&clone, &[refspec]));
    }
    assert_eq!(refs(&server), ["heads/boot"]);
}

#[test]
fn protected_branches_cannot_be_deleted() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:running"]));
    for branch in ["boot", "running"] {
        let stderr = fails(push(&clone, &[&format!(":{branch}")]));
        assert!(stderr.contains("[remote rejected]"), "{stderr}");
        assert!(stderr.contains("protected branch cannot be deleted"), "{stderr}");
    }
    assert_eq!(refs(&server), ["heads/boot", "heads/running"]);
}

#[test]
fn protected_branches_reject_non_fast_forwards() {
    let (server, clone) = server_and_clone();
    clone.push_file("default/a.conf", "a\n");
    succeeds(push(&clone, &["boot:running"]));
    succeeds(clone.git(&["checkout", "--quiet", "-b", "other", "boot~1"]));
    clone.commit("Diverge");
    for target in ["boot", "running"] {
        for source in ["boot~1", "other"] {
            let stderr = fails(push(&clone, &[&format!("+{source}:{target}")]));
            assert!(
                stderr.contains(&format!("{source} -> {target} (non-fast-forward)")),
                "{stderr}"
            );
        }
    }
    let now = server.git().clone_of("default");
    assert_eq!(now.rev("origin/boot"), clone.rev("boot"));
    assert_eq!(now.rev("origin/running"), clone.rev("boot"));
}

#[test]
fn only_branches_and_tags_can_be_pushed() {
    let (server, clone) = server_and_clone();
    for name in ["refs/notes/commits", "refs/meta/config", "refs/changes/1", "refs/replace/x"] {
        let stderr = fails(push(&clone, &[&format!("boot:{name}")]));
        assert!(stderr.contains("only branches and tags can be pushed"), "{stderr}");
    }
    assert_eq!(refs(&server), ["heads/boot"]);
}

#[test]
fn ambiguous_ref_names_are_rejected() {
    let (mut server, clone) = server_and_clone();
    let id = clone.rev("boot");
    for name in [
        "refs/tags/boot",
        "refs/tags/running",
        "refs/tags/HEAD",
        "refs/tags/origin/boot",
        "refs/heads/HEAD",
        "refs/heads/refs/heads/boot",
        "refs/heads/heads/boot",
        "refs/heads/running/x",
        &format!("refs/tags/{id}"),
    ] {
        let stderr = fails(push(&clone, &[&format!("boot:{name}")]));
        assert!(stderr.contains("reserved or ambiguous ref name"), "{name}: {stderr}");
    }
    assert_eq!(refs(&server), ["heads/boot"]);
    // Such a ref that root has created can be deleted.
    server.recover(|server| _ = server.bare("default", &["update-ref", "refs/tags/boot", &id]));
    assert_eq!(refs(&server), ["heads/boot", "tags/boot"]);
    let clone = server.git().clone_of("default");
    succeeds(push(&clone, &[":refs/tags/boot"]));
    assert_eq!(refs(&server), ["heads/boot"]);
}

#[test]
fn branch_named_like_a_commit_id_does_not_shadow_the_commit() {
    let (server, clone) = server_and_clone();
    let old = clone.push_file("a.conf", "old\n");
    let new = clone.push_file("a.conf", "new\n");
    succeeds(push(&clone, &[&format!("{new}:refs/heads/{}", &old[..10])]));
    let path = format!("/config/default/boot/a.conf?r={}", &old[..10]);
    assert_eq!(server.curl(&path).send().text(), "old\n");
}

#[test]
fn branches_and_tags_must_point_to_commits() {
    let (server, clone) = server_and_clone();
    tag(&clone, "v1", "boot");
    let stderr = fails(push(&clone, &["v1:refs/heads/topic"]));
    assert!(stderr.contains("a branch must point to a commit"), "{stderr}");
    for object in ["boot^{tree}", "boot:default/ecelerity.conf"] {
        let stderr = fails(push(&clone, &[&format!("{object}:refs/tags/v2")]));
        assert!(stderr.contains("a tag must point to a commit"), "{stderr}");
    }
    assert_eq!(refs(&server), ["heads/boot"]);
}

#[test]
fn rejected_ref_does_not_block_the_others() {
    let (server, clone) = server_and_clone();
    let stderr = fails(push(&clone, &["boot:a", "boot:refs/notes/x", "boot:b"]));
    assert!(stderr.contains("[new branch]") && stderr.contains("[remote rejected]"), "{stderr}");
    assert_eq!(refs(&server), ["heads/a", "heads/b", "heads/boot"]);
}

#[test]
fn directory_file_conflicts_are_rejected() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:topic"]));
    for name in ["topic/a", "boot/a", "topic/a/b"] {
        let stderr = fails(push(&clone, &[&format!("boot:refs/heads/{name}")]));
        assert!(stderr.contains("cannot both exist"), "{stderr}");
        assert!(!stderr.contains(server.root.to_str().unwrap()), "{stderr}");
    }
    succeeds(push(&clone, &["boot:deep/a/b"]));
    let stderr = fails(push(&clone, &["boot:refs/heads/deep/a"]));
    assert!(stderr.contains("cannot both exist"), "{stderr}");
    assert_eq!(refs(&server), ["heads/boot", "heads/deep/a/b", "heads/topic"]);
}

#[test]
fn atomic_push_with_a_directory_file_conflict_creates_nothing() {
    let (server, clone) = server_and_clone();
    let stderr = fails(push(&clone, &["--atomic", "boot:refs/heads/a", "boot:refs/heads/a/b"]));
    assert!(stderr.contains("cannot both exist"), "{stderr}");
    assert_eq!(refs(&server), ["heads/boot"]);
    succeeds(push(&clone, &["boot:a"]));
    server.fsck("default");
}

#[test]
fn atomic_push_updates_all_refs() {
    let (server, clone) = server_and_clone();
    clone.commit("Second");
    succeeds(push(&clone, &["boot~1:refs/heads/old"]));
    succeeds(push(&clone, &["--atomic", "boot", "boot:topic", ":old", "boot:refs/tags/v1"]));
    assert_eq!(refs(&server), ["heads/boot", "heads/topic", "tags/v1"]);
    let now = server.git().clone_of("default");
    assert_eq!([now.rev("boot"), now.rev("origin/topic")], [clone.rev("boot"), clone.rev("boot")]);
}

#[test]
fn atomic_push_updates_nothing_if_one_ref_is_rejected() {
    let (server, clone) = server_and_clone();
    let before = clone.rev("boot");
    clone.commit("Second");
    let stderr = fails(push(&clone, &["--atomic", "boot", "boot:refs/notes/x", "boot:topic"]));
    assert!(stderr.contains("(atomic push failure)"), "{stderr}");
    assert_eq!(refs(&server), ["heads/boot"]);
    assert_eq!(server.git().clone_of("default").rev("boot"), before);
}

#[test]
fn atomic_push_updates_nothing_if_one_ref_is_stale() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:a", "boot:b", "boot:c"]));
    clone.commit("Second");
    let before = server.git().clone_of("default").rev("boot");
    for branch in ["a", "b", "c"] {
        let winner = race(&server, &clone, &format!("boot:{branch}"));
        let stderr = fails(push(&clone, &["--atomic", "boot:a", "boot:b", "boot:c"]));
        assert!(stderr.contains("(fetch first)"), "{stderr}");
        let now = server.git().clone_of("default");
        for name in ["a", "b", "c"] {
            let expected = if name == branch { winner.rev("boot") } else { before.clone() };
            assert_eq!(now.rev(&format!("origin/{name}")), expected);
        }
        succeeds(push(&winner, &[&format!("+boot~1:{branch}")]));
    }
}

#[test]
fn atomic_push_is_rolled_back_after_a_partial_failure() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:gone"]));
    server.bare("default", &["pack-refs", "--all"]);
    let before = clone.rev("boot");
    clone.commit("Second");
    // libgit2 writes the refs in hash order, which is unpredictable.
    let all = ["--atomic", "boot", "boot:a", "boot:b", "boot:c", "boot:d", ":gone"];
    let obstacle = server.repository("default").join("packed-refs.lock");
    fs::write(&obstacle, "").unwrap();
    let stderr = fails(push(&clone, &all));
    assert!(stderr.contains("packed-refs is locked by another process"), "{stderr}");
    assert_eq!(refs(&server), ["heads/boot", "heads/gone"]);
    assert_eq!(server.git().clone_of("default").rev("boot"), before);
    fs::remove_file(&obstacle).unwrap();
    succeeds(push(&clone, &all));
}

#[test]
fn loser_of_a_race_changes_nothing() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:topic"]));
    clone.commit("Second");
    let cases = [("boot:topic", ":topic"), ("boot:new", "boot:new"), ("boot", "boot")];
    for (first, second) in cases {
        let winner = race(&server, &clone, first);
        let stderr = fails(push(&clone, &[second]));
        assert!(stderr.contains("[rejected]") && stderr.contains("(fetch first)"), "{stderr}");
        let name = first.split(':').next_back().unwrap();
        let now = server.git().clone_of("default").rev(&format!("origin/{name}"));
        assert_eq!(now, winner.rev("boot"));
    }
    server.fsck("default");
}

#[test]
fn commit_that_git_has_signed_is_stored_unchanged() {
    let (server, clone) = server_and_clone();
    clone.write("a.txt", "a\n");
    clone.commit("Add a file");
    let header = "gpgsig -----BEGIN PGP SIGNATURE-----\n \n iHUEABYK\n -----END PGP SIGNATURE-----";
    let unsigned = succeeds(clone.git(&["cat-file", "commit", "HEAD"]));
    let signed = unsigned.replacen("\n\n", &format!("\n{header}\n\n"), 1);
    clone.write("signed", &signed);
    let id = succeeds(clone.git(&["hash-object", "-w", "-t", "commit", "signed"]));

    succeeds(push(&clone, &[&format!("{}:boot", id.trim())]));
    let other = server.git().clone_of("default");
    assert_eq!(succeeds(other.git(&["cat-file", "commit", "HEAD"])), signed);
}

#[test]
fn tags_can_be_cloned_updated_and_deleted() {
    let (server, clone) = server_and_clone();
    tag(&clone, "v1", "boot");
    tag(&clone, "v1-signed-off", "v1");
    succeeds(clone.git(&["tag", "light", "boot"]));
    succeeds(clone.git(&["push", "--quiet", "--tags"]));
    for git in server.gits(&["0", "2"]) {
        let other = git.clone_of("default");
        for name in ["v1", "v1-signed-off", "light"] {
            assert_eq!(other.rev(name), clone.rev(name));
        }
        succeeds(other.git(&["fsck", "--full", "--strict"]));
    }
    tag(&clone, "v1", "boot");
    succeeds(push(&clone, &["+v1", ":light", ":v1-signed-off"]));
    assert_eq!(refs(&server), ["heads/boot", "tags/v1"]);
    assert_eq!(server.git().clone_of("default").rev("v1"), clone.rev("v1"));
}

#[test]
fn tag_can_be_the_only_want() {
    let (server, clone) = server_and_clone();
    succeeds(clone.git(&["checkout", "--quiet", "--detach"]));
    let commit = clone.commit("On no branch");
    tag(&clone, "v1", "HEAD");
    tag(&clone, "v2", "v1");
    succeeds(push(&clone, &["v1", "v2"]));
    for git in server.gits(&["0", "2"]) {
        for (name, id) in [("v1", clone.rev("v1")), ("v2", clone.rev("v2"))] {
            let other = git.clone_with("default", &["--no-tags"]);
            succeeds(other.git(&["fetch", "--quiet", "origin", "tag", name]));
            assert_eq!((other.rev(name), other.rev(&format!("{name}^{{}}"))), (id, commit.clone()));
            succeeds(other.git(&["fsck", "--full", "--strict"]));
        }
    }
}

#[test]
fn tags_are_included_with_their_commits() {
    let (server, clone) = server_and_clone();
    for (number, git) in server.gits(&["0", "2"]).into_iter().enumerate() {
        let other = git.clone_of("default");
        let name = format!("v{number}");
        clone.commit("Tagged");
        tag(&clone, "inner", "HEAD");
        tag(&clone, &name, "inner");
        clone.commit("On top");
        succeeds(push(&clone, &["boot", &name]));
        let mut fetch = git.command(&other.path);
        let trace = other.path.join("trace");
        succeeds(fetch.env("GIT_TRACE_PACKET", &trace).arg("fetch").output().unwrap());
        assert_eq!(other.rev(&name), clone.rev(&name));
        // git would fetch the tag separately if it had not come with the commit.
        let want = format!("want {}", clone.rev(&name));
        assert!(!fs::read_to_string(&trace).unwrap().contains(&want));
    }
}

#[test]
fn ls_remote_shows_peeled_tags() {
    let (server, clone) = server_and_clone();
    tag(&clone, "v1", "boot");
    tag(&clone, "v2", "v1");
    succeeds(push(&clone, &["v1", "v2"]));
    let [boot, v1, v2] = ["boot", "v1", "v2"].map(|name| clone.rev(name));
    let expected = format!(
        "{boot}\tHEAD\n{boot}\trefs/heads/boot\n{v1}\trefs/tags/v1\n{boot}\trefs/tags/v1^{{}}\n\
         {v2}\trefs/tags/v2\n{boot}\trefs/tags/v2^{{}}\n"
    );
    for git in server.gits(&["0", "1", "2"]) {
        assert_eq!(succeeds(git.run(&["ls-remote", &git.url("default")])), expected);
    }
}

#[test]
fn service_account_can_only_push_to_running() {
    let (server, clone) = server_and_clone();
    succeeds(push(&clone, &["boot:topic"]));
    let service = server.git().at(server.url_as("ecuser", "/config")).clone_of("default");
    service.commit("Saved");
    succeeds(push(&service, &["boot:running"]));
    for rejected in ["boot", "boot:topic", "boot:other", "boot:refs/tags/v1", ":topic"] {
        let stderr = fails(push(&service, &[rejected]));
        assert!(stderr.contains("this account can only push to the running branch"), "{stderr}");
    }
    fails(push(&service, &[":running"]));
    fails(push(&service, &["+boot~1:running"]));
    fails(push(&service, &["--atomic", "boot:running", "boot"]));
    assert_eq!(refs(&server), ["heads/boot", "heads/running", "heads/topic"]);
    let now = server.git().clone_of("default");
    assert_eq!(now.rev("origin/running"), service.rev("boot"));
    assert_eq!(now.rev("origin/boot"), clone.rev("boot"));
}

#[test]
fn merge_is_one_revision() {
    let (server, clone) = server_and_clone();
    succeeds(clone.git(&["checkout", "--quiet", "-b", "topic"]));
    for file in ["default/a.conf", "default/b.conf"] {
        clone.write(file, "topic\n");
        clone.commit(file);
    }
    succeeds(clone.git(&["checkout", "--quiet", "boot"]));
    clone.push_file("default/c.conf", "boot\n");
    succeeds(clone.git(&["merge", "--quiet", "--no-edit", "topic"]));
    succeeds(clone.git(&["push", "--quiet"]));
    assert_eq!(server.revision("default"), 3);
    assert!(!without_new_site(&server.log()).contains(" WARN "), "{}", server.log());
    assert_eq!(server.git().clone_of("default").rev("boot"), clone.rev("boot"));
}

#[test]
fn merge_cannot_renumber_revisions() {
    let (server, clone) = server_and_clone();
    server.git().clone_of("default").push_file("a.txt", "theirs\n");
    clone.write("b.txt", "mine\n");
    clone.commit("Mine");
    // `git pull` makes the server's head the second parent.
    succeeds(clone.git(&["pull", "--quiet", "--no-rebase", "--no-edit"]));
    assert!(fails(clone.git(&["push"])).contains("`git pull --rebase origin boot`"));

    succeeds(clone.git(&["pull", "--rebase", "origin", "boot"]));
    succeeds(clone.git(&["push"]));
    assert_eq!(server.revision("default"), 3);
}

fn server_and_clone() -> (Server, Clone) {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    (server, clone)
}

fn push(clone: &Clone, arguments: &[&str]) -> Output {
    clone.git(&[&["push", "origin"], arguments].concat())
}

#[track_caller]
fn tag(clone: &Clone, name: &str, target: &str) {
    succeeds(clone.git(&["tag", "--force", "--annotate", "--message", name, name, target]));
}

/// Makes another clone push between this clone's ref advertisement and its push.
#[track_caller]
fn race(server: &Server, loser: &Clone, pushed: &str) -> Clone {
    let winner = server.git().clone_of("default");
    winner.commit("First");
    let hook = loser.path.join(".git/hooks/pre-push");
    let script = format!(
        "#!/bin/sh\nunset $(git rev-parse --local-env-vars)\ngit -C {} push --quiet origin {pushed}\n",
        winner.path.display()
    );
    fs::create_dir_all(hook.parent().unwrap()).unwrap();
    fs::write(&hook, script).unwrap();
    fs::set_permissions(&hook, fs::Permissions::from_mode(0o755)).unwrap();
    winner
}

/// The names of all refs in the bare repository.
fn refs(server: &Server) -> Vec<String> {
    let list = server.bare("default", &["for-each-ref", "--format=%(refname:lstrip=1)"]);
    list.lines().map(str::to_owned).collect()
}
