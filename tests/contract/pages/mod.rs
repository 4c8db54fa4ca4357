//! The commands in the documentation, typed as printed.

mod audit;
mod backup;
mod readme;
mod recipes;
mod security;
