"""Many push at once, each to a branch of its own, through the leader of three servers."""

import statistics

import profiles
from peers.cluster import Cluster
from peers.etcd import etcds
from table import Line

MEMBERS = 3


def measure(bench):
    place, count, each = bench.place / "parallel", bench.scale.committers, 2 * bench.scale.commits
    cluster = Cluster(bench, place, MEMBERS)
    others = etcds(place, bench.ours.certificates, MEMBERS)
    servers = [bench.add(server) for server in [*cluster.members, *others]]
    leader, etcd = cluster.leader(), next(member for member in others if member.is_leader(bench.clients))
    clone, ours, theirs, cpu = cluster.bare_clone(leader), [], [], []
    for _ in range(bench.scale.rounds):
        before = _cpu_at_rest(cluster.members)
        with profiles.recorded("parallel", cluster.members, count * each):
            ours.append(bench.load.run(leader, count, "parallel", clone, each))
            cpu.append((_cpu_at_rest(cluster.members) - before) * 1e3 / (count * each))
        theirs.append(bench.load.run(etcd, count, "parallel-to-etcd", each, ours[-1]["bytes"]))
    memory = leader.process.memory("VmHWM") / 1e6
    for server in servers:
        bench.stop(server)
    rates = [statistics.median(count * each / turn["micros"] * 1e6 for turn in turns) for turns in (ours, theirs)]
    return [Line(f"{count} pushers to {count} branches, three servers", "/s", rates[0], "etcd of three", rates[1],
                 at_least=0.25, more_is_better=True, details={"ours": ours, "theirs": theirs}),
            Line("processor of three servers for each of these pushes", "ms", statistics.median(cpu)),
            Line("most memory of their leader", "MB", memory)]


def _cpu_at_rest(servers):
    for server in servers:
        server.process.rest()
    return sum(server.process.cpu() for server in servers)
