//! Explains the decision about a change to one file, by running the functions that decide about a push.

use ecconfigd_accounts::Rights;
use ecconfigd_api::{AccessExplanation, AccessVerdict, DecidingRule};
use ecconfigd_base::message::ToMessage;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::{ActiveSettings, SETTINGS_FILE};

use crate::access::{self, Action, Actor};
use crate::{ChangeSource, ConfigChange, PolicyRejection, approval, writers};

/// Explains what happens if the account pushes a valid commit that changes `path` in the subcluster's repository.
/// `rights` is `None` if the account does not exist. For `administrators`, see [`ConfigChange`].
pub fn explain(
    active: &ActiveSettings,
    administrators: &[String],
    account: &str,
    rights: Option<&Rights>,
    subcluster: &str,
    path: &str,
) -> AccessExplanation {
    let change = ConfigChange {
        subcluster,
        account,
        source: ChangeSource::Push,
        is_proposal: false,
        commit: Id::ZERO,
        administrators,
    };
    let decision = rights.map(|rights| authorize_push(active, &change, rights, path));
    let (verdict, reason) = match decision {
        None => (AccessVerdict::Denied, Some(format!("account {account} does not exist"))),
        Some(Ok(())) => (AccessVerdict::Allowed, None),
        Some(Err(PolicyRejection::NeedsApproval { .. })) => (AccessVerdict::NeedsApproval, None),
        Some(Err(rejection)) => (AccessVerdict::Denied, Some(rejection.to_message().text())),
    };
    let settings = &active.settings;
    let writers =
        writers::deciding_rule(settings, subcluster, account, path).map(|rule| DecidingRule {
            file: SETTINGS_FILE.to_owned(),
            line: settings.writers_line(rule.index).unwrap_or_default(),
            pattern: rule.pattern.text.to_owned(),
            subcluster: rule.pattern.subcluster.map(str::to_owned),
            accounts: rule.accounts.to_vec(),
        });
    let approval = approval::deciding_rule(settings, subcluster, path).map(|rule| DecidingRule {
        file: SETTINGS_FILE.to_owned(),
        line: settings.approval_line(rule.stanza).unwrap_or_default(),
        pattern: rule.pattern.text.to_owned(),
        subcluster: rule.stanza.map(str::to_owned),
        accounts: Vec::new(),
    });

    AccessExplanation {
        account: account.to_owned(),
        role: rights.map(|rights| rights.role.to_string()),
        subcluster: subcluster.to_owned(),
        path: path.to_owned(),
        verdict,
        reason,
        writers,
        approvals: approval::required(settings, subcluster, path),
        approval,
        settings_problem: active.problem.as_ref().map(ToString::to_string),
    }
}

fn authorize_push(
    active: &ActiveSettings,
    change: &ConfigChange<'_>,
    rights: &Rights,
    path: &str,
) -> Result<(), PolicyRejection> {
    let actor = Actor::Account {
        name: change.account,
        role: rights.role,
        subclusters: &rights.subclusters,
    };
    access::authorize(actor, Action::Commit, active)?;
    actor.check_change(change.subcluster)?;
    change.authorize(active, &[path.to_owned()])
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::Role;
    use ecconfigd_settings::Settings;

    use super::*;

    #[test]
    fn verdict_comes_with_the_lines_of_the_deciding_stanzas() {
        use AccessVerdict::{Allowed, Denied, NeedsApproval};
        let text = r#"writers "*" { accounts = ( admin ) }
            approval { paths = ( "*/relay.conf" ) }
            writers "*" { subcluster = west  accounts = ( admin postmaster ) }
            approval "bank" { required = 2 }"#;
        let settings = Settings::parse(text.as_bytes()).unwrap();
        let active = ActiveSettings { settings, problem: None };
        let administrator = Some(Role::Administrator);
        for (account, role, subcluster, path, expected) in [
            ("postmaster", administrator, "west", "a.conf", (Allowed, Some(3), None)),
            ("postmaster", administrator, "west", "relay.conf", (NeedsApproval, Some(3), Some(2))),
            ("postmaster", administrator, "bank", "a.conf", (Denied, Some(1), Some(4))),
            ("admin", administrator, "global", "mbus.conf", (NeedsApproval, Some(1), Some(4))),
            ("postmaster", Some(Role::Service), "west", "a.conf", (Denied, Some(3), None)),
            ("postmaster", None, "west", "a.conf", (Denied, Some(3), None)),
        ] {
            let rights = role.map(|role| Rights { role, ..Rights::ALL });
            let found = explain(&active, &[], account, rights.as_ref(), subcluster, path);
            let line = |rule: Option<DecidingRule>| Some(rule?.line);
            assert_eq!(found.reason.is_some(), found.verdict == Denied);
            assert_eq!((found.verdict, line(found.writers), line(found.approval)), expected);
        }
    }
}
