mod queue;
mod site;
mod waves;

pub(super) use site::{START, Site};
