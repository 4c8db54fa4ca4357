//! What ends with an account, a password or a token, and what does not.

use std::collections::BTreeSet;

use ecconfigd_accounts::Rights;
use ecconfigd_api::{ReadableSecrets, RegisteredKey, RevocationImpact};
use ecconfigd_changes::secrets;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::{self, Action, Actor};
use ecconfigd_repository::BOOT;
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::{ApiToken, Command, Credential, NodeKey, Outcome, State, apply_command};

use super::CredentialPlanner;
use crate::Error;
use crate::login::token::limits_of;

/// Maximum number of paths that are listed for each subcluster.
const MAX_PATHS: usize = 100;

/// The credential that ends.
pub(super) enum EndingCredential {
    Account {
        name: String,
    },
    /// A token and its namesakes.
    Token {
        ids: BTreeSet<String>,
    },
}

/// The impact of a command that has not been committed yet.
pub(super) struct Forecast {
    pub impact: RevocationImpact,
    subject: EndingCredential,
    /// The keys of the subject's nodes that had been revoked before.
    revoked_keys: BTreeSet<String>,
}

impl Forecast {
    /// Applies the command to a copy of the state, so that the result cannot differ from what the log does. Blocks.
    ///
    /// # Errors
    /// If the command would be rejected.
    pub(super) fn of(
        planner: &CredentialPlanner<'_>,
        command: &Command,
        subject: EndingCredential,
    ) -> Result<Self, Error> {
        let CredentialPlanner { state: before, now, .. } = *planner;
        let (after, outcome, _) = apply_command(before, 0, command);
        if let Outcome::Rejected(rejection) = outcome {
            return Err(Error::RejectedCommand(rejection));
        }

        let ends = |credential: &Credential| {
            before.rights_of(credential, now).is_some()
                && after.rights_of(credential, now).is_none()
        };
        let mut impact = RevocationImpact::default();
        for (id, token) in before.api_tokens.iter() {
            if ends(&Credential::ApiToken(id.clone()))
                && !matches!(&subject, EndingCredential::Token { ids } if ids.contains(id))
            {
                impact.tokens.push(format!("{}/{}", token.account, token.name));
            }
        }
        impact.tokens.sort();
        let join_tokens = before.unused_join_tokens(now);
        let join_tokens =
            join_tokens.filter(|(hash, _)| ends(&Credential::JoinToken((*hash).clone())));
        let nodes: BTreeSet<_> = join_tokens.map(|(_, token)| token.node.clone()).collect();
        impact.join_tokens = nodes.into_iter().collect();

        add_waiting_changes(&mut impact, planner, &after, &subject);
        if let EndingCredential::Account { name } = &subject {
            let others = before.accounts.iter().filter(|(other, _)| *other != name);
            let derived =
                others.filter(|(_, other)| other.ancestors().any(|ancestor| ancestor == name));
            impact.accounts = derived.map(|(name, _)| name.clone()).collect();
            let admitted = after
                .admissions
                .admitted()
                .filter(|(_, admission)| admission.admitted_by.contains(name));
            impact.servers = admitted.map(|(server, _)| server.clone()).collect();
        }
        let exposed = subject.exposed_keys(before);
        let visible = exposed.filter(|key| planner.actor.sees(key.own_subcluster()));
        impact.exposed_nodes = visible.map(|key| key.node.clone()).collect();
        impact.exposed_nodes.sort();
        impact.exposed_nodes.dedup();
        impact.secrets = readable_secrets(planner, &subject);

        let revoked = subject.keys(before).filter(|(_, key)| key.revoked.is_some());
        let revoked_keys = revoked.map(|(id, _)| id.clone()).collect();
        let mut forecast = Self { impact, subject, revoked_keys };
        forecast.list_nodes(before);
        Ok(forecast)
    }

    /// The impact after the commit. An intruder may have registered another node in the meantime.
    pub(super) fn confirm(mut self, state: &State) -> RevocationImpact {
        self.list_nodes(state);
        self.impact
    }

    fn list_nodes(&mut self, state: &State) {
        let keys = self.subject.keys(state).filter(|(id, _)| !self.revoked_keys.contains(*id));
        self.impact.nodes = keys.map(|(_, key)| RegisteredKey::from(key.clone())).collect();
        self.impact.nodes.sort_by(|first, second| first.node.cmp(&second.node));
    }
}

impl EndingCredential {
    /// The keys of the nodes that the subject has registered, including revoked ones.
    fn keys<'a>(&'a self, state: &'a State) -> impl Iterator<Item = (&'a String, &'a NodeKey)> {
        state.node_keys.iter().filter(move |(_, key)| match self {
            Self::Account { name } => key.creator.accounts.contains(name),
            Self::Token { ids } => key.creator.is_among_tokens(ids),
        })
    }

    /// The keys that a script in one of the subject's commits could have copied. Revoked ones count, or a thief could
    /// keep a node from being rebuilt by revoking its key.
    fn exposed_keys<'a>(&self, state: &'a State) -> impl Iterator<Item = &'a NodeKey> {
        let name = match self {
            Self::Account { name } => name.clone(),
            // Namesakes have one label.
            Self::Token { ids } => {
                let token = ids.iter().find_map(|id| state.api_tokens.get(id));
                token.map(|token| limits_of(token).to_string()).unwrap_or_default()
            }
        };
        let is_reached = move |subcluster: &str| state.changes.has_committed(&name, subcluster);
        let keys = state.node_keys.iter().map(|(_, key)| key);
        keys.filter(move |key| is_reached(key.own_subcluster()) || is_reached(GLOBAL))
    }

    /// Whether whoever has the subject may also have this token.
    fn holds(&self, token_id: &str, token: &ApiToken) -> bool {
        match self {
            Self::Account { name } => token.account == *name || token.other_creator() == Some(name),
            Self::Token { ids } => ids.contains(token_id),
        }
    }
}

/// Adds the waiting changes that lose their submitter or an approval in the state `after`.
fn add_waiting_changes(
    impact: &mut RevocationImpact,
    planner: &CredentialPlanner<'_>,
    after: &State,
    subject: &EndingCredential,
) {
    let CredentialPlanner { state: before, now, .. } = *planner;
    for subcluster in before.subcluster_names().filter(|name| planner.actor.sees(name)) {
        let records = before.changes.with_part_in(subcluster).into_iter();
        for record in records.filter(|record| record.is_open()) {
            let parent = &record.change.credential;
            let is_alive = |state: &State| state.rights_as_parent(parent, now).is_some();
            if is_alive(before) && !is_alive(after) {
                impact.changes.push(format!("{subcluster}/{}", record.name));
            }
            if let EndingCredential::Account { name } = subject
                && record.subcluster() == subcluster
                && record.conditions.approvals.get(name).is_some_and(Option::is_some)
            {
                impact.approvals.push(format!("{subcluster}/{}", record.name));
            }
        }
    }
}

/// The subclusters whose secrets the subject can read, also through a node that it can register, has registered or has
/// committed to.
fn readable_subclusters(
    planner: &CredentialPlanner<'_>,
    subject: &EndingCredential,
) -> BTreeSet<String> {
    let CredentialPlanner { state, now, .. } = *planner;
    // The rights of a deleted account are unknown, so it may have read everything.
    if matches!(subject, EndingCredential::Account { name } if state.accounts.get(name).is_none()) {
        return state.subcluster_names().cloned().collect();
    }

    // Invalid settings deny everything now, but did not before.
    let unrestricted = ActiveSettings::default();
    let settings = if planner.settings.is_locked() { &unrestricted } else { planner.settings };
    let mut readable = BTreeSet::new();
    let mut add_readable_by = |actor: Actor<'_>| {
        for name in state.subcluster_names() {
            let may = |action| access::authorize(actor, action, settings).is_ok();
            if may(Action::RegisterNode(name)) {
                readable.extend([name.clone(), GLOBAL.to_owned()]);
            } else if may(Action::ReadSecrets(name)) {
                readable.insert(name.clone());
            }
        }
    };
    if let EndingCredential::Account { name } = subject
        && let Some(account) = state.accounts.get(name).filter(|account| account.password.is_some())
    {
        let Rights { role, subclusters } = &account.rights;
        add_readable_by(Actor::Account { name, role: *role, subclusters });
    }
    for (id, token) in state.api_tokens.iter().filter(|(id, token)| subject.holds(id, token)) {
        // A token that has expired could read them before.
        let rights = state.rights_of(&Credential::ApiToken(id.clone()), now);
        let Rights { role, subclusters } = rights.as_ref().unwrap_or(&token.rights);
        add_readable_by(Actor::ApiToken { limits: limits_of(token), role: *role, subclusters });
    }
    for key in subject.keys(state).map(|(_, key)| key).chain(subject.exposed_keys(state)) {
        readable.extend([key.own_subcluster().to_owned(), GLOBAL.to_owned()]);
    }
    readable
}

fn readable_secrets(
    planner: &CredentialPlanner<'_>,
    subject: &EndingCredential,
) -> Vec<ReadableSecrets> {
    let mut all = Vec::new();
    for subcluster in readable_subclusters(planner, subject) {
        let commit = planner.state.value_of(&subcluster, BOOT);
        if commit.is_zero() || !planner.actor.sees(&subcluster) {
            continue;
        }
        // A damaged repository must not block a revocation.
        let found = secrets::all_on_disk(&planner.repositories.join(&subcluster), commit).ok();
        let count = found.as_ref().map(|paths| paths.len());
        let paths = found.unwrap_or_default().into_keys().take(MAX_PATHS).collect();
        if count != Some(0) {
            all.push(ReadableSecrets { subcluster, count, paths });
        }
    }
    all
}
