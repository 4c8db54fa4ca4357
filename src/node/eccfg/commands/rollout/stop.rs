//! Explains a stopped rollout: why it stopped, and the commands that end the stop.

use ecconfigd_api::{ChangeSelector, FailedNode, NodeFailure, RolloutStatus, RolloutStop};
use ecconfigd_base::print::printable;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::counted;

use super::gates;
use super::status::wrap;
use crate::commands::nodes::WIDTH;
use crate::output::clean;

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

/// The node and its reason on one line. If that is too long, or the failed command has printed several lines, the
/// command's output follows a summary.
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
pub fn undo_command(status: &RolloutStatus, local: Option<&str>) -> Option<String> {
    let (subcluster, selector) =
        status.stop.as_ref().filter(|stop| !stop.has_nodes_ahead)?.selector();
    let place = match subcluster {
        _ if Some(subcluster) == local => String::new(),
        GLOBAL => " --global".to_owned(),
        _ => format!(" --subcluster {}", clean(subcluster)),
    };
    // The stopped changes are the default.
    let change = match selector {
        ChangeSelector::Revision(number) => format!(" {number}"),
        ChangeSelector::Stop(_) | ChangeSelector::After(_) => String::new(),
    };
    Some(format!("run `eccfg undo{place}{change}`"))
}

/// The ways on, if nodes are ahead of the servers. No other command ends such a stop.
pub fn hints_for_nodes_ahead(status: &RolloutStatus) -> Option<[String; 2]> {
    let stop = status.stop.as_ref().filter(|stop| stop.has_nodes_ahead)?;
    Some(RolloutStop::hints_for_nodes_ahead(&clean(&stop.subcluster)))
}

/// How to commit a fix, starting with "run".
pub fn fix_commands(status: &RolloutStatus) -> String {
    let name = clean(status.stop.as_ref().map_or(&status.subcluster, |stop| &stop.subcluster));
    format!("run `eccfg checkout {name}`, edit there, and run `eccfg commit --retry`")
}

/// How to start the newest release from the first wave, starting with "run".
pub fn retry_command(status: &RolloutStatus) -> String {
    format!("run `eccfg rollout retry --subcluster {}`", retried_subcluster(status))
}

/// How to roll out a change that the probe or a gate has stopped although its effect is intended, starting with "run".
pub fn accept_command(status: &RolloutStatus) -> Option<String> {
    let command = || {
        format!("run `eccfg rollout retry --accept --subcluster {}`", retried_subcluster(status))
    };
    status.stop.as_ref()?.can_be_accepted().then(command)
}

fn retried_subcluster(status: &RolloutStatus) -> String {
    // `global` has no rollout to retry.
    let stop = status.stop.as_ref().filter(|_| status.subcluster == GLOBAL);
    clean(stop.map_or(&status.subcluster, |stop| &stop.subcluster))
}
