//! `eccfg subcluster`: lists and manages subclusters on the server.

use ecconfigd_api::output::{ChangeFlag, FollowerList, LeaderName, ListedSubcluster};
use ecconfigd_api::{
    Done, ErrorCode, Followers, Leader, NodeState, OverrideRequest, SubclusterDeletion,
};
use ecconfigd_base::message::Message;
use ecconfigd_client::{Remote, SubclusterHead, percent_encode, sanitize};
use hyper::Method;
use serde::Serialize;

use super::promote::SubclusterCopy;
use crate::Error;
use crate::cli::args::{PinOptions, SubclusterCommand};
use crate::commit::submission::CommitSubmission;
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::Output;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;

/// Runs the command. With `create --if-missing`, an existing subcluster is not an error.
pub fn run(
    session: &Session,
    command: &SubclusterCommand,
    submission: CommitSubmission,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    match (execute(session, command, submission, printer), command) {
        // The server decides, because a list of subclusters could be out of date.
        (
            Err(Error::Remote(error)),
            SubclusterCommand::Create { cluster, if_missing: true, .. },
        ) if error.code() == ErrorCode::AlreadyExists => {
            session.output.info(format_args!("Subcluster {cluster} already exists."));
            Ok(Completion::Done)
        }
        (result, _) => result,
    }
}

fn execute(
    session: &Session,
    command: &SubclusterCommand,
    mut submission: CommitSubmission,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    let (mut remote, subclusters) = session.connect_to_any(login(command))?;
    let is_in_conflict =
        |name: &str| subclusters.iter().any(|head| head.name == name && head.conflict);
    let output = session.output;
    let mut has_changed = true;
    let message = match command {
        SubclusterCommand::Conflict { cluster } => {
            remote.call::<Done>(Method::PUT, &path(cluster, "/conflict"))?;
            has_changed = !is_in_conflict(cluster);
            format!("Subcluster {cluster} is in CONFLICT. Pulls and commits will be rejected.")
        }
        SubclusterCommand::Resolve { cluster } => {
            remote.call::<Done>(Method::DELETE, &path(cluster, "/conflict"))?;
            has_changed = is_in_conflict(cluster);
            format!("Subcluster {cluster} is no longer in CONFLICT.")
        }
        SubclusterCommand::Create { cluster, empty, no_templates, .. } => {
            if *empty {
                create_empty(&mut remote, cluster)?
            } else if *no_templates {
                remote.call::<Done>(Method::PUT, &path(cluster, "/without-templates"))?;
                format!("Created subcluster {cluster} without files.")
            } else {
                remote.call::<Done>(Method::PUT, &path(cluster, ""))?;
                format!("Created subcluster {cluster}.")
            }
        }
        SubclusterCommand::Delete { yes, cluster } => {
            ensure_exists(&subclusters, cluster)?;
            if !yes {
                confirm_deletion(session, &mut remote, cluster)?;
            }
            delete(&mut remote, cluster)?
        }
        SubclusterCommand::Undelete { cluster } => {
            remote.call::<Done>(Method::PUT, &path(cluster, "/undelete"))?;
            format!("Restored subcluster {cluster} with its history.")
        }
        SubclusterCommand::Override(pin) => pin_leader(&mut remote, pin)?,
        SubclusterCommand::Resume(pin) => resume_elections(&mut remote, pin)?,

        // The other commands have results of their own.
        SubclusterCommand::Clusters => {
            printer.report(output, listed(subclusters))?;
            return Ok(Completion::Done);
        }
        SubclusterCommand::Copy { with_history, submit, source, destination } => {
            ensure_exists(&subclusters, source)?;
            let copy = SubclusterCopy { session, submit, source, destination };
            let outcome = copy.run(remote, &subclusters, *with_history, &mut submission);
            return submission.finish(session, outcome, printer);
        }
        SubclusterCommand::Master { cluster } => {
            let Leader { leader, .. } = remote.get(&path(&or_default(cluster), "/leader"))?;
            printer.report(output, LeaderName { leader })?;
            return Ok(Completion::Done);
        }
        SubclusterCommand::Slaves { verbose, cluster } => {
            let Followers { followers, behind } =
                remote.get(&path(&or_default(cluster), "/followers"))?;
            let list = FollowerList { followers, behind };
            printer.report(output, FollowerReport { list, is_verbose: *verbose })?;
            return Ok(Completion::Done);
        }
    };
    printer.set_result(ChangeFlag::new(has_changed));
    output.info(message);
    Ok(Completion::Done)
}

fn create_empty(remote: &mut Remote, cluster: &str) -> Result<String, Error> {
    remote.call::<Done>(Method::PUT, &path(cluster, "/empty"))?;
    Ok(format!(
        "Created subcluster {cluster} without revisions. To import a history, run this in its git \
         clone:\n    git push https://{}/config/{cluster} HEAD:refs/heads/boot",
        remote.address()
    ))
}

fn delete(remote: &mut Remote, cluster: &str) -> Result<String, Error> {
    let SubclusterDeletion { days_kept } = remote.call(Method::DELETE, &path(cluster, ""))?;
    Ok(format!(
        "Deleted subcluster {cluster}. To restore it within {days_kept} days, run \
         `eccfg subcluster undelete {cluster}`."
    ))
}

fn pin_leader(remote: &mut Remote, pin: &PinOptions) -> Result<String, Error> {
    let PinOptions { cluster, node } = pin;
    let body = OverrideRequest { node: node.clone() };
    remote.send::<Done>(Method::PUT, &path(cluster, "/override"), &body)?;
    Ok(format!("Pinned {node} as the leader of {cluster}."))
}

fn resume_elections(remote: &mut Remote, pin: &PinOptions) -> Result<String, Error> {
    let PinOptions { cluster, node } = pin;
    let body = OverrideRequest { node: node.clone() };
    remote.send::<Done>(Method::DELETE, &path(cluster, "/override"), &body)?;
    Ok(format!("Resumed elections. {node} is the leader of {cluster} until the next one."))
}

pub fn ensure_exists(heads: &[SubclusterHead], name: &str) -> Result<(), Error> {
    if heads.iter().any(|head| head.name == name) { Ok(()) } else { Err(unknown_subcluster(name)) }
}

pub fn unknown_subcluster(name: &str) -> Error {
    Error::refused(
        format!("subcluster {name:?} does not exist"),
        ["to list the subclusters, run `eccfg subcluster clusters`"],
    )
}

fn login(command: &SubclusterCommand) -> LoginAs {
    match command {
        SubclusterCommand::Clusters
        | SubclusterCommand::Master { .. }
        | SubclusterCommand::Slaves { .. } => LoginAs::Reader,
        _ => LoginAs::Caller,
    }
}

/// Lists the nodes that use the subcluster, and asks the user to type its name.
fn confirm_deletion(session: &Session, remote: &mut Remote, name: &str) -> Result<(), Error> {
    let nodes = remote.nodes(Some(name))?.rows;
    let online = nodes.iter().filter(|node| node.state != NodeState::Offline);
    let names: Vec<String> = online.map(|node| sanitize(node.node.as_bytes())).collect();
    let used = if names.is_empty() {
        "No nodes use this subcluster".to_owned()
    } else {
        format!("These nodes will stop receiving updates: {}", names.join(", "))
    };
    let question = format_args!("{used}.\nType the name of the subcluster to delete it: ");
    match session.output.prompt(question) {
        Some(answer) if answer.trim() == name => Ok(()),
        Some(_) => Err(Error::refused(Message::new("canceled").note("nothing was deleted"), [])),
        None => Err(Error::Unconfirmed("nothing was deleted")),
    }
}

fn listed(heads: Vec<SubclusterHead>) -> Vec<ListedSubcluster> {
    let entry = |head: SubclusterHead| ListedSubcluster {
        name: head.name,
        revision: head.revision,
        conflict: head.conflict,
        problem: head.error,
    };
    heads.into_iter().map(entry).collect()
}

impl CommandReport for Vec<ListedSubcluster> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let mark = |conflict| if conflict { "!" } else { "" };
        let names: Vec<String> =
            self.iter().map(|head| format!("{}{}", mark(head.conflict), head.name)).collect();
        output.print(names.join(" "));
        Ok(())
    }
}

impl CommandReport for LeaderName {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        output.print(&self.leader);
        Ok(())
    }
}

struct FollowerReport {
    list: FollowerList,
    is_verbose: bool,
}

impl CommandReport for FollowerReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.list)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        if self.is_verbose {
            for (name, behind) in &self.list.behind {
                output.print(format!("{name:<24} {behind} behind"));
            }
        } else {
            output.print(self.list.followers.join(" "));
        }
        Ok(())
    }
}

fn or_default(cluster: &Option<String>) -> String {
    cluster.clone().unwrap_or_else(|| "default".to_owned())
}

fn path(cluster: &str, resource: &str) -> String {
    format!("/subclusters/{}{resource}", percent_encode(cluster))
}
