"""A cluster of three servers: commit latency and failover time."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import profiles
from peers.cluster import Cluster
from peers.ecconfigd import Ecconfigd
from peers.etcd import Etcd, etcd_cluster
from rounds import interleave
from table import Line

MEMBERS = 3
BYTES = 2000
"""The approximate size of a push that changes one file."""
GOAL_MB = 60


def measure(bench):
    directory = bench.directory / "replication"
    cluster = Cluster(bench, directory, MEMBERS)
    others = etcd_cluster(directory, bench.ours.certificates, MEMBERS)
    standalone = Ecconfigd(directory, bench.programs, bench.history)
    standalone_etcd = Etcd(directory, bench.ours.certificates)
    servers = [*cluster.members, *others, standalone, standalone_etcd]
    for server in servers:
        bench.add(server)
    leader, etcd = cluster.leader(), next(member for member in others if member.is_leader(bench.clients))
    memory = max(member.process.memory() for member in cluster.members) / 1e6
    workloads = {
        "three": lambda: _commits(bench, cluster, leader, cluster.members),
        "one": lambda: _commits(bench, cluster, standalone, [standalone]),
        "etcd": lambda: _puts(bench, etcd),
        "one etcd": lambda: _puts(bench, standalone_etcd),
    }
    results = interleave(bench.scale.rounds, {name: _when_idle(servers, work) for name, work in workloads.items()})
    elapsed = {name: statistics.median(rounds) for name, rounds in results.items()}
    details = {"rounds": results}
    failover = _failover_time(bench, cluster, leader)
    for server in servers:
        bench.stop(server)
    return [
        _comparison("commit, one server", elapsed["one"], "one etcd member", elapsed["one etcd"], details, 0.9),
        _comparison("commit, three servers", elapsed["three"], "three etcd members", elapsed["etcd"], details, 0.7),
        Line("leader killed -> next commit acknowledged", "s", failover, at_most=3),
        Line("memory of an idle member", "MB", memory, at_most=GOAL_MB),
    ]


def _when_idle(servers, work):
    """Waits until all servers are idle, so that background work from the previous run is not measured."""
    def begin():
        with ThreadPoolExecutor(len(servers)) as pool:
            list(pool.map(lambda server: server.process.wait_until_idle(), servers))
        return work()
    return begin


def _comparison(work, ours, against, theirs, details, goal=0.5):
    return Line(work, "ms", ours, against, theirs, at_least=goal, details=details)


def _commits(bench, cluster, server, members):
    clone = cluster.bare_clone(server)
    with profiles.recorded(f"commit-{len(members)}", members, bench.scale.pushes):
        times = bench.load.run(server, bench.scale.pushes, "commits", clone)
        server.process.wait_until_idle(seconds=1)
    return _median(times)


def _puts(bench, etcd):
    return _median(bench.load.run(etcd, bench.scale.pushes, "puts-to-etcd", BYTES))


def _median(times):
    return statistics.median(one["micros"] for one in times) / 1e3


def _failover_time(bench, cluster, leader):
    """Seconds from killing the leader until another member acknowledges a new commit."""
    survivor = next(member for member in cluster.members if member is not leader)
    clone = cluster.bare_clone(survivor)
    leader.process.child.kill()
    started = time.monotonic()
    bench.load.run(survivor, 1, "commits", clone)
    return time.monotonic() - started
