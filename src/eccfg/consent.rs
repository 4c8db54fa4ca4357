//! Asks before something is done that a slip of the keyboard could have asked for.

use std::fmt::Display;

use super::Error;
use super::session::Session;

/// Returns if the person at the terminal agrees, or has agreed before with `--yes`.
///
/// # Errors
/// [`Error::Refused`] if the person says no, or if there is no terminal to ask on.
pub fn require_consent(
    session: &Session,
    is_given: bool,
    question: impl Display,
) -> Result<(), Error> {
    if is_given {
        return Ok(());
    }
    match session.output.confirm(question) {
        Some(true) => Ok(()),
        Some(false) => Err(Error::Refused("nothing was changed".to_owned())),
        None => Err(Error::Refused(
            "nothing was changed, because there is no terminal to ask on: with --yes it is done without \
             a question"
                .to_owned(),
        )),
    }
}
