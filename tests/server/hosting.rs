//! Working with other git servers: importing a history, and the scripts in examples/ci and examples/mirror.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::json;

use crate::fixture::{Clone, Server, fails, scratch_dir, succeeds, text};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");

fn commit(clone: &Clone, path: &str, content: &str) -> String {
    clone.write(path, content);
    clone.commit(&format!("Change {path}"));
    clone.rev("HEAD")
}

/// Creates the subcluster `west` without revisions, and returns a clone on the branch `main`.
fn empty_west(server: &Server) -> Clone {
    let reply = server.curl("/subclusters/west/empty").method("PUT");
    assert_eq!((reply.status, &reply.json()["revision"]), (201, &json!(null)));
    let clone = server.git().clone_of("west");
    succeeds(clone.git(&["checkout", "-b", "main"]));
    clone
}

fn require_approval(server: &Server) {
    server.git().clone_of("global").push_file("ecconfigd.conf", "approval \"west\" { }\n");
}

#[test]
fn empty_subcluster_accepts_a_history() {
    let server = Server::start();
    drop(empty_west(&server));
    assert_eq!(server.curl("/subclusters/west/empty").method("PUT").status, 409);
    assert_eq!(server.curl("/subclusters/west").method("DELETE").status, 200);
    assert_eq!(server.curl("/subclusters/west/undelete").method("PUT").status, 201);
    let server = server.restart();
    let archive = server.root.join("backup.tar");
    succeeds(server.ecconfigd(&["backup", archive.to_str().unwrap()], ""));
    let verified = succeeds(server.ecconfigd(&["verify", archive.to_str().unwrap()], ""));
    assert!(verified.contains("no revisions"), "{verified}");

    let clone = server.git().clone_of("west");
    succeeds(clone.git(&["checkout", "-b", "main"]));
    commit(&clone, "default/ecelerity.conf", "Max_Retries = 1\n");
    succeeds(clone.git(&["checkout", "-b", "topic"]));
    commit(&clone, "README", "one\n");
    commit(&clone, "README", "two\n");
    succeeds(clone.git(&["checkout", "main"]));
    succeeds(clone.git(&["merge", "--no-ff", "--no-edit", "topic"]));
    commit(&clone, "default/ecelerity.conf", "Domain \"example.com\" {\n");
    let rejected = fails(clone.git(&["push", "origin", "main:boot"]));
    assert!(rejected.contains("nothing was changed"), "{rejected}");

    commit(&clone, "default/ecelerity.conf", "Max_Retries = 2\n");
    let pushed = text(&clone.git(&["push", "origin", "main"]));
    assert!(pushed.contains("note: main was stored, but only the branch boot is deployed"));
    let hint: Vec<&str> = pushed.split('`').nth(1).unwrap().split(' ').skip(1).collect();
    let deployed = text(&clone.git(&hint));
    assert!(deployed.contains("Committed revision 4."), "{deployed}");
    for quiet in ["main:master", "topic", ":master"] {
        let pushed = text(&clone.git(&["push", "origin", quiet]));
        assert!(!pushed.contains("remote:"), "{pushed}");
    }
    server.fsck("west");
}

#[test]
fn first_push_obeys_the_rules() {
    let server = Server::start();
    let clone = empty_west(&server);
    // The files of a commit count even if a later one deletes them.
    commit(&clone, "default/a.conf", "a\n");
    succeeds(clone.git(&["rm", "default/a.conf"]));
    succeeds(clone.git(&["commit", "--message", "Remove it"]));
    require_approval(&server);
    let rejected = fails(clone.git(&["push", "origin", "main:boot"]));
    assert!(rejected.contains("changes to default/a.conf require approval"), "{rejected}");
}

/// A CI job in a clone.
struct Job<'a> {
    server: &'a Server,
    clone: &'a Clone,
    key: String,
}

impl Job<'_> {
    fn run(&self, action: &str, token: &str) -> Output {
        let programs = Path::new(env!("CARGO_BIN_EXE_eccfg")).parent().unwrap().display();
        let output = Command::new(format!("{EXAMPLES}/ci/eccfg-ci"))
            .arg(action)
            .current_dir(&self.clone.path)
            .env_clear()
            .env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()))
            .env("GIT_SSL_CAINFO", "/dev/null")
            .env("ECCFG_SERVER", self.server.url(""))
            .env("ECCFG_FINGERPRINT", &self.key)
            .env("ECCFG_TOKEN", token)
            .env("SUBCLUSTER", "west")
            .output()
            .unwrap();
        assert!(!text(&output).contains(token), "{}", text(&output));
        output
    }

    #[track_caller]
    fn expect(&self, action: &str, token: &str, code: i32, expected: &str) {
        let output = self.run(action, token);
        let printed = text(&output);
        assert!(output.status.code() == Some(code) && printed.contains(expected), "{printed}");
    }
}

fn token(server: &Server, role: &str) -> String {
    let request = json!({"name": role, "role": role, "subclusters": ["west"]});
    server.curl("/tokens").json("POST", request).json()["token"].as_str().unwrap().to_owned()
}

fn key_of(server: &Server) -> String {
    let script = "openssl x509 -pubkey -noout -in \"$0\" | openssl pkey -pubin -outform der | \
                  openssl dgst -sha256 -binary | base64";
    let output = Command::new("sh").args(["-c", script]).arg(server.certificate()).output();
    format!("sha256//{}", succeeds(output.unwrap()).trim())
}

#[test]
#[ignore = "long: run by .ci/extended"]
fn ci_script_handles_errors_concurrent_commits_and_approvals() {
    const FILE: &str = "default/ecelerity.conf";
    let server = Server::start();
    let clone = &empty_west(&server);
    let read = &token(&server, "reader");
    let write = &token(&server, "administrator");
    let job = Job { server: &server, clone, key: key_of(&server) };
    let live = |path| server.curl(&format!("/config/west/boot/{path}")).send().text();

    commit(clone, ".github/workflows/mail.yml", "name: Mail\n");
    let first = commit(clone, FILE, "Max_Retries = 1\n");
    let other_key = format!("sha256//{}=", "A".repeat(43));
    Job { key: other_key, ..job }.expect("deploy", write, 128, "pinned public key");
    job.expect("check", read, 0, "max_retries: not set -> 1");
    job.expect("deploy", read, 1, "403");
    job.expect("deploy", write, 0, "Committed revision 2.");
    assert_eq!(server.bare("west", &["rev-parse", "boot"]).trim(), first);

    commit(clone, FILE, "Domain \"example.com\" {\n");
    job.expect("check", read, 10, "default/ecelerity.conf:1");
    job.expect("deploy", write, 1, "nothing was changed");

    // A commit on the server is kept, and the same line can then change again and again.
    let on_server = server.git().clone_of("west");
    on_server.push_file("README", "urgent\n");
    for (value, revision) in [(2, 4), (3, 5)] {
        commit(clone, FILE, &format!("Max_Retries = {value}\n"));
        job.expect("check", read, 0, "the server has changes that this commit lacks");
        job.expect("deploy", write, 0, &format!("Committed revision {revision}."));
    }
    assert_eq!([live("README"), live(FILE)], ["urgent\n", "Max_Retries = 3\n"]);
    succeeds(clone.git(&["checkout", "HEAD^"]));
    job.expect("deploy", write, 0, "Nothing to deploy.");
    succeeds(clone.git(&["checkout", "main"]));

    commit(clone, "README", "different\n");
    job.expect("deploy", write, 1, "cannot merge this commit with the changes on the server");
    assert_eq!(server.revision("west"), 5);
    succeeds(clone.git(&["pull", "--no-rebase", "--no-edit", "-Xours", "origin", "boot"]));
    job.expect("deploy", write, 0, "Committed revision 6.");

    require_approval(&server);
    commit(clone, FILE, "Max_Retries = 4\n");
    let proposed = [(); 2].map(|()| {
        job.expect("deploy", write, 11, "awaits approval as proposal ci");
        server.bare("west", &["rev-parse", "proposals/ci"])
    });
    assert_eq!((&proposed[0], server.revision("west")), (&proposed[1], 6));
}

#[test]
fn mirror_follows_the_server_but_never_loses_revisions() {
    let server = Server::start();
    drop(empty_west(&server));
    let dir = scratch_dir();
    let git = server.git();
    let in_mirror =
        |arguments: &[&str]| succeeds(git.run_in(&dir.path().join("default.git"), arguments));
    let mirror = |repositories: &Path| {
        let mut command = Command::new(format!("{EXAMPLES}/mirror/ecconfigd-mirror"));
        command.args([dir.path(), repositories]).output().unwrap()
    };
    let refs = || in_mirror(&["for-each-ref"]);
    let clone = git.clone_of("default");
    succeeds(clone.git(&["push", "origin", "boot:draft", "boot:refs/tags/good"]));

    // A missing destination does not keep the others from being mirrored.
    succeeds(git.run_in(dir.path(), &["init", "--bare", "global.git"]));
    assert!(fails(mirror(&server.state("repo"))).contains("cannot mirror subcluster default"));
    assert!(dir.path().join("global.git/refs/heads/boot").exists());

    succeeds(git.run_in(dir.path(), &["init", "--bare", "default.git"]));
    succeeds(clone.git(&["push", dir.path().join("default.git").to_str().unwrap(), "boot:main"]));
    assert!(fails(mirror(&server.state("repo"))).contains("it is not a mirror"));
    in_mirror(&["update-ref", "-d", "refs/heads/main"]);

    succeeds(mirror(&server.state("repo")));
    clone.push_file("default/a.conf", "a\n");
    succeeds(clone.git(&["push", "origin", ":draft"]));
    succeeds(mirror(&server.state("repo")));
    let mirrored = refs();
    assert_eq!(mirrored, server.bare("default", &["for-each-ref"]));

    let reinstalled = Server::start();
    fails(mirror(&reinstalled.state("repo")));
    assert_eq!(refs(), mirrored);
}
