//! `eccfg secret`: files that the repository stores encrypted, and the keys that they are encrypted to.

mod files;
mod keys;

pub(super) use self::files::{encrypt, ensure_no_edited_plaintext, fetch, nodes_without_key};
pub(super) use self::keys::current_recipient;
use crate::Error;
use crate::cli::args::SecretCommand;
use crate::cli::caller_files::CallerFiles;
use crate::commit::submission::CommitSubmission;
use crate::outcome::Completion;
use crate::output::printer::Printer;
use crate::session::Session;

pub fn run(
    session: &Session,
    command: &SecretCommand,
    caller: CallerFiles,
    mut submission: CommitSubmission,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    match command {
        SecretCommand::Add { from, file } => {
            let source = from.as_ref().map(|_| caller.source);
            printer.record(|result| files::add(session, file, source, result))?;
        }
        SecretCommand::Edit { file } => {
            let editor = caller.editor.expect("`secret edit` starts an editor");
            printer.record(|result| files::edit(session, file, editor, result))?;
        }
        SecretCommand::Show { revision, file } => files::show(session, revision.as_deref(), file)?,
        SecretCommand::List { .. } => printer.report(session.output, files::list(session)?)?,
        SecretCommand::Remove { file } => {
            printer.record(|result| files::remove(session, file, result))?
        }
        SecretCommand::Recipient(owner) => {
            printer.record(|result| keys::print_recipient(session, *owner, result))?
        }
        SecretCommand::Keys { owner, .. } => {
            printer.report(session.output, keys::list(session, *owner)?)?
        }
        SecretCommand::RotateKey(options) => {
            let outcome = keys::rotate(session, options, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        SecretCommand::DestroyKey { owner, yes, key } => {
            printer.set_result(keys::destroy(session, *owner, key, *yes)?)
        }
    }
    Ok(Completion::Done)
}
