"""Compares this version with those given by `--against`, in interleaved rounds."""

import statistics
import tempfile
from pathlib import Path

from peers.cluster import Cluster
from peers.ecconfigd import Ecconfigd
from rounds import interleave
from table import Line

from . import parallel, start

MEMBERS = 3


def standalone(bench):
    """Memory, commits and startup of a standalone server."""
    return _compare_versions(bench, _Standalone, {
        "standalone server, memory after startup": ("MB", _Standalone.memory),
        "commit, one server": ("ms", _Standalone.commit),
        "disk writes per commit": ("kB", _Standalone.written),
        "exec to READY=1": ("ms", _Standalone.ready),
    })


def cluster(bench):
    """Commits through the leader of three servers."""
    return _compare_versions(bench, _Cluster, {
        "commit, three servers": ("ms", _Cluster.commit),
        f"{bench.scale.committers} pushers, three servers": ("/s", _Cluster.pushers),
    })


def _compare_versions(bench, kind, workloads):
    if not bench.others:
        return []
    servers_before = list(bench.servers)
    versions = [kind(bench, programs) for programs in [bench.programs, *bench.others]]
    lines = []
    for work, (unit, measure) in workloads.items():
        results = interleave(2 * bench.scale.rounds - 1, {n: lambda one=one: measure(one) for n, one in enumerate(versions)})
        ours, *theirs = map(statistics.median, results.values())
        lines += [Line(work, unit, ours, programs.name, other, more_is_better=unit == "/s", details={"rounds": results})
                  for programs, other in zip(bench.others, theirs)]
    for server in [server for server in bench.servers if server not in servers_before]:
        bench.stop(server)
    return lines


def _new_directory(bench):
    return Path(tempfile.mkdtemp(dir=bench.directory))


def _commits(bench, server, clone):
    """The median commit latency in milliseconds."""
    return statistics.median(one["micros"] for one in bench.load.run(server, bench.scale.pushes, "commits", clone)) / 1e3


class _Standalone:
    def __init__(self, bench, programs):
        self.bench, self.clone = bench, bench.new_directory()
        self.server = bench.add(Ecconfigd(_new_directory(bench), programs, bench.history))
        self.server.process.wait_until_idle()
        self.large = start.prepare(bench, _new_directory(bench), programs)
        bench.clients.git("clone", "--quiet", "--bare", bench.history, self.clone)

    def memory(self):
        self.server.process.stop()
        self.server.start()
        self.server.process.wait_until_idle()
        return self.server.process.memory() / 1e6

    def commit(self):
        elapsed = _commits(self.bench, self.server, self.clone)
        self.server.process.wait_until_idle(seconds=1.5)
        return elapsed

    def written(self):
        before = self.server.process.written()
        self.commit()
        return (self.server.process.written() - before) / self.bench.scale.pushes / 1e3

    def ready(self):
        return start.until_ready(self.large)


class _Cluster:
    def __init__(self, bench, programs):
        self.bench, self.cluster = bench, Cluster(bench, _new_directory(bench), MEMBERS, programs)
        for member in self.cluster.members:
            bench.add(member)
        self.leader = self.cluster.leader()
        self.clone = self.cluster.bare_clone(self.leader)

    def commit(self):
        elapsed = _commits(self.bench, self.leader, self.clone)
        self.leader.process.wait_until_idle(seconds=1.5)
        return elapsed

    def pushers(self):
        return parallel.rate(self.bench, parallel.pushes(self.bench, self.cluster, self.leader, self.clone))
