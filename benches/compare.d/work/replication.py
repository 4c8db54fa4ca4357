"""A cluster of three servers: commit latency and failover time."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import prepared
import profiles
from peers.cluster import Cluster
from peers.ecconfigd import Ecconfigd
from peers.etcd import Etcd, etcds
from table import Line
from turns import in_turns

MEMBERS = 3
BYTES = 2000
"""The approximate size of a push that changes one file."""
GOAL_MB = 60


def measure(bench):
    place = bench.place / "replication"
    cluster = Cluster(bench, place, MEMBERS)
    others = etcds(place, bench.ours.certificates, MEMBERS)
    alone = Ecconfigd(place, bench.programs, bench.history)
    etcd_alone = Etcd(place, bench.ours.certificates)
    servers = [*cluster.members, *others, alone, etcd_alone]
    for server in servers:
        bench.add(server)
    leader, etcd = cluster.leader(), next(member for member in others if member.is_leader(bench.clients))
    memory = max(member.process.memory() for member in cluster.members) / 1e6
    works = {
        "three": lambda: _commits(bench, cluster, leader, cluster.members),
        "one": lambda: _commits(bench, cluster, alone, [alone]),
        "etcd": lambda: _puts(bench, etcd),
        "one etcd": lambda: _puts(bench, etcd_alone),
        "curl to three": lambda: _by_curl(bench, cluster, leader),
        "curl to one": lambda: _by_curl(bench, cluster, alone),
        "etcdctl": lambda: _by_etcdctl(bench, etcd),
    }
    results = in_turns(bench.scale.rounds, {name: _at_rest(servers, work) for name, work in works.items()})
    took = {name: statistics.median(turns) for name, turns in results.items()}
    details = {"turns": results}
    lost = _lost_leader(bench, cluster, leader)
    for server in servers:
        bench.stop(server)
    return [
        _beside("commit, one server", took["one"], "one etcd member", took["one etcd"], details, 0.9),
        _beside("commit, three servers", took["three"], "three etcd members", took["etcd"], details, 0.7),
        _beside("commit with curl, one server", took["curl to one"], "etcdctl put, three", took["etcdctl"], details),
        _beside("commit with curl, three servers", took["curl to three"], "etcdctl put, three", took["etcdctl"], details),
        Line("leader killed -> next commit acknowledged", "s", lost, at_most=3),
        Line("memory of an idle member", "MB", memory, at_most=GOAL_MB),
    ]


def _at_rest(servers, work):
    """Waits until all servers are idle, so that background work from the previous run is not measured."""
    def begin():
        with ThreadPoolExecutor(len(servers)) as pool:
            list(pool.map(lambda server: server.process.rest(), servers))
        return work()
    return begin


def _beside(work, ours, against, theirs, details, goal=0.5):
    return Line(work, "ms", ours, against, theirs, at_least=goal, details=details)


def _commits(bench, cluster, server, members):
    clone = cluster.bare_clone(server)
    with profiles.recorded(f"commit-{len(members)}", members, bench.scale.pushes):
        times = bench.load.run(server, bench.scale.pushes, "commits", clone)
        server.process.rest(seconds=1)
    return _median(times)


def _puts(bench, etcd):
    return _median(bench.load.run(etcd, bench.scale.pushes, "puts-to-etcd", BYTES))


def _by_curl(bench, cluster, server):
    place, clients = bench.new_place(), cluster.clients_of(server)
    place.mkdir()
    bodies = prepared.pushes(clients, server.clone_url(), place, bench.scale.commits)
    return statistics.median(clients.push(server, body) for body in bodies) * 1e3


def _by_etcdctl(bench, member):
    values = (f"{number:0{BYTES}}" for number in range(bench.scale.commits))
    return statistics.median(member.put(bench.clients, value) for value in values) * 1e3


def _median(times):
    return statistics.median(one["micros"] for one in times) / 1e3


def _lost_leader(bench, cluster, leader):
    """Seconds from killing the leader until another member acknowledges a new commit."""
    survivor = next(member for member in cluster.members if member is not leader)
    clone = cluster.bare_clone(survivor)
    leader.process.child.kill()
    began = time.monotonic()
    bench.load.run(survivor, 1, "commits", clone)
    return time.monotonic() - began
