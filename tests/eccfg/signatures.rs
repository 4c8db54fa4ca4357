//! When the settings require signatures, only commits signed by a known SSH key go live.

use std::fs;
use std::path::Path;
use std::process::Command;

use ecconfigd_base::time::{format_utc, unix_now};

use crate::fixture::{Server, fails, scratch_dir, succeeds};
use crate::machine::Machine;

/// Generates a key, and returns its path and its public key line.
pub fn key(directory: &Path, name: &str, kind: &str) -> (String, String) {
    let file = directory.join(name).display().to_string();
    succeeds(
        Command::new("ssh-keygen")
            .args(["-q", "-N", "", "-t", kind, "-f", &file])
            .output()
            .unwrap(),
    );
    let public = fs::read_to_string(format!("{file}.pub")).unwrap();
    (file, public.trim().to_owned())
}

fn server_with_signers(keys: &[(String, String)]) -> Server {
    let server = Server::start();
    let keys: String = keys.iter().map(|(_, public)| format!("\"{public}\" ")).collect();
    let rules = format!("signatures = required\nsigner \"postmaster\" {{ keys = ( {keys}) }}\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    server
}

#[test]
fn server_and_git_both_verify_eccfg_signatures() {
    let directory = scratch_dir();
    let keys = ["ed25519", "ecdsa", "rsa"].map(|kind| key(directory.path(), kind, kind));
    let server = server_with_signers(&keys);
    let node = Machine::of(&server);
    node.write("a.txt", "a\n");
    let commit = |key: &str| format!("commit --add-all -m Änderung --signing-key {key}");
    assert!(node.fails(1, "commit --add-all -m A").contains("must be signed"));
    assert!(node.fails(1, &commit("/dev/null")).contains("could not sign with /dev/null"));
    let (unknown, _) = key(directory.path(), "unknown", "ed25519");
    assert!(node.fails(1, &commit(&unknown)).contains("which is not listed in"));
    for (file, public) in &keys {
        node.write("a.txt", file);
        node.write("global/a.txt", file);
        node.ok(&commit(file));
        assert!(node.ok("log -l 1").contains("Signature: by postmaster, SHA256:"));
        let allowed = directory.path().join("allowed");
        fs::write(&allowed, format!("postmaster {public}\n")).unwrap();
        let option = format!("gpg.ssh.allowedSignersFile={}", allowed.display());
        node.git(".", &["-c", &option, "verify-commit", "HEAD"]);
    }
    node.ok("subcluster copy --with-history default west");
    let mut rollback = node.eccfg(&["rollback", "--yes", "2"]);
    succeeds(rollback.env("ECCFG_SIGNING_KEY", &keys[0].0).output().unwrap());
    assert!(node.fails(1, "subcluster copy --yes default west").contains("must be signed"));
    assert_eq!(server.revision("west"), 4, "a password alone changes no live files");
    node.ok("subcluster create east");
    assert!(node.fails(1, "subcluster copy --yes default global").contains("must be signed"));
    assert!(
        node.fails(1, "subcluster delete --yes west").contains("cannot delete subcluster west")
    );
}

#[test]
fn every_pushed_commit_needs_a_valid_signature() {
    let directory = scratch_dir();
    let keys = [key(directory.path(), "key", "ed25519")];
    let server = server_with_signers(&keys);
    let git =
        server.git().option("gpg.format=ssh").option(&format!("user.signingKey={}", keys[0].0));
    let clone = git.clone_of("default");
    clone.write("a.txt", "a\n");
    let unsigned = clone.commit("Not signed");
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/topic"]));
    succeeds(clone.git(&["commit", "-S", "--allow-empty", "-m", "Signed"]));
    assert!(fails(clone.git(&["push"])).contains(&format!("commit {unsigned:.7} must be signed")));

    succeeds(clone.git(&["reset", "--soft", "origin/boot"]));
    succeeds(clone.git(&["commit", "-S", "-m", "Signed"]));
    clone.write("forged", succeeds(clone.git(&["cat-file", "commit", "HEAD"])) + "And more\n");
    let forged = succeeds(clone.git(&["hash-object", "-w", "-t", "commit", "forged"]));
    let printed = fails(clone.git(&["push", "origin", &format!("{}:boot", forged.trim())]));
    assert!(printed.contains("has an invalid signature"), "{printed}");
    succeeds(clone.git(&["push"]));

    // A password alone cannot deploy what was signed for a copy, or for a branch that has since been deleted.
    Machine::of(&server).ok("subcluster copy --with-history default test");
    let copy =
        succeeds(clone.git(&["remote", "get-url", "origin"])).trim().replace("/default", "/test");
    for (remote, branch) in [(&*copy, "boot"), ("origin", "draft")] {
        succeeds(clone.git(&["reset", "--hard", "origin/boot"]));
        succeeds(clone.git(&["commit", "-S", "--allow-empty", "-m", branch]));
        succeeds(clone.git(&["push", remote, &format!("HEAD:refs/heads/{branch}")]));
        assert!(fails(clone.git(&["push"])).contains("was already pushed to another branch"));
    }
    succeeds(clone.git(&["push", "origin", ":draft"]));
    assert!(fails(clone.git(&["push"])).contains("was already pushed to another branch"));
    succeeds(clone.git(&["commit", "--amend", "--allow-empty", "-S", "-m", "Signed again"]));
    succeeds(clone.git(&["push"]));
}

#[test]
fn copy_of_a_signed_draft_under_another_id_is_not_deployed() {
    let directory = scratch_dir();
    let keys = [key(directory.path(), "key", "ed25519")];
    let server = server_with_signers(&keys);
    let git =
        server.git().option("gpg.format=ssh").option(&format!("user.signingKey={}", keys[0].0));
    let clone = git.clone_of("default");
    clone.write("relay.txt", "open\n");
    succeeds(clone.git(&["add", "relay.txt"]));
    succeeds(clone.git(&["-c", "i18n.commitEncoding=ISO-8859-1", "commit", "-S", "-m", "Draft"]));
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/draft"]));
    succeeds(clone.git(&["push", "origin", ":draft"]));

    let draft = succeeds(clone.git(&["cat-file", "commit", "HEAD"]));
    let end = " -----END SSH SIGNATURE-----\n";
    let encoding = "encoding ISO-8859-1\n";
    let padded = draft.replace(end, &format!("{end} \n"));
    let moved = draft.replace(encoding, "").replace(end, &format!("{end}{encoding}"));
    let schedule = format!("at={}", format_utc("%FT%TZ", unix_now() + 3600));
    for copy in [padded, moved] {
        assert_ne!(copy, draft);
        clone.write("copy", copy);
        let id = succeeds(clone.git(&["hash-object", "-w", "-t", "commit", "copy"]));
        let direct = clone.git(&["push", "origin", &format!("{}:boot", id.trim())]);
        let proposal = format!("{}:refs/heads/proposals/copy", id.trim());
        let scheduled = clone.git(&["push", "-o", &schedule, "origin", &proposal]);
        for printed in [fails(direct), fails(scheduled)] {
            assert!(printed.contains("was already pushed to another branch"), "{printed}");
        }
    }
    assert_eq!(server.revision("default"), 1);
}
