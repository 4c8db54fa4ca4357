//! Explains a stopped rollout: why it stopped, and the commands that end the stop.

use ecconfigd_api::{FailedNode, NodeFailure, RolloutStatus, RolloutStop, StoppedRange};
use ecconfigd_base::print::printable;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::counted;

use super::gates;
use super::status::{clean, wrap};
use crate::commands::nodes::WIDTH;

/// Who aborted the rollout, the gates' figures, or the failed nodes with their output, as indented lines.
pub fn cause(stop: &RolloutStop) -> Vec<String> {
    if let Some(verdict) = &stop.gates {
        return gates::cause(verdict);
    }
    if stop.nodes.is_empty() {
        return wrap("  ", &clean(&stop.reason()));
    }
    let more = stop.failed.saturating_sub(stop.nodes.len());
    let more = (more > 0).then(|| format!("  and {}", counted(more, "more node")));
    stop.nodes.iter().flat_map(failed_node).chain(more).collect()
}

fn failed_node(FailedNode { node, reason, failure }: &FailedNode) -> Vec<String> {
    let line = format!("  {}: {}", clean(node), clean(reason));
    let needs_lines =
        |failure: &&NodeFailure| failure.output.len() > 1 || line.chars().count() > WIDTH;
    let Some(failure) = failure.as_deref().filter(needs_lines) else { return vec![line] };
    // The first sentence of the status has named the release.
    let failure = NodeFailure { revisions: Vec::new(), ..failure.truncated() };
    let output =
        failure.details().into_iter().map(|line| format!("    {}", printable(line.as_bytes())));
    [format!("  {}: {}", clean(node), failure.summary())].into_iter().chain(output).collect()
}

/// How to undo the stopped change, starting with "run". `local` is the subcluster of this node's working copy.
pub fn revert_command(status: &RolloutStatus, local: Option<&str>) -> Option<String> {
    let stop = status.stop.as_ref()?;
    let (own, global) = (stop.own_range(), stop.global_range(&status.includes));
    // `revert-revision` is preferred, because it keeps the commits that are queued behind the stop.
    let is_single = own.into_iter().chain(global).all(StoppedRange::is_single);
    let command = if is_single { "eccfg revert-revision" } else { "eccfg rollback" };
    let number = |range: StoppedRange| if is_single { range.newest } else { range.base };
    let arguments = match (own.map(number), global.map(number)) {
        (Some(own), Some(global)) => format!("{own} --with-global {global}"),
        (Some(own), None) => own.to_string(),
        (None, global) => format!("--global {}", global?),
    };
    Some(format!("run `{command} {arguments}`{}", location(status, local)))
}

/// How to commit a fix, starting with "run".
pub fn fix_commands(status: &RolloutStatus, local: Option<&str>) -> String {
    let id = status.stop.as_ref().map(|stop| format!("{:.7}", stop.change)).unwrap_or_default();
    let location = location(status, local);
    format!("run `eccfg pull --now`{location}, edit, and run `eccfg commit --retry {id}`")
}

/// How to start the newest release from the first wave, starting with "run".
pub fn retry_command(status: &RolloutStatus) -> String {
    // A retry in `global` does not lift a subcluster's own stop, but one in the subcluster lifts either kind.
    let stop = status.stop.as_ref().filter(|_| status.subcluster == GLOBAL);
    let name = clean(stop.map_or(&status.subcluster, |stop| &stop.subcluster));
    format!("run `eccfg rollout retry --subcluster {name}`")
}

/// Says where to run a command, if this node's working copy lacks the stopped files.
fn location(status: &RolloutStatus, local: Option<&str>) -> String {
    let stop = status
        .stop
        .as_ref()
        .filter(|stop| stop.own_range().is_some() && Some(&*stop.subcluster) != local);
    stop.map(|stop| format!(" on a node of {}", clean(&stop.subcluster))).unwrap_or_default()
}
