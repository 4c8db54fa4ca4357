"""Mutations of the planner."""

from mutation import Mutation


def search(name):
    return f"--test planner_search -- --exact {name}"


MUTATIONS = {
    # The first health check confirms a release, so a change that crashes the mail server later becomes stable.
    "no-bake": Mutation(
        search("three_nodes_together"),
        "rollout/progress.rs",
        " && agent.healthy_for >= state.bake",
        "",
        whole_system="(a mail server confirms|canaries go first)",
    ),
    # A node whose mail server has died leaves the count, so a change that has killed most nodes kills the rest.
    "dead-nodes-drop-out": Mutation(
        search("three_nodes_together"),
        "rollout/progress.rs",
        "if agent.stable_works && !was_unhealthy",
        "if agent.stable_works && !was_unhealthy && agent.health != NodeHealth::Unhealthy",
    ),
    # They leave it when a commit replaces the candidate.
    "replacement-forgives-crashes": Mutation(
        search("two_nodes_together"),
        "rollout/queue.rs",
        "!exposed.contains(bucket)",
        "!exposed.contains(bucket) || true",
    ),
    # A hold, which is meant to protect a node, gives it the latest release.
    "hold-pins-latest": Mutation(
        search("two_nodes_together"),
        "rollout/state.rs",
        "let rollout = self.rollout_of(node).filter(",
        "if assignment.is_held { assignment.is_held = false; assignment.release = self.newest; }"
        "let rollout = self.rollout_of(node).filter(",
    ),
    # A failure on a replaced candidate counts against the fix that has replaced it.
    "predecessor-counts": Mutation(
        search("two_nodes_together"),
        "rollout/progress.rs",
        "(handled.epoch, handled.retries, handled.release)\n"
        "            == (state.epoch.number, state.retries, candidate)",
        "(handled.epoch, handled.retries) == (state.epoch.number, state.retries)"
        "&& (handled.release == candidate || handled.obstacle.is_some())",
    ),
    # A failure counts although the stable release does not work on the node either.
    "old-failure-counts": Mutation(
        search("two_nodes_together"),
        "rollout/progress.rs",
        "if agent.stable_works && !was_unhealthy",
        "if !was_unhealthy",
    ),
    # An undo is stable without a rollout, although its files may no longer load.
    "undo-is-stable": Mutation(
        search("waves"),
        "rollout/queue.rs",
        "if pending.is_empty() {",
        "if pending.iter().all(|change| change.is_undo) {",
    ),
    # A change to `global` that has stopped in one subcluster goes on in the others.
    "stop-is-local": Mutation(
        search("two_subclusters"),
        "rollout/stops.rs",
        "stops.filter(|stop| is_shared(stop))",
        "stops.filter(|stop| is_shared(stop)).take(0)",
    ),
    # One urgent change makes all waiting changes urgent.
    "now-takes-others-along": Mutation(
        search("waves"),
        "rollout/queue.rs",
        "new.all(|change| change.is_urgent)",
        "new.any(|change| change.is_urgent)",
    ),
    # Every undo skips the waves, even if no node has run its files.
    "undo-is-urgent": Mutation(
        search("waves"),
        "rollout/queue.rs",
        "new.all(|change| change.is_urgent)",
        "new.all(|change| change.is_urgent || change.is_undo)",
    ),
    # A mail server that reads no changed file confirms the first wave.
    "anybody-confirms": Mutation(
        search("canary_that_does_not_read_every_file"),
        "rollout/waves.rs",
        "mail_servers.retain(|node| !unaffected.contains(node.name));",
        "",
    ),
    # A stopped change goes out with anybody's next commit.
    "stopped-change-rides-along": Mutation(
        search("waves"),
        "rollout/queue.rs",
        "!state.stops.is_empty() || is_paused",
        "pending.iter().all(|change| state.stops.iter().any(|stop| change.is_among(&stop.changes))) || is_paused",
        whole_system="only a person ends a stop",
    ),
    # So does a paused one.
    "paused-change-rides-along": Mutation(
        search("waves"),
        "rollout/queue.rs",
        "!state.stops.is_empty() || is_paused",
        "!state.stops.is_empty()",
        whole_system="barriers hold: .* despite pause",
    ),
    # A node gets its subcluster's half of a change without the half in `global`.
    "change-is-torn": Mutation(
        search("two_subclusters"),
        "rollout/state.rs",
        "assignment.release = rollout.candidate;",
        "assignment.release = rollout.candidate;"
        "if rollout.candidate.own != self.stable.own { assignment.release.global = self.stable.global; }",
        whole_system="releases are whole and checked: .* loaded half",
    ),
    # Without a server, a node can revert to a release that has an undone change.
    "undo-withdraws-nothing": Mutation(
        search("waves"),
        "rollout/queue.rs",
        "draft.state.withdraw(oldest_undone(draft.name), oldest_undone(GLOBAL), until);",
        "",
    ),
    # After a retry, the nodes still refuse the release.
    "retry-keeps-failures": Mutation(
        search("waves"),
        "rollout/stops.rs",
        "if release(state, |change| retried.contains(&change.id)) {",
        "if release(state, |change| retried.contains(&change.id)) && false {",
    ),
    # A rollout waits forever for a node that has died.
    "no-deadline": Mutation(
        "--lib deadlines_fail_a_node",
        "rollout/progress.rs",
        "timers.updating.get(&(node.bucket, node.has_fetched)).copied()",
        "None",
    ),
    # A node that was down before the change stops it.
    "silence-is-evidence": Mutation(
        search("default_plan"),
        "rollout/progress.rs",
        "&& node.has_fetched\n        && !state.is_held",
        "&& !state.is_held",
    ),
    # A silent first node that returns loads the change beside the one that has taken its place.
    "offers-stay-open": Mutation(
        search("default_plan"),
        "rollout/waves.rs",
        "if !overtaken.is_empty() {",
        "if false {",
    ),
    # A node on a timer loads a paused change.
    "pause-holds-nobody": Mutation(
        search("timers"),
        "rollout/state.rs",
        "!has_kept && report.fetched() != Some(rollout.candidate.id())",
        "!has_kept && report.fetched() != Some(rollout.candidate.id()) && false",
    ),
    # Every manual pull gets the change at once.
    "pull-skips-the-first-wave": Mutation(
        search("default_plan"),
        "rollout/first_node.rs",
        "&& !is_place_taken(tally)",
        "",
    ),
    # A whole wave updates at the same moment.
    "at-once-is-ignored": Mutation(
        "--lib at_once_limits",
        "rollout/waves.rs",
        "(at_once as usize).saturating_sub(updating);",
        "tally.nodes.len() + updating;",
    ),
    # Gates that should only report stop a rollout.
    "reporting-gates-stop": Mutation(
        "--lib gates_judge",
        "rollout/waves.rs",
        "verdict.is_enforced && gates::has_failed(verdict)",
        "gates::has_failed(verdict)",
    ),
    # A rollout that has started in its maintenance window starts further waves after that has closed.
    "wave-ignores-window": Mutation(
        "--lib closed_window",
        "rollout/waves.rs",
        "in_window(WaveDecision::StartNextWave)",
        "WaveDecision::StartNextWave",
    ),
    # A maintenance window opens late or early, because the next change of the clocks is ignored.
    "window-ignores-daylight-saving": Mutation(
        "--lib windows_follow_the_wall_clock",
        "rollout/windows.rs",
        "|jump| jump.timestamp().min(edge)",
        "|_| edge",
    ),
}
