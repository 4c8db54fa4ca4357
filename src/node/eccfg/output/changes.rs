//! Prints the result of an update.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_api::output::{AffectedFile, FilesResult};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_client::SubclusterHead;
use ecconfigd_worktree::{
    FileStatus, MergeConflict, UpdatedFiles, WorkingCopy, parent_directories,
};

use super::Output;

/// Reports edits that were made during the update and could not be merged.
pub fn print_set_aside(output: Output, paths: &[Vec<u8>]) {
    for path in paths {
        output.error(
            Message::new("an edit made during the update conflicts with the new revision")
                .note(format!("the edited file was saved as {}", printable(path))),
        );
    }
}

/// Prints the status of a file that the command has changed, and records it.
pub fn print_file(output: Output, status: FileStatus, path: &[u8], result: &mut FilesResult) {
    output.info(format_args!("{status}    {}", printable(path)));
    result.record(status.word(), path);
}

pub fn print_reverted(output: Output, path: &[u8], result: &mut FilesResult) {
    output.info(format_args!("Reverted {}", printable(path)));
    result.record("reverted", path);
}

/// Prints one line per updated file. Conflicts are left to [`print_conflicts`].
pub fn print_files(output: Output, updated: &UpdatedFiles, result: &mut FilesResult) {
    let settled = updated.files.iter().filter(|(status, _)| *status != FileStatus::Conflict);
    for (status, path) in settled {
        print_file(output, *status, path, result);
    }
    print_set_aside(output, &updated.set_aside);
}

/// Prints the absolute path of each directory and file in the first checkout, as the original does.
pub fn print_checkout(
    output: Output,
    tree: &Path,
    created: &UpdatedFiles,
    result: &mut FilesResult,
) {
    let mut directories = BTreeSet::new();
    let print = |path: &[u8]| {
        let path = tree.join(OsStr::from_bytes(path));
        output.info(format_args!("A    {}", printable(path.as_os_str().as_bytes())));
    };
    for (_, path) in &created.files {
        for parent in parent_directories(path) {
            let is_new = directories.insert(parent);
            if is_new {
                print(parent);
            }
        }
        print(path);
        result.record(FileStatus::Added.word(), path);
    }
    print_set_aside(output, &created.set_aside);
}

pub fn print_conflicts(output: Output, conflicts: &[MergeConflict], result: &mut FilesResult) {
    for conflict in conflicts {
        let path = printable(conflict.path());
        output.print(format_args!("C    {path}  ({})", conflict.reason()));
        result.files.push(AffectedFile::new(FileStatus::Conflict.word(), conflict.path()));
    }
}

pub fn print_revisions(output: Output, heads: &[SubclusterHead], result: &mut FilesResult) {
    output.info(format_args!("OK: {}.", revisions(heads)));
    let numbers = heads.iter().map(|head| (head.name.clone(), head.revision));
    result.checked_out = Some(numbers.collect());
}

/// Formats revisions as `default at revision 5, global at revision 1`.
pub fn revisions(heads: &[SubclusterHead]) -> String {
    let revision =
        |head: &SubclusterHead| Some(format!("{} at revision {}", head.name, head.revision?));
    heads.iter().filter_map(revision).collect::<Vec<_>>().join(", ")
}

/// Warns a user whose shell is inside the working copy, because the swap leaves the shell in the old tree.
pub fn print_invalidated_directory(
    output: Output,
    working_copy: &WorkingCopy,
    directory: Option<&Path>,
) {
    let tree = &working_copy.paths.tree;
    if let Some(directory) = directory.filter(|directory| directory.starts_with(tree)) {
        output.info(format_args!(
            "Your current working directory has been invalidated by this update. Type:\n    cd {}",
            directory.display()
        ));
    }
}
