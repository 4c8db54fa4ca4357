//! Describes the changes that wait for their time.

use ecconfigd_api::{ProposalStatus, ScheduleStatus};
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode, sanitize};
use ecconfigd_worktree::GLOBAL;

use crate::cli::time::{due_time, local_time};
use crate::session::Session;

/// Maximum number of changes that `eccfg rollout` mentions.
const MAX_MENTIONED: usize = 3;

/// Mentions the next changes that will reach a subcluster's nodes. Prints nothing if the server cannot tell.
pub fn print_upcoming(session: &Session, remote: &mut Remote, subcluster: &str) {
    let names = if subcluster == GLOBAL { vec![GLOBAL] } else { vec![subcluster, GLOBAL] };
    let request = |name| -> Result<Vec<ProposalStatus>, client::Error> {
        remote.get(&format!("/subclusters/{}/scheduled", percent_encode(name)))
    };
    let mut all: Vec<_> = names.into_iter().flat_map(request).flatten().collect();
    all.sort_by_key(|change| change.schedule.as_ref().map(|schedule| schedule.at));
    let scheduled = all.iter().filter_map(|change| Some((change, change.schedule.as_ref()?)));
    let pending = scheduled.filter(|(_, schedule)| schedule.cancelled.is_none());
    for (index, (change, schedule)) in pending.enumerate().take(MAX_MENTIONED + 1) {
        let name = &change.name;
        let target = change.target();
        let line = if index == MAX_MENTIONED {
            "For more scheduled changes, run `eccfg changes`.".to_owned()
        } else if change.problem.is_some() {
            format!("Scheduled change {name} to {target} is blocked (see `eccfg changes {name}`).")
        } else {
            format!("Change {name} to {target} is scheduled for {}.", due_time(schedule.at))
        };
        session.output.info(sanitize(line.as_bytes()));
    }
}

/// The lines about a schedule in the view of one change.
pub(super) fn describe(change: &ProposalStatus, schedule: &ScheduleStatus) -> String {
    match &schedule.cancelled {
        None => format!("Scheduled for: {}\n", due_time(schedule.at)),
        Some(cancelled) => format!(
            "Scheduled for: {}\nCancelled: {} ({})\n\
             To edit it again, run `eccfg changes restore {}` where it was committed.\n",
            local_time("%a %F %R %Z", schedule.at),
            local_time("%a %F %R %Z", cancelled.time),
            cancelled.reason,
            change.name
        ),
    }
}
