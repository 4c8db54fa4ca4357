//! `eccfg scheduled`: lists, shows and cancels the changes that wait for their time.

use ecconfigd_api::{Done, ProposalStatus, ScheduleStatus};
use ecconfigd_base::json;
use ecconfigd_base::time::unix_now;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, sanitize};
use ecconfigd_policy::schedule::countdown;
use ecconfigd_worktree::GLOBAL;
use hyper::Method;

use super::nodes::fitted_lines;
use super::proposals::{Collection, find, print_warnings, show};
use crate::Error;
use crate::cli::args::{OutputFormat, ScheduledOptions};
use crate::cli::time::{due_time, local_time};
use crate::commit::schedule::scheduled_path;
use crate::login::LoginAs;
use crate::session::Session;

/// Maximum number of changes that `eccfg rollout` mentions.
const MAX_MENTIONED: usize = 3;

/// Lists the changes of all subclusters that the caller may read, or shows one.
pub fn run(session: &Session, options: &ScheduledOptions) -> Result<(), Error> {
    let (mut remote, mut subclusters) = session.connect_to_any(LoginAs::Reader)?;
    let only = session.options.subcluster.as_ref();
    subclusters.retain(|head| only.is_none_or(|only| head.name == *only));
    let mut all: Vec<ProposalStatus> = Vec::new();
    if let Some(name) = &options.name {
        all.push(find(&mut remote, &subclusters, name, Collection::Scheduled)?.1);
    } else {
        for head in subclusters.iter().filter(|head| head.error.is_none()) {
            match remote.get::<Vec<_>>(&format!("{}?consistent", scheduled_path(&head.name))) {
                Err(error) if only.is_none() && error.code().status() == 403 => {}
                listed => all.extend(listed?),
            }
        }
        all.sort_by_key(order);
    }
    match options.format {
        OutputFormat::Json => session.output.print_json(&all),
        OutputFormat::Text if options.name.is_some() => {
            show(session, &all[0])?;
            print_warnings(&all[0]);
        }
        OutputFormat::Text if all.is_empty() => session.output.info("No changes are scheduled."),
        OutputFormat::Text => table(&all).iter().for_each(|line| session.output.print(line)),
    }
    Ok(())
}

pub fn cancel(session: &Session, wanted: &str) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Caller)?;
    let (path, change) = find(&mut remote, &subclusters, wanted, Collection::Scheduled)?;
    let name = sanitize(change.name.as_bytes());
    if change.schedule.is_some_and(|schedule| schedule.cancelled.is_some()) {
        session.output.info(format_args!("Scheduled change {name} was already cancelled."));
        return Ok(());
    }
    remote.call::<Done>(Method::DELETE, &path)?;
    json::changed(true);
    session.output.info(format_args!(
        "Cancelled scheduled change {name}.\n\
         To edit it again, run `eccfg proposals restore {name}` where it was committed."
    ));
    Ok(())
}

/// Mentions the next changes that will reach a subcluster's nodes. Prints nothing if the server cannot tell.
pub fn print_upcoming(session: &Session, remote: &mut Remote, subcluster: &str) {
    let names = [subcluster].into_iter().chain((subcluster != GLOBAL).then_some(GLOBAL));
    let request =
        |name| -> Result<Vec<ProposalStatus>, client::Error> { remote.get(&scheduled_path(name)) };
    let mut all: Vec<_> = names.flat_map(request).flatten().collect();
    all.sort_by_key(order);
    let pending = scheduled(&all).filter(|(_, schedule)| schedule.cancelled.is_none());
    for (index, (change, schedule)) in pending.enumerate().take(MAX_MENTIONED + 1) {
        session.output.info(match index {
            MAX_MENTIONED => "For more scheduled changes, run `eccfg scheduled`.".to_owned(),
            _ => {
                let (name, target, at) = (&change.name, change.target(), due_time(schedule.at));
                sanitize(format!("Change {name} to {target} is scheduled for {at}.").as_bytes())
            }
        });
    }
}

/// The lines about a schedule in the view of one change.
pub(super) fn describe(change: &ProposalStatus, schedule: &ScheduleStatus) -> String {
    match &schedule.cancelled {
        None => format!("Scheduled for: {}\n", due_time(schedule.at)),
        Some(cancelled) => format!(
            "Scheduled for: {}\nCancelled: {} ({})\n\
             To edit it again, run `eccfg proposals restore {}` where it was committed.\n",
            local_time("%a %F %R %Z", schedule.at),
            local_time("%a %F %R %Z", cancelled.time),
            cancelled.reason,
            change.name
        ),
    }
}

/// The next change first, and cancelled ones last.
fn order(change: &ProposalStatus) -> Option<(Option<i64>, i64)> {
    change.schedule.as_ref().map(|it| (it.cancelled.as_ref().map(|end| -end.time), it.at))
}

fn scheduled(all: &[ProposalStatus]) -> impl Iterator<Item = (&ProposalStatus, &ScheduleStatus)> {
    all.iter().filter_map(|change| Some((change, change.schedule.as_ref()?)))
}

fn table(all: &[ProposalStatus]) -> Vec<String> {
    let time = format!("TIME ({})", local_time("%Z", unix_now()));
    let mut rows =
        vec![["CHANGE", "SUBCLUSTER", &time, "STATE", "BY", "MESSAGE"].map(str::to_owned).to_vec()];
    let mut details = Vec::new();
    for (change, schedule) in scheduled(all) {
        let (name, given, required) = (&change.name, change.approved_by.len(), change.required);
        let (state, detail) = match (&schedule.cancelled, &change.problem) {
            (Some(cancelled), _) => {
                ("cancelled".to_owned(), Some(format!("was cancelled: {}", cancelled.reason)))
            }
            (_, Some(problem)) => {
                let problem = problem.lines().next().unwrap_or_default();
                ("blocked".to_owned(), Some(format!("will be cancelled: {problem}")))
            }
            _ if given < required => (
                "unapproved".to_owned(),
                Some(format!(
                    "has {given} of {required} approvals. To approve it, run `eccfg approve {name}`."
                )),
            ),
            _ => (countdown(schedule.at, unix_now()), None),
        };
        details.extend(detail.map(|detail| sanitize(format!("{name} {detail}").as_bytes())));
        let (at, by) = (local_time("%F %R", schedule.at), change.proposed_by.join(", "));
        let subject = change.message.lines().next().unwrap_or_default();
        let cells = [name, &change.target(), &at, &state, &by, subject];
        rows.push(cells.map(|cell: &str| sanitize(cell.as_bytes())).to_vec());
    }
    let separator = (!details.is_empty()).then(String::new);
    fitted_lines(rows, &[5]).into_iter().chain(separator).chain(details).collect()
}
