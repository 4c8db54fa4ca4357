"""Concurrent pushes to separate branches, through the leader of three servers."""

import statistics
import time

import profiles
from peers.cluster import Cluster
from peers.etcd import etcd_cluster
from table import Line

MEMBERS = 3
QUIET_S = 6
"""A server starts searching new packs for deltas after five seconds without a change."""


def measure(bench):
    directory, count, each = bench.directory / "parallel", bench.scale.committers, _each(bench)
    cluster = Cluster(bench, directory, MEMBERS)
    others = etcd_cluster(directory, bench.ours.certificates, MEMBERS)
    servers = [bench.add(server) for server in [*cluster.members, *others]]
    leader, etcd = cluster.leader(), next(member for member in others if member.is_leader(bench.clients))
    clone, ours, theirs = cluster.bare_clone(leader), [], []
    for _ in range(bench.scale.rounds):
        ours.append(pushes(bench, cluster, leader, clone))
        theirs.append(bench.load.run(etcd, count, "parallel-to-etcd", each, ours[-1]["bytes"]))
    memory = leader.process.memory("VmHWM") / 1e6
    for server in servers:
        bench.stop(server)
    rates = [statistics.median(rate(bench, result) for result in rounds) for rounds in (ours, theirs)]
    return [Line(f"{count} pushers to {count} branches, three servers", "/s", rates[0], "three etcd members", rates[1],
                 at_least=0.25, more_is_better=True, details={"ours": ours, "theirs": theirs}),
            Line("CPU of three servers per push", "ms", statistics.median(result["cpu"] for result in ours)),
            Line("peak memory of the leader", "MB", memory)]


def pushes(bench, cluster, leader, clone):
    """Runs one round. The result includes the CPU milliseconds of all members per push."""
    count, each = bench.scale.committers, _each(bench)
    before = _cpu_when_idle(cluster.members)
    with profiles.recorded("parallel", cluster.members, count * each):
        result = bench.load.run(leader, count, "parallel", clone, each)
        # Count the repack in this round, so that it does not slow down the next one.
        time.sleep(QUIET_S if bench.scale.rounds > 1 else 0)
        return {**result, "cpu": (_cpu_when_idle(cluster.members) - before) * 1e3 / (count * each)}


def rate(bench, result):
    """Commits per second."""
    return bench.scale.committers * _each(bench) / result["micros"] * 1e6


def _each(bench):
    return 2 * bench.scale.commits


def _cpu_when_idle(servers):
    for server in servers:
        server.process.wait_until_idle()
    return sum(server.process.cpu() for server in servers)
