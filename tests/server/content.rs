//! The rules for pushed content. A rejected push leaves nothing on the server.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::fixture::{Clone, Server, fails, succeeds};

const FILE: &str = "100644";
const DIRECTORY: &str = "40000";

#[test]
fn reserved_file_names_are_rejected() {
    let repository = PushFixture::start();
    // Some file systems treat each of these names as `.git`, so git refuses to write them.
    let dot_gits = [".git", ".GIT", ".git. .", "GIT~1", ".g\u{200c}it", ".git:x", "x\\.git"];
    for name in dot_gits.iter().chain(&[".", "..", ".eccfg"]) {
        for mode in [FILE, DIRECTORY] {
            repository.rejects(&[(mode, name.as_bytes())], "has an empty or reserved name");
        }
    }
}

#[test]
fn unprintable_and_overlong_names_are_rejected() {
    let repository = PushFixture::start();
    repository.rejects(&[(FILE, b"caf\xe9.conf")], "is not valid UTF-8");
    repository.rejects(&[(DIRECTORY, b"\xff")], "is not valid UTF-8");
    for name in ["a\nb", "\u{1b}[31m", "a\u{7f}", "\u{85}", "a/b"] {
        let what = "has a slash or a control character in its name";
        repository.rejects(&[(FILE, name.as_bytes())], what);
    }
    repository.rejects(&[(FILE, "a".repeat(256).as_bytes())], "has a name that is too long");
}

#[test]
fn unsorted_and_duplicate_tree_entries_are_rejected() {
    let repository = PushFixture::start();
    let what = "duplicate or unsorted";
    repository.rejects(&[(FILE, b"b"), (FILE, b"a")], what);
    repository.rejects(&[(DIRECTORY, b"a"), (FILE, b"a.conf")], what);
    repository.rejects(&[(FILE, b"a"), (FILE, b"a")], what);
    repository.rejects(&[(FILE, b"a"), (DIRECTORY, b"a")], what);
    repository.rejects(&[(FILE, b"a"), (FILE, b"a.conf"), (DIRECTORY, b"a")], what);
}

#[test]
fn empty_directories_are_rejected() {
    let repository = PushFixture::start();
    let tree = repository.below(2, "mta1", &repository.tree(&[]));
    repository.rejects_tree(&tree, "is an empty directory");
}

#[test]
fn unsupported_modes_are_rejected() {
    let repository = PushFixture::start();
    for mode in ["100600", "100664", "100777", "40755", "140000", "20000", "0"] {
        repository.rejects(&[(mode, b"a")], &format!("has invalid file mode {mode}"));
    }
    repository.rejects(&[("040000", b"a")], "contains zero-padded file modes");
    repository.rejects(&[("160000", b"a")], "is a submodule");
    repository.rejects(&[(FILE, b".gitmodules")], "defines submodules");
}

#[test]
fn paths_that_are_too_deep_or_too_long_are_rejected() {
    let repository = PushFixture::start();
    let empty = repository.tree(&[(FILE, b"a")]);
    let long = "a".repeat(200);
    repository.rejects_tree(&repository.below(70, "a", &empty), "is nested too deeply");
    repository.rejects_tree(&repository.below(6, &long, &empty), "has a name that is too long");
    repository.accepts_tree(&repository.below(60, "a", &empty));
    repository.accepts_tree(&repository.below(5, &long, &empty));
}

#[test]
fn path_limits_apply_to_shared_subtrees() {
    let repository = PushFixture::start();
    let empty = repository.tree(&[(FILE, b"a")]);
    let long = "a".repeat(200);
    let cases =
        [(40, "a", "is nested too deeply"), (3, long.as_str(), "has a name that is too long")];
    for (depth, name, reason) in cases {
        // If the inner tree is checked first, it is within the limits.
        let inner = repository.below(depth, name, &empty);
        let outer = repository.below(depth, name, &inner);
        repository.rejects_tree(&repository.directories(&[("a", &inner), ("b", &outer)]), reason);
    }
}

#[test]
fn a_few_trees_cannot_hold_billions_of_files() {
    let repository = PushFixture::start();
    let file = repository.tree(&[(FILE, b"a")]);
    let ten_to_the = |power: usize| {
        let names = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"];
        (0..power).fold(file.clone(), |tree, _| {
            repository.directories(&names.map(|name| (name, tree.as_str())))
        })
    };
    repository.rejects_tree(&ten_to_the(9), "more than 50000 files and directories");
    repository.accepts_tree(&ten_to_the(4));
}

#[test]
fn long_paths_cannot_multiply_the_memory_of_a_commit() {
    let repository = PushFixture::start();
    let blob = bytes(&repository.object("blob", b""));
    let mut entries = Vec::new();
    for number in 0..3_000 {
        entries.extend(format!("{FILE} {number:04}\0").bytes());
        entries.extend(&blob);
    }
    let files = repository.object("tree", &entries);
    let root = repository.below(5, &"a".repeat(200), &files);
    repository.rejects_tree(&root, "paths of more than 2 MiB in total");
}

#[test]
fn everything_that_a_node_can_check_out_is_accepted() {
    let repository = PushFixture::start();
    let longest = "z".repeat(255);
    let tree = repository.tree(&[
        (FILE, b" a b "),
        (FILE, b"..."),
        (FILE, b".git-not"),
        (FILE, b".gitignore"),
        (FILE, b"a.conf"),
        (DIRECTORY, b"a"),
        ("100755", b"hook.sh"),
        ("120000", b"link"),
        (FILE, longest.as_bytes()),
        (FILE, "z\u{fc}rich \u{1f600}.conf".as_bytes()),
    ]);
    repository.accepts_tree(&tree);
    repository.server.fsck("default");
}

#[test]
fn content_that_nodes_cannot_check_out_is_rejected() {
    let repository = PushFixture::start();
    let entry = [b"120000 link\0", &bytes(&repository.object("blob", b""))[..]].concat();
    repository.rejects_tree(
        &repository.object("tree", &entry),
        "is a symbolic link with an empty target",
    );
    let file = repository.tree(&[(FILE, b"a.conf")]);
    let global = repository.commit(&repository.directories(&[("global", &file)]), "HEAD");
    let clone = &repository.clone;
    let stderr = fails(clone.git(&["push", "origin", &format!("{global}:boot")]));
    assert!(stderr.contains("\"global\" uses a path that is reserved for subcluster"), "{stderr}");
    repository.assert_unchanged();
    // It is harmless on another branch, but cannot reach `boot` from there either.
    succeeds(clone.git(&["push", "origin", &format!("{global}:refs/heads/topic")]));
    let stderr = fails(clone.git(&["push", "origin", &format!("{global}:boot")]));
    assert!(stderr.contains("commit it there"), "{stderr}");
    let global = repository.server.git().clone_of("global");
    global.push_file("global/a.conf", "a\n");
}

#[test]
fn attributes_that_convert_files_are_rejected() {
    let repository = PushFixture::start();
    let clone = &repository.clone;
    clone.write("default/.gitattributes", "*.bat text eol=crlf\n");
    repository.rejects_commit(
        &clone.commit("Convert"),
        "\"default/.gitattributes\" enables content conversion, which nodes do not support; remove \"text\" from line 1",
    );
    succeeds(clone.git(&["reset", "--quiet", "--hard", "HEAD~1"]));
    clone.write("default/.gitattributes", "#".repeat((1 << 20) + 1));
    repository.rejects_commit(&clone.commit("Large"), "is larger than 1 MiB");
    succeeds(clone.git(&["reset", "--quiet", "--hard", "HEAD~1"]));
    clone.push_file("default/.gitattributes", "*.bat -text\n");
}

#[test]
fn malformed_commits_and_tags_are_rejected() {
    let repository = PushFixture::start();
    let head = format!(
        "tree {}\nparent {}\n",
        repository.clone.rev("HEAD:"),
        repository.clone.rev("HEAD")
    );
    // The first one cannot be parsed.
    for (committer, reason) in [
        ("Editor", "push contains a corrupt object"),
        ("Editor <editor@example.com> 1700000000", "invalid committer line"),
    ] {
        let author = "author Editor <editor@example.com> 1700000000 +0000";
        let commit = format!("{head}{author}\ncommitter {committer}\n\nMessage\n");
        repository.rejects_commit(&repository.object("commit", commit.as_bytes()), reason);
    }
    let commit = repository.clone.rev("HEAD");
    let tag = format!("object {commit}\ntype commit\ntag v1\ntagger Editor <j> 1\n\nMessage\n");
    let tag = repository.object("tag", tag.as_bytes());
    let outer = format!("object {tag}\ntype tag\ntag v2\ntagger Editor <j> 1 +0000\n\nMessage\n");
    let outer = repository.object("tag", outer.as_bytes());
    for tag in [tag, outer] {
        let stderr =
            fails(repository.clone.git(&["push", "origin", &format!("{tag}:refs/tags/v1")]));
        assert!(stderr.contains("invalid tagger line"), "{stderr}");
        repository.assert_unchanged();
    }
}

#[test]
fn invalid_commit_in_the_middle_of_a_history_is_rejected() {
    let repository = PushFixture::start();
    let clone = &repository.clone;
    let bad = repository.tree(&[(FILE, b".git")]);
    let bad = repository.commit(&bad, "HEAD");
    let good = repository.commit("HEAD^{tree}", &bad);
    let merge = succeeds(clone.git(&[
        "commit-tree",
        "HEAD^{tree}",
        "-p",
        "HEAD",
        "-p",
        &good,
        "-m",
        "Merge",
    ]));
    for commit in [&good, merge.trim()] {
        repository.rejects_commit(commit, "has an empty or reserved name");
    }
}

#[test]
fn tree_with_a_file_mode_is_rejected() {
    let pushed = PushFixture::start();
    let directory = pushed.clone.rev("HEAD:default");
    let entry = [b"100644 default\0", &bytes(&directory)[..]].concat();
    let tree = pushed.object("tree", &entry);
    let commit = pushed.commit(&tree, "HEAD");
    let report = pushed.push_objects(&[commit.clone(), tree], &commit);
    assert!(report.contains("ng refs/heads/boot rejected: \"default\""), "{report}");
    pushed.assert_unchanged();
}

#[test]
fn objects_that_no_ref_needs_are_checked_too() {
    let repository = PushFixture::start();
    let tip = repository.commit("HEAD:", "HEAD");
    let incomplete = repository.directories(&[("missing", &"1".repeat(40))]);
    let unsent = repository.commit("HEAD:", &tip);
    let orphan = repository.commit("HEAD:", &unsent);
    for hidden in [incomplete, orphan] {
        let report = repository.push_objects(&[tip.clone(), hidden], &tip);
        assert!(report.contains("another part of this push is invalid (missing"), "{report}");
        repository.assert_unchanged();
    }
    let stored = repository.clone.rev("HEAD:default");
    let report = repository.push_objects(&[tip.clone(), unsent, stored], &tip);
    assert!(report.contains("ok refs/heads/boot"), "{report}");
}

#[test]
fn valid_ref_cannot_bring_in_the_invalid_objects_of_another() {
    let repository = PushFixture::start();
    let valid = format!("{}:refs/heads/valid", repository.commit("HEAD:", "HEAD"));
    let tree = repository.tree(&[(FILE, b".git")]);
    let invalid = format!("{}:refs/heads/invalid", repository.commit(&tree, "HEAD"));
    let stderr = fails(repository.clone.git(&["push", "origin", &valid, &invalid]));
    assert_eq!(stderr.matches("remote rejected").count(), 2, "{stderr}");
    assert_eq!(stderr.matches("another part of this push is invalid").count(), 1, "{stderr}");
    repository.assert_unchanged();
}

#[test]
fn commit_with_too_many_parents_is_rejected() {
    let repository = PushFixture::start();
    let commit = repository.commit("HEAD:", "HEAD");
    let text = succeeds(repository.clone.git(&["cat-file", "commit", &commit]));
    let parent = format!("parent {}\n", repository.clone.rev("HEAD"));
    let merge = repository.object("commit", text.replace(&parent, &parent.repeat(33)).as_bytes());
    repository.rejects_commit(&merge, "has more than 32 parents");
}

#[test]
fn commit_with_missing_objects_is_rejected() {
    let repository = PushFixture::start();
    let clone = &repository.clone;
    clone.write("default/deep/new.conf", "new\n");
    let commit = clone.commit("Second");
    let all = ["HEAD", "HEAD:", "HEAD:default", "HEAD:default/deep", "HEAD:default/deep/new.conf"];
    let all = all.map(|name| clone.rev(name));
    for omitted in 1..all.len() {
        let sent = [&all[..omitted], &all[omitted + 1..]].concat();
        let report = repository.push_objects(&sent, &commit);
        assert!(report.contains("ng refs/heads/boot"), "{report}");
        assert!(report.contains("missing"), "{report}");
        repository.assert_unchanged();
    }
    let report = repository.push_objects(&all, &commit);
    assert!(report.contains("ok refs/heads/boot"), "{report}");
}

#[test]
fn missing_object_below_a_recurring_tree_is_detected() {
    let repository = PushFixture::start();
    let clone = &repository.clone;
    for state in ["a", "b", "a"] {
        clone.write("stays/deep/file", "always\n");
        clone.write("changes", state);
        clone.commit(state);
    }
    let list = ["rev-list", "--objects", "--no-object-names", "HEAD", "^origin/boot"];
    let all: Vec<String> = succeeds(clone.git(&list)).lines().map(str::to_owned).collect();
    let tip = clone.rev("HEAD");
    let missing = clone.rev("HEAD:stays/deep/file");
    let sent: Vec<String> = all.iter().filter(|id| **id != missing).cloned().collect();
    assert!(sent.len() < all.len());
    let report = repository.push_objects(&sent, &tip);
    assert!(report.contains("ng refs/heads/boot"), "{report}");
    repository.assert_unchanged();
    let report = repository.push_objects(&all, &tip);
    assert!(report.contains("ok refs/heads/boot"), "{report}");
}

#[test]
fn corrupt_objects_are_rejected() {
    let repository = PushFixture::start();
    let blob = repository.object("blob", b"");
    let nameless = [b"100644 \0".as_slice(), &bytes(&blob)].concat();
    for content in [nameless, b"rubbish".to_vec(), b"100644 a\0".to_vec()] {
        let tree = repository.object("tree", &content);
        let commit = repository.commit(&tree, "HEAD");
        let report = repository.push_objects(&[commit.clone(), tree, blob.clone()], &commit);
        assert!(report.contains("push contains a corrupt object"), "{report}");
        repository.assert_unchanged();
    }
}

#[test]
fn commit_with_a_missing_parent_is_rejected() {
    let repository = PushFixture::start();
    let clone = &repository.clone;
    clone.write("default/new.conf", "new\n");
    clone.commit("Second");
    clone.write("default/new.conf", "newer\n");
    let commit = clone.commit("Third");
    let sent =
        ["HEAD", "HEAD:", "HEAD:default", "HEAD:default/new.conf"].map(|name| clone.rev(name));
    let report = repository.push_objects(&sent, &commit);
    assert!(report.contains("missing"), "{report}");
    repository.assert_unchanged();
}

#[test]
fn unrelated_shallow_history_is_rejected() {
    let repository = PushFixture::start();
    let server = &repository.server;
    let other = server.git().clone_of("global");
    other.push_file("a.conf", "a\n");
    let cut = server.git().clone_with("global", &["--depth=1"]);
    for target in ["boot", "refs/heads/topic"] {
        let url = server.git().url("default");
        let stderr = fails(cut.git(&["push", "--force", &url, &format!("HEAD:{target}")]));
        assert!(stderr.contains("[remote rejected]") || stderr.contains("[rejected]"), "{stderr}");
        repository.assert_unchanged();
    }
}

/// A server, and a clone from which to push invalid content.
struct PushFixture {
    server: Server,
    clone: Clone,
    before: BTreeMap<PathBuf, u64>,
}

impl PushFixture {
    fn start() -> Self {
        let server = Server::start();
        let clone = server.git().clone_of("default");
        let before = stored_files(&server);
        Self { server, clone, before }
    }

    #[track_caller]
    fn rejects(&self, entries: &[(&str, &[u8])], reason: &str) {
        self.rejects_tree(&self.tree(entries), reason);
    }

    #[track_caller]
    fn rejects_tree(&self, tree: &str, reason: &str) {
        self.rejects_commit(&self.commit(tree, "HEAD"), reason);
    }

    #[track_caller]
    fn rejects_commit(&self, commit: &str, reason: &str) {
        let refspecs =
            ["boot", "refs/heads/topic", "refs/tags/v1"].map(|to| format!("{commit}:{to}"));
        let [boot, topic, tag] = refspecs.each_ref().map(String::as_str);
        let stderr = fails(self.clone.git(&["push", "origin", boot, topic, tag]));
        assert_eq!(stderr.matches(reason).count(), 3, "{stderr}");
        self.assert_unchanged();
    }

    #[track_caller]
    fn accepts_tree(&self, tree: &str) {
        let refspec = format!("{}:refs/heads/topic", self.commit(tree, "HEAD"));
        succeeds(self.clone.git(&["push", "--force", "origin", &refspec]));
    }

    /// Asserts that the rejected push left nothing behind.
    #[track_caller]
    fn assert_unchanged(&self) {
        assert_eq!(stored_files(&self.server), self.before);
    }

    /// Writes a tree, bypassing git's checks. Its files are empty and its symbolic links dangle.
    #[track_caller]
    fn tree(&self, entries: &[(&str, &[u8])]) -> String {
        let file = self.object("blob", b"");
        let directory = self.object("tree", &[b"100644 a\0", &bytes(&file)[..]].concat());
        let link = self.object("blob", b"nowhere");
        let entry = |&(mode, name): &(&str, &[u8])| {
            let id = match mode.trim_start_matches('0') {
                "160000" => self.clone.rev("HEAD"),
                "120000" => link.clone(),
                mode if mode.starts_with('4') => directory.clone(),
                _ => file.clone(),
            };
            [mode.as_bytes(), b" ", name, b"\0", &bytes(&id)].concat()
        };
        self.object("tree", &entries.iter().flat_map(entry).collect::<Vec<u8>>())
    }

    /// Nests a tree in `depth` directories.
    fn below(&self, depth: usize, name: &str, tree: &str) -> String {
        (0..depth).fold(tree.to_owned(), |tree, _| self.directories(&[(name, &tree)]))
    }

    fn directories(&self, entries: &[(&str, &str)]) -> String {
        let entry = |&(name, tree): &(&str, &str)| {
            [b"40000 ", name.as_bytes(), b"\0", &bytes(tree)].concat()
        };
        self.object("tree", &entries.iter().flat_map(entry).collect::<Vec<u8>>())
    }

    #[track_caller]
    fn object(&self, kind: &str, content: &[u8]) -> String {
        let file = self.clone.path.join(".git/object");
        fs::write(&file, content).unwrap();
        let write = ["hash-object", "-w", "--literally", "-t", kind, ".git/object"];
        succeeds(self.clone.git(&write)).trim().to_owned()
    }

    #[track_caller]
    fn commit(&self, tree: &str, parent: &str) -> String {
        let tree = self.clone.rev(tree);
        let commit = ["commit-tree", &tree, "-p", parent, "-m", "Hostile"];
        succeeds(self.clone.git(&commit)).trim().to_owned()
    }

    /// Pushes exactly these objects to `boot`, which git itself would refuse to do, and returns the server's report.
    #[track_caller]
    fn push_objects(&self, objects: &[String], new: &str) -> String {
        let old = self.clone.rev("origin/boot");
        let command = format!("{old} {new} refs/heads/boot\0report-status");
        let mut body = format!("{:04x}{command}0000", command.len() + 4).into_bytes();
        let list = self.clone.path.join(".git/objects-to-send");
        fs::write(&list, objects.join("\n")).unwrap();
        let mut pack = self.clone.git.command(&self.clone.path);
        pack.args(["pack-objects", "--stdout", "--quiet"]).stdin(fs::File::open(list).unwrap());
        body.extend(pack.output().unwrap().stdout);
        let file = self.clone.path.join(".git/push");
        fs::write(&file, body).unwrap();
        let reply = self
            .server
            .curl("/config/default/git-receive-pack")
            .header("Content-Type: application/x-git-receive-pack-request")
            .args(["--data-binary", &format!("@{}", file.display())])
            .send();
        assert_eq!(reply.status, 200);
        reply.text()
    }
}

fn bytes(id: &str) -> Vec<u8> {
    (0..id.len()).step_by(2).map(|at| u8::from_str_radix(&id[at..at + 2], 16).unwrap()).collect()
}

/// All files in the repository and the spool directory, with their sizes.
fn stored_files(server: &Server) -> BTreeMap<PathBuf, u64> {
    let mut found = files(&server.repository("default"));
    // A commit to `global` changes the rollout state of every subcluster.
    found.retain(|path, _| !path.ends_with("ecconfigd-orders.json"));
    found.extend(files(&server.state("tmp")));
    found
}

fn files(dir: &Path) -> BTreeMap<PathBuf, u64> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.as_ref().unwrap().path();
        let metadata = entry.unwrap().metadata().unwrap();
        if metadata.is_dir() {
            found.extend(files(&path))
        } else {
            _ = found.insert(path, metadata.len());
        }
    }
    found
}
