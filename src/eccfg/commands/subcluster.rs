//! `eccfg subcluster …`: shows and changes subclusters at the server.

use ecconfigd_api::{
    CopyRequest, Done, Followers, Leader, NodeState, OverrideRequest, SubclusterDeletion,
};
use ecconfigd_client::{Remote, SubclusterHead, percent_encode, sanitize};
use hyper::Method;

use crate::Error;
use crate::cli::args::{PinOptions, SubclusterCommand};
use crate::login::LoginAs;
use crate::output::require_consent;
use crate::session::Session;

pub fn run(session: &Session, command: &SubclusterCommand) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(login(command))?;
    let info = |line: String| session.output.info(line);
    match command {
        SubclusterCommand::Clusters => print_names(session, &subclusters),
        SubclusterCommand::Conflict { cluster } => {
            remote.call::<Done>(Method::PUT, &path(cluster, "/conflict"))?;
            info(format!("{cluster} is in CONFLICT: updates and commits are refused"));
        }
        SubclusterCommand::Resolve { cluster } => {
            remote.call::<Done>(Method::DELETE, &path(cluster, "/conflict"))?;
            info(format!("{cluster} is no longer in CONFLICT"));
        }
        SubclusterCommand::Create { cluster } => {
            remote.call::<Done>(Method::PUT, &path(cluster, ""))?;
            info(format!("Created {cluster}"));
        }
        SubclusterCommand::Delete { cluster, .. }
            if subclusters.iter().all(|head| head.name != *cluster) =>
        {
            return Err(Error::refused(
                format!("nothing was deleted, because there is no subcluster {cluster}"),
                [],
            ));
        }
        SubclusterCommand::Delete { yes, cluster } => {
            if !yes {
                confirm_deletion(session, &mut remote, cluster)?;
            }
            let SubclusterDeletion { days_kept: days } =
                remote.call(Method::DELETE, &path(cluster, ""))?;
            info(format!(
                "Deleted {cluster}. For {days} days this brings it back: eccfg subcluster undelete {cluster}"
            ));
        }
        SubclusterCommand::Undelete { cluster } => {
            remote.call::<Done>(Method::PUT, &path(cluster, "/undelete"))?;
            info(format!("{cluster} is back, with its history"));
        }
        SubclusterCommand::Copy { source, .. }
            if subclusters.iter().all(|head| head.name != *source) =>
        {
            return Err(Error::refused(
                format!("nothing was copied, because there is no subcluster {source}"),
                [],
            ));
        }
        SubclusterCommand::Copy { with_history, yes, source, destination } => {
            let existing = subclusters.iter().find(|head| head.name == *destination);
            let copy = Copy { source, destination, with_history: *with_history, existing };
            copy_subcluster(session, &mut remote, &copy, *yes)?;
        }
        SubclusterCommand::Master { cluster } => {
            let Leader { leader, .. } = remote.get(&path(&or_default(cluster), "/leader"))?;
            session.output.print(leader);
        }
        SubclusterCommand::Slaves { verbose, cluster } => {
            let Followers { followers, behind } =
                remote.get(&path(&or_default(cluster), "/followers"))?;
            match verbose {
                true => behind.iter().for_each(|(name, behind)| {
                    session.output.print(format!("{name:<24} {behind} behind"));
                }),
                false => session.output.print(followers.join(" ")),
            }
        }
        SubclusterCommand::Override(PinOptions { cluster, node }) => {
            let body = OverrideRequest { node: node.clone() };
            remote.send::<Done>(Method::PUT, &path(cluster, "/override"), &body)?;
            info(format!("{node} stays MASTER of {cluster}"));
        }
        SubclusterCommand::Resume(PinOptions { cluster, node }) => {
            let body = OverrideRequest { node: node.clone() };
            remote.send::<Done>(Method::DELETE, &path(cluster, "/override"), &body)?;
            info(format!("{node} is MASTER of {cluster} until another one is elected"));
        }
    }
    Ok(())
}

fn login(command: &SubclusterCommand) -> LoginAs {
    match command {
        SubclusterCommand::Clusters
        | SubclusterCommand::Master { .. }
        | SubclusterCommand::Slaves { .. } => LoginAs::Reader,
        _ => LoginAs::Caller,
    }
}

/// Has the person type the name of the subcluster again, and names the nodes that use it.
fn confirm_deletion(session: &Session, remote: &mut Remote, name: &str) -> Result<(), Error> {
    let nodes = remote.nodes(Some(name))?.rows;
    let online = nodes.iter().filter(|node| node.state != NodeState::Offline);
    let names: Vec<String> = online.map(|node| sanitize(node.node.as_bytes())).collect();
    let used = match names.is_empty() {
        true => "No node uses it".to_owned(),
        false => format!("These nodes use it, and get no updates any more: {}", names.join(", ")),
    };
    let question = format_args!("{used}.\nType the name of the subcluster to delete it: ");
    match session.output.prompt(question) {
        Some(answer) if answer.trim() == name => Ok(()),
        Some(_) => Err(Error::refused("nothing was deleted", [])),
        None => Err(Error::refused(
            "nothing was deleted, because there is no terminal to ask on",
            ["with --yes it is done without a question"],
        )),
    }
}

/// A subcluster to copy, and where to.
struct Copy<'a> {
    source: &'a str,
    destination: &'a str,
    with_history: bool,
    /// The destination as it is, if it is there.
    existing: Option<&'a SubclusterHead>,
}

/// Copies a subcluster to a new one, or its newest files over those of another one. At a terminal the
/// person is asked before an existing one is changed.
fn copy_subcluster(
    session: &Session,
    remote: &mut Remote,
    copy: &Copy<'_>,
    is_agreed: bool,
) -> Result<(), Error> {
    let Copy { source, destination, with_history, existing } = copy;
    let before = existing.and_then(|head| head.revision);
    match (with_history, existing) {
        (true, Some(_)) => {
            return Err(Error::refused(
                format!("nothing was copied, because {destination} is there already"),
                [&format!(
                    "without --with-history the newest files of {source} are copied over its files"
                )],
            ));
        }
        (false, None) if is_agreed || session.output.can_prompt() => {
            let question = format_args!(
                "there is no subcluster {destination} yet: make it, with the history of {source}?"
            );
            require_consent(session, is_agreed, question)?;
        }
        (false, None) => {
            return Err(Error::refused(
                format!("nothing was copied, because there is no subcluster {destination}"),
                ["with --with-history it is made"],
            ));
        }
        (false, Some(_)) => {
            let question = format_args!(
                "{destination} is there already, at revision {}: copy the files of {source} over its files?",
                before.unwrap_or_default()
            );
            require_consent(session, is_agreed || !session.output.can_prompt(), question)?;
        }
        (true, None) => {}
    }
    let with_history = existing.is_none();
    let body = CopyRequest { to: (*destination).to_owned(), history: with_history };
    let SubclusterHead { revision, .. } =
        remote.send(Method::POST, &path(source, "/copy"), &body)?;
    session.output.info(match (with_history, revision) {
        (true, _) => format!("Made {destination} from {source}, with its history."),
        (false, Some(revision)) if Some(revision) != before => format!(
            "Changed {destination}, which was there: revision {revision} has the files of {source}. To undo \
             it, on a node of {destination}: eccfg revert-revision {revision}"
        ),
        (false, _) => format!("{destination} has the files of {source} already."),
    });
    Ok(())
}

/// Prints all names on one line, with `!` before each subcluster in CONFLICT.
fn print_names(session: &Session, heads: &[SubclusterHead]) {
    let mark = |conflict| if conflict { "!" } else { "" };
    let names: Vec<String> =
        heads.iter().map(|head| format!("{}{}", mark(head.conflict), head.name)).collect();
    session.output.print(names.join(" "));
}

/// The named subcluster, or else the one that every installation has.
fn or_default(cluster: &Option<String>) -> String {
    cluster.clone().unwrap_or_else(|| "default".to_owned())
}

fn path(cluster: &str, resource: &str) -> String {
    format!("/subclusters/{}{resource}", percent_encode(cluster))
}
