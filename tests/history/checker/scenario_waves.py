"""A sequence of rollout scenarios, with the machines' clocks hours apart."""

from fleet import SUBCLUSTER, until
from scenario_nodes import time_to_go_back

WAVES = 'waves = ( "canary" "10%" "50%" "100%" )'
BAKE = 2


def _finish(fleet, value):
    fleet.nodes[0].eccfg("rollout", "wait", value.split()[0], "--timeout", "200")
    fleet.wait_for(value)


def _in_first_wave(fleet):
    value = fleet.commit("good")
    until("the canary runs the revision", lambda: fleet.nodes[0].runs(value))
    return value


def the_clocks_are_set_apart(fleet):
    for machine in [*fleet.nodes, *fleet.cluster.members]:
        machine.kill()
        machine.clock_offset = (machine.number % 3 - 1) * 7200
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()
    fleet.start()
    fleet.configure(f"{WAVES} bake = {BAKE}")


def a_good_change_goes_out_in_waves(fleet):
    value = fleet.commit("good")
    assert fleet.cluster.ask(1, "GET", f"/config/{SUBCLUSTER}/boot/value?consistent")[1].decode() == value
    _finish(fleet, value)
    canary, *others = [next(when for when, loaded in node.told() if loaded == value) for node in fleet.nodes]
    assert canary + BAKE <= min(others) <= max(others) - BAKE, (canary, others)
    return f"from the first node to the last in {max(others) - canary:.1f} s"


def a_reload_fails_in_the_first_wave(fleet):
    good = fleet.nodes[0].file.read_text()
    bad = fleet.commit("invalid")
    assert "stopped in wave 1 of 4: mta0" in fleet.nodes[1].eccfg("rollout", "wait", code=1)
    fleet.wait_for(good)
    assert fleet.have_seen(bad) == fleet.nodes[:1]
    return f"the canary reverted after {time_to_go_back(fleet.nodes[0]):.2f} s"


def the_leader_is_killed_in_the_second_wave(fleet):
    leader = fleet.cluster.leader()
    value = fleet.commit("good")
    waiting = fleet.nodes[leader].spawn("rollout", "wait", "--timeout", "200")
    until("the second wave has started", lambda: len(fleet.have_seen(value)) > 1)
    fleet.cluster.members[leader].kill()
    assert waiting.wait() == 0, waiting.stdout.read()
    fleet.wait_for(value)
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()


def a_node_is_away_and_takes_what_is_due_when_it_is_back(fleet):
    away = fleet.nodes[1]
    away.kill()
    value = fleet.commit("good")
    until("the revision is assigned to the offline node", lambda: value.startswith(f"{_due(fleet, away)} "))
    assert fleet.rollout("state") == "running"
    away.start()
    _finish(fleet, value)


def _due(fleet, node):
    return next(row["assigned"] for row in fleet.get(f"/nodes?subcluster={SUBCLUSTER}") if row["node"] == node.name)


def a_change_is_aborted(fleet):
    fleet.configure(f"{WAVES} bake = 3600")
    good = fleet.nodes[0].file.read_text()
    value = _in_first_wave(fleet)
    fleet.nodes[1].administer("rollout", "abort")
    fleet.wait_for(good)
    assert fleet.have_seen(value) == fleet.nodes[:1]


def a_change_is_superseded_by_one_that_is_paused_over_a_change_of_the_leader(fleet):
    canary, other = fleet.nodes[:2]
    first = _in_first_wave(fleet)
    fleet.configure(f"{WAVES} bake = 0")
    canary.kill()
    second = fleet.commit("good")
    until("the revision is assigned to the canary", lambda: second.startswith(f"{_due(fleet, canary)} "))
    other.administer("rollout", "pause")
    fleet.cluster.members[fleet.cluster.leader()].kill()
    canary.start()
    until("the canary runs the revision", lambda: canary.runs(second))
    assert until("a new leader is elected", lambda: fleet.rollout("state")) == "paused"
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()
    assert fleet.have_seen(second) == [canary]
    other.administer("rollout", "resume")
    _finish(fleet, second)
    assert fleet.have_seen(first) == [canary]


STEPS = [
    the_clocks_are_set_apart,
    a_good_change_goes_out_in_waves,
    a_reload_fails_in_the_first_wave,
    the_leader_is_killed_in_the_second_wave,
    a_node_is_away_and_takes_what_is_due_when_it_is_back,
    a_change_is_aborted,
    a_change_is_superseded_by_one_that_is_paused_over_a_change_of_the_leader,
]
