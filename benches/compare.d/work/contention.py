"""Many real eccfg processes commit different files to one subcluster concurrently, through three members."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import profiles
from peers.cluster import Cluster
from table import Line


def measure(bench):
    cluster, count = Cluster(bench, bench.directory / "contention", 3), bench.scale.committers
    for member in cluster.members:
        bench.add(member)
    first = cluster.members[0]
    _curl(cluster, first, "--request", "PUT", "/subclusters/small")
    nodes = [_Node(bench, cluster, number) for number in range(count)]
    clients_before = sum(os.times()[2:4])
    started, before = time.monotonic(), sum(member.process.cpu() for member in cluster.members)
    with profiles.recorded("contention", cluster.members, count * bench.scale.rounds), ThreadPoolExecutor(count) as pool:
        times = [one for own in pool.map(lambda node: node.commits(bench.scale.rounds), nodes) for one in own]
        elapsed, done = time.monotonic() - started, [one for one in times if one]
    client_cpu = sum(os.times()[2:4]) - clients_before
    cpu = sum(member.process.cpu() for member in cluster.members) - before
    for member in cluster.members:
        bench.stop(member)
    return [Line(f"{count} concurrent eccfg commits to one branch", "/s", len(done) / elapsed, "goal", 200, at_least=1, more_is_better=True),
            Line("slowest commit", "s", max(done), at_most=30),
            Line("commits that ran out of retries", "", len(times) - len(done), at_most=0),
            Line("CPU of three servers per commit", "ms", cpu / len(done) * 1e3),
            Line("client CPU per commit", "ms", client_cpu / len(done) * 1e3)]


def _curl(cluster, server, *args):
    cluster.clients.run("curl", "--silent", "--fail", "--cacert", server.certificates / "server.crt", "--user", server.account,
                        *args[:-1], f"https://localhost:{server.port}{args[-1]}")


class _Node:
    def __init__(self, bench, cluster, number):
        server, root, self.clients = cluster.members[number % 3], bench.new_directory(), cluster.clients
        self.file = root / f"opt/msys/ecelerity/etc/conf/default/{number}.conf"
        self.eccfg = [bench.programs / "eccfg", "--root", root, "-u", "admin", "-p", server.account.partition(":")[2]]
        _curl(cluster, server, "/subclusters?consistent")
        self.clients.run("openssl", "x509", "-noout", "-fingerprint", "-sha256", "-in", server.certificates / "server.crt")
        self.clients.run(*self.eccfg, "bootstrap", "--clustername", "small", "--node-name", f"n{number}",
                         "--fingerprint", "SHA256:" + self.clients.stdout.partition("=")[2], f"localhost:{server.port}")

    def commits(self, count):
        """The seconds for each commit, or None if it ran out of retries."""
        return [self._commit(number) for number in range(count)]

    def _commit(self, number):
        self.file.write_text(f"# {number}\n")
        try:
            return self.clients.run(*self.eccfg, "commit", "--add-all", "--message", "Change a file")
        except RuntimeError as error:
            if "concurrent commits" not in str(error):
                raise
            return None
