//! Limits how fast one sender can grow the audit log. Records are never evicted, so this is what protects the disk.

use std::collections::BTreeMap;

use ecconfigd_accounts::Role;
use ecconfigd_api::AuditAction;
use ecconfigd_git::refs::PROPOSALS;
use serde::{Deserialize, Serialize};

use crate::{
    ApiTokenChange, Authority, Command, Credential, JoinTokenChange, LogRequest, NodeKeyChange,
    Rejection, State, StateTable, SubclusterChange,
};

/// A token bucket.
struct Rate {
    burst: i64,
    /// The seconds between records once the burst is used up.
    interval: i64,
}

/// Enough to register a whole fleet at once, or for one that shares a password to save its files.
const HIGH: Rate = Rate { burst: 10_000, interval: 1 };
const LOW: Rate = Rate { burst: 200, interval: 60 };

/// The buckets of recent senders, by [`bucket_name`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AuditRates(pub(crate) StateTable<Bucket>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bucket {
    /// The Unix time of the last request.
    updated: i64,
    /// The seconds after that until the bucket is full again.
    debt: i64,
}

impl Bucket {
    /// A clock that is set back must not lock anybody out.
    fn debt_at(&self, now: i64) -> i64 {
        (self.debt - (now - self.updated).abs()).max(0)
    }
}

/// Counts a request's records at this Unix time. A sender who may add one record may add all of them.
pub(crate) fn charge(state: &mut State, request: &LogRequest, now: i64) -> Result<(), Rejection> {
    let mut counts = BTreeMap::new();
    for (sender, _) in request.attributed_events() {
        let (_, count) = counts
            .entry(bucket_name(sender))
            .or_insert_with(|| (rate_of(state, &sender.credential, request), 0));
        *count += 1;
    }
    if counts.values().all(|(rate, _)| rate.is_none()) {
        return Ok(());
    }

    let buckets = &mut state.audit_rates.0;
    // A full bucket is the same as none, so only recent senders take up rows.
    buckets.retain(|bucket| bucket.debt_at(now) > 0);
    for (who, (rate, count)) in counts {
        let Some(rate) = rate else { continue };
        let debt = buckets.get(&who).map_or(0, |bucket| bucket.debt_at(now));
        // Each record costs one interval, and the bucket must have room for one more.
        let excess = debt - (rate.burst - 1) * rate.interval;
        if excess > 0 {
            return Err(Rejection::TooFrequent { who, seconds: excess });
        }
        buckets.insert(who, Bucket { updated: now, debt: debt + count * rate.interval });
    }
    Ok(())
}

/// An account's tokens share a bucket, so that a new one brings no new allowance. Its password has another, so that a
/// token cannot lock its owner out.
fn bucket_name(sender: &Authority) -> String {
    match (&sender.credential, &sender.account) {
        (Credential::ApiToken(_), Some(account)) => format!("the tokens of {account}"),
        _ => sender.who.clone(),
    }
}

/// `None` for whatever may be needed in an emergency: commits, approvals, cancellations, rollout commands, revocations,
/// and root's commands.
fn rate_of(state: &State, credential: &Credential, request: &LogRequest) -> Option<Rate> {
    let account = match credential {
        // The node has these secrets already. The member that sent them has limited the rate.
        Credential::NodeKey(_) if request.command == Command::RecordAudit => return None,
        Credential::NodeKey(_) => return Some(HIGH),
        other => state.account_of(other)?,
    };
    let role = state.accounts.get(account)?.rights.role;
    let is_limited = match &request.command {
        Command::ChangeSubclusters { changes, .. } => {
            let mut updates = changes.iter().flat_map(SubclusterChange::updates);
            let proposes =
                updates.any(|update| update.name.starts_with(PROPOSALS) && !update.new.is_zero());
            proposes || request.events.iter().any(|event| event.action == AuditAction::Push)
        }
        Command::ChangeAccount(change) => change.name == account && change.sets_password(),
        Command::ChangeApiTokens(ApiTokenChange::Create { .. })
        | Command::ChangeJoinTokens(JoinTokenChange::Create { .. })
        | Command::ChangeNodeKeys(NodeKeyChange::Register(_))
        | Command::RecordAudit => true,
        _ => false,
    };
    is_limited.then_some(if role == Role::Reader { LOW } else { HIGH })
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::StoredAccount;

    use super::*;
    use crate::{AuditEvent, Authority, RequestId};

    fn request(account: &str, command: Command) -> LogRequest {
        let credential = Credential::Password { account: account.into(), id: 0 };
        let authority = Authority::new(account, "192.0.2.1", credential);
        LogRequest {
            id: RequestId::default(),
            authority,
            events: vec![AuditEvent::new(AuditAction::Push, String::new())],
            command,
        }
    }

    #[test]
    fn every_pushed_tag_counts_but_a_commit_is_never_rejected() {
        let mut state = State::default();
        state.accounts.insert(
            "admin".into(),
            StoredAccount::supplied(Role::Administrator, String::new()).unwrap(),
        );
        let command = Command::ChangeSubclusters {
            changes: Vec::new(),
            member: "m0".into(),
            changes_rules: false,
            options: None,
            transitions: Vec::new(),
        };
        let mut push = request("admin", command);
        let events = vec![push.events[0].clone(); HIGH.burst as usize];
        charge(&mut state, &LogRequest { events, ..push.clone() }, 0).unwrap();
        charge(&mut state, &push, 0).unwrap_err();
        push.events[0].action = AuditAction::Commit;
        charge(&mut state, &push, 0).unwrap();
    }

    #[test]
    fn node_cannot_suppress_the_record_of_its_reads_by_using_up_its_rate() {
        let mut state = State::default();
        let node = Authority::new("node mta1", "192.0.2.1", Credential::NodeKey("key".into()));
        let mut read =
            LogRequest { authority: Authority::server(), ..request("", Command::RecordAudit) };
        read.events[0].sender = Some(node);
        let command = Command::ChangeSubclusters {
            changes: Vec::new(),
            member: "m0".into(),
            changes_rules: false,
            options: None,
            transitions: Vec::new(),
        };
        let events = vec![read.events[0].clone(); HIGH.burst as usize];
        let saves = LogRequest { command, events, ..read.clone() };
        charge(&mut state, &saves, 0).unwrap();
        charge(&mut state, &saves, 0).unwrap_err();
        charge(&mut state, &read, 0).unwrap();
    }

    #[test]
    fn flood_delays_only_its_sender_and_never_a_revocation() {
        let mut state = State::default();
        for name in ["guest", "auditor"] {
            state
                .accounts
                .insert(name.into(), StoredAccount::supplied(Role::Reader, String::new()).unwrap());
        }
        let flood = request("guest", Command::RecordAudit);
        for _ in 0..LOW.burst {
            charge(&mut state, &flood, 0).unwrap();
        }
        charge(&mut state, &flood, 59).unwrap_err();
        let mut batch = LogRequest { authority: Authority::server(), ..flood.clone() };
        batch.events[0].sender = Some(flood.authority.clone());
        charge(&mut state, &batch, 59).unwrap_err();
        charge(&mut state, &request("auditor", Command::RecordAudit), 59).unwrap();
        let revocation = Command::ChangeApiTokens(ApiTokenChange::Revoke {
            ids: ["a".into()].into(),
            revokes_nodes: false,
        });
        charge(&mut state, &request("guest", revocation), 59).unwrap();
        charge(&mut state, &flood, 60).unwrap();
        charge(&mut state, &flood, 60).unwrap_err();
    }
}
