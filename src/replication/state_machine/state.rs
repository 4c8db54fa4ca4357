//! The replicated state: what the log has led to, beside the objects of the repositories.

use std::collections::BTreeMap;
use std::io;

use ecconfigd_accounts::StoredAccount;
use ecconfigd_base::audit::{AuditRecord, ForcedRevision};
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{
    Author, BOOT, Operation, Overrides, RefTransaction, RefUpdate, SubclusterChange,
};

use super::node_keys::NodeKeys;
use super::outbox::Outbox;
use super::pushers::Pushers;
use super::snapshot::SubclusterState;
use super::table::{StateTable, StoredTable};
use crate::log::{APPLIED, Database, Row};
use crate::membership::Admissions;
use crate::proposal::entry::{Proposal, StateChange};
use crate::raft::{LogId, Membership};

/// Table and key of the row that says who the members are.
const MEMBERSHIP: (&str, &str) = ("state", "membership");
pub(super) const ACCOUNTS: &str = "accounts";
const ADMISSIONS: &str = "admissions";
const NODE_KEYS: &str = "node_keys";
/// Maximum number of records of changes. The oldest go first.
const MAX_AUDIT_RECORDS: usize = 10_000;

/// The state at one moment. A copy costs the same whatever is in it.
///
/// A new table needs a field here and a line in [`Self::tables`]: it is then read, written and replaced
/// like the others.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AppliedState {
    /// The last entry that was applied.
    pub(crate) applied: Option<LogId>,
    /// The members as of that entry.
    pub(crate) membership: Membership,
    /// The servers that administrators have admitted.
    pub(crate) admissions: Admissions,
    /// The subclusters that there are.
    pub(crate) subclusters: StateTable<()>,
    /// The values of references, by `SUBCLUSTER/REFERENCE`.
    pub(crate) refs: StateTable<Id>,
    /// What administrators have ordered for subclusters, where they have.
    pub(crate) overrides: StateTable<Overrides>,
    /// The accounts. This server's file of them is a copy (`account_sync`).
    pub(crate) accounts: StateTable<StoredAccount>,
    /// Who changed what, by the index of the entry, with leading zeros.
    pub(crate) audit: StateTable<AuditRecord>,
    /// Who has pushed revisions of other authors.
    pub(crate) pushers: Pushers,
    /// The keys of nodes.
    pub(crate) node_keys: NodeKeys,
    /// The notifications.
    pub(crate) outbox: Outbox,
}

/// The references of one subcluster, with their values.
pub(crate) type Refs = BTreeMap<String, Id>;

impl AppliedState {
    /// All tables, with their names on the disk.
    fn tables(&mut self) -> [(&'static str, &mut dyn StoredTable); 11] {
        [
            ("subclusters", &mut self.subclusters),
            ("refs", &mut self.refs),
            ("overrides", &mut self.overrides),
            (ACCOUNTS, &mut self.accounts),
            (ADMISSIONS, &mut self.admissions.0),
            ("audit", &mut self.audit),
            ("pushers", &mut self.pushers.0),
            (NODE_KEYS, &mut self.node_keys.keys),
            ("join_tokens", &mut self.node_keys.tokens),
            ("noticed", &mut self.outbox.noticed),
            ("notifications", &mut self.outbox.notifications),
        ]
    }

    /// The state as it was written. Blocks.
    ///
    /// # Errors
    /// If a row has another form than this program knows.
    pub(crate) fn load(database: &Database) -> io::Result<Self> {
        let mut state = Self {
            applied: database.row(APPLIED)?.flatten(),
            membership: database.row(MEMBERSHIP)?.unwrap_or_default(),
            ..Self::default()
        };
        for (name, table) in state.tables() {
            table.load(database, name)?;
        }
        Ok(state)
    }

    /// The rows in which this state differs from the one before, from which it has been made.
    pub(super) fn take_changed(&mut self, before: &Self) -> io::Result<Vec<Row>> {
        let mut rows = vec![Row::new(APPLIED.0, APPLIED.1, Some(&self.applied))?];
        if self.membership != before.membership {
            rows.push(Row::new(MEMBERSHIP.0, MEMBERSHIP.1, Some(&self.membership))?);
        }
        for (name, table) in self.tables() {
            rows.extend(table.take_changed(name)?);
        }
        Ok(rows)
    }

    /// Has this state take the place of another one, from which it has not been made.
    pub(super) fn replace(&mut self, mut before: Self) {
        for ((_, table), (_, before)) in self.tables().into_iter().zip(before.tables()) {
            table.replace(before);
        }
    }

    /// A state with these subclusters, and nothing else.
    pub(crate) fn of_subclusters(subclusters: Vec<SubclusterState>) -> Self {
        let mut state = Self::default();
        for SubclusterState { name, refs, overrides } in subclusters {
            for (reference, id) in refs {
                state.refs.insert(format!("{name}/{reference}"), id);
            }
            if overrides != Overrides::default() {
                state.overrides.insert(name.clone(), overrides);
            }
            state.subclusters.insert(name, ());
        }
        state
    }

    /// All subclusters, as a snapshot has them.
    pub(super) fn subcluster_states(&self) -> Vec<SubclusterState> {
        let of = |(name, _): (&String, &())| SubclusterState {
            name: name.clone(),
            refs: self.refs_of(name).unwrap_or_default().into_iter().collect(),
            overrides: self.overrides_of(name),
        };
        self.subclusters.iter().map(of).collect()
    }

    /// The references of a subcluster; none if there is no such subcluster.
    pub(crate) fn refs_of(&self, subcluster: &str) -> Option<Refs> {
        let refs = || {
            let prefix = format!("{subcluster}/");
            self.refs.below(&prefix).map(|(name, id)| (name.to_owned(), *id)).collect()
        };
        self.subclusters.contains_key(subcluster).then(refs)
    }

    /// Compares the old values of a change with the references. Nobody looks at the disk for that, so that
    /// the result is the same at every member.
    pub(super) fn check_refs(&self, subcluster: &str, change: &RefTransaction) -> RefsCheck {
        let value = |update: &RefUpdate| {
            self.refs.get(&format!("{subcluster}/{}", update.name)).copied().unwrap_or(Id::ZERO)
        };
        match change.updates.iter().find(|update| value(update) != update.old) {
            None => RefsCheck::Yes,
            // This server was stopped between making the change and recording it, or somebody has proposed
            // the change twice.
            Some(other) if change.updates.iter().all(|update| value(update) == update.new) => {
                RefsCheck::WasSo(other.name.clone())
            }
            Some(other) => RefsCheck::Stale(other.name.clone()),
        }
    }

    /// Takes up a change of a subcluster that has been applied. One that is decided again, after others
    /// have followed, counts as applied too, and moves nothing.
    pub(crate) fn record_applied(&mut self, proposal: &Proposal) {
        let Proposal::V1(StateChange::Subcluster { entry, .. }) = proposal else { return };
        let SubclusterChange { subcluster, change, .. } = entry;
        self.take_up_override(entry);
        if let Some(what) = ordered(entry) {
            let Author { who, from, when } = entry.author.clone();
            self.record(AuditRecord { when, who, from, what, forced: None });
        }
        let change = match change {
            Operation::Create(change) if !self.subclusters.contains_key(subcluster) => change,
            Operation::Move(change) if self.check_refs(subcluster, change) == RefsCheck::Yes => {
                change
            }
            _ => return,
        };
        self.subclusters.insert(subcluster.clone(), ());
        if let Some(origin) = &change.origin {
            let index = self.applied.map_or(0, |id| id.index);
            self.pushers.record(index, subcluster, &entry.author, origin);
        }
        self.record_forced(entry, change);
        for update in &change.updates {
            let key = format!("{subcluster}/{}", update.name);
            match update.new.is_zero() {
                true => self.refs.remove(&key),
                false => self.refs.insert(key, update.new),
            }
        }
    }

    /// Keeps why files with errors have gone live.
    fn record_forced(&mut self, entry: &SubclusterChange, change: &RefTransaction) {
        let boot = change.updates.iter().find(|update| update.name == BOOT);
        let (Some(reason), Some(boot)) = (change.forced.clone(), boot) else { return };
        let (subcluster, commit) = (entry.subcluster.clone(), boot.new.to_string());
        let what = format!("had the invalid commit {commit:.7} of {subcluster} go live ({reason})");
        let Author { who, from, when } = entry.author.clone();
        let forced = Some(ForcedRevision { subcluster, commit, reason });
        self.record(AuditRecord { when, who, from, what, forced });
    }

    /// Why these revisions of a subcluster went live although they were invalid, by their commits.
    pub(crate) fn forced(&self, subcluster: &str, commits: &[Id]) -> BTreeMap<Id, String> {
        let forced = self.audit.iter().filter_map(|(_, record)| record.forced.as_ref());
        let forced = forced.filter(|forced| forced.subcluster == subcluster);
        let forced = forced.filter_map(|forced| {
            Some((Id::from_hex(forced.commit.as_bytes())?, forced.reason.clone()))
        });
        forced.filter(|(commit, _)| commits.contains(commit)).collect()
    }

    fn take_up_override(&mut self, entry: &SubclusterChange) {
        let mut overrides = self.overrides_of(&entry.subcluster);
        match &entry.change {
            Operation::BeginConflict => _ = overrides.conflict.get_or_insert(entry.author.clone()),
            Operation::EndConflict => overrides.conflict = None,
            Operation::Pin { node } => overrides.master = Some(node.clone()),
            Operation::Resume { .. } => overrides.master = None,
            Operation::Move(RefTransaction { rollouts: Some(next), .. }) => {
                overrides.take_rollouts(next);
            }
            Operation::Create(_) | Operation::Move(_) => return,
        }
        match overrides == Overrides::default() {
            true => self.overrides.remove(&entry.subcluster),
            false => self.overrides.insert(entry.subcluster.clone(), overrides),
        }
    }

    /// Takes up a repository that somebody has changed by hand; without references it is gone.
    fn adopt(&mut self, subcluster: &str, refs: Option<&Refs>, overrides: &Overrides) {
        for name in self.refs_of(subcluster).unwrap_or_default().into_keys() {
            if refs.is_none_or(|refs| !refs.contains_key(&name)) {
                self.refs.remove(&format!("{subcluster}/{name}"));
            }
        }
        for (name, id) in refs.into_iter().flatten() {
            self.refs.insert(format!("{subcluster}/{name}"), *id);
        }
        match refs {
            Some(_) => self.subclusters.insert(subcluster.to_owned(), ()),
            // Who has pushed its revisions stays known, for the subcluster may be brought back.
            None => self.subclusters.remove(subcluster),
        }
        match refs.is_none() || *overrides == Overrides::default() {
            true => self.overrides.remove(subcluster),
            false => self.overrides.insert(subcluster.to_owned(), overrides.clone()),
        }
    }

    /// What has been ordered for a subcluster. Nobody looks at the disk for that either: an entry that is
    /// applied again must find what it found the first time.
    pub(crate) fn overrides_of(&self, subcluster: &str) -> Overrides {
        self.overrides.get(subcluster).cloned().unwrap_or_default()
    }

    /// Keeps a record of the entry that is being applied.
    fn record(&mut self, record: AuditRecord) {
        let index = self.applied.map_or(0, |id| id.index);
        self.audit.insert(format!("{index:020}"), record);
        let oldest = self.audit.iter().next().map(|(key, _)| key.clone());
        if let Some(oldest) = oldest.filter(|_| self.audit.len() > MAX_AUDIT_RECORDS) {
            self.audit.remove(&oldest);
        }
    }

    /// Takes up what an entry says of members, accounts and the keys of nodes.
    pub(super) fn change(&mut self, proposal: &Proposal) {
        let Proposal::V1(change) = proposal;
        match change {
            StateChange::Admit { name, key } => self.admissions.admit(name.clone(), key.clone()),
            StateChange::Announce { key, id } => self.admissions.announced(key, *id),
            StateChange::Account { outbox: Some(change), .. } => {
                self.outbox.apply(self.applied.map_or(0, |id| id.index), change.clone());
            }
            StateChange::Account { record: Some(record), .. } => self.record(record.clone()),
            StateChange::Account { name, from, .. } if self.accounts.get(name) != from.as_ref() => {
            }
            StateChange::Account { name, account: Some(account), .. } => {
                self.accounts.insert(name.clone(), account.clone());
            }
            StateChange::Account { name, account: None, .. } => self.accounts.remove(name),
            StateChange::Adopt { subcluster, refs, overrides } => {
                self.adopt(subcluster, refs.as_ref(), overrides);
            }
            // What is refused changes nothing, and whoever wanted it is told (`apply_change`).
            StateChange::NodeKey(change) => _ = self.node_keys.apply(change),
            StateChange::Subcluster { .. } => {}
        }
    }
}

/// What an administrator has ordered for a subcluster, if the entry is an order.
fn ordered(entry: &SubclusterChange) -> Option<String> {
    let name = &entry.subcluster;
    match &entry.change {
        Operation::Create(_) => Some(format!("made the subcluster {name}")),
        Operation::BeginConflict => Some(format!("put the subcluster {name} into CONFLICT")),
        Operation::EndConflict => Some(format!("ended the CONFLICT of subcluster {name}")),
        Operation::Pin { node } => Some(format!("made {node} the MASTER of subcluster {name}")),
        Operation::Resume { .. } => {
            Some(format!("ended the override of the MASTER of subcluster {name}"))
        }
        Operation::Move(_) => None,
    }
}

/// Whether rows that have been written tell of other members, or of others who have been admitted.
pub(super) fn changes_members(rows: &[Row]) -> bool {
    rows.iter()
        .any(|row| row.table == ADMISSIONS || (row.table.as_str(), row.key.as_str()) == MEMBERSHIP)
}

/// Whether rows that have been written tell of other keys of nodes.
pub(super) fn changes_node_keys(rows: &[Row]) -> bool {
    rows.iter().any(|row| row.table == NODE_KEYS)
}

/// How the old values of a change compare with the references.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RefsCheck {
    /// They are the same.
    Yes,
    /// The references have the new values already. This one has not the old value.
    WasSo(String),
    /// This reference has another value.
    Stale(String),
}
