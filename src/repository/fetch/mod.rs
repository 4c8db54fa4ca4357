//! The server side of a fetch: negotiation, object selection and pack generation.
//!
//! Packs are assembled from `segments` where possible, and otherwise built from the selected objects.

pub(super) mod answer;
mod negotiator;
pub(super) mod selection;
mod shallow;

pub use answer::FetchAnswer;
