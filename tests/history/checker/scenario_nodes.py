"""A sequence of node failures. No node may stay on a revision that its mail server did not confirm."""

import shutil

from fleet import until

# Seconds after a failed reload within which a node must have reverted.
REVERT_TIMEOUT = 5


def _good(fleet, retry=None):
    value = fleet.commit("good", retry=retry)
    fleet.wait_for(value)
    until("all nodes have confirmed the revision", fleet.all_have_reported)
    return value


def _bad(fleet, word):
    value = fleet.commit(word)
    until(f"all nodes try {value}", lambda: fleet.have_seen(value) == fleet.nodes)
    return value


def time_to_revert(node):
    (failed, _), (back, _) = node.reloads()[-2:]
    assert back - failed <= REVERT_TIMEOUT, f"{node.name} took {back - failed:.1f} s"
    return back - failed


def reload_fails(fleet):
    fleet.configure()
    stable = _good(fleet)
    bad = fleet.commit("invalid")
    fleet.wait_for_stop()

    def have_reported():
        count = len(fleet.have_seen(bad))
        return f"{count} nodes: {count} failed" in fleet.nodes[0].eccfg("nodes", "--failed", code=None)

    until("all nodes that tried the revision have reported the failure", have_reported)
    fleet.wait_for(stable)
    # The stop can spare the slowest nodes.
    failed = fleet.have_seen(bad)
    assert 2 * len(failed) > len(fleet.nodes), f"the rollout stopped after {len(failed)} failures"
    return f"the slowest node reverted after {max(map(time_to_revert, failed)):.2f} s"


def mail_server_dies_while_all_servers_are_down_and_half_the_nodes_lose_power(fleet):
    stable = _good(fleet, retry=fleet.wait_for_stop())
    _bad(fleet, "dies")
    for machine in [*fleet.cluster.members, *fleet.nodes[::2]]:
        machine.kill()
    fleet.start()
    fleet.wait_for(stable)
    fleet.cluster.heal()
    fleet.cluster.wait_for_members()
    _good(fleet, retry=fleet.wait_for_stop())


def key_is_revoked_on_another_member_during_a_long_poll(fleet):
    other, node = fleet.nodes[:2]
    other.admin("nodes", "revoke", node.name)
    assert node.child.wait(10) == 3
    node.admin("register")
    node.start()
    _good(fleet)


def key_is_copied_to_another_machine_and_both_are_renamed(fleet):
    victim, thief = fleet.nodes[-2:]
    thief.kill()
    shutil.copy(victim.etc / ".eccfg/key", thief.etc / ".eccfg/key")
    thief.eccfg("pull", "--auto")
    victim.eccfg("pull", "--auto")
    assert "2 machines use this name" in victim.eccfg("nodes", victim.name, code=None)
    key = thief.etc / ".eccfg/key"
    key.write_text(key.read_text().replace(victim.name, "mta0", 1))
    assert "can only write to" in thief.eccfg("put", "running", "--running-command", "echo a = 1", code=3)
    assert "cannot be used to report for node mta0" in thief.eccfg("pull", "--auto", code=3)
    victim.kill()
    for node in (victim, thief):
        node.admin("nodes", "remove", "--yes", node.name)
        node.name += "-renamed"
        node.admin("register", "--node-name", node.name)
    fleet.start()
    _good(fleet)


def drift_is_reported_and_reverted(fleet):
    other, node = fleet.nodes[:2]
    stable = node.file.read_text()
    node.file.write_text("manual edit")
    fleet.configure(nodes="drift = report")
    # A node checks its files every five minutes.
    node.clock_offset = 600
    node.eccfg("pull", "--auto")
    node.clock_offset = 0
    until("the drift is reported", lambda: "+manual edit" in other.eccfg("drift", node.name, code=None))
    fleet.configure(nodes="drift = restore restore_after = 0")
    node.eccfg("pull", "--auto")
    fleet.wait_for(stable)
    assert node.file.with_suffix(".mine").read_text() == "manual edit"


STEPS = [
    reload_fails,
    mail_server_dies_while_all_servers_are_down_and_half_the_nodes_lose_power,
    key_is_revoked_on_another_member_during_a_long_poll,
    key_is_copied_to_another_machine_and_both_are_renamed,
    drift_is_reported_and_reverted,
]
