//! How the audit log describes each command. The submitting member puts the text into the entry, so members of
//! different versions still write the same records.

use ecconfigd_api::AuditAction;
use ecconfigd_base::time::format_utc;
use ecconfigd_git::refs::{BOOT, RefUpdate};
use serde::{Deserialize, Serialize};

use crate::secret_keys::PROPOSALS;
use crate::{
    ApiTokenChange, Authority, Command, NodeKeyChange, Operation, Origin, RefTransaction,
    SecretKeyChange, SecretKeyOperation, State, SubclusterChange,
};

/// The prefix of the references in which the server stores the approvals and the schedule of a proposal.
const APPROVALS: &str = "refs/heads/approvals/";

/// The part of an audit record that says what was done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEvent {
    /// The kind of action.
    pub action: AuditAction,
    /// The affected subcluster, if there is one.
    pub subcluster: Option<String>,
    /// A sentence without a subject.
    pub what: String,
    /// Who did it, if the server has batched the requests of several senders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<Authority>,
}

impl AuditEvent {
    /// An event that concerns no particular subcluster.
    pub fn new(action: AuditAction, what: String) -> Self {
        Self { action, subcluster: None, what, sender: None }
    }

    /// An event that a query for this subcluster finds.
    pub fn in_subcluster(action: AuditAction, subcluster: &str, what: String) -> Self {
        Self { action, subcluster: Some(subcluster.to_owned()), what, sender: None }
    }
}

/// The events of a command, which is about to be applied to `state`. `intent` has what the command does not show, such
/// as that deleting a branch rejects a proposal. The server's own bookkeeping has no events.
pub fn describe(state: &State, command: &Command, intent: Vec<AuditEvent>) -> Vec<AuditEvent> {
    let mut events = intent;
    match command {
        Command::ChangeSubclusters { changes, .. } => {
            let explains_refs = events.iter().any(|event| {
                matches!(
                    event.action,
                    AuditAction::Push | AuditAction::Proposal | AuditAction::Schedule
                )
            });
            for change in changes {
                events.extend(of_subcluster(change, explains_refs));
            }
        }
        _ if events.is_empty() => events.extend(of_command(state, command)),
        _ => {}
    }
    events
}

fn of_command(state: &State, command: &Command) -> Option<AuditEvent> {
    Some(match command {
        Command::DeleteSubcluster { subcluster, .. } => AuditEvent::in_subcluster(
            AuditAction::Subcluster,
            subcluster,
            format!("deleted subcluster {subcluster}"),
        ),
        Command::AdoptRepository { subcluster, refs, .. } => {
            let what = format!("adopted a manual change to the repository of {subcluster}");
            match refs.get(BOOT).filter(|boot| **boot != state.value_of(subcluster, BOOT)) {
                Some(boot) => AuditEvent::in_subcluster(
                    AuditAction::Commit,
                    subcluster,
                    format!("{what} (commit {boot})"),
                ),
                None => AuditEvent::in_subcluster(AuditAction::Push, subcluster, what),
            }
        }
        Command::ChangeAccount(change) => AuditEvent::new(AuditAction::Account, change.to_string()),
        Command::ChangeNodeKeys(change) => of_node(state, change),
        Command::ChangeApiTokens(change) => {
            AuditEvent::new(AuditAction::Token, of_token(state, change)?)
        }
        Command::ChangeSecretKeys(SecretKeyChange { subcluster, recipient, operation, .. }) => {
            let verb = match operation {
                SecretKeyOperation::Create { .. } => "created",
                SecretKeyOperation::Destroy { .. } => "destroyed",
            };
            let what = format!("{verb} secret key {recipient} of subcluster {subcluster}");
            AuditEvent::in_subcluster(AuditAction::Secret, subcluster, what)
        }
        Command::AdmitMember { name, key } => AuditEvent::new(
            AuditAction::Member,
            format!("admitted server {name} to the cluster with key {key}"),
        ),
        Command::RemoveMember { name } => {
            AuditEvent::new(AuditAction::Member, format!("removed member {name} from the cluster"))
        }
        Command::ChangeSubclusters { .. }
        | Command::RecordAudit
        | Command::Expire { .. }
        | Command::ChangeNotifications(_)
        | Command::RecordTraffic(_)
        | Command::AnnounceMember { .. } => return None,
    })
}

fn of_subcluster(change: &SubclusterChange, explains_refs: bool) -> Vec<AuditEvent> {
    let name = &change.subcluster;
    let what = match &change.change {
        Operation::Move(transaction) => {
            let is_unexplained = |update: &&RefUpdate| {
                update.name == BOOT || !explains_refs && !update.name.starts_with(APPROVALS)
            };
            let updates = transaction.updates.iter().filter(|update| update.old != update.new);
            return updates
                .filter(is_unexplained)
                .map(|update| of_update(name, transaction, update))
                .collect();
        }
        Operation::Create(transaction) => match &transaction.origin {
            Some(Origin::Undeleted) => format!("undeleted subcluster {name}"),
            Some(Origin::CopiedFrom(source)) => {
                format!("created subcluster {name} with the history of {source}")
            }
            _ => format!("created subcluster {name}"),
        },
        Operation::BeginConflict => format!("put subcluster {name} into CONFLICT"),
        Operation::EndConflict => format!("resolved the CONFLICT of subcluster {name}"),
        Operation::Pin { node } => format!("pinned the leader of subcluster {name} to {node}"),
        Operation::Resume { .. } => format!("unpinned the leader of subcluster {name}"),
        Operation::SetRollout(_) => return Vec::new(),
    };
    vec![AuditEvent::in_subcluster(AuditAction::Subcluster, name, what)]
}

fn of_update(subcluster: &str, transaction: &RefTransaction, update: &RefUpdate) -> AuditEvent {
    let RefUpdate { name, old, new } = update;
    let was = if old.is_zero() { String::new() } else { format!(" (was {old:.12})") };
    if name == BOOT {
        let what = match &transaction.forced {
            Some(reason) => {
                format!("forced invalid commit {new} of subcluster {subcluster} ({reason}){was}")
            }
            None => format!("committed {new} to {subcluster}{was}"),
        };
        return AuditEvent::in_subcluster(AuditAction::Commit, subcluster, what);
    }
    let (action, target) = match name.strip_prefix(PROPOSALS) {
        Some(proposal) => (AuditAction::Proposal, format!("proposal {proposal} for {subcluster}")),
        None => (AuditAction::Push, format!("{name} of {subcluster}")),
    };
    let what = if new.is_zero() {
        format!("deleted {target}{was}")
    } else {
        format!("pushed {new} to {target}{was}")
    };
    AuditEvent::in_subcluster(action, subcluster, what)
}

fn of_token(state: &State, change: &ApiTokenChange) -> Option<String> {
    Some(match change {
        ApiTokenChange::Create { id, token } => {
            let scope = match &token.subclusters[..] {
                [] => "all subclusters".to_owned(),
                names => format!("limited to {}", names.join(" ")),
            };
            let until = format_utc("%F %R", token.expires);
            format!(
                "created token {}/{} ({}, {scope}, until {until} UTC, ID {id})",
                token.account, token.name, token.role
            )
        }
        ApiTokenChange::Revoke { id } => match state.api_tokens.get(id) {
            Some(token) => format!("revoked token {}/{}", token.account, token.name),
            None => format!("revoked token {id}"),
        },
        ApiTokenChange::RecordUse { .. } => return None,
    })
}

fn of_node(state: &State, change: &NodeKeyChange) -> AuditEvent {
    let in_subcluster =
        |subcluster: &str, what| AuditEvent::in_subcluster(AuditAction::Node, subcluster, what);
    let revoked_tokens =
        |node| AuditEvent::new(AuditAction::Node, format!("revoked the tokens for node {node}"));
    match change {
        NodeKeyChange::Register { registration, token: Some(_), .. } => {
            in_subcluster(registration.own_subcluster(), "registered itself with a token".into())
        }
        NodeKeyChange::Register { registration, .. } => in_subcluster(
            registration.own_subcluster(),
            format!("registered node {}", registration.node),
        ),
        NodeKeyChange::Revoke { node, .. } => {
            match state.node_keys.valid().find(|(_, key)| key.node == *node) {
                Some((_, key)) => {
                    in_subcluster(key.own_subcluster(), format!("revoked the key of node {node}"))
                }
                None => revoked_tokens(node),
            }
        }
        NodeKeyChange::RevokeTokens { node } => revoked_tokens(node),
        NodeKeyChange::AddToken { hash, node, .. } => {
            let (_, subcluster) = hash.split_once('/').unwrap_or_default();
            in_subcluster(
                subcluster,
                format!("created a token for node {node} in subcluster {subcluster}"),
            )
        }
    }
}
