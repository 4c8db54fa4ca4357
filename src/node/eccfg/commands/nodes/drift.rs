//! `eccfg drift`: shows how nodes differ from their revisions.

use std::collections::HashMap;

use ecconfigd_api::NodeStatus;
use ecconfigd_api::output::DriftedNode;
use ecconfigd_base::message::{Label, shorten};
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::include_path::IncludeTarget;
use ecconfigd_validation::{EDITS_FILE, RUNNING_FILE, drifted_options};

use super::{retain_named, warn_unresponsive_members};
use crate::Error;
use crate::login::LoginAs;
use crate::output::patch::remote_patch;
use crate::output::printer::Printer;
use crate::session::Session;

/// Shows the drift of all nodes, of one subcluster, or of one node.
///
/// # Errors
/// [`Error::Refused`] if there is drift.
pub fn drift(session: &Session, wanted: Option<&str>, printer: &mut Printer) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    let mut list = remote.nodes(None)?;
    retain_named(session, &mut list, wanted, &subclusters)?;
    let mut rows = list.rows;
    let total = rows.len();
    rows.retain(|row| row.uncommitted.is_some() || row.drift.is_some());

    let mut files = ServerFiles { remote, known: HashMap::new() };
    let mut entries = Vec::new();
    for row in &rows {
        let text = describe(row, &mut files, session.output.width())?;
        // The text is streamed instead of returned as a report: each node takes further requests, and a failure
        // must not lose the nodes before it.
        if printer.wants_json() {
            entries.push(DriftedNode {
                node: row.node.clone(),
                subcluster: row.subcluster.clone(),
                uncommitted: row.uncommitted.clone(),
                drift: row.drift.clone(),
                details: text,
            })
        } else {
            session.output.print_painted(&remote_patch(&text))?
        }
    }
    printer.print_json(&entries);

    warn_unresponsive_members(session, &list.silent);
    if !rows.is_empty() {
        return Err(Error::refused(format!("found drift on {} of {total} nodes", rows.len()), []));
    }
    session.output.info("No drift reported. An edit can take ten minutes to appear. To check now, run `eccfg status` on the node.");
    Ok(())
}

/// A heading and a diff for each kind of drift that the node has. Headings are shortened to `width`.
fn describe(row: &NodeStatus, files: &mut ServerFiles, width: usize) -> Result<String, Error> {
    let mut text = String::new();
    if let Some(paths) = &row.uncommitted {
        let heading = shorten(&format!("{}: uncommitted changes: {paths}", row.node), width);
        text += &format!("{heading}\n{}", or_explanation(files.edits(row))?);
    }
    if let Some(options) = &row.drift {
        let heading = shorten(&format!("{}: changed running options: {options}", row.node), width);
        text += &format!("{heading}\n{}", or_explanation(files.options(row))?);
    }
    Ok(text)
}

/// Replaces an unavailable diff with an explanation, so that it does not hide the other nodes.
fn or_explanation(lines: Result<Option<String>, client::Error>) -> Result<String, Error> {
    match lines {
        Ok(Some(lines)) => Ok(lines),
        Ok(None) => Ok("The node has not uploaded the diff yet.\n".to_owned()),
        Err(client::Error::UnknownNode(_) | client::Error::Authentication(_)) => {
            Ok("To see the diff, log in as an administrator of this subcluster with `--username NAME`.\n".to_owned())
        }
        Err(error) => Err(error.into()),
    }
}

/// Caches files read from the server, since most nodes share them.
struct ServerFiles {
    remote: Remote,
    /// By path and commit. A value of `None` means that the path does not exist.
    known: HashMap<(String, Option<String>), Option<IncludeTarget>>,
}

impl ServerFiles {
    fn edits(&mut self, row: &NodeStatus) -> Result<Option<String>, client::Error> {
        Ok(self.saved(row, EDITS_FILE)?.map(|patch| String::from_utf8_lossy(&patch).into()))
    }

    /// The diff from the committed options to the node's running ones, or `None` if it has not uploaded those.
    fn options(&mut self, row: &NodeStatus) -> Result<Option<String>, client::Error> {
        let Some(running) = self.saved(row, RUNNING_FILE)? else { return Ok(None) };
        // The callback cannot return an error, so the first one is kept here.
        let mut failure = None;
        let node =
            NodeProfile::new(&row.node, row.search_path.as_deref(), row.main_file.as_deref());
        let drifted = drifted_options(&running, &node, &mut |path| {
            if failure.is_some() {
                return None;
            }
            let (subcluster, path) = path
                .strip_prefix("global/")
                .map_or((&*row.subcluster, path), |path| (GLOBAL, path));
            self.committed(row, subcluster, path).map_err(|error| failure = Some(error)).ok()?
        });
        let lines: String = match drifted {
            Ok(options) => options.iter().map(ToString::to_string).collect(),
            Err(too_large) => Label::Note.line(too_large) + "\n",
        };
        if let Some(error) = failure {
            return Err(error);
        }
        Ok(Some(format!("--- committed\n+++ running\n{lines}")))
    }

    /// Reads a file that the node has uploaded.
    fn saved(&mut self, row: &NodeStatus, name: &str) -> Result<Option<Vec<u8>>, client::Error> {
        let path = format!("{}/running/{}/{name}", row.subcluster, row.node);
        Ok(match self.remote.read_path(&path, None)? {
            Some(IncludeTarget::File(content)) => Some(content),
            _ => None,
        })
    }

    /// Reads a path in the commit of `subcluster` that the node has checked out.
    fn committed(
        &mut self,
        row: &NodeStatus,
        subcluster: &str,
        path: &str,
    ) -> Result<Option<IncludeTarget>, client::Error> {
        let key = (
            format!("{subcluster}/boot/{path}"),
            row.half(subcluster).commit.map(|id| id.to_string()),
        );
        if !self.known.contains_key(&key) {
            self.known.insert(key.clone(), self.remote.read_path(&key.0, key.1.as_deref())?);
        }
        Ok(self.known[&key].clone())
    }
}
