"""Latency from a commit's acknowledgment until long-polling nodes are notified."""

from load import UNSUPPORTED
from peers.etcd import Etcd
from rounds import interleave, percentile
from table import Line
from watchers import watchers


def measure(bench):
    count, changes = bench.scale.waiting[0], bench.scale.changes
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
    if UNSUPPORTED in results["ours"]:
        line.note = UNSUPPORTED
    else:
        line.details["ours"] = _percentiles(results["ours"])
        line.ours = line.details["ours"]["p99"]
    return [line, *_measure_watchers(bench, bench.scale.fleet)]


def _measure_watchers(bench, count):
    with watchers(bench, count) as (_, commit):
        commits = [commit() for _ in range(bench.scale.rounds * bench.scale.changes)]
    notified = _percentiles(one["notified"] for one in commits)
    # A delayed acknowledgment would make the notifications look fast.
    since_sent = _percentiles([one["commit"] + micros for micros in one["notified"]] for one in commits)
    return [Line(f"commit -> {count:,} watchers with keys and reports notified, p99", "ms", notified["p99"], at_most=20, details=notified),
            Line("the same, measured from sending the commit", "ms", since_sent["p99"], details=since_sent)]


def _percentiles(rounds):
    times = [micros / 1e3 for result in rounds for micros in result]
    return {f"p{percent}": percentile(times, percent) for percent in (1, 50, 99, 100)}
