//! `/subclusters`: subcluster status and administration.

pub(super) mod access;
pub(super) mod commits;
mod event_stream;
pub(super) mod inspect;
pub(super) mod leader;
pub(super) mod lifecycle;
pub(super) mod proposals;
pub(super) mod rollout;
pub(super) mod secrets;
pub(super) mod status;
mod status_query;

pub(crate) use self::event_stream::all_events;
pub(super) use self::status_query::StatusQuery;
