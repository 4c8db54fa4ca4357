//! How the audit log describes each command. The submitting member puts the text into the entry, so members of
//! different versions still write the same records.

use std::collections::BTreeSet;

use ecconfigd_accounts::{AccountChange, AccountEdit, SubclusterScope};
use ecconfigd_api::AuditAction;
use ecconfigd_base::time::format_utc;
use ecconfigd_git::refs::{BOOT, PROPOSALS, RefUpdate};
use serde::{Deserialize, Serialize};

use crate::waiting::CANCELLED;
use crate::{
    ApiTokenChange, Authority, Command, JoinTokenChange, NodeKey, NodeKeyChange, Operation, Origin,
    RefTransaction, SecretKeyChange, SecretKeyOperation, State, SubclusterChange,
};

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
    events.extend(of_revoked_nodes(state, command));
    events
}

/// One event for each node key that ends together with something else.
fn of_revoked_nodes(state: &State, command: &Command) -> Vec<AuditEvent> {
    let revoked = |reason: &str, is_revoked: &dyn Fn(&NodeKey) -> bool| {
        let keys = state.node_keys.valid().filter(|(_, key)| is_revoked(key));
        Vec::from_iter(keys.map(|(_, key)| {
            let what = format!("revoked the key of node {}, {reason}", key.node);
            AuditEvent::in_subcluster(AuditAction::Node, key.own_subcluster(), what)
        }))
    };
    match command {
        Command::ChangeAccount(AccountChange {
            name,
            edit: AccountEdit::Delete { revokes_nodes: true },
            ..
        }) => {
            revoked(&format!("which {name} registered"), &|key| key.creator.accounts.contains(name))
        }
        Command::ChangeApiTokens(ApiTokenChange::Revoke { ids, revokes_nodes: true }) => {
            let reason = format!("which token {} registered", common_name(state, ids));
            let ids = state.api_tokens.namesakes(ids);
            revoked(&reason, &|key| key.creator.is_among_tokens(&ids))
        }
        Command::ChangeSubclusters { changes, .. } => match &changes[..] {
            [SubclusterChange { subcluster, change: Operation::Create(created), .. }]
                if created.origin != Some(Origin::Undeleted) =>
            {
                let reason = format!("which belonged to the deleted subcluster {subcluster}");
                revoked(&reason, &|key| key.own_subcluster() == subcluster)
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

fn of_command(state: &State, command: &Command) -> Option<AuditEvent> {
    Some(match command {
        Command::DeleteSubcluster { subcluster, .. } => AuditEvent::in_subcluster(
            AuditAction::Subcluster,
            subcluster,
            format!("deleted subcluster {subcluster}"),
        ),
        Command::ChangeAccount(change) => AuditEvent::new(AuditAction::Account, change.to_string()),
        Command::ChangeNodeKeys(change) => of_node(state, change),
        Command::ChangeJoinTokens(change) => of_join_token(change),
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
        Command::RaiseFormat { format } => {
            AuditEvent::new(AuditAction::Member, format!("raised the cluster format to {format}"))
        }
        Command::ChangeSubclusters { .. }
        | Command::RecordAudit
        | Command::Expire { .. }
        | Command::ChangeNotifications(_)
        | Command::RecordTraffic(_)
        | Command::AnnounceMember { .. } => return None,
    })
}

/// With `explains_refs`, the intent already describes what happens to the references other than `boot`.
fn of_subcluster(change: &SubclusterChange, explains_refs: bool) -> Vec<AuditEvent> {
    let name = &change.subcluster;
    let what = match &change.change {
        Operation::Move(transaction) => {
            let is_unexplained = |update: &&RefUpdate| {
                update.name == BOOT || (!explains_refs && !update.name.starts_with(CANCELLED))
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
            let mut facts = vec![token.rights.role.to_string()];
            facts.push(match &token.rights.subclusters {
                SubclusterScope::All => SubclusterScope::All.to_string(),
                limited => format!("limited to {limited}"),
            });
            if token.is_login {
                facts.push("login".to_owned());
            }
            facts.extend(token.permissions.iter().map(ToString::to_string));
            let facts = facts.join(", ");
            let until = format_utc("%F %R", token.expires);
            let name = format!("{}/{}", token.account, token.name);
            format!("created token {name} ({facts}, until {until} UTC, ID {id})")
        }
        ApiTokenChange::LogOut { id }
            if state.api_tokens.get(id).is_some_and(|token| token.is_login) =>
        {
            format!("logged out of token {}", token_name(state, id))
        }
        ApiTokenChange::LogOut { id } => format!("revoked token {}", token_name(state, id)),
        ApiTokenChange::Revoke { ids, .. } => format!("revoked token {}", common_name(state, ids)),
        ApiTokenChange::RecordUse { .. } => return None,
    })
}

/// The name of tokens that are revoked together; an ID if none of them is known.
fn common_name(state: &State, ids: &BTreeSet<String>) -> String {
    let known = ids.iter().find(|id| state.api_tokens.get(id).is_some());
    known.or(ids.first()).map(|id| token_name(state, id)).unwrap_or_default()
}

fn token_name(state: &State, id: &str) -> String {
    match state.api_tokens.get(id) {
        Some(token) => format!("{}/{}", token.account, token.name),
        None => id.to_owned(),
    }
}

fn of_join_token(change: &JoinTokenChange) -> AuditEvent {
    match change {
        JoinTokenChange::Create { token, .. } => {
            let subcluster = &token.subcluster;
            let what =
                format!("created a token for node {} in subcluster {subcluster}", token.node);
            AuditEvent::in_subcluster(AuditAction::Node, subcluster, what)
        }
        JoinTokenChange::Revoke { node } => revoked_tokens(node),
    }
}

fn revoked_tokens(node: &str) -> AuditEvent {
    AuditEvent::new(AuditAction::Node, format!("revoked the tokens for node {node}"))
}

fn of_node(state: &State, change: &NodeKeyChange) -> AuditEvent {
    match change {
        NodeKeyChange::Register(registration) => {
            let what = format!("registered node {}", registration.node);
            AuditEvent::in_subcluster(AuditAction::Node, registration.own_subcluster(), what)
        }
        NodeKeyChange::Revoke { node, .. } => match state.node_keys.of_node(node) {
            Some((_, key)) => {
                let what = format!("revoked the key of node {node}");
                AuditEvent::in_subcluster(AuditAction::Node, key.own_subcluster(), what)
            }
            None => revoked_tokens(node),
        },
    }
}
