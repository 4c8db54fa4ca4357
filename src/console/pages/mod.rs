//! The content of each page. All page functions block.

mod actions;
mod changes;
mod cluster;
mod edit;
mod files;
mod node;
mod nodes;
mod overview;
mod phrases;
mod revision;

use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use hyper::Response;

use crate::html::Page;
use crate::visit::{Need, Visit};

type PageFunction = fn(&Visit) -> Result<Page, Error>;
type ActionFunction = fn(&Visit) -> Result<Response<Body>, Error>;

/// The page with this name, and the data that it needs from the other members.
pub(crate) fn find(name: &str) -> Option<(PageFunction, &'static [Need])> {
    Some(match name {
        "" => (overview::page, &[Need::Members, Need::Nodes]),
        "revision" => (revision::page, &[Need::Deliveries, Need::Nodes]),
        "compare" => (changes::compare, &[]),
        "files" => (files::page, &[]),
        "search" => (files::search, &[]),
        "history" => (files::history, &[]),
        "blame" => (files::blame, &[]),
        "edit" => (edit::page, &[]),
        "rollback" => (actions::confirm_rollback, &[]),
        "nodes" => (nodes::page, &[Need::Nodes]),
        "node" => (node::page, &[Need::Nodes]),
        "members" => (cluster::members, &[Need::Members]),
        "accounts" => (cluster::accounts, &[]),
        "audit" => (cluster::audit, &[]),
        "notifications" => (cluster::notifications, &[]),
        "help" => (cluster::help, &[]),
        _ => return None,
    })
}

/// The handler for the administrator's form with this name.
pub(crate) fn find_action(name: &str) -> Option<ActionFunction> {
    Some(match name {
        "edit" => edit::submit,
        "rollback" => actions::rollback,
        "rollout" => actions::rollout,
        _ => return None,
    })
}
