"""Latency from a commit's acknowledgment until long-polling nodes are notified."""

from peers.etcd import Etcd
from rounds import interleave, percentile
from table import Line


def measure(bench):
    count, changes = bench.scale.waiting, bench.scale.changes
    etcd = bench.add(Etcd(bench.directory, bench.ours.certificates))
    clone = bench.bare_clone(bench.ours)
    results = interleave(bench.scale.rounds, {
        "ours": lambda: bench.load.run(bench.ours, count, "notify", clone, changes),
        "etcd": lambda: bench.load.run(etcd, count, "notify-etcd", changes),
    })
    bench.stop(etcd)
    work = f"commit -> {count:,} long-polling nodes notified, p99"
    theirs = _percentiles(results["etcd"])
    line = Line(work, "ms", None, etcd.name, theirs["p99"], at_least=1, at_most=100, details={"theirs": theirs})
    line.ours = _percentiles(results["ours"])["p99"]
    return [line]


def _percentiles(rounds):
    times = [micros / 1e3 for result in rounds for micros in result]
    return {f"p{percent}": percentile(times, percent) for percent in (1, 50, 99, 100)}
