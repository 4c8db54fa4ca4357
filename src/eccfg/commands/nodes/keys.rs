//! `eccfg nodes keys` and `eccfg nodes revoke`.

use std::collections::BTreeMap;

use ecconfigd_api::{NodeRevocation, RegisteredKey};
use ecconfigd_base::json;
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{percent_encode, sanitize};
use hyper::Method;

use super::table::fitted_lines;
use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

/// Lists the nodes that have a key, and those that have reported without one.
///
/// # Errors
/// [`Error::Refused`] if a node has no key and so depends on the shared password.
pub fn list_keys(session: &Session) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let keys: Vec<RegisteredKey> = remote.get("/node-keys")?;
    let reported = remote.nodes(None)?.rows;
    let mut nodes: BTreeMap<String, Option<RegisteredKey>> =
        reported.into_iter().map(|reported| (reported.node, None)).collect();
    nodes.extend(keys.into_iter().map(|key| (key.node.clone(), Some(key))));
    let heading = ["NODE", "REGISTERED", "BY"].map(str::to_owned).to_vec();
    let rows = nodes.iter().map(|(node, key)| {
        let (date, by) = match key {
            Some(key) => (format_utc("%F", key.when), sanitize(key.by.as_bytes())),
            None => ("no key".to_owned(), String::new()),
        };
        vec![sanitize(node.as_bytes()), date, by]
    });
    let rows = std::iter::once(heading).chain(rows).collect();
    if json::is_requested() {
        let entries = nodes.iter().map(|(node, key)| {
            let (time, by) = key.as_ref().map(|key| (key.when, &key.by)).unzip();
            serde_json::json!({ "node": node, "registered": time, "by": by })
        });
        json::print(&entries.collect::<Vec<_>>());
    } else {
        fitted_lines(rows, &[0, 2], session.output.width())
            .iter()
            .for_each(|line| session.output.print(line.trim_end()));
    }
    match nodes.values().filter(|key| key.is_none()).count() {
        0 => Ok(()),
        without => Err(Error::refused(
            format!(
                "{without} of {} nodes {} no key",
                nodes.len(),
                if without == 1 { "has" } else { "have" }
            ),
            ["to create a key, run `eccfg register` on the node"],
        )),
    }
}

/// Revokes a node's key and tokens on all servers.
pub fn revoke(session: &Session, node: &str) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let path = format!("/nodes/{}/key", percent_encode(node));
    let NodeRevocation { only_tokens } = remote.call(Method::DELETE, &path)?;
    json::changed(true);
    session.output.info(if only_tokens {
        format!("Revoked the unused tokens for node {node}, which has no key.")
    } else {
        format!("Revoked the key of node {node}. To create a new one, run `eccfg register` there.")
    });
    Ok(())
}
