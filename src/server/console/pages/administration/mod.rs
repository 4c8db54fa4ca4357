//! The pages about the servers and their accounts.

pub(super) mod account;
pub(super) mod accounts;
pub(super) mod audit;
pub(super) mod help;
pub(super) mod members;
pub(super) mod notifications;
pub(super) mod tokens;

const ROWS_PER_PAGE: usize = 100;
