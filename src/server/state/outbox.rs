//! Pending and recently delivered notifications.

use ecconfigd_api::Event;
use serde::{Deserialize, Serialize};

use crate::StateTable;

/// Beyond this limit the oldest notifications are dropped, finished ones before pending ones.
const MAX_NOTIFICATIONS: usize = 2_000;

/// The last observed states, and the notifications that their changes caused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The last observed value for each key. A new leader resumes from these.
    pub(crate) observed: StateTable<String>,
    /// The notifications, in order of creation.
    pub(crate) notifications: StateTable<Notification>,
}

/// An event for one receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The name of the receiver.
    pub receiver: String,
    /// The event.
    pub event: Event,
    /// The error of the last attempt, if it failed.
    pub failure: Option<String>,
    /// Whether the notification was delivered or abandoned.
    pub is_finished: bool,
}

/// A change in an observed value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// Identifies the observed object.
    pub key: String,
    /// The previous value.
    pub from: Option<String>,
    /// The current value.
    pub to: Option<String>,
}

/// A change to the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutboxChange {
    /// Queues the events for the receivers, unless an earlier entry already recorded these observations.
    Notice(Vec<Observation>, Vec<Event>, Vec<String>),
    /// Records a delivery attempt.
    Attempt {
        /// The key of the notification.
        key: String,
        /// See [`Notification::failure`].
        failure: Option<String>,
        /// See [`Notification::is_finished`].
        is_finished: bool,
    },
}

impl Outbox {
    /// The last observed values whose keys have this prefix, with the prefix removed.
    pub fn observed<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a String)> {
        self.observed.with_prefix(prefix)
    }

    /// All notifications with their keys, oldest first.
    pub fn notifications(&self) -> impl Iterator<Item = (&String, &Notification)> {
        self.notifications.iter()
    }

    /// Applies the command at this log index. Returns the undelivered notifications that it evicted.
    pub(crate) fn apply(&mut self, index: u64, change: OutboxChange) -> Vec<Notification> {
        match change {
            OutboxChange::Notice(observations, events, receivers) => {
                // An old and a new leader may both report the same observations.
                let are_new = self.record_observations(&observations);
                if are_new { self.enqueue(index, &events, &receivers) } else { Vec::new() }
            }
            OutboxChange::Attempt { key, failure, is_finished } => {
                // A late report of a failure must not reopen a notification that was delivered.
                if let Some(pending) = self.notifications.get(&key)
                    && !pending.is_finished
                {
                    let attempted = Notification { failure, is_finished, ..pending.clone() };
                    self.notifications.insert(key, attempted);
                }
                Vec::new()
            }
        }
    }

    /// Queues each event for each receiver. Returns the undelivered notifications that it evicted.
    fn enqueue(&mut self, index: u64, events: &[Event], receivers: &[String]) -> Vec<Notification> {
        let mut dropped = Vec::new();
        let mut number = 0_usize;
        for event in events {
            for receiver in receivers {
                dropped.extend(self.evict_if_full());
                let notification = Notification {
                    receiver: receiver.clone(),
                    event: event.clone(),
                    failure: None,
                    is_finished: false,
                };
                // The padding makes the keys sort by age.
                self.notifications.insert(format!("{index:020}-{number:04}"), notification);
                number += 1;
            }
        }
        dropped
    }

    /// Returns whether any observation is new. `from` is ignored.
    fn record_observations(&mut self, observations: &[Observation]) -> bool {
        let are_new = observations.iter().any(|new| self.observed.get(&new.key) != new.to.as_ref());
        for Observation { key, to, .. } in observations {
            match to {
                Some(value) => self.observed.insert(key.clone(), value.clone()),
                None => self.observed.remove(key),
            }
        }
        are_new
    }

    /// Removes a notification if the outbox is full, and returns it if it was not delivered.
    fn evict_if_full(&mut self) -> Option<Notification> {
        if self.notifications.len() < MAX_NOTIFICATIONS {
            return None;
        }
        let finished = self.notifications().find(|(_, notification)| notification.is_finished);
        let (key, oldest) = finished.or(self.notifications().next())?;
        let key = key.clone();
        let oldest = oldest.clone();
        self.notifications.remove(&key);
        (!oldest.is_finished).then_some(oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notice(number: usize) -> OutboxChange {
        let observation =
            Observation { key: number.to_string(), from: None, to: Some(String::new()) };
        OutboxChange::Notice(vec![observation], vec![Event::default()], vec!["chat".into()])
    }

    #[test]
    fn observation_by_two_leaders_is_queued_once() {
        let mut outbox = Outbox::default();
        (1..3).for_each(|index| _ = outbox.apply(index, notice(0)));
        assert_eq!(outbox.notifications().count(), 1);
    }

    #[test]
    fn observation_is_accepted_after_missed_entries() {
        let mut outbox = Outbox::default();
        let mut change = notice(0);
        let OutboxChange::Notice(observations, ..) = &mut change else { unreachable!() };
        observations[0].from = Some("missed".into());
        outbox.apply(2, change);
        assert_eq!(outbox.notifications().count(), 1);
    }

    #[test]
    fn delivered_notifications_are_evicted_first() {
        let mut outbox = Outbox::default();
        (0..MAX_NOTIFICATIONS).for_each(|index| _ = outbox.apply(index as u64, notice(index)));
        let key = outbox.notifications().nth(7).unwrap().0.clone();
        outbox.apply(9_000, OutboxChange::Attempt { key, failure: None, is_finished: true });
        outbox.apply(9_001, notice(9_001));
        assert_eq!(outbox.notifications().count(), MAX_NOTIFICATIONS);
        assert!(outbox.notifications().all(|(_, n)| !n.is_finished));
        assert_eq!(
            outbox.apply(9_002, notice(9_002)).len(),
            1,
            "the dropped notification is reported"
        );
    }
}
