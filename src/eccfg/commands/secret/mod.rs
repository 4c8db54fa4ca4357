//! `eccfg secret`: files that the repository stores encrypted, and the keys that they are encrypted to.

mod files;
mod keys;

pub(super) use self::files::{encrypt, ensure_no_edited_plaintext};
pub(super) use self::keys::current_recipient;
use crate::Error;
use crate::cli::args::SecretCommand;
use crate::cli::caller_files::CallerFiles;
use crate::session::Session;

pub fn run(session: &Session, command: &SecretCommand, caller: CallerFiles) -> Result<(), Error> {
    match command {
        SecretCommand::Add { from, file } => {
            files::add(session, file, from.as_ref().map(|_| caller.source))
        }
        SecretCommand::Edit { file } => {
            files::edit(session, file, caller.editor.expect("`secret edit` starts an editor"))
        }
        SecretCommand::Show { revision, file } => files::show(session, revision.as_deref(), file),
        SecretCommand::List { format } => files::list(session, *format),
        SecretCommand::Remove { file } => files::remove(session, file),
        SecretCommand::Recipient(owner) => keys::print_recipient(session, *owner),
        SecretCommand::Keys { owner, format } => keys::list(session, *owner, *format),
        SecretCommand::RotateKey(options) => keys::rotate(session, options),
        SecretCommand::DestroyKey { owner, yes, key } => keys::destroy(session, *owner, key, *yes),
    }
}
