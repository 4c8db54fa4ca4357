"""Latency from a commit's acknowledgment until long-polling nodes are notified."""

from peers.etcd import Etcd
from rounds import compare, percentile


def measure(bench):
    count = bench.scale.waiting

    def notify(server, *workload):
        return lambda: {"p99": percentile(bench.load.run(server, count, *workload, bench.scale.changes), 99) / 1e3}

    def prepare(programs):
        server = bench.start_ecconfigd(programs)
        return notify(server, "notify", bench.bare_clone(server))

    etcd = bench.add(Etcd(bench.new_server_directory(), bench.certificates))
    results = compare(bench, bench.scale.rounds, prepare, {etcd.name: notify(etcd, "notify-etcd")})
    return [results.line(f"commit -> {count:,} long-polling nodes notified, p99", "ms", "p99", etcd.name, at_least=1)]
