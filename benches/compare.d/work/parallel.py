"""Concurrent pushes to separate branches, through the leader of three servers."""

import time

import profiles
from peers.cluster import Cluster
from peers.etcd import start_etcd_cluster
from rounds import compare

from .replication import ETCD, MEMBERS, PUSH_BYTES

QUIET_S = 6
"""A server starts searching new packs for deltas after five seconds without a change."""


def measure(bench):
    count = bench.scale.committers
    each = 2 * bench.scale.commits

    def run(server, *workload):
        return {"rate": count * each / bench.load.run(server, count, *workload)["micros"] * 1e6}

    def prepare(programs):
        cluster = Cluster(bench, programs, MEMBERS)
        clone = bench.bare_clone(cluster.leader())
        cluster.wait_until_idle()
        return lambda: run_round(cluster, clone)

    def run_round(cluster, clone):
        with profiles.recorded("parallel", cluster.members, count * each):
            result = run(cluster.leader(), "parallel", clone, each)
            # The repack must not slow down the next round.
            time.sleep(QUIET_S if bench.scale.long_rounds > 1 else 0)
            cluster.wait_until_idle()
        return result

    etcd = start_etcd_cluster(bench, MEMBERS)
    peers = {ETCD: lambda: run(etcd, "parallel-to-etcd", each, PUSH_BYTES)}
    results = compare(bench, bench.scale.long_rounds, prepare, peers)
    return [results.line(f"{count} pushers to {count} branches, three servers", "/s", "rate", ETCD, more_is_better=True)]
