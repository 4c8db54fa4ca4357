//! The credentials behind proposals and scheduled changes, and how many of those one account may have.
//!
//! Each such change has one reference that names its submitter:
//! `refs/heads/approvals/NAME/credential/ACCOUNT/password/ID` or `…/ACCOUNT/token/ID`.

use ecconfigd_api::query::{decode, encode};

use crate::{Credential, RefTransaction, Rejection, State};

/// The prefix of the branches that hold proposals.
pub(crate) const PROPOSALS: &str = "refs/heads/proposals/";
/// The prefix of the references in which the server stores what it knows about a proposal.
pub(crate) const APPROVALS: &str = "refs/heads/approvals/";
/// Maximum number of proposals and pending scheduled changes of one account in one subcluster.
pub(crate) const MAX_WAITING: usize = 100;
/// Like [`MAX_WAITING`], including the cancelled changes that the leader has not removed yet.
pub(crate) const MAX_RETAINED: usize = 1_000;

/// Who pushed the newest commit of a proposal or a scheduled change. The change ends with this credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submitter {
    /// The account whose budget the change uses, also after the credential has ended.
    pub account: String,
    /// A password or an API token.
    pub credential: Credential,
}

impl Submitter {
    /// The name of the record, below `approvals/NAME/`.
    pub fn to_record(&self) -> String {
        let account = encode(&self.account);
        match &self.credential {
            Credential::Password { id, .. } => format!("credential/{account}/password/{id}"),
            Credential::ApiToken(id) => format!("credential/{account}/token/{}", encode(id)),
            // No other credential may push a proposal, and `from_record` rejects this.
            _ => format!("credential/{account}/other"),
        }
    }

    /// Parses the result of [`Self::to_record`]. `None` for the name of any other record.
    pub fn from_record(record: &str) -> Option<Self> {
        let (account, credential) = record.strip_prefix("credential/")?.split_once('/')?;
        let account = decode(account).ok()?;
        let credential = match credential.split_once('/')? {
            ("password", id) => {
                Credential::Password { account: account.clone(), id: id.parse().ok()? }
            }
            ("token", id) => Credential::ApiToken(decode(id).ok()?),
            _ => return None,
        };
        Some(Self { account, credential })
    }
}

/// A proposal, or a scheduled change that has not been deployed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingChange {
    /// The name of the proposal.
    pub name: String,
    /// Who submitted it.
    pub submitter: Submitter,
    /// False for a scheduled change that was cancelled.
    pub is_open: bool,
}

impl State {
    /// The waiting changes of a subcluster, by name. A joint one is also listed in `global`.
    pub fn waiting_changes(&self, subcluster: &str) -> Vec<WaitingChange> {
        let prefix = format!("{subcluster}/{APPROVALS}");
        let records = self.refs.with_prefix(&prefix).filter_map(|(record, _)| parse(record));
        let change = |(name, submitter): (&str, Submitter)| WaitingChange {
            name: name.to_owned(),
            submitter,
            is_open: !self.value_of(subcluster, &format!("{PROPOSALS}{name}")).is_zero(),
        };
        records.map(change).collect()
    }
}

/// Parses `NAME/RECORD` if the record is a submitter.
fn parse(record: &str) -> Option<(&str, Submitter)> {
    let (name, record) = record.split_once('/')?;
    Some((name, Submitter::from_record(record)?))
}

/// Rejects a transaction that has just added a change beyond its account's budget.
pub(crate) fn check_budget(
    state: &State,
    subcluster: &str,
    transaction: &RefTransaction,
) -> Result<(), Rejection> {
    let mut created = transaction.updates.iter().filter(|update| update.old.is_zero());
    // One transaction has one sender.
    let submitter = created.find_map(|update| parse(update.name.strip_prefix(APPROVALS)?));
    let Some((_, Submitter { account, .. })) = submitter else { return Ok(()) };
    let mut changes = state.waiting_changes(subcluster);
    changes.retain(|change| change.submitter.account == account);
    let subcluster = subcluster.to_owned();
    if changes.iter().filter(|change| change.is_open).count() > MAX_WAITING {
        return Err(Rejection::TooManyWaiting { account, subcluster });
    }
    if changes.len() > MAX_RETAINED {
        return Err(Rejection::TooManyCancelled { account, subcluster });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::refs::BOOT;

    use super::*;
    use crate::tests::fixtures::{create_refs, password, proposal, send, with_accounts};

    fn submitter(account: &str, token: usize) -> Submitter {
        Submitter { account: account.into(), credential: Credential::ApiToken(token.to_string()) }
    }

    #[test]
    fn record_round_trips_with_a_name_that_is_no_valid_reference() {
        let state = with_accounts(&["a..b@"]);
        let submitter =
            Submitter { account: "a..b@".into(), credential: password(&state, "a..b@") };
        assert!(!submitter.to_record().contains(".."));
        assert_eq!(Submitter::from_record(&submitter.to_record()), Some(submitter));
    }

    #[test]
    fn budget_spans_the_tokens_of_an_account_and_blocks_nothing_else() {
        let state = &mut with_accounts(&[]);
        let mut push = |command| send(state, &Credential::Host, command, 0);
        for number in 0..MAX_WAITING {
            push(proposal(&number.to_string(), &submitter("ci", number))).unwrap();
        }
        let rejection = push(proposal("more", &submitter("ci", 0))).unwrap_err();
        assert!(matches!(rejection, Rejection::TooManyWaiting { .. }));
        push(proposal("more", &submitter("postmaster", 0))).unwrap();
        push(create_refs(vec![BOOT.into()])).unwrap();
    }

    #[test]
    fn cancelled_changes_have_a_budget_too() {
        let state = &mut with_accounts(&[]);
        let record = submitter("ci", 0).to_record();
        let cancelled = (0..MAX_RETAINED).map(|number| format!("{APPROVALS}{number}/{record}"));
        send(state, &Credential::Host, create_refs(cancelled.collect()), 0).unwrap();
        let result = send(state, &Credential::Host, proposal("more", &submitter("ci", 0)), 0);
        assert!(matches!(result, Err(Rejection::TooManyCancelled { .. })));
    }
}
