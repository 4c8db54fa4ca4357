//! Checks that a pull gives the same result and conflicts as a git merge, using random histories and local edits.
//!
//! `ECCONFIGD_TEST_ROUNDS` sets their number, and `ECCONFIGD_TEST_SEED` the seed. There is one known difference:
//! libgit2 measures similarity differently, and may detect a rename of a short file that git does not.

mod edits;
pub mod random;
mod reference;
mod tree;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use self::random::RandomChoice;
use self::reference::{GitMerge, Reference};
use self::tree::{File, PLAIN, Tree, edit, obstructs, on_disk};
use crate::fixture::machine::Machine;
use crate::fixture::{Random, Server, rounds, succeeds, text};

/// Fixed, so that only a code change can fail the test. Its first rounds include content and name conflicts.
const SEED: u64 = 3;
/// The share of revisions that change a single file.
const SMALL: f64 = 0.3;

#[test]
fn pull_matches_a_git_merge() {
    let mut random = Random::from(SEED);
    let server = Server::start_without_validation();
    let reference = Reference::new(&server);
    let mut comparison =
        Comparison { machine: Machine::of(&server), reference, counts: Counts::default() };
    let mut failed = Vec::new();
    for round in 0..rounds(12, 25) {
        let mut cases = std::iter::repeat_with(|| Case::random(&mut random, round));
        let case = cases.find(|case| !case.may_have_adjacent_changes()).unwrap();
        if let Err(reason) = comparison.check(&case) {
            failed.push(format!("ROUND {round}: {reason}\n{}", case.describe()));
        }
    }
    println!("{:?}", comparison.counts);
    let Counts { clean, in_place, .. } = comparison.counts;
    assert!(in_place > 0 && in_place < clean, "both kinds of swap are covered");
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

struct Case {
    base: Tree,
    /// One or more commits.
    upstream: Vec<Tree>,
    local: Tree,
    /// Whether new files were staged with `git add`.
    is_added: bool,
}

impl Case {
    fn random(random: &mut Random, number: u64) -> Self {
        let mut base = edits::base(random);
        let share = *random.pick(&[0.05, 0.15, 0.4]);
        let mut upstream = vec![edits::edited(random, &base, share)];
        while random.happens(0.3) {
            let more = edits::edited(random, &upstream[upstream.len() - 1], share / 2.0);
            upstream.push(more);
        }
        let is_small = random.happens(SMALL);
        if is_small {
            upstream = vec![edits::one_edited(random, &base)];
        }
        let local = edits::edited(random, &base, share);
        let before = base.clone();
        let mut case = Self { local, is_added: random.happens(0.5), upstream, base: base.clone() };
        // There is always something to commit.
        let tag = |tree: &mut Tree, label: &str| {
            let content = format!("{label} {number}\n").into();
            tree.insert("tag".into(), File { mode: PLAIN, content });
        };
        tag(&mut base, "base");
        tag(&mut case.base, "base");
        tag(&mut case.local, "base");
        let is_new = is_small && case.upstream[0] != before;
        let label = if is_new { "base" } else { "upstream" };
        case.upstream.iter_mut().for_each(|tree| tag(tree, label));
        case
    }

    fn newest(&self) -> &Tree {
        &self.upstream[self.upstream.len() - 1]
    }

    /// Whether one side changes a line, and the other keeps it and changes what follows. A pull
    /// merges that, and git does not.
    fn may_have_adjacent_changes(&self) -> bool {
        fn lines(file: &File) -> Vec<&[u8]> {
            file.content.split_inclusive(|&byte| byte == b'\n').collect()
        }
        /// The file at the same path, and those that may have been renamed from it.
        fn versions<'a>(side: &'a Tree, path: &str, base: &[&[u8]]) -> Vec<Vec<&'a [u8]>> {
            let all = side.iter().map(|(other, file)| (other == path, lines(file)));
            let related = all.filter(|(is_same, lines)| {
                *is_same || lines.iter().any(|line| base.contains(line))
            });
            related.map(|(_, lines)| lines).collect()
        }
        let sides = [(&self.local, self.newest()), (self.newest(), &self.local)];
        self.base.iter().any(|(path, file)| {
            let base = lines(file);
            sides.iter().any(|(one, other)| {
                let one = versions(one, path, &base);
                let other = versions(other, path, &base);
                base.iter().enumerate().any(|(number, line)| {
                    let changes_next = |lines: &Vec<&[u8]>| {
                        let found = lines.iter().position(|other| other == line);
                        found.is_some_and(|found| lines.get(found + 1) != base.get(number + 1))
                    };
                    one.iter().any(|lines| !lines.contains(line)) && other.iter().any(changes_next)
                })
            })
        })
    }

    /// Whether a file takes part in the merge. Untracked local files do so only if they are in the
    /// way of a new file.
    fn is_merged(&self, path: &str) -> bool {
        let upstream = self.newest();
        self.is_added
            || self.base.contains_key(path)
            || upstream.contains_key(path)
            || obstructs(upstream, path)
    }

    /// The differences between the sides, for the report of a failed comparison.
    fn describe(&self) -> String {
        let base = &self.base;
        let local = &self.local;
        let upstream = self.newest();
        let mut description = format!("new files are staged: {}\n", self.is_added);
        let mut paths: Vec<_> = base.keys().chain(local.keys()).chain(upstream.keys()).collect();
        paths.sort();
        paths.dedup();
        for path in paths {
            let sides = [base.get(path), local.get(path), upstream.get(path)];
            if sides[0] != sides[1] || sides[0] != sides[2] {
                description += &format!("{path}\n");
                for (name, side) in ["base", "local", "upstream"].iter().zip(sides) {
                    description +=
                        &format!("  {name:9}{}\n", side.map_or("-".into(), |f| format!("{f:?}")));
                }
            }
        }
        description
    }
}

/// Counts the results of the pulls.
#[derive(Debug, Default)]
struct Counts {
    clean: usize,
    /// The clean pulls that swapped a single file.
    in_place: usize,
    aborted: usize,
    conflicts: usize,
    file_directory_conflicts: usize,
}

struct Comparison {
    machine: Machine,
    reference: Reference,
    counts: Counts,
}

impl Comparison {
    fn check(&mut self, case: &Case) -> Result<(), String> {
        let (merging, aside): (Tree, Tree) =
            case.local.clone().into_iter().partition(|(path, _)| case.is_merged(path));
        self.reference.commit("base", "origin/boot", std::slice::from_ref(&case.base));
        self.reference.commit("upstream", "base", &case.upstream);
        self.reference.commit("local", "base", &[merging]);
        self.reference.push("base");
        self.machine.ok("pull");
        self.compare("the new base", &case.base, &Tree::new())?;
        edit(&self.machine.conf, &case.base, &case.local);
        if case.is_added {
            self.machine.git(".", &["add", "--all"]);
        }
        self.save();
        self.reference.push("upstream");
        let expected = self.reference.merge("local", "upstream");
        let result = self.check_pull(case, &expected, &aside);
        let result = result.map_err(|reason| format!("{reason}\ngit: {}", expected.printed));
        self.restore();
        edit(&self.machine.conf, &case.local, &case.base);
        self.machine.git(".", &["reset", "--quiet"]);
        result
    }

    fn check_pull(&mut self, case: &Case, expected: &GitMerge, aside: &Tree) -> Result<(), String> {
        let is_clean = expected.unmerged.is_empty();
        let before = self.tree();
        let printed = self.pull("", is_clean)?;
        if is_clean {
            self.counts.clean += 1;
            self.counts.in_place += usize::from(self.tree() == before);
            return self.compare("pull", &expected.tree, aside);
        }
        self.counts.aborted += 1;
        self.counts.conflicts += expected.unmerged.len();
        self.compare(&printed, &case.local, &Tree::new())?;
        self.check_manual(case, expected, aside)?;
        for (option, favor) in [("--mine", "ours"), ("--theirs", "theirs")] {
            self.restore();
            let expected = self.reference.merge_favoring(favor, "local", "upstream");
            if expected.keys().any(|path| obstructs(&expected, path)) {
                self.pull(option, false)?;
                self.compare(option, &case.local, &Tree::new())?;
            } else {
                self.pull(option, true)?;
                self.compare(option, &expected, aside)?;
            }
        }
        Ok(())
    }

    fn check_manual(
        &mut self,
        case: &Case,
        expected: &GitMerge,
        aside: &Tree,
    ) -> Result<(), String> {
        let printed = self.pull("--manual", false)?;
        if expected.printed.contains("CONFLICT (file/directory)") {
            self.counts.file_directory_conflicts += 1;
            return self.compare(&printed, &case.local, &Tree::new());
        }
        let unmerged = self.machine.git(".", &["ls-files", "--unmerged", "-z"]);
        // In a merge of merged files, the inner markers have other labels, so the blob has another
        // id.
        let is_nested = expected.printed.contains("CONFLICT (rename/rename)")
            || expected.printed.contains("CONFLICT (rename involved in collision)");
        let comparable = |line: &str| {
            if is_nested {
                line.split_once(' ').unwrap().1[40..].to_owned()
            } else {
                line.to_owned()
            }
        };
        let unmerged: BTreeSet<_> = unmerged.split_terminator('\0').map(comparable).collect();
        if unmerged != expected.unmerged.iter().map(|line| comparable(line)).collect() {
            return Err(format!("{printed}\nnot {:#?}", expected.unmerged));
        }
        let mut tree = expected.tree.clone();
        if is_nested {
            // The inner markers have another style too.
            let found = on_disk(&self.machine.conf);
            let is_open = |path: &str| unmerged.iter().any(|line| line.ends_with(path));
            tree.extend(found.into_iter().filter(|(path, _)| is_open(path)));
        }
        self.compare("pull --manual", &tree, aside)
    }

    /// The inode of the working copy, which changes in a full swap.
    fn tree(&self) -> u64 {
        fs::metadata(&self.machine.conf).unwrap().ino()
    }

    fn pull(&self, option: &str, should_succeed: bool) -> Result<String, String> {
        let code = if should_succeed { 0 } else { 1 };
        let output = self.machine.run(&format!("pull {option}"));
        if output.status.code() == Some(code) {
            Ok(text(&output))
        } else {
            Err(format!("pull {option}, not {code}: {output:?}", output = text(&output)))
        }
    }

    fn compare(&self, label: &str, expected: &Tree, aside: &Tree) -> Result<(), String> {
        let found = on_disk(&self.machine.conf);
        let mut expected = expected.clone();
        expected.extend(aside.clone());
        let mut mismatches = String::new();
        let paths: BTreeSet<&String> = found.keys().chain(expected.keys()).collect();
        for path in paths {
            let found = found.get(path);
            let expected = expected.get(path);
            if found.map(without_labels) != expected.map(without_labels) {
                mismatches += &format!("{path}\n  found    {found:?}\n  expected {expected:?}\n");
            }
        }
        if mismatches.is_empty() { Ok(()) } else { Err(format!("{label}:\n{mismatches}")) }
    }

    fn save(&self) {
        let etc = self.machine.etc("");
        let saved = self.machine.root.join("saved");
        let _ = fs::remove_dir_all(&saved);
        succeeds(Command::new("cp").arg("-a").args([etc, saved]).output().unwrap());
    }

    fn restore(&self) {
        let etc = self.machine.etc("");
        let saved = self.machine.root.join("saved");
        fs::remove_dir_all(&etc).unwrap();
        succeeds(Command::new("cp").arg("-a").args([saved, etc]).output().unwrap());
    }
}

/// The file without the labels after its conflict markers, which differ between eccfg and git.
fn without_labels(file: &File) -> File {
    let label = |line: &[u8]| {
        let size = line.iter().take_while(|byte| b"<|>".contains(byte)).count();
        if size >= 7 { size } else { line.len() }
    };
    let lines = file.content.split(|&byte| byte == b'\n');
    let lines: Vec<&[u8]> = lines.map(|line| &line[..label(line)]).collect();
    File { mode: file.mode, content: lines.join(&b'\n') }
}
