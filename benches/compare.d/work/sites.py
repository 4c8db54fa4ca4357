"""Many sites: the cost of read replicas for the leader, and of a site's nodes for its read replica."""

import time

from peers.cluster import Cluster
from rounds import percentile
from table import Line


def measure(bench):
    directory, scale = bench.directory / "sites", bench.scale
    cluster = Cluster(bench, directory, 3)
    for member in cluster.members:
        bench.add(member)
    lines = _leader(bench, cluster, "leader of three")
    cluster.add_read_replicas(directory, scale.sites)
    lines += _leader(bench, cluster, f"leader with {scale.sites} sites")
    # In a real deployment, the other sites would not share this site's CPUs.
    *others, site = cluster.members[3:]
    for other in others:
        bench.stop(other)
    lines += _site(bench, cluster, site)
    for member in [*cluster.members[:3], site]:
        bench.stop(member)
    return lines


def _leader(bench, cluster, what):
    leader, count = cluster.leader(), 4 * bench.scale.commits
    clone, process = cluster.bare_clone(leader), leader.process
    process.wait_until_idle(timeout=5)
    before = process.cpu()
    time.sleep(bench.scale.seconds)
    idle, before = (process.cpu() - before) / bench.scale.seconds, process.cpu()
    bench.load.run(leader, count, "commits", clone)
    return [Line(f"{what}, idle CPU", "%", idle * 100),
            Line(f"{what}, CPU per commit", "ms", process.cpu_since(before, count)),
            Line(f"{what}, memory", "MB", process.memory() / 1e6)]


def _site(bench, cluster, site):
    count = bench.scale.site_nodes
    cluster.clients_of(site).run("curl", "--silent", "--fail", "--cacert", site.certificates / "server.crt",
                                 f"{site.clone_url()}/boot/?consistent")
    notified = bench.load.run(site, count, "notify", cluster.bare_clone(site), bench.scale.changes)
    with bench.load.waiting(site, count):
        memory = site.process.memory() / 1e6
    return [Line(f"commit -> {count:,} nodes of one site notified, p99", "ms", percentile(notified, 99) / 1e3),
            Line("memory of that site's read replica", "MB", memory)]
