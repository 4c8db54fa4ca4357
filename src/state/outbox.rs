//! The notifications that are to be sent, and the last that were: a part of the replicated state.

use ecconfigd_api::Event;
use serde::{Deserialize, Serialize};

use crate::StateTable;

/// Maximum number of notifications that are kept. The oldest go first, and those that wait go last.
const MAX_NOTIFICATIONS: usize = 2_000;

/// What has been noticed, and who is to be told.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// By what is observed, how it was last. A new leader goes on from there.
    pub(crate) noticed: StateTable<String>,
    /// In the order in which they came.
    pub(crate) notifications: StateTable<Notification>,
}

/// An event for one receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The name of the receiver.
    pub receiver: String,
    /// The event.
    pub event: Event,
    /// Why the last attempt has failed, if it has.
    pub failure: Option<String>,
    /// Whether it was sent or given up.
    pub is_over: bool,
}

/// Something that is not as it was noticed last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// What is observed.
    pub key: String,
    /// How it was.
    pub from: Option<String>,
    /// How it is.
    pub to: Option<String>,
}

/// An entry of the log about the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutboxChange {
    /// These observations lead to these events for these receivers, unless another entry has made them already.
    Notice(Vec<Observation>, Vec<Event>, Vec<String>),
    /// A notification was tried.
    Attempt {
        /// Its key.
        key: String,
        /// See [`Notification::failure`].
        failure: Option<String>,
        /// See [`Notification::is_over`].
        is_over: bool,
    },
}

impl Outbox {
    /// How the things were last whose keys begin so, by the rest of their keys.
    pub fn noticed<'a>(
        &'a self,
        beginning: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a String)> {
        self.noticed.below(beginning)
    }

    /// All notifications with their keys, the oldest first.
    pub fn notifications(&self) -> impl Iterator<Item = (&String, &Notification)> {
        self.notifications.iter()
    }

    /// Applies the command with this index. Returns the undelivered notifications that it has pushed out.
    pub(crate) fn apply(&mut self, index: u64, change: OutboxChange) -> Vec<Notification> {
        let mut dropped = Vec::new();
        match change {
            OutboxChange::Notice(observations, events, receivers)
                if self.take_up(&observations) =>
            {
                let pairs = events
                    .iter()
                    .flat_map(|event| receivers.iter().map(|it| (it.clone(), event.clone())));
                for (number, (receiver, event)) in pairs.enumerate() {
                    dropped.extend(self.make_room());
                    let notification =
                        Notification { receiver, event, failure: None, is_over: false };
                    self.notifications.insert(format!("{index:020}-{number:04}"), notification);
                }
            }
            OutboxChange::Notice(..) => {}
            OutboxChange::Attempt { key, failure, is_over } => {
                if let Some(tried) = self.notifications.get(&key).filter(|it| !it.is_over).cloned()
                {
                    self.notifications.insert(key, Notification { failure, is_over, ..tried });
                }
            }
        }
        dropped
    }

    /// Returns whether one of them is new. What was before is not compared.
    fn take_up(&mut self, observations: &[Observation]) -> bool {
        let are_new = observations.iter().any(|it| self.noticed.get(&it.key) != it.to.as_ref());
        for Observation { key, to, .. } in observations {
            match to {
                Some(value) => self.noticed.insert(key.clone(), value.clone()),
                None => self.noticed.remove(key),
            }
        }
        are_new
    }

    /// Removes a notification if the outbox is full, and returns it if it was not delivered.
    fn make_room(&mut self) -> Option<Notification> {
        if self.notifications.len() < MAX_NOTIFICATIONS {
            return None;
        }
        let over = self.notifications().find(|(_, it)| it.is_over);
        let (key, oldest) = over.or(self.notifications().next())?;
        let (key, oldest) = (key.clone(), oldest.clone());
        self.notifications.remove(&key);
        (!oldest.is_over).then_some(oldest)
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
    fn what_two_leaders_have_noticed_is_sent_once() {
        let mut outbox = Outbox::default();
        (1..3).for_each(|index| _ = outbox.apply(index, notice(0)));
        assert_eq!(outbox.notifications().count(), 1);
    }

    #[test]
    fn a_member_that_has_missed_entries_takes_up_the_next() {
        let (mut outbox, mut change) = (Outbox::default(), notice(0));
        let OutboxChange::Notice(observations, ..) = &mut change else { unreachable!() };
        observations[0].from = Some("missed".into());
        outbox.apply(2, change);
        assert_eq!(outbox.notifications().count(), 1);
    }

    #[test]
    fn those_that_were_sent_make_room_first() {
        let mut outbox = Outbox::default();
        (0..MAX_NOTIFICATIONS).for_each(|index| _ = outbox.apply(index as u64, notice(index)));
        let key = outbox.notifications().nth(7).unwrap().0.clone();
        outbox.apply(9_000, OutboxChange::Attempt { key, failure: None, is_over: true });
        outbox.apply(9_001, notice(9_001));
        assert_eq!(outbox.notifications().count(), MAX_NOTIFICATIONS);
        assert!(outbox.notifications().all(|(_, it)| !it.is_over));
        assert_eq!(outbox.apply(9_002, notice(9_002)).len(), 1, "an undelivered one is reported");
    }
}
