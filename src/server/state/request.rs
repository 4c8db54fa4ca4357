//! A request, which is one log entry, and the outcomes that make it safe to repeat.

use serde::{Deserialize, Serialize};

use crate::{AuditEvent, Authority, Command, Rejection, StateTable};

/// How long an outcome is kept, in seconds. A later retry cannot learn whether its request took effect.
const RETENTION: i64 = 10 * 60;
/// Maximum number of outcomes. Beyond it, the oldest are dropped early.
const MAX_OUTCOMES: usize = 5_000;
/// The key of the only row of [`Outcomes::horizon`].
const HORIZON: &str = "after";

/// Identifies a request in all of its attempts. The member that receives the request assigns it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestId {
    /// The index of the last entry that the member had applied. It dates the request without that member's clock.
    pub after: u64,
    /// A random number.
    pub nonce: u64,
}

impl RequestId {
    /// Sorts by age.
    fn key(self) -> String {
        format!("{:020}/{:016x}", self.after, self.nonce)
    }
}

/// A command with its sender. It is resubmitted if the response is lost, so it can be in the log more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRequest {
    /// The same in every attempt.
    pub id: RequestId,
    /// Who sent the request, and what authorized it.
    pub authority: Authority,
    /// What the audit log records if the command has an effect. See [`crate::describe`].
    pub events: Vec<AuditEvent>,
    /// What to change.
    pub command: Command,
}

impl LogRequest {
    /// Each event with the sender whom its record names.
    pub(crate) fn attributed_events(&self) -> impl Iterator<Item = (&Authority, &AuditEvent)> {
        self.events.iter().map(|event| (event.sender.as_ref().unwrap_or(&self.authority), event))
    }
}

/// The outcomes of recent requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    pub(crate) by_id: StateTable<StoredOutcome>,
    /// The highest [`RequestId::after`] of any outcome that has been dropped.
    pub(crate) horizon: StateTable<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredOutcome {
    after: u64,
    /// The time of the first entry, in Unix seconds.
    time: i64,
    rejection: Option<Box<Rejection>>,
}

impl Outcomes {
    /// The first outcome of a request; `None` if it is certain that the log has never had it. A request that is too old
    /// to be certain gets [`Rejection::Expired`].
    pub fn get(&self, id: RequestId) -> Option<Result<(), Rejection>> {
        if let Some(stored) = self.by_id.get(&id.key()) {
            return match stored.rejection.as_deref() {
                Some(rejection) => Some(Err(rejection.clone())),
                None => Some(Ok(())),
            };
        }
        let may_be_dropped = self.horizon.get(HORIZON).is_some_and(|horizon| id.after <= *horizon);
        may_be_dropped.then_some(Err(Rejection::Expired))
    }

    /// Stores the outcome of a new request, and drops old ones. A wrong time can only turn a retry's outcome into
    /// [`Rejection::Expired`].
    pub(crate) fn record(&mut self, id: RequestId, time: i64, rejection: Option<Rejection>) {
        while let Some((key, oldest)) = self.by_id.first()
            && (self.by_id.len() >= MAX_OUTCOMES || time - oldest.time > RETENTION)
        {
            let key = key.clone();
            // Without the horizon, a late retry of this request would look new and take effect again.
            let horizon = self.horizon.get(HORIZON).copied().unwrap_or(0);
            self.horizon.insert(HORIZON.to_owned(), horizon.max(oldest.after));
            self.by_id.remove(&key);
        }
        self.by_id.insert(
            id.key(),
            StoredOutcome { after: id.after, time, rejection: rejection.map(Box::new) },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(after: u64) -> RequestId {
        RequestId { after, nonce: 7 }
    }

    #[test]
    fn retry_is_rejected_after_ten_minutes() {
        let mut outcomes = Outcomes::default();
        outcomes.record(id(0), 0, None);
        outcomes.record(id(1), RETENTION, None);
        assert_eq!(outcomes.get(id(0)), Some(Ok(())));
        outcomes.record(id(2), RETENTION + 1, None);
        assert_eq!(outcomes.get(id(0)), Some(Err(Rejection::Expired)));
        assert_eq!(outcomes.get(RequestId { after: 1, nonce: 8 }), None);
    }

    #[test]
    fn table_is_bounded_even_if_time_stands_still() {
        let mut outcomes = Outcomes::default();
        for after in 0..=MAX_OUTCOMES as u64 {
            outcomes.record(id(after), 0, None);
        }
        assert_eq!(outcomes.by_id.len(), MAX_OUTCOMES);
        assert_eq!(outcomes.get(id(0)), Some(Err(Rejection::Expired)));
        assert_eq!(outcomes.get(id(1)), Some(Ok(())));
    }
}
