//! A report as it is stored in memory and on disk.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ecconfigd_api::{NodeFailure, NodeReport, Timestamp};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use serde::{Deserialize, Serialize};

use crate::{App, Caller};

/// Identifies a node. The name is not enough, because a cloned machine may still have the original's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sender {
    pub(super) node: String,
    instance: u64,
    from: Option<IpAddr>,
}

impl Sender {
    /// The smallest sender with this name, for range queries.
    pub(super) fn first_of(node: &str) -> Self {
        Self { node: node.to_owned(), instance: 0, from: None }
    }
}

/// A report with the time and source of its arrival.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedReport {
    /// The report as the node sent it, except for the output of a failed command. Rollouts, notifications and the log
    /// are built from this.
    #[serde(flatten)]
    pub report: NodeReport,
    /// The failure with that output. Only [`Self::failure_for`] gives it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) secret_failure: Option<Box<NodeFailure>>,
    /// When the report was received.
    pub seen: Timestamp,
    /// When the node was first seen.
    pub(crate) since: Timestamp,
    /// When the node first reported its commit of its own subcluster.
    pub(crate) own_since: Timestamp,
    /// Likewise for `global`.
    pub(crate) global_since: Timestamp,
    /// The sender's network.
    pub from: Option<IpAddr>,
    /// The ID of the key that the node authenticated with, if any.
    pub(super) key_id: Option<String>,
    /// Whether the name is registered, and an administrator's password was used instead of its key. That is usually a
    /// second machine with the same name, which must be listed, but cannot speak for the node in a rollout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_namesake: bool,
}

impl ReceivedReport {
    /// The first report of a node without a key.
    pub(super) fn new(mut report: NodeReport, seen: Timestamp, from: Option<IpAddr>) -> Self {
        let secret_failure = report.failure.clone().filter(|failure| failure.has_command_output());
        if let Some(failure) = &secret_failure {
            // Any output can quote a password that the node has not committed, and that masking does not recognize.
            let public =
                NodeFailure { may_quote_secrets: true, ..*failure.clone() }.without_secrets();
            report.error = report.error.map(|_| public.one_line());
            report.failure = Some(public.into());
        }
        Self {
            report,
            secret_failure,
            seen,
            since: seen,
            own_since: seen,
            global_since: seen,
            from,
            key_id: None,
            is_namesake: false,
        }
    }

    /// The node's failure. It has all of its output if the caller may read all secrets that the node can have.
    pub fn failure_for(&self, app: &App, caller: &Caller) -> Option<&NodeFailure> {
        let may_read = |name| caller.may(app, Action::ReadSecrets(name));
        let knows_global = || may_read(GLOBAL) || app.log.state().secret_keys.of(GLOBAL).is_empty();
        let is_shown = |_: &_| may_read(&self.report.subcluster) && knows_global();
        self.secret_failure.as_deref().filter(is_shown).or(self.report.failure.as_deref())
    }

    /// [`Self::failure_for`], if that has the output of a command, which the node's error then lacks.
    pub fn output_for(&self, app: &App, caller: &Caller) -> Option<&NodeFailure> {
        self.failure_for(app, caller).filter(|failure| failure.has_command_output())
    }

    pub(super) fn drop_failure(&mut self) {
        self.report.failure = None;
        self.secret_failure = None;
    }

    /// Whether the node authenticated with its key.
    pub fn has_key(&self) -> bool {
        self.key_id.is_some()
    }

    pub(super) fn has_key_among(&self, keys: &BTreeSet<&str>) -> bool {
        self.key_id.as_deref().is_some_and(|id| keys.contains(id))
    }

    #[cfg(test)]
    pub(super) fn with_key(self, has_key: bool) -> Self {
        Self { key_id: has_key.then(|| "key".to_owned()), ..self }
    }

    /// When the node last checked the health of its mail server, in Unix seconds.
    pub fn health_checked(&self) -> Option<u64> {
        let age = self.report.health_age.filter(|_| self.report.agent.reloads())?;
        Some(self.seen.seconds().saturating_sub(age.into()))
    }

    pub(super) fn sender(&self) -> Sender {
        let NodeReport { node, instance, .. } = &self.report;
        Sender { node: node.clone(), instance: *instance, from: self.from }
    }

    /// The fields of the [`Sender`], borrowed.
    pub(super) fn key(&self) -> (&str, u64, Option<IpAddr>) {
        (&self.report.node, self.report.instance, self.from)
    }

    /// Returns `None` if the report is invalid.
    pub(super) fn checked(self) -> Option<Self> {
        Some(Self { report: self.report.validated()?, ..self })
    }

    /// Carries over the first-seen times from an earlier report of the node.
    pub(super) fn follow(&mut self, before: &Self) {
        self.since = self.since.min(before.since);
        let current = self.report.agent.checked_out;
        if current.own == before.report.agent.checked_out.own {
            self.own_since = self.own_since.min(before.own_since);
        }
        if current.global == before.report.agent.checked_out.global {
            self.global_since = self.global_since.min(before.global_since);
        }
    }

    /// Adds `milliseconds` to all times.
    pub(super) fn shifted(mut self, milliseconds: i64) -> Self {
        for time in [&mut self.seen, &mut self.since, &mut self.own_since, &mut self.global_since] {
            *time = time.shifted(milliseconds);
        }
        self
    }
}
