//! `eccfg clone` and `eccfg overlay`: copy a directory within the repository, in one commit.

use ecconfigd_base::print::printable;
use ecconfigd_momentum::is_subversion_metadata;
use ecconfigd_worktree::{Checkout, TreeFiles, blocking_file};

use crate::Error;
use crate::cli::args::CopyDirectoryOptions;
use crate::cli::paths::{is_within, resolve};
use crate::commit::draft::ChangeRecipe;
use crate::commit::submission::CommitSubmission;
use crate::commit::{PushOutcome, PushedCommit, Submitter, finish};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::session::Session;

/// How to handle files that exist only in the destination.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ExtraFiles {
    /// `eccfg clone`
    Delete,
    /// `eccfg overlay`
    Keep,
}

pub fn run(
    session: &Session,
    options: &CopyDirectoryOptions,
    extra: ExtraFiles,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let source = resolve(&working_copy, &options.source)?;
    let destination = resolve(&working_copy, &options.destination)?;
    let (checkout, from) = working_copy.locate(&source);
    let (other_checkout, to) = working_copy.locate(&destination);
    if checkout.prefix != other_checkout.prefix || from.is_empty() || to.is_empty() || from == to {
        return Err(Error::usage(
            format!(
                "{} and {} must be different directories in the same repository",
                printable(&source),
                printable(&destination)
            ),
            [],
        ));
    }
    ensure_not_nested(from, to)?;

    let remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let mut submitter = Submitter::new(session, &options.submit, remote, lock, submission);
    let edit = |_: &Checkout, files: &TreeFiles| copy_directory(files, from, to, extra);
    let draft = submitter.draft(ChangeRecipe::of(checkout, &edit))?;

    let mut existing = draft.parts.iter().flat_map(|part| part.before.keys());
    let is_replaced = existing.any(|path| is_within(path, to));
    let question = overwrite_question(&source, &destination, extra);
    // The original asks nothing, and scripts rely on that.
    let asks = is_replaced && !options.submit.yes && session.output.can_prompt();
    if !submitter.review_draft(&draft, asks.then_some(question.as_str()))? {
        return Ok(Completion::Done);
    }

    let action = if extra == ExtraFiles::Delete { "Clone" } else { "Overlay" };
    let default = format!("{action} {} to {}", printable(&source), printable(&destination));
    let message = options.submit.message.as_deref().unwrap_or(&default);
    let pushed = match submitter.push(draft, message)? {
        PushOutcome::Committed(pushed) => pushed,
        PushOutcome::Proposed(proposal) => return Ok(Completion::Proposed(proposal)),
    };
    let committed = submitter.report(&pushed);
    if let [PushedCommit { revision: Some(revision), .. }] = pushed[..] {
        let destination = printable(&destination);
        let global = if checkout.prefix.is_empty() { "" } else { "--global " };
        session.output.info(if is_replaced {
            format!("Updated {destination}. To undo this, run `eccfg undo {global}{revision}`.")
        } else {
            format!("Created {destination}. To get it on this node, run `eccfg pull`.")
        });
    }
    finish(session, &options.submit.wait, &committed)
}

fn ensure_not_nested(from: &[u8], to: &[u8]) -> Result<(), Error> {
    for (inner, outer) in [(from, to), (to, from)] {
        if is_within(inner, outer) {
            return Err(Error::usage(
                format!(
                    "cannot copy between nested directories: {} is inside {}",
                    printable(inner),
                    printable(outer)
                ),
                [],
            ));
        }
    }
    Ok(())
}

fn overwrite_question(source: &[u8], destination: &[u8], extra: ExtraFiles) -> String {
    let loss = match extra {
        ExtraFiles::Delete => " and delete its extra files",
        ExtraFiles::Keep => "",
    };
    format!("{} already exists. Copy {} over it{loss}?", printable(destination), printable(source))
}

/// Returns `files` with the directory `from` copied to `to`.
fn copy_directory(
    files: &TreeFiles,
    from: &[u8],
    to: &[u8],
    extra: ExtraFiles,
) -> Result<TreeFiles, Error> {
    let from_prefix = [from, b"/"].concat();
    let to_prefix = [to, b"/"].concat();
    let mut copies = TreeFiles::new();
    for (path, version) in files {
        if let Some(rest) = path.strip_prefix(&from_prefix[..])
            && !is_subversion_metadata(rest)
        {
            copies.insert([&to_prefix[..], rest].concat(), *version);
        }
    }
    if copies.is_empty() {
        return Err(Error::refused(
            format!("directory {} not found in the latest revision", printable(from)),
            [],
        ));
    }

    let mut result = files.clone();
    result.retain(|path, _| extra == ExtraFiles::Keep || !path.starts_with(&to_prefix));
    for (path, version) in copies {
        if let Some(other) = blocking_file(&result, &path) {
            return Err(Error::refused(
                format!("cannot create {}: {} is in the way", printable(&path), printable(other)),
                [],
            ));
        }
        result.insert(path, version);
    }
    Ok(result)
}
