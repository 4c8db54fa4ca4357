//! `eccfg changes`: everything that waits, and for what.

use ecconfigd_api::{ChangeList, ChangeState, ListedChange, ProposalStatus};
use ecconfigd_client::{Remote, percent_encode, sanitize};
use serde::Serialize;

use super::nodes::fitted_lines;
use super::proposals;
use crate::Error;
use crate::cli::args::ChangeListOptions;
use crate::cli::time::{due_time, local_time};
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::patch::remote_patch;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;

/// Which changes a spelling of the command lists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ChangeFilter {
    All,
    Proposals,
    Scheduled,
}

impl ChangeFilter {
    fn accepts(self, change: &ListedChange) -> bool {
        let proposal = change.proposal.as_ref();
        match self {
            Self::All => true,
            Self::Proposals => {
                proposal.is_some_and(|status| status.required > 0) && !change.wait.state.has_ended()
            }
            Self::Scheduled => proposal.is_some_and(|status| status.schedule.is_some()),
        }
    }
}

pub fn run(
    session: &Session,
    selection: &ChangeListOptions,
    filter: ChangeFilter,
    printer: &mut Printer,
) -> Result<(), Error> {
    printer.report(session.output, list(session, selection, filter)?)
}

fn list(
    session: &Session,
    selection: &ChangeListOptions,
    filter: ChangeFilter,
) -> Result<ChangeReport, Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    if let Some(name) = &session.options.subcluster {
        super::subcluster::ensure_exists(&subclusters, name)?;
    }
    let mut changes = fetch(session, &mut remote, selection.id.as_deref())?;
    match &selection.id {
        None => changes.retain(|change| filter.accepts(change)),
        Some(id) => {
            changes.retain(|change| filter == ChangeFilter::All || change.proposal.is_some());
            if changes.is_empty() {
                return Err(Error::refused(
                    format!("change {id:?} does not exist, or is no longer waiting"),
                    ["to list the changes, run `eccfg changes`"],
                ));
            }
        }
    }
    Ok(ChangeReport { changes, filter, shows_details: selection.id.is_some() })
}

struct ChangeReport {
    changes: Vec<ListedChange>,
    filter: ChangeFilter,
    shows_details: bool,
}

/// The aliases print only the proposals.
#[derive(Serialize)]
#[serde(untagged)]
enum ChangeDocument<'a> {
    Changes(&'a [ListedChange]),
    Proposals(Vec<&'a ProposalStatus>),
}

impl CommandReport for ChangeReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        if self.filter == ChangeFilter::All {
            return Ok(ChangeDocument::Changes(&self.changes));
        }
        let proposals = self.changes.iter().filter_map(|change| change.proposal.as_ref());
        Ok(ChangeDocument::Proposals(proposals.collect()))
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        if self.shows_details {
            for change in &self.changes {
                show(output, change)?;
            }
        } else if self.changes.is_empty() {
            output.info(match self.filter {
                ChangeFilter::All => "No changes are waiting.",
                ChangeFilter::Proposals => "No proposals are awaiting approval.",
                ChangeFilter::Scheduled => "No changes are scheduled.",
            });
        } else {
            for line in table(&self.changes, output.width()) {
                output.print(line);
            }
        }
        Ok(())
    }
}

/// The change with the ID `ID` or `SUBCLUSTER/ID`, unless it has reached all nodes.
pub fn find(
    session: &Session,
    remote: &mut Remote,
    wanted: &str,
) -> Result<Option<ListedChange>, Error> {
    let mut found = fetch(session, remote, Some(wanted))?;
    // A name can be used again, so one that has ended must not make another ambiguous.
    if found.iter().any(|change| !change.wait.state.has_ended()) {
        found.retain(|change| !change.wait.state.has_ended());
    }
    if found.len() > 1 {
        return Err(ambiguous(wanted));
    }
    Ok(found.pop())
}

/// The error for an ID that names changes in several subclusters.
pub fn ambiguous(wanted: &str) -> Error {
    Error::refused(
        format!("change {wanted:?} exists in more than one subcluster"),
        [&format!("specify it as SUBCLUSTER/{wanted}")],
    )
}

/// All changes, or those with the ID `ID` or `SUBCLUSTER/ID`.
fn fetch(
    session: &Session,
    remote: &mut Remote,
    wanted: Option<&str>,
) -> Result<Vec<ListedChange>, Error> {
    // The change may have been pushed to another server a moment ago.
    let mut path = "/changes?consistent".to_owned();
    let mut subcluster = session.options.subcluster.as_deref();
    if let Some(wanted) = wanted {
        let (named, id) = proposals::split_name(wanted);
        subcluster = named.or(subcluster);
        path += &format!("&id={}", percent_encode(id));
    }
    if let Some(name) = subcluster {
        path += &format!("&subcluster={}", percent_encode(name));
    }
    let list: ChangeList = remote.get(&path)?;
    for warning in &list.warnings {
        session.output.warn(sanitize(warning.as_bytes()));
    }
    Ok(list.changes)
}

pub fn show(output: Output, change: &ListedChange) -> Result<(), Error> {
    if let Some(proposal) = &change.proposal {
        proposals::show(output, proposal)?;
        proposals::print_warnings(proposal);
        return Ok(());
    }
    let mut text = format!("Change {} for {}, by {}\n", change.id, change.target(), change.author);
    for span in &change.revisions {
        text += &if span.first == span.last {
            format!("Revision {} of {}\n", span.last, span.subcluster)
        } else {
            format!("Revisions {} to {} of {}\n", span.first, span.last, span.subcluster)
        };
    }
    text += &format!("Status: {}\n\n    {}\n\n", details(change), change.subject);
    text += change.patch.as_deref().unwrap_or_default();
    output.print_painted(&remote_patch(&text))
}

/// A row for each change, and below them what each one waits for.
fn table(changes: &[ListedChange], width: usize) -> Vec<String> {
    let mut rows =
        vec![["CHANGE", "SUBCLUSTER", "STATUS", "BY", "MESSAGE"].map(str::to_owned).to_vec()];
    let mut below = vec![String::new()];
    for change in changes {
        let target = change.subclusters.join("+");
        let cells: [&str; 5] =
            [&change.id, &target, change.wait.state.into(), &change.author, &change.subject];
        rows.push(cells.map(|cell| sanitize(cell.as_bytes())).to_vec());
        below.push(sanitize(format!("{}: {}", change.id, details(change)).as_bytes()));
    }
    [fitted_lines(rows, &[0, 1, 3, 4], width), below].concat()
}

/// What the change waits for or why it has ended, with the time if there is one.
fn details(change: &ListedChange) -> String {
    let reason = &change.wait.reason;
    match (change.wait.state, change.wait.time) {
        (_, None) => reason.clone(),
        (ChangeState::Scheduled, Some(time)) => format!("scheduled for {}", due_time(time)),
        (ChangeState::Window, Some(time)) => format!("{reason} on {}", due_time(time)),
        (state, Some(time)) if state.has_ended() => {
            format!("{reason} ({})", local_time("%F %R %Z", time))
        }
        (_, Some(time)) => format!("{reason}; scheduled for {}", due_time(time)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn table_fits_80_columns_and_the_details_have_the_whole_id() {
        let long = "x".repeat(64);
        let change = json!({
            "id": long, "subclusters": [long, "global"], "author": long, "subject": format!("\x1b[2J{long}"),
            "wait": { "state": "unapproved", "reason": "has 0 of 1 approvals" },
        });
        let lines = table(&[serde_json::from_value(change).unwrap()], 80);
        assert!(
            lines[..2].iter().all(|line| line.chars().count() <= 80 && !line.contains('\x1b')),
            "{lines:?}"
        );
        assert_eq!(lines[3], format!("{long}: has 0 of 1 approvals"));
    }
}
