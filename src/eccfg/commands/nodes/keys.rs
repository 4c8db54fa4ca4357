//! `eccfg nodes keys`: lists which nodes have a key of their own; and `nodes revoke`, which ends one.

use std::collections::BTreeMap;

use ecconfigd_api::{Done, RegisteredKey};
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{percent_encode, sanitize};
use hyper::Method;

use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

/// Lists all nodes that have a key, and those that have reported and have none.
///
/// # Errors
/// [`Error::Refused`] if a node has none: it needs the password that all share.
pub fn list_keys(session: &Session) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let keys: Vec<RegisteredKey> = remote.get("/node-keys")?;
    let reported = remote.nodes(None)?.rows;
    let mut nodes: BTreeMap<String, Option<RegisteredKey>> =
        reported.into_iter().map(|reported| (reported.node, None)).collect();
    nodes.extend(keys.into_iter().map(|key| (key.node.clone(), Some(key))));
    session.output.print(format_args!("{:<32}  {:<10}  BY", "NODE", "KEY SINCE"));
    for (node, key) in &nodes {
        let (since, by) = match key {
            Some(key) => (format_utc("%F", key.when), sanitize(key.by.as_bytes())),
            None => ("no key".to_owned(), String::new()),
        };
        let line = format!("{:<32}  {since:<10}  {by}", sanitize(node.as_bytes()));
        session.output.print(line.trim_end());
    }
    match nodes.values().filter(|key| key.is_none()).count() {
        0 => Ok(()),
        without => Err(Error::refused(
            format!(
                "{without} of {} nodes {} no key",
                nodes.len(),
                if without == 1 { "has" } else { "have" }
            ),
            ["eccfg register gives it one"],
        )),
    }
}

/// Has all servers refuse the key of a node.
pub fn revoke(session: &Session, node: &str) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    remote.call::<Done>(Method::DELETE, &format!("/nodes/{}/key", percent_encode(node)))?;
    session.output.info(format_args!("No server accepts the key of {node} any more."));
    Ok(())
}
