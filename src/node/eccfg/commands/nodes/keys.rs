//! `eccfg nodes keys` and `eccfg nodes revoke`.

use std::collections::BTreeMap;

use ecconfigd_api::output::{ChangeFlag, ListedNodeKey};
use ecconfigd_api::{NodeRevocation, RegisteredKey};
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{percent_encode, sanitize};
use hyper::Method;
use serde::Serialize;

use super::table::fitted_lines;
use crate::Error;
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

/// Lists the nodes that have a key, and those that have reported without one.
pub fn list_keys(session: &Session) -> Result<Vec<ListedNodeKey>, Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let keys: Vec<RegisteredKey> = remote.get("/node-keys")?;
    let reported = remote.nodes(None)?.rows;
    let mut nodes: BTreeMap<String, Option<RegisteredKey>> =
        reported.into_iter().map(|reported| (reported.node, None)).collect();
    nodes.extend(keys.into_iter().map(|key| (key.node.clone(), Some(key))));
    let entries = nodes.into_iter().map(|(node, key)| ListedNodeKey {
        node,
        registered: key.as_ref().map(|key| key.when),
        by: key.map(|key| key.by),
    });
    Ok(entries.collect())
}

impl CommandReport for Vec<ListedNodeKey> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let mut rows = vec![["NODE", "REGISTERED", "BY"].map(str::to_owned).to_vec()];
        for entry in self.iter() {
            let date = match entry.registered {
                Some(time) => format_utc("%F", time),
                None => "no key".to_owned(),
            };
            let by = entry.by.as_deref().unwrap_or_default();
            rows.push(vec![sanitize(entry.node.as_bytes()), date, sanitize(by.as_bytes())]);
        }
        for line in fitted_lines(rows, &[0, 2], output.width()) {
            output.print(line.trim_end());
        }
        Ok(())
    }

    fn conclude(self) -> Result<(), Error> {
        // A node without a key depends on the shared password.
        match self.iter().filter(|entry| entry.registered.is_none()).count() {
            0 => Ok(()),
            without => Err(Error::refused(
                format!(
                    "{without} of {} nodes {} no key",
                    self.len(),
                    if without == 1 { "has" } else { "have" }
                ),
                ["to create a key, run `eccfg register` on the node"],
            )),
        }
    }
}

/// Revokes a node's key and tokens on all servers.
pub fn revoke(session: &Session, node: &str) -> Result<ChangeFlag, Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let path = format!("/nodes/{}/key", percent_encode(node));
    let NodeRevocation { only_tokens } = remote.call(Method::DELETE, &path)?;
    session.output.info(if only_tokens {
        format!("Revoked the unused tokens for node {node}, which has no key.")
    } else {
        format!("Revoked the key of node {node}. To create a new one, run `eccfg register` there.")
    });
    Ok(ChangeFlag::new(true))
}
