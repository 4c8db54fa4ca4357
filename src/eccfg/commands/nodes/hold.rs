//! `eccfg nodes hold` and `unhold`: a node keeps the revisions that it has.

use ecconfigd_api::{RolloutAction, RolloutRequest, RolloutStatus};
use ecconfigd_client::percent_encode;
use hyper::Method;

use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

/// Holds a node in all of its subclusters, or lets it go.
///
/// # Errors
/// [`Error::Refused`] if no node of this name has asked yet.
pub fn hold(session: &Session, node: &str, is_held: bool) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let list = remote.nodes(None)?;
    let rows = list.rows.iter().filter(|row| row.node.eq_ignore_ascii_case(node));
    let mut subclusters: Vec<&str> = rows.map(|row| &*row.subcluster).collect();
    subclusters.sort_unstable();
    subclusters.dedup();
    if subclusters.is_empty() {
        return Err(Error::refused(
            format!("no node {node} has asked yet"),
            ["eccfg nodes lists all nodes"],
        ));
    }
    let command = if is_held { RolloutAction::Hold } else { RolloutAction::Unhold };
    let request = RolloutRequest { command, node: Some(node.to_owned()) };
    for subcluster in subclusters {
        let path = format!("/subclusters/{}/rollout", percent_encode(subcluster));
        remote.send::<RolloutStatus>(Method::POST, &path, &request)?;
    }
    session.output.info(match is_held {
        true => format!("{node} keeps what it has: eccfg nodes unhold {node} lets it go."),
        false => format!("{node} gets the newest revisions again."),
    });
    Ok(())
}
