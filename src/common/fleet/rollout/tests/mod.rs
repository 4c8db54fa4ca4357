mod default_plan;
mod good_changes;
mod lost;
mod queue;
mod site;
mod waves;

pub(super) use site::{START, Site};
