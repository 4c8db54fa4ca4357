"""Concurrent pushes to separate branches, through the leader of three servers."""

import statistics
import time

import profiles
from peers.cluster import Cluster
from peers.etcd import etcds
from table import Line

MEMBERS = 3
QUIET_S = 6
"""A server starts searching new packs for deltas after five seconds without a change."""


def measure(bench):
    place, count, each = bench.place / "parallel", bench.scale.committers, _each(bench)
    cluster = Cluster(bench, place, MEMBERS)
    others = etcds(place, bench.ours.certificates, MEMBERS)
    servers = [bench.add(server) for server in [*cluster.members, *others]]
    leader, etcd = cluster.leader(), next(member for member in others if member.is_leader(bench.clients))
    clone, ours, theirs = cluster.bare_clone(leader), [], []
    for _ in range(bench.scale.rounds):
        ours.append(pushes(bench, cluster, leader, clone))
        theirs.append(bench.load.run(etcd, count, "parallel-to-etcd", each, ours[-1]["bytes"]))
    memory = leader.process.memory("VmHWM") / 1e6
    for server in servers:
        bench.stop(server)
    rates = [statistics.median(rate(bench, turn) for turn in turns) for turns in (ours, theirs)]
    return [Line(f"{count} pushers to {count} branches, three servers", "/s", rates[0], "three etcd members", rates[1],
                 at_least=0.25, more_is_better=True, details={"ours": ours, "theirs": theirs}),
            Line("CPU of three servers per push", "ms", statistics.median(turn["cpu"] for turn in ours)),
            Line("peak memory of the leader", "MB", memory)]


def pushes(bench, cluster, leader, clone):
    """Runs one round. The result includes the CPU milliseconds of all members per push."""
    count, each = bench.scale.committers, _each(bench)
    before = _cpu_at_rest(cluster.members)
    with profiles.recorded("parallel", cluster.members, count * each):
        turn = bench.load.run(leader, count, "parallel", clone, each)
        # Count the repack in this round, so that it does not slow down the next one.
        time.sleep(QUIET_S if bench.scale.rounds > 1 else 0)
        return {**turn, "cpu": (_cpu_at_rest(cluster.members) - before) * 1e3 / (count * each)}


def rate(bench, turn):
    """Commits per second."""
    return bench.scale.committers * _each(bench) / turn["micros"] * 1e6


def _each(bench):
    return 2 * bench.scale.commits


def _cpu_at_rest(servers):
    for server in servers:
        server.process.rest()
    return sum(server.process.cpu() for server in servers)
