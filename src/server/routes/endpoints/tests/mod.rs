//! The tests of the route table as a whole.

mod access;
pub(super) mod openapi;
