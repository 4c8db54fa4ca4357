"""Thousands of nodes with keys on one of three members: their cost, and how quickly a rollout stops."""

import json
import statistics
import subprocess
import time

from peers.cluster import Cluster
from rounds import percentile
from table import Line

MEMBERS = 3
ROUNDS = 20
"""Polls per node. Many are needed because CPU time has 10 ms resolution."""
SETTLE_S = 2


def measure(bench):
    count, cluster = bench.scale.fleet, _cluster(bench, bench.directory / "fleet")
    server = cluster.members[-1]
    with start_nodes(bench, server) as nodes:
        by_password = _idle_cost(server, nodes, count)
    with start_nodes(bench, server, "--keys") as nodes:
        by_key = _idle_cost(server, nodes, count)
        server.process.stop()
        server.start()
        handshakes = send_command(nodes, "connect")[-1] / 1e6
        cluster.wait_for_voters(MEMBERS)
        member_list = max(statistics.median(_time_node_list(member) for _ in range(5)) for member in cluster.members)
        resident = max(member.process.memory() for member in cluster.members) / 1e6
        rollout = _failing_rollout(bench, cluster, server, nodes, "a follower")
    for member in cluster.members:
        bench.stop(member)
    return [
        Line("idle node with a key, CPU per poll", "us", by_key, "with a password", by_password, at_least=0.77),
        Line(f"{count:,} nodes with keys reconnect after a restart", "s", handshakes, at_most=5),
        Line(f"GET /nodes with {count:,} nodes, slowest member", "ms", member_list, at_most=100),
        Line("memory of the member that serves all nodes", "MB", resident, at_most=150),
        *rollout,
    ]


def _cluster(bench, directory):
    cluster = Cluster(bench, directory, MEMBERS)
    for member in cluster.members:
        bench.add(member)
    cluster.commit_global("ecconfigd.conf", f'rollout {{ waves = ( "1%" "10%" "50%" ) bake = 0 at_once = {bench.scale.fleet} }}\n')
    return cluster


def _failing_rollout(bench, cluster, server, nodes, where):
    """A revision fails on the last node of the third wave, while the others in that wave are sending their reports."""
    clone = cluster.bare_clone(server)
    # The size of a wave depends on the nodes that the leader knows, so all reports must have reached it.
    time.sleep(SETTLE_S)
    bench.load.run(server, 1, "commits", clone)
    times = send_command(nodes, "follow")
    leader_peak, server_peak = (member.process.memory("VmHWM") / 1e6 for member in (cluster.leader(), server))
    return [
        Line(f"{bench.scale.fleet // 2:,} nodes on {where} notified in waves", "s", times["notified"][-1] / 1e6),
        Line("node failure -> those nodes notified to revert, p99", "ms", percentile(times["reverted"], 99) / 1e3, at_most=250),
        Line("peak memory of the leader", "MB", leader_peak, at_most=150),
        Line("peak memory of the member that serves all nodes", "MB", server_peak, at_most=150),
    ]


def start_nodes(bench, server, *options):
    command = bench.load.command(server, bench.scale.fleet, "fleet", *options)
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def send_command(nodes, word):
    print(word, file=nodes.stdin, flush=True)
    return json.loads(nodes.stdout.readline())


def _idle_cost(server, nodes, count):
    send_command(nodes, "connect")
    server.process.wait_until_idle(timeout=5)
    before = server.process.cpu()
    for _ in range(ROUNDS):
        send_command(nodes, "poll")
    return server.process.cpu_since(before, ROUNDS * count) * 1e3


def _time_node_list(member):
    curl = ["curl", "--silent", "--fail", "--cacert", member.certificates / "server.crt", "--user", member.account,
            "--output", "/dev/null", "--write-out", "%{time_total}", f"https://localhost:{member.port}/nodes"]
    return float(subprocess.check_output(curl)) * 1e3
