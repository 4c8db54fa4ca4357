//! Members that answer late.

mod late_answers;
mod late_snapshot;
