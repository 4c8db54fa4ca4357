"""etcd, standalone or in a cluster, with its log on the same disk as ecconfigd's."""

import json

from ports import free_port, wait_for
from process import Process


class Etcd:
    name = "etcd"

    def __init__(self, directory, certificates, name="bench", peer=None, cluster=None):
        """`cluster` maps the name of each member to its peer address."""
        directory = directory / f"etcd-{name}"
        directory.mkdir(mode=0o700)
        self.port = free_port()
        peer = peer or f"https://127.0.0.1:{free_port()}"
        cluster = cluster or {name: peer}
        self.certificates = certificates
        self.url = f"https://localhost:{self.port}"
        self.process = Process([
            "etcd", "--name", name, "--data-dir", directory / "data", "--log-level", "error",
            "--listen-client-urls", f"https://127.0.0.1:{self.port}", "--advertise-client-urls", self.url,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--peer-auto-tls",
            "--initial-cluster", ",".join(f"{name}={peer}" for name, peer in cluster.items()),
            "--cert-file", certificates / "server.crt", "--key-file", certificates / "server.key",
        ], directory / "log")
        if len(cluster) == 1:
            self.wait()

    def put(self, clients, value):
        """Writes a value with etcdctl. Returns the elapsed seconds."""
        return clients.run("etcdctl", "--endpoints", self.url, "--cacert", self.certificates / "server.crt",
                           "put", "/config/default", value)

    def watch_command(self, *command):
        """The etcdctl command line that runs `command` for each value that `put` has written or will write."""
        return ["etcdctl", "--endpoints", self.url, "--cacert", self.certificates / "server.crt",
                "watch", "--rev=1", "/config/default", "--", *command]

    def is_leader(self, clients):
        self.put(clients, "elected")
        clients.run("etcdctl", "--endpoints", self.url, "--cacert", self.certificates / "server.crt",
                    "endpoint", "status", "--write-out", "json")
        status = json.loads(clients.stdout)[0]["Status"]
        return status["leader"] == status["header"]["member_id"]

    def wait(self):
        """A cluster member only becomes available once a majority is running."""
        wait_for(self.port, self.process)


def start_etcd_cluster(bench, count):
    """Returns the leader."""
    directory = bench.new_server_directory()
    cluster = {f"e{number}": f"https://127.0.0.1:{free_port()}" for number in range(count)}
    members = [bench.add(Etcd(directory, bench.certificates, name, peer, cluster)) for name, peer in cluster.items()]
    for member in members:
        member.wait()
    return next(member for member in members if member.is_leader(bench.clients))
