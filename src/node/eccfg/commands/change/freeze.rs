//! `eccfg freeze` and `eccfg unfreeze`: commit the setting `freeze`.

use ecconfigd_api::{CommitRequest, ContentEncoding, FileOperation};
use ecconfigd_base::message::Message;
use ecconfigd_client::Remote;
use ecconfigd_momentum::include_path::IncludeTarget;
use ecconfigd_settings::{SETTINGS_FILE, SETTINGS_NAME, with_freeze};
use ecconfigd_worktree::GLOBAL;

use crate::Error;
use crate::cli::args::SubmitOptions;
use crate::commands::subcluster::ensure_exists;
use crate::commit::Submitter;
use crate::commit::request::RequestedChange;
use crate::commit::submission::CommitSubmission;
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::session::Session;

/// Freezes the rollouts for a reason or, without one, unfreezes them.
pub fn run(
    session: &Session,
    reason: Option<&str>,
    options: &SubmitOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let (remote, heads) = session.connect_to_any(LoginAs::Caller)?;
    // Each subcluster rolls out the changes to `global`.
    let subcluster = session.options.subcluster.as_deref().filter(|name| *name != GLOBAL);
    subcluster.map_or(Ok(()), |name| ensure_exists(&heads, name))?;
    let scope = subcluster.unwrap_or("all subclusters");

    let build = |remote: &mut Remote, expected_revision: u64| {
        let file = remote.read_path(
            &format!("{GLOBAL}/boot/{SETTINGS_NAME}"),
            Some(&expected_revision.to_string()),
        )?;
        let text = match file {
            Some(IncludeTarget::File(content)) => String::from_utf8(content)
                .map_err(|_| Error::refused(format!("{SETTINGS_FILE} is not UTF-8"), []))?,
            _ => String::new(),
        };
        let content = with_freeze(&text, subcluster, reason).map_err(|error| {
            let message =
                Message::new(format!("{SETTINGS_FILE} is invalid")).detail(error.to_string());
            Error::refused(message, ["fix it in a checkout, and run `eccfg commit`"])
        })?;
        let is_changed = content != text;
        let path = SETTINGS_NAME.to_owned();
        let write = FileOperation::Write {
            path,
            content,
            encoding: ContentEncoding::Text,
            executable: None,
        };
        let message = match reason {
            Some(reason) => format!("Freeze the rollouts of {scope}: {reason}"),
            None => format!("Unfreeze the rollouts of {scope}"),
        };
        let changes = Vec::from_iter(is_changed.then_some(write));
        Ok(CommitRequest { expected_revision, message, changes, ..CommitRequest::default() })
    };
    // The end of a freeze releases whatever has waited for it.
    let asks = reason.is_none() && session.output.can_prompt();
    let completion =
        Submitter::new(session, options, remote, None, submission).request(&RequestedChange {
            subcluster: GLOBAL,
            build: &build,
            question: asks.then_some("End the freeze?"),
            unchanged: "Nothing to commit",
            pulls: false,
        })?;
    if matches!(completion, Completion::Done) && !options.dry_run {
        let option = subcluster.map(|name| format!(" --subcluster {name}")).unwrap_or_default();
        session.output.info(match reason {
            Some(_) => format!(
                "Rollouts of {scope} are frozen. One that has started continues, and urgent changes still go out.\n\
                 To end the freeze, run `eccfg unfreeze{option}`."
            ),
            None => format!("Rollouts of {scope} are not frozen."),
        });
    }
    Ok(completion)
}
