"""A cluster of three servers: commit latency and failover time."""

import statistics
import time

import profiles
from peers.cluster import Cluster
from peers.etcd import start_etcd_cluster
from rounds import compare
from wrk import Request

MEMBERS = 3
ETCD = "three etcd members"
PUSH_BYTES = 2000
"""The approximate size of a push that changes one file."""


def measure(bench):
    etcd = start_etcd_cluster(bench, MEMBERS)
    peers = {ETCD: lambda: _latency(bench, etcd, "puts-to-etcd", PUSH_BYTES)}
    results = compare(bench, bench.scale.rounds, lambda programs: _commits(bench, programs), peers)
    return [results.line("commit on an open connection, three servers", "ms", "time", ETCD)]


def measure_failover(bench):
    def prepare(programs):
        cluster = Cluster(bench, programs, MEMBERS)
        return lambda: _fail_over(bench, cluster)

    results = compare(bench, bench.scale.rounds, prepare)
    return [results.line("leader killed -> next commit acknowledged", "s", "time", at_most=10)]


def _commits(bench, programs):
    cluster = Cluster(bench, programs, MEMBERS)
    clone = bench.bare_clone(cluster.leader())
    cluster.wait_until_idle()

    def run_round():
        with profiles.recorded("commit", cluster.members, bench.scale.pushes):
            result = _latency(bench, cluster.leader(), "commits", clone)
            cluster.wait_until_idle()
        return result

    return run_round


def _latency(bench, server, *workload):
    writes = bench.load.run(server, bench.scale.pushes, *workload)
    return {"time": statistics.median(write["micros"] for write in writes) / 1e3}


def _fail_over(bench, cluster):
    leader = cluster.leader()
    survivor = next(member for member in cluster.members if member is not leader)
    clone = bench.bare_clone(survivor)
    leader.process.child.kill()
    started = time.monotonic()
    bench.load.run(survivor, 1, "commits", clone)
    elapsed = time.monotonic() - started
    leader.process.child.wait()
    leader.start()
    cluster.wait_for_voters(MEMBERS)
    # The next round may clone from this member, so it must have the commit.
    Request(f"{leader.url}/boot/?consistent", account=leader.account).check(200)
    return {"time": elapsed}
