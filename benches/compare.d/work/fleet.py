"""Thousands of nodes with keys on one of three members: their cost, and how quickly a rollout stops."""

import json
import statistics
import subprocess
import time
from functools import partial

from load import Load
from peers.cluster import Cluster
from rounds import compare, percentile

MEMBERS = 3
SETTLE_S = 2


def measure(bench):
    count = bench.scale.fleet
    results = compare(bench, bench.scale.long_rounds, lambda programs: partial(_round, bench, programs))
    return [
        results.line(f"node failure -> {count // 2:,} of {count:,} nodes notified to revert, p99", "ms", "revert", at_most=250),
        results.line(f"{count:,} nodes reconnect after a restart", "s", "reconnect", at_most=5),
        results.line(f"list of {count:,} nodes, slowest member", "ms", "list", at_most=100),
        results.line(f"peak memory of a member with {count:,} nodes", "MB", "memory", at_most=512),
    ]


def _round(bench, programs):
    """Uses a new cluster, because a stopped rollout holds back later revisions."""
    cluster = Cluster(bench, programs, MEMBERS)
    cluster.commit_global("ecconfigd.conf", f'rollout {{ waves = ( "1%" "10%" "50%" ) bake = 0 at_once = {bench.scale.fleet} }}\n')
    server = cluster.members[-1]
    with start_nodes(bench, server, "--keys") as nodes:
        send_command(nodes, "connect")
        send_command(nodes, "poll")
        server.process.stop()
        server.start()
        reconnect = send_command(nodes, "connect")[-1] / 1e6
        cluster.wait_for_voters(MEMBERS)
        node_list = max(statistics.median(_time_node_list(member) for _ in range(5)) for member in cluster.members)
        revert = _failing_rollout(bench, server, nodes)
    memory = max(member.process.memory("VmHWM") for member in cluster.members) / 1e6
    bench.stop_all()
    return {"revert": revert, "reconnect": reconnect, "list": node_list, "memory": memory}


def _failing_rollout(bench, server, nodes):
    """A revision fails on the last node of the third wave, while the others in that wave are sending their reports."""
    clone = bench.bare_clone(server)
    # The size of a wave depends on the nodes that the leader knows, so all reports must have reached it.
    time.sleep(SETTLE_S)
    bench.load.run(server, 1, "commits", clone)
    times = send_command(nodes, "follow")
    return percentile(times["reverted"], 99) / 1e3


def start_nodes(bench, server, *options):
    # Another build may have another protocol for its nodes, which only its own load generator speaks.
    own = server.programs / "examples/load"
    load = Load(own) if server.programs == bench.other_programs and own.exists() else bench.load
    command = load.command(server, bench.scale.fleet, "fleet", *options)
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def send_command(nodes, word):
    print(word, file=nodes.stdin, flush=True)
    return json.loads(nodes.stdout.readline())


def _time_node_list(member):
    curl = ["curl", "--silent", "--fail", "--cacert", member.certificates / "server.crt", "--user", member.account,
            "--output", "/dev/null", "--write-out", "%{time_total}", f"https://localhost:{member.port}/nodes"]
    return float(subprocess.check_output(curl)) * 1e3
