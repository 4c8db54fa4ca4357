//! `eccfg nodes wait`: for scripts that go on when all nodes run a revision.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::NodeStatus;
use ecconfigd_client as client;
use ecconfigd_client::{NodeList, Remote};
use ecconfigd_fleet::WaitState;

use super::table::print_table;
use super::warn_of_silent_members;
use crate::Error;
use crate::cli::args::WaitOptions;
use crate::login::LoginAs;
use crate::session::Session;

/// The shortest pause between two questions.
const MIN_PAUSE: Duration = Duration::from_millis(250);
/// The pause between two requests, as a multiple of the time that an answer takes: the server has other work.
const PAUSE_FACTOR: u32 = 10;

/// Returns when all nodes that are there run a revision, or a later one.
///
/// # Errors
/// [`Error::Refused`] as soon as a node has refused it or taken it back, and when the time is over.
pub fn wait(session: &Session, options: &WaitOptions) -> Result<(), Error> {
    let begun = Instant::now();
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let subcluster = session.subcluster_or_own(options.cluster.as_deref())?;
    let revision = awaited_revision(&mut remote, &subcluster, options.revision.as_deref())?;
    let target = Target { subcluster, revision };
    loop {
        let asked = Instant::now();
        let list = match remote.nodes(Some(&target.subcluster)) {
            Err(client::Error::Connection(_)) => {
                (remote, _) = session.connect_to_any(LoginAs::Reader)?;
                remote.nodes(Some(&target.subcluster))?
            }
            list => list?,
        };
        let pause = MIN_PAUSE.max(asked.elapsed() * PAUSE_FACTOR);
        let left = Duration::from_secs(options.timeout).saturating_sub(begun.elapsed());
        if let Some(result) = target.judge(session, &list, left.is_zero()) {
            return result;
        }
        sleep(pause.min(left));
    }
}

/// The number of the revision that was named, or of the newest.
///
/// # Errors
/// If there is no such revision yet.
pub fn awaited_revision(
    remote: &mut Remote,
    subcluster: &str,
    named: Option<&str>,
) -> Result<u64, Error> {
    // The revision may have been made through another server a moment ago.
    let heads = remote.confirmed_subclusters(&[subcluster], None)?;
    let newest = heads.first().and_then(|head| head.revision).unwrap_or_default();
    let revision = match named {
        None => newest,
        Some(head) if head.eq_ignore_ascii_case("HEAD") => newest,
        Some(number) => number.trim_start_matches('r').parse().map_err(|_| {
            Error::usage(format!("{number} is not the number of a revision, nor HEAD"), [])
        })?,
    };
    match revision > newest {
        true => Err(Error::refused(
            format!("there is no revision {revision} of {subcluster} yet: the newest is {newest}"),
            [],
        )),
        false => Ok(revision),
    }
}

/// What is waited for.
struct Target {
    subcluster: String,
    revision: u64,
}

impl Target {
    /// How the waiting ends, if it does.
    fn judge(
        &self,
        session: &Session,
        list: &NodeList,
        is_time_over: bool,
    ) -> Option<Result<(), Error>> {
        let Self { subcluster, revision } = self;
        let state = |node: &NodeStatus| WaitState::of(node, *revision);
        let nodes: Vec<_> =
            list.rows.iter().filter(|node| state(node) != WaitState::Skipped).collect();
        let late: Vec<_> =
            nodes.iter().copied().filter(|node| state(node) != WaitState::Runs).collect();
        let refused = late.iter().filter(|node| state(node) == WaitState::Rejected).count();
        let total = nodes.len();
        let why = match (total, refused) {
            (1.., _) if late.is_empty() => {
                warn_of_silent_members(session, &list.silent);
                session.output.info(match total {
                    1 => format!("The only node of {subcluster} runs revision {revision}."),
                    _ => format!("All {total} nodes of {subcluster} run revision {revision}."),
                });
                return Some(Ok(()));
            }
            (_, 1..) => format!(
                "{refused} of {total} nodes did not accept revision {revision} of {subcluster}"
            ),
            _ if !is_time_over => return None,
            (0, _) => format!("no node of {subcluster} has asked within the last minutes"),
            _ => format!(
                "{} of {total} nodes still do not run revision {revision} of {subcluster}",
                late.len()
            ),
        };
        if !late.is_empty() {
            print_table(session, &late, &list.rows);
        }
        warn_of_silent_members(session, &list.silent);
        Some(Err(Error::refused(why, [])))
    }
}
