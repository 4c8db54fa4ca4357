"""A sequence of rollout scenarios, with the machines' clocks hours apart."""

from fleet import SUBCLUSTER, revision, until
from scenario_nodes import time_to_revert

WAVES = 'waves = ( "canary" "10%" "50%" "100%" )'
BAKE = 2


def _finish(fleet, value):
    fleet.nodes[0].eccfg("rollout", "wait", value.split()[0], "--timeout", "200")
    fleet.wait_for(value)
    assert fleet.outcomes()[0] == (revision(value), "complete"), fleet.outcomes()


def _in_first_wave(fleet, retry=None):
    value = fleet.commit("good", retry=retry)
    until("the canary runs the revision", lambda: fleet.nodes[0].runs(value))
    return value


def clocks_are_skewed(fleet):
    for machine in [*fleet.nodes, *fleet.cluster.members]:
        machine.kill()
        machine.clock_offset = (machine.number % 3 - 1) * 7200
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()
    fleet.start()
    fleet.configure(f"{WAVES} bake = {BAKE}")


def good_change_rolls_out_in_waves(fleet):
    value = fleet.commit("good")
    assert fleet.cluster.request(1, "GET", f"/config/{SUBCLUSTER}/boot/value?consistent")[1].decode() == value
    _finish(fleet, value)
    canary, *others = [next(when for when, loaded in node.reloads() if loaded == value) for node in fleet.nodes]
    assert canary + BAKE <= min(others) <= max(others) - BAKE, (canary, others)
    return f"from the first node to the last in {max(others) - canary:.1f} s"


def reload_fails_in_the_first_wave(fleet):
    stable = fleet.nodes[0].file.read_text()
    bad = fleet.commit("invalid")
    output = fleet.nodes[1].eccfg("rollout", "wait", code=1)
    assert all(text in output for text in ("stopped in wave 1 of 4", "mta0", "Reconfigure failed")), output
    fleet.wait_for(stable)
    assert fleet.have_seen(bad) == fleet.nodes[:1]
    assert "mta0" in fleet.nodes[1].eccfg("nodes", "--failed", code=None)
    return f"the canary reverted after {time_to_revert(fleet.nodes[0]):.2f} s"


def leader_is_killed_in_the_second_wave(fleet):
    leader = fleet.cluster.leader()
    value = fleet.commit("good", retry=fleet.wait_for_stop())
    waiting = fleet.nodes[leader].spawn("rollout", "wait", "--timeout", "200")
    until("the second wave has started", lambda: len(fleet.have_seen(value)) > 1)
    fleet.cluster.members[leader].kill()
    assert waiting.wait() == 0, waiting.stdout.read()
    fleet.wait_for(value)
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()


def offline_node_applies_its_revision_when_it_returns(fleet):
    offline = fleet.nodes[1]
    offline.kill()
    value = fleet.commit("good")
    until("the revision is assigned to the offline node", lambda: value.startswith(f"{_assigned(fleet, offline)} "))
    assert fleet.rollout("state") == "running"
    offline.start()
    _finish(fleet, value)


def _assigned(fleet, node):
    return next(row["assigned"] for row in fleet.get(f"/nodes?subcluster={SUBCLUSTER}") if row["node"] == node.name)


def canary_fails_during_the_bake_time(fleet):
    fleet.configure(f"{WAVES} bake = {3 * BAKE}")
    canary, stable = fleet.nodes[0], fleet.nodes[0].file.read_text()
    value = _in_first_wave(fleet)
    until("the bake time has started", lambda: (fleet.rollout("waiting") or {}).get("for") == "bake")
    (canary.root / "active").write_text("unhealthy\n")
    until("the rollout stops", lambda: fleet.rollout("state") == "stopped")
    assert [failed["node"] for failed in fleet.rollout("stop")["nodes"]] == [canary.name]
    fleet.wait_for(stable)
    assert fleet.have_seen(value) == [canary]


def aborted_change_is_not_released_by_another_commit(fleet):
    fleet.configure(f"{WAVES} bake = 3600")
    stable = fleet.nodes[0].file.read_text()
    value = _in_first_wave(fleet, retry=fleet.wait_for_stop())
    fleet.nodes[1].admin("rollout", "abort")
    fleet.wait_for(stable)
    aborted = fleet.rollout("release")
    other = fleet.commit("good", keeps=value)
    until("the commit is held back", lambda: (fleet.rollout("queued") or {}).get("own", {}).get("revision") == revision(other))
    # A stopped release cannot be promoted, and a retry must name the release that it would start.
    assert [fleet.command(command, aborted) for command in ("promote", "retry")] == [400, 409]
    assert (fleet.rollout("state"), fleet.outcomes()[0]) == ("stopped", (revision(value), "aborted"))
    assert all(node.runs(stable) for node in fleet.nodes) and fleet.have_seen(value) == fleet.nodes[:1]


def superseding_rollout_stays_paused_across_a_leader_change(fleet):
    canary, other = fleet.nodes[:2]
    first = _in_first_wave(fleet, retry=fleet.wait_for_stop())
    fleet.commit_settings(f"{WAVES} bake = 0")
    canary.kill()
    second = fleet.commit("good")
    until("the revision is assigned to the canary", lambda: second.startswith(f"{_assigned(fleet, canary)} "))
    other.admin("rollout", "pause")
    fleet.cluster.members[fleet.cluster.leader()].kill()
    canary.start()
    until("the canary runs the revision", lambda: canary.runs(second))
    assert until("a new leader is elected", lambda: fleet.rollout("state")) == "paused"
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()
    assert fleet.have_seen(second) == [canary]
    other.admin("rollout", "resume")
    _finish(fleet, second)
    assert fleet.have_seen(first) == [canary]


STEPS = [
    clocks_are_skewed,
    good_change_rolls_out_in_waves,
    reload_fails_in_the_first_wave,
    leader_is_killed_in_the_second_wave,
    offline_node_applies_its_revision_when_it_returns,
    canary_fails_during_the_bake_time,
    aborted_change_is_not_released_by_another_commit,
    superseding_rollout_stays_paused_across_a_leader_change,
]
