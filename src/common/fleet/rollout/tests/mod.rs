mod default_plan;
mod good_changes;
mod lost;
mod plain_host;
mod queue;
mod site;
mod waves;

pub(super) use site::{START, Site};
