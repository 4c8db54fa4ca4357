//! `eccfg nodes wait`: lets a script wait until all nodes run a revision.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::NodeStatus;
use ecconfigd_api::output::WaitResult;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client as client;
use ecconfigd_client::{NodeList, Remote};
use ecconfigd_fleet::WaitState;

use super::table::node_table;
use super::{details_hint, warn_unresponsive_members};
use crate::Error;
use crate::cli::args::WaitOptions;
use crate::login::LoginAs;
use crate::session::Session;

/// The minimum delay between requests.
const MIN_PAUSE: Duration = Duration::from_millis(250);
/// The delay between requests as a multiple of the response time, which limits the load on the server.
const PAUSE_FACTOR: u32 = 10;
/// Maximum number of skipped nodes that are named.
const MAX_LISTED: usize = 5;

/// Waits until all online nodes are running the given revision or a later one.
///
/// # Errors
/// [`Error::Refused`] as soon as a node rejects or reverts the revision, and on timeout.
pub fn wait(
    session: &Session,
    options: &WaitOptions,
    result: &mut WaitResult,
) -> Result<(), Error> {
    let start = Instant::now();
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let subcluster = session.subcluster_or_own(options.cluster.as_deref())?;
    let revision = awaited_revision(&mut remote, &subcluster, options.revision.as_deref())?;
    result.subcluster = Some(subcluster.clone());
    result.revision = Some(revision);
    let target = Target { subcluster, revision };
    loop {
        let request_start = Instant::now();
        let list = match remote.nodes(Some(&target.subcluster)) {
            Err(client::Error::Connection(_)) => {
                (remote, _) = session.connect_to_any(LoginAs::Reader)?;
                remote.nodes(Some(&target.subcluster))?
            }
            list => list?,
        };
        let pause = MIN_PAUSE.max(request_start.elapsed() * PAUSE_FACTOR);
        let left = Duration::from_secs(options.timeout).saturating_sub(start.elapsed());
        if let Some(outcome) = target.evaluate(session, &list, left.is_zero(), result) {
            return outcome;
        }
        sleep(pause.min(left));
    }
}

/// Resolves the revision argument to a number, defaulting to the latest revision.
///
/// # Errors
/// If the revision does not exist yet.
pub fn awaited_revision(
    remote: &mut Remote,
    subcluster: &str,
    named: Option<&str>,
) -> Result<u64, Error> {
    // The revision may have just been committed through another server.
    let heads = remote.confirmed_subclusters(&[subcluster])?;
    let newest = heads.first().and_then(|head| head.revision).unwrap_or_default();
    let revision = named.map(parse_revision).transpose()?.flatten().unwrap_or(newest);
    if newest == 0 {
        let message = format!("subcluster {subcluster} has no revision to wait for");
        return Err(Error::refused(message, []));
    }
    if revision > newest {
        return Err(Error::refused(
            format!("revision {revision} of {subcluster} does not exist (the latest is {newest})"),
            [],
        ));
    }
    Ok(revision)
}

/// Parses a revision number. Returns `None` for HEAD.
///
/// # Errors
/// [`Error::Usage`] if the text is neither.
pub fn parse_revision(text: &str) -> Result<Option<u64>, Error> {
    if text.eq_ignore_ascii_case("HEAD") {
        return Ok(None);
    }
    let invalid =
        |_| Error::usage(format!("invalid revision {text:?}: expected a number or HEAD"), []);
    text.trim_start_matches('r').parse().map(Some).map_err(invalid)
}

/// The revision to wait for.
struct Target {
    subcluster: String,
    revision: u64,
}

impl Target {
    /// The result of the command, or `None` to keep waiting.
    fn evaluate(
        &self,
        session: &Session,
        list: &NodeList,
        has_timed_out: bool,
        result: &mut WaitResult,
    ) -> Option<Result<(), Error>> {
        let Self { subcluster, revision } = self;
        let state = |node: &NodeStatus| WaitState::of(node, subcluster, *revision);
        let all = &list.rows;
        let nodes: Vec<_> = all.iter().filter(|node| state(node) != WaitState::Skipped).collect();
        let late: Vec<_> =
            nodes.iter().copied().filter(|node| state(node) != WaitState::Runs).collect();
        let rejections = late.iter().filter(|node| state(node) == WaitState::Rejected).count();
        let total = nodes.len();
        result.running = Some(total - late.len());
        result.late = Some(Vec::from_iter(late.iter().map(|node| node.node.clone())));

        if total > 0 && late.is_empty() {
            warn_unresponsive_members(session, &list.silent);
            let skipped = all.iter().filter(|node| state(node) == WaitState::Skipped);
            let skipped = Vec::from_iter(skipped.map(|node| node.node.as_bytes().to_vec()));
            session.output.info(match total {
                _ if !skipped.is_empty() => format!(
                    "Revision {revision} is running on {total} of {} nodes of {subcluster}.\n\
                     Skipped because held or offline: {}",
                    all.len(),
                    printable_truncated_list(&skipped, MAX_LISTED)
                ),
                1 => format!("The only node of {subcluster} is running revision {revision}."),
                _ => format!("All {total} nodes of {subcluster} are running revision {revision}."),
            });
            return Some(Ok(()));
        }
        if rejections == 0 && !has_timed_out {
            return None;
        }

        let message = if rejections > 0 {
            format!("{rejections} of {total} nodes rejected revision {revision} of {subcluster}")
        } else if all.is_empty() {
            format!("timed out: no nodes of {subcluster} have reported")
        } else if total == 0 {
            format!("timed out: all nodes of {subcluster} are offline or held")
        } else {
            format!(
                "timed out waiting for {} of {total} nodes to run revision {revision} of \
                 {subcluster}",
                late.len()
            )
        };
        if !late.is_empty() {
            session.output.print(node_table(&late, all, session.output.width()).join("\n"));
        }
        warn_unresponsive_members(session, &list.silent);
        Some(Err(match late.iter().min_by_key(|node| node.state) {
            Some(worst) => Error::refused(message, [&details_hint(worst)]),
            None => Error::refused(message, []),
        }))
    }
}
