//! Decides whether the author of a change has acknowledged its risks.

use std::collections::BTreeSet;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::message::Message;
use ecconfigd_git::protocol::ALLOW;
use ecconfigd_momentum::config::Code;

use crate::ChangeSource;

/// Rejects a change unless `allowed` names each of its new `risks`.
///
/// # Errors
/// A problem that names the other risks, and the ways to acknowledge them.
pub fn check(
    risks: &BTreeSet<Code>,
    allowed: &BTreeSet<String>,
    source: ChangeSource<'_>,
) -> Result<(), Problem> {
    let names = Vec::from_iter(risks.iter().map(|code| code.name()));
    let missing = Vec::from_iter(names.iter().copied().filter(|name| !allowed.contains(*name)));
    if missing.is_empty() {
        return Ok(());
    }
    let message =
        Message::new(format!("the change has unacknowledged risks ({})", missing.join(", ")));
    let message = match source {
        ChangeSource::Approved(_) => message.hint(
            "ask its author to submit it again, and to acknowledge them if they are intended",
        ),
        // An older eccfg can only send the comment.
        ChangeSource::Push | ChangeSource::Server => message
            .hint(format!(
                "if they are intended, add `--yes` to the eccfg command, or run `git push -o \
                 {ALLOW}={}`",
                names.join(",")
            ))
            .hint(format!(
                "or add the comment `# eccfg: allow {}` above the line, or in place of removed text",
                missing.join(" ")
            )),
    };
    Err(Problem::new(ErrorCode::UnacknowledgedRisk, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_risk_needs_its_own_acknowledgment() {
        let risks = [Code::LostMail, Code::MissingInclude].into();
        let check = |allowed: &str| {
            check(&risks, &allowed.split(' ').map(str::to_owned).collect(), ChangeSource::Push)
        };
        assert_eq!(check("lost-mail missing-include no-listener"), Ok(()));
        let problem = check("lost-mail").unwrap_err();
        assert_eq!(problem.detail, "the change has unacknowledged risks (missing-include)");
        assert!(problem.hints[0].contains("`git push -o allow=missing-include,lost-mail`"));
        assert!(problem.hints[1].contains("`# eccfg: allow missing-include`"));
    }
}
