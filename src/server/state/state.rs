//! The result of applying the log, except for the git objects in the repositories.

use std::collections::BTreeMap;
use std::io;

use ecconfigd_accounts::StoredAccount;
use ecconfigd_base::state_format::{OLDEST_FORMAT, SAFE_DEFAULTS_FORMAT};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs;
use serde::{Deserialize, Serialize};

use crate::audit::rate::AuditRates;
use crate::secret_keys::SecretKeyTable;
use crate::table::StoredTable;
use crate::traffic::TrafficTable;
use crate::{
    Admissions, ApiTokens, AuditIndex, Changes, Command, DeletedSubcluster, JoinTokens, LogHistory,
    NodeKeys, Operation, Outbox, Outcomes, Overrides, Pushers, StateRow, StateTable,
};

const EPOCH: &str = "epoch";
const FORMAT: &str = "format";
const RULES: &str = "rules";
const CHANGES: &str = "changes";
const PROPOSALS: &str = "proposals";
const EXPIRED_HOUR: &str = "expired_hour";
const DELETIONS: &str = "deletions";
const HOUR: i64 = 60 * 60;

/// The references of one subcluster, by their full names.
pub type Refs = BTreeMap<String, Id>;

/// The state after a command has been applied. Cloning takes constant time. Its serialized form is a snapshot.
///
/// A new table needs a field here and a line in `tables`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub(crate) subclusters: StateTable<()>,
    /// Keyed by `SUBCLUSTER/REFERENCE`.
    pub(crate) refs: StateTable<Id>,
    /// Only subclusters with overrides have a row.
    overrides: StateTable<Overrides>,
    /// Which commits belong together, and what their authors have asked for.
    pub changes: Changes,
    /// The last deletion of each name.
    pub deleted: StateTable<DeletedSubcluster>,
    /// The accounts by name. Each member's accounts file is a copy.
    pub accounts: StateTable<StoredAccount>,
    /// The servers that may be members.
    pub admissions: Admissions,
    /// The outcomes of recent requests.
    pub outcomes: Outcomes,
    /// The files of the audit log.
    pub audit: AuditIndex,
    pub(crate) audit_rates: AuditRates,
    /// The pushers of revisions authored by someone else.
    pub pushers: Pushers,
    /// The revisions that were forced despite validation errors.
    pub forced: Pushers,
    /// Counters that only increase.
    generations: StateTable<u64>,
    /// The keys with which nodes authenticate.
    pub node_keys: NodeKeys,
    /// The hashes and limits of the join tokens.
    pub join_tokens: JoinTokens,
    /// The hashes and limits of the API tokens.
    pub api_tokens: ApiTokens,
    /// The public keys for secrets.
    pub secret_keys: SecretKeyTable,
    /// The notifications.
    pub outbox: Outbox,
    /// The time series of rollouts. No decision depends on them.
    pub traffic: TrafficTable,
    /// The hashes of the last entries. No outcome depends on them.
    pub history: LogHistory,
    /// Facts about the log itself. They are set when it is created.
    origin: StateTable<u64>,
}

/// The replicated state of one subcluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubclusterState {
    /// The name of the subcluster.
    pub name: String,
    /// The full names and values of the references, sorted by name.
    pub refs: Vec<(String, Id)>,
    /// The subcluster's CONFLICT flag, pinned leader and rollouts.
    pub overrides: Overrides,
}

impl State {
    /// The on-disk name of the table of subclusters.
    pub const SUBCLUSTERS: &str = "subclusters";
    /// The on-disk name of the accounts table.
    pub const ACCOUNTS: &str = "accounts";
    /// The on-disk name of the admissions table.
    pub const ADMISSIONS: &str = "admissions";
    /// The on-disk name of the node keys table.
    pub const NODE_KEYS: &str = "node_keys";
    /// The on-disk name of the API tokens table.
    pub const API_TOKENS: &str = "api_tokens";
    /// The on-disk name of the table of keys for secrets.
    pub const SECRET_KEYS: &str = "secret_keys";
    /// The on-disk name of the table of proposals and scheduled changes.
    pub const WAITING_CHANGES: &str = "waiting_changes";

    /// All tables, with their names on disk.
    fn tables(&mut self) -> [(&'static str, &mut dyn StoredTable); 25] {
        [
            (Self::SUBCLUSTERS, &mut self.subclusters),
            ("refs", &mut self.refs),
            ("overrides", &mut self.overrides),
            ("committed_changes", &mut self.changes.committed),
            (Self::WAITING_CHANGES, &mut self.changes.waiting),
            ("committers", &mut self.changes.committers),
            ("deleted", &mut self.deleted),
            (Self::ACCOUNTS, &mut self.accounts),
            (Self::ADMISSIONS, &mut self.admissions.0),
            ("audit", &mut self.audit.0),
            ("audit_rates", &mut self.audit_rates.0),
            ("pushers", &mut self.pushers.0),
            ("forced", &mut self.forced.0),
            ("generations", &mut self.generations),
            ("outcomes", &mut self.outcomes.by_id),
            ("outcome_horizon", &mut self.outcomes.horizon),
            (Self::NODE_KEYS, &mut self.node_keys.0),
            ("join_tokens", &mut self.join_tokens.0),
            (Self::API_TOKENS, &mut self.api_tokens.0),
            (Self::SECRET_KEYS, &mut self.secret_keys.0),
            ("observed", &mut self.outbox.observed),
            ("notifications", &mut self.outbox.notifications),
            ("traffic", &mut self.traffic.0),
            ("history", &mut self.history.0),
            ("origin", &mut self.origin),
        ]
    }

    /// Reads a state from its rows. `rows_of` returns the keys and JSON values of the table with this name.
    ///
    /// # Errors
    /// If this version cannot deserialize a row.
    pub fn from_rows(rows_of: impl Fn(&str) -> Vec<(String, Vec<u8>)>) -> io::Result<Self> {
        let mut state = Self::default();
        for (name, table) in state.tables() {
            table.load(rows_of(name))?;
        }
        Ok(state)
    }

    /// The rows that have changed since the last call.
    pub fn take_changed_rows(&mut self) -> io::Result<Vec<StateRow>> {
        let mut rows = Vec::new();
        for (name, table) in self.tables() {
            rows.extend(table.take_changed(name)?);
        }
        Ok(rows)
    }

    /// Marks every row of this state and of `before` as changed, so that this state replaces it on disk.
    pub fn supersede(&mut self, mut before: Self) {
        for ((_, table), (_, before)) in self.tables().into_iter().zip(before.tables()) {
            table.replace(before);
        }
    }

    /// The state that a new log inherits: everything except what belongs to the old log and its members.
    pub fn for_new_log(&self) -> Self {
        let mut state = self.clone();
        state.admissions = Admissions::default();
        state.outcomes = Outcomes::default();
        state.history = LogHistory::default();
        state.origin = StateTable::default();
        // The new log's indexes start over, so its notifications would otherwise sort before these, or replace them.
        state.outbox.notifications = state.outbox.notifications.renumbered();
        state
    }

    /// Identifies the log that this state belongs to.
    pub fn epoch(&self) -> u64 {
        self.origin.get(EPOCH).copied().unwrap_or(0)
    }

    /// Changes whenever the servers are known to have lost part of a subcluster's history.
    pub fn timeline(&self, subcluster: &str) -> u64 {
        let rollout = self.overrides_of(subcluster).rollout;
        self.epoch() + rollout.map_or(0, |rollout| rollout.epoch.reported_losses())
    }

    /// Sets the epoch of a new log from a random number.
    pub fn begin_epoch(&mut self, random: u64) {
        // JSON numbers are exact up to 53 bits, and 0 means that no epoch is set.
        self.origin.insert(EPOCH.to_owned(), (random >> 11).max(1));
    }

    /// The cluster's format. See [`ecconfigd_base::state_format`].
    pub fn format(&self) -> u32 {
        let Some(&format) = self.generations.get(FORMAT) else { return OLDEST_FORMAT };
        u32::try_from(format).unwrap_or(u32::MAX)
    }

    /// Whether every member applies the protections that need no settings, and can store what they record.
    pub fn has_safe_defaults(&self) -> bool {
        self.format() >= SAFE_DEFAULTS_FORMAT
    }

    /// Raises [`Self::format`], and never lowers it.
    pub fn raise_format(&mut self, format: u32) {
        self.generations.insert(FORMAT.to_owned(), format.max(self.format()).into());
    }

    /// Increases whenever the rules in `global` may have changed.
    pub fn rules_generation(&self) -> u64 {
        self.generations.get(RULES).copied().unwrap_or(0)
    }

    pub(crate) fn begin_rules_generation(&mut self) {
        self.increment(RULES);
    }

    pub(crate) fn next_change_number(&mut self) -> u64 {
        self.increment(CHANGES)
    }

    pub(crate) fn next_proposal_version(&mut self) -> u64 {
        self.increment(PROPOSALS)
    }

    /// Tells apart the subclusters that have had this name: the number of times that it has been deleted.
    pub fn incarnation(&self, subcluster: &str) -> u64 {
        self.generations.get(&format!("{DELETIONS}/{subcluster}")).copied().unwrap_or(0)
    }

    pub(crate) fn end_incarnation(&mut self, subcluster: &str) {
        if self.has_subcluster(subcluster) {
            self.increment(&format!("{DELETIONS}/{subcluster}"));
        }
    }

    fn increment(&mut self, counter: &str) -> u64 {
        let number = self.generations.get(counter).copied().unwrap_or(0) + 1;
        self.generations.insert(counter.to_owned(), number);
        number
    }

    /// The Unix time up to which data has expired; 0 before the first log. It is rounded down to the hour, so that
    /// recording it takes few entries.
    pub fn expired_until(&self) -> i64 {
        self.generations.get(EXPIRED_HOUR).map_or(0, |hour| hour.cast_signed().saturating_mul(HOUR))
    }

    /// Raises [`Self::expired_until`], and removes nothing.
    pub fn advance_expiry(&mut self, time: i64) {
        let hour = time.max(self.expired_until()) / HOUR;
        self.generations.insert(EXPIRED_HOUR.to_owned(), hour.cast_unsigned());
    }

    /// Increases with every change to a row.
    pub(crate) fn count_writes(&mut self) -> u64 {
        self.tables().iter().map(|(_, table)| table.writes()).sum()
    }

    /// Whether this subcluster exists.
    pub fn has_subcluster(&self, name: &str) -> bool {
        self.subclusters.contains_key(name)
    }

    /// The names of all subclusters, sorted.
    pub fn subcluster_names(&self) -> impl Iterator<Item = &String> {
        self.subclusters.iter().map(|(name, ())| name)
    }

    /// All subclusters with their references and overrides.
    pub fn subcluster_states(&self) -> Vec<SubclusterState> {
        let state_of = |name: &String| SubclusterState {
            name: name.clone(),
            refs: self.refs_of(name).into_iter().flatten().collect(),
            overrides: self.overrides_of(name),
        };
        self.subcluster_names().map(state_of).collect()
    }

    /// The references of a subcluster; `None` if it does not exist.
    pub fn refs_of(&self, subcluster: &str) -> Option<Refs> {
        let prefix = format!("{subcluster}/");
        let refs = self.refs.with_prefix(&prefix).map(|(name, id)| (name.to_owned(), *id));
        self.has_subcluster(subcluster).then(|| refs.collect())
    }

    /// The references of a subcluster whose secrets can reach a node: `boot` and the proposals.
    pub fn live_refs(&self, subcluster: &str) -> Refs {
        let mut live = self.refs_of(subcluster).unwrap_or_default();
        live.retain(|name, _| name == refs::BOOT || name.starts_with(refs::PROPOSALS));
        live
    }

    /// The overrides of a subcluster; the default if it does not exist.
    pub fn overrides_of(&self, subcluster: &str) -> Overrides {
        self.overrides.get(subcluster).cloned().unwrap_or_default()
    }

    /// Whether a command is a step of the planner that stops pending changes.
    pub fn stops_rollout(&self, command: &Command) -> bool {
        command.subcluster_changes().iter().any(|change| {
            let Operation::SetRollout(next) = &change.change else { return false };
            let before = self.overrides_of(&change.subcluster).rollout;
            before.is_some_and(|before| next.has_stopped_since(&before))
        })
    }

    /// Replaces the references and overrides of a subcluster, creating it if necessary.
    pub(crate) fn set_subcluster(&mut self, name: &str, refs: &Refs, overrides: Overrides) {
        for old in self.refs_of(name).unwrap_or_default().keys() {
            if !refs.contains_key(old) {
                self.set_ref(name, old, Id::ZERO);
            }
        }
        for (reference, id) in refs {
            self.set_ref(name, reference, *id);
        }
        self.set_overrides(name, overrides);
        self.subclusters.insert(name.to_owned(), ());
    }

    /// The value of a reference; zero if it does not exist.
    pub fn value_of(&self, subcluster: &str, reference: &str) -> Id {
        self.refs.get(&format!("{subcluster}/{reference}")).copied().unwrap_or(Id::ZERO)
    }

    pub(crate) fn set_ref(&mut self, subcluster: &str, reference: &str, id: Id) {
        let key = format!("{subcluster}/{reference}");
        if id.is_zero() { self.refs.remove(&key) } else { self.refs.insert(key, id) }
    }

    pub(crate) fn set_overrides(&mut self, subcluster: &str, overrides: Overrides) {
        if overrides == Overrides::default() {
            self.overrides.remove(subcluster)
        } else {
            self.overrides.insert(subcluster.to_owned(), overrides)
        }
    }
}
