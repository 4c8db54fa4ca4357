//! The server side of a fetch: negotiation, object selection and pack generation.
//!
//! Packs are assembled from `segments` where possible, and otherwise built from the selected objects.

mod negotiator;
pub(super) mod response;
pub(super) mod selection;
mod shallow;

pub use response::FetchResponse;
