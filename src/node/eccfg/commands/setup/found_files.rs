//! Tells the user what to do with the files that `eccfg bootstrap` has found and kept.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;

use ecconfigd_base::message::Message;
use ecconfigd_base::print::{printable_list, shell_quoted};
use ecconfigd_momentum::masking::contains_private_key;
use ecconfigd_worktree::{FileStatus, LocalChange, WorkingCopy};

use crate::Error;
use crate::session::Session;

/// Prints how to commit or discard the files, unless the release has the same ones.
pub fn explain(session: &Session, working_copy: &WorkingCopy) -> Result<(), Error> {
    let changes = working_copy.changes()?;
    if changes.is_empty() {
        return Ok(());
    }
    let tree = &working_copy.paths.tree;
    let eccfg = if working_copy.paths.is_explicit {
        format!("eccfg --wc {}", shell_quoted(tree.as_os_str().as_bytes()))
    } else {
        "eccfg".to_owned()
    };
    let mut message =
        Message::new(format!("kept the existing files in {} as local changes", tree.display()))
            .detail(format!("`{eccfg} status` lists them"));

    let deleted = changes.iter().filter(|change| change.status == FileStatus::Deleted);
    let deleted: Vec<Vec<u8>> = deleted.map(|change| working_copy.path_of(change)).collect();
    if !deleted.is_empty() {
        message = message.note(format!(
            "a commit deletes the packaged samples that could hide your files of the same name: {}",
            printable_list(deleted.iter().map(Vec::as_slice))
        ));
    }
    // The commit only warns about a key, and by then the history has it.
    for change in changes.iter().filter(|change| has_private_key(working_copy, change)) {
        let path = shell_quoted(&working_copy.path_of(change));
        message = message.note(format!(
            "before you commit, encrypt the private key with `{eccfg} secret add {path}`"
        ));
    }
    message = message.hint(format!(
        "to deploy them to all nodes, run `{eccfg} commit --add-all --message 'Add the existing files'`"
    ));
    message = if working_copy.has_edited_samples()? {
        message.note(
            "do not discard them, because the stable release has only packaged samples in their place",
        )
    } else {
        let command = discard_command(working_copy, &changes, &eccfg)?;
        message.hint(format!("to discard them, run `{command}`"))
    };
    session.output.note(message);
    Ok(())
}

fn has_private_key(working_copy: &WorkingCopy, change: &LocalChange) -> bool {
    working_copy
        .content(change)
        .ok()
        .flatten()
        .is_some_and(|content| contains_private_key(&content))
}

/// `eccfg revert` leaves untracked files alone, so `rm` deletes those.
fn discard_command(
    working_copy: &WorkingCopy,
    changes: &[LocalChange],
    eccfg: &str,
) -> Result<String, Error> {
    let tree = working_copy.paths.tree.as_os_str().as_bytes();
    let mut untracked = BTreeSet::new();
    for change in changes.iter().filter(|change| change.status == FileStatus::Unknown) {
        let directory = working_copy.new_directory_of(change)?;
        let path = directory.unwrap_or_else(|| working_copy.path_of(change));
        untracked.insert(shell_quoted(&[tree, b"/", &path].concat()));
    }
    let mut commands = vec![format!("{eccfg} revert {}", shell_quoted(tree))];
    if !untracked.is_empty() {
        commands.push(format!("rm -r {}", Vec::from_iter(untracked).join(" ")));
    }
    commands.push(format!("{eccfg} pull"));
    Ok(commands.join(" && "))
}
