//! The state of several subclusters, from memory.

use std::sync::Arc;

use ecconfigd_control::{App, Error};

use super::status::{head, unreadable_head};
use crate::request::json;
use crate::routes::files::conditional::TaggedContent;

/// The state of these subclusters as JSON, or of all if none is named; as it is for this node, if one asks that
/// follows rollouts. Never blocks.
///
/// # Errors
/// If one of those that are named does not exist.
pub(super) fn status_list(
    app: &Arc<App>,
    names: &[String],
    node: Option<&str>,
) -> Result<TaggedContent, Error> {
    let is_named = !names.is_empty();
    let mut names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all = if is_named { Vec::new() } else { app.store.names() };
    names.extend(all.iter().map(|name| name.as_str()));
    names.sort_unstable();
    names.dedup();
    let mut list = Vec::with_capacity(names.len());
    let mut unreadable = Vec::new();
    for name in names {
        match app.store.get_if_open(name) {
            Some(Ok(subcluster)) => list.push(head(name, &subcluster.snapshot(), node)),
            Some(Err(error)) if is_named => return Err(error.into()),
            // It was deleted a moment ago.
            Some(Err(_)) => {}
            None => {
                list.push(unreadable_head(name));
                unreadable.push(name.to_owned());
            }
        }
    }
    if !unreadable.is_empty() {
        app.reopen(unreadable);
    }
    Ok(TaggedContent::new(json::line(&list)))
}
