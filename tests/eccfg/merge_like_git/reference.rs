//! Merges the same histories with git.

use std::process::Output;

use git2::Repository;

use super::tree::{self, File, Tree};
use crate::fixture::{Clone, Server, run_with_input, succeeds, text};

/// The result of a git merge.
#[derive(Debug)]
pub struct GitMerge {
    /// All files. Those in conflict are as git leaves them, mostly with markers.
    pub tree: Tree,
    /// `MODE ID STAGE<tab>PATH` for each side of each conflict.
    pub unmerged: Vec<String>,
    /// Git's messages.
    pub printed: String,
}

/// A clone in which the histories are created.
pub struct Reference {
    pub clone: Clone,
    repository: Repository,
}

impl Reference {
    pub fn new(server: &Server) -> Self {
        let clone = server.git().option("merge.directoryRenames=false").clone_of("default");
        let repository = Repository::open(&clone.path).unwrap();
        Self { clone, repository }
    }

    /// Creates one commit for each tree, the first on top of `parent`, and the branch `name` for
    /// the last one.
    #[track_caller]
    pub fn commit(&self, name: &str, parent: &str, trees: &[Tree]) {
        let mut stream = Vec::new();
        for (number, tree) in trees.iter().enumerate() {
            stream.extend(format!("commit refs/heads/{name}\n").bytes());
            stream.extend(b"committer Editor <editor@example.com> 0 +0000\ndata 3\nWhy\n");
            if number == 0 {
                stream.extend(format!("from {parent}^0\n").bytes());
            }
            stream.extend(b"deleteall\n");
            for (path, File { mode, content }) in tree {
                stream
                    .extend(format!("M {mode:o} inline {path}\ndata {}\n", content.len()).bytes());
                stream.extend(content);
                stream.push(b'\n');
            }
        }
        let mut import = self.clone.git.command(&self.clone.path);
        import.args(["fast-import", "--quiet", "--force"]);
        succeeds(run_with_input(&mut import, &stream));
    }

    #[track_caller]
    pub fn push(&self, name: &str) {
        succeeds(self.clone.git(&["push", "--quiet", "origin", &format!("{name}:boot")]));
    }

    /// Merges without favoring a side. In files that both sides have added, the conflict markers
    /// have no section for the common ancestor.
    #[track_caller]
    pub fn merge(&self, local: &str, upstream: &str) -> GitMerge {
        let mut merged = self.merge_in_style("diff3", local, upstream);
        let path = |line: &str| line.split_once('\t').unwrap().1.to_owned();
        // Links get no markers.
        let (with_ancestor, open): (Vec<&String>, Vec<&String>) = merged
            .unmerged
            .iter()
            .partition(|line| line.contains(" 1\t") && !line.starts_with("120000"));
        let with_ancestor: Vec<String> = with_ancestor.into_iter().map(|line| path(line)).collect();
        let mut added: Vec<String> = open.into_iter().map(|line| path(line)).collect();
        added.retain(|path| !with_ancestor.contains(path));
        if !added.is_empty() {
            let other = self.merge_in_style("merge", local, upstream).tree;
            merged.tree.extend(other.into_iter().filter(|(path, _)| added.contains(path)));
        }
        merged
    }

    #[track_caller]
    fn merge_in_style(&self, style: &str, local: &str, upstream: &str) -> GitMerge {
        let style = format!("merge.conflictStyle={style}");
        let arguments = ["-c", &style, "merge-tree", "--write-tree", "-z", local, upstream];
        let printed = merge_output(self.clone.git(&arguments));
        let (id, rest) = printed.split_once('\0').unwrap();
        let (unmerged, printed) = rest.split_once("\0\0").unwrap_or(("", ""));
        let unmerged = unmerged.split_terminator('\0').map(original_path).collect();
        let mut tree = tree::of_git(&self.repository, id);
        restore_paths(&mut tree);
        GitMerge { tree, unmerged, printed: printed.replace('\0', " ") }
    }

    /// Merges with `-X ours` or `-X theirs`, and takes that side of files that are still in
    /// conflict.
    #[track_caller]
    pub fn merge_favoring(&self, favor: &str, local: &str, upstream: &str) -> Tree {
        let git = |arguments: &[&str]| self.clone.git(arguments);
        succeeds(git(&["checkout", "--quiet", "--force", "--detach", local]));
        merge_output(git(&["merge", "--quiet", "--no-commit", "-X", favor, upstream]));
        let side = if favor == "ours" { " 2\t" } else { " 3\t" };
        let mut files = Tree::new();
        for line in succeeds(git(&["ls-files", "--stage", "-z"])).split_terminator('\0') {
            let (entry, path) = line.split_once('\t').unwrap();
            let arguments: Vec<&str> = entry.split(' ').collect();
            if arguments[2] == "0" || line.contains(side) {
                let blob = self.repository.find_blob(arguments[1].parse().unwrap()).unwrap();
                let mode = u32::from_str_radix(arguments[0], 8).unwrap();
                files
                    .insert(original_path(path), File { mode, content: blob.content().to_owned() });
            }
        }
        files
    }
}

/// The output of a merge, which may have conflicts.
#[track_caller]
fn merge_output(output: Output) -> String {
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", text(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// Git appends one of these suffixes when a file collides with something else at the same path.
const NAMES: [&str; 3] = ["~local", "~HEAD", "~upstream"];

fn original_path(line: &str) -> String {
    let name = NAMES.iter().find_map(|name| line.strip_suffix(name));
    name.unwrap_or(line).to_owned()
}

/// Removes those suffixes. If both sides claim a path, the local side wins.
fn restore_paths(tree: &mut Tree) {
    let named = tree.keys().filter(|path| NAMES.iter().any(|name| path.ends_with(name)));
    for path in named.cloned().collect::<Vec<_>>() {
        let file = tree.remove(&path).unwrap();
        let original = original_path(&path);
        if path.ends_with("~local") || !tree.contains_key(&original) {
            tree.insert(original, file);
        }
    }
}
