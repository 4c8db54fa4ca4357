"""Latency from a change until every node has the new file, with `eccfg watch` and with `etcdctl watch`.

Both use TLS, and both servers sync the change before they announce it. eccfg also authenticates, verifies the fetched
objects, checks for local edits, records the update so that it survives a crash, and reports it. The etcd nodes only
write the file and rename it.

With a mail server, both then run the same reload command. eccfg also scans the tree before and after the load, and keeps
a snapshot of it.
"""

import time
from concurrent.futures import ThreadPoolExecutor

import content
import machine
from node import Node
from peers.cluster import Cluster
from peers.etcd import Etcd
from process import Process
from rounds import compare, percentile

INTERVAL_S = 0.05
TIMEOUT_S = 60
# etcdctl passes the value as a quoted Go string.
WRITE_FILE = r'value=${ETCD_WATCH_VALUE#\"}; printf %b "${value%\"}" >"$0.new" && '
RENAME = 'mv "$0.new" "$0"'
RELOADED = "reloaded"
"""The file in a node's directory that its reload command touches."""


def measure(bench):
    return [_line(bench, "file installed on {} watching nodes", reloads=False, at_least=1, at_most=1)]


def measure_reloads(bench):
    return [_line(bench, "{} mail servers reloaded", reloads=True)]


def _line(bench, title, reloads, **goals):
    count = bench.scale.working_copies

    def prepare(programs):
        return _workload(_Eccfg(bench, programs, count, reloads), reloads)

    peers = {Etcd.name: _workload(_Etcdctl(bench, count, reloads), reloads)}
    results = compare(bench, bench.scale.watch_rounds, prepare, peers)
    return results.line(f"commit -> {title.format(count)}, p99", "s", "p99", Etcd.name, **goals)


def _workload(fleet, reloads):
    # The first change shows that all nodes are connected.
    machine.wait_until_idle()
    _round(fleet, reloads)
    return lambda: {"p99": _round(fleet, reloads)}


def _round(fleet, reloads):
    """The 99th percentile of the seconds from starting the client until a node has the file, or has reloaded it."""
    started = time.time()
    files, expected = fleet.change()
    times = []
    for watcher, file in zip(fleet.watchers, files):
        last_step = watcher.directory / RELOADED if reloads else file
        # Renaming a file sets its ctime. Polling all files instead would take CPU time from the nodes.
        while not (last_step.exists() and file.read_bytes() == expected and last_step.stat().st_ctime >= file.stat().st_ctime):
            watcher.process.check()
            if time.time() > started + TIMEOUT_S:
                raise RuntimeError(f"{last_step} was not updated within {TIMEOUT_S} s")
            time.sleep(INTERVAL_S)
        times.append(last_step.stat().st_ctime - started)
    machine.wait_until_idle()
    return percentile(times, 99)


class _Watcher:
    def __init__(self, command, directory, **options):
        self.directory = directory
        self.process = Process(command, directory / "log", **options)


class _Eccfg:
    """A server and its nodes, all of one version."""

    def __init__(self, bench, programs, count, reloads):
        self.bench = bench
        cluster = Cluster(bench, programs, 1)
        # Each change finds the previous one confirmed, as it would minutes later.
        cluster.commit_global("ecconfigd.conf", "rollout { waves = ( ) bake = 0 }\n")
        self.server = cluster.members[0]
        with ThreadPoolExecutor(max_workers=2) as pool:
            self.nodes = list(pool.map(lambda number: Node(bench.new_directory(), self.server, f"mta{number}"), range(count)))
        for node in self.nodes if reloads else []:
            (node.conf.parent / "environment").write_text(f"ECCFG_RELOAD='touch {node.root / RELOADED}'\nECCFG_PROBE=off\n")
        self.watchers = [bench.add(_Watcher([*node.program, "watch"], node.root)) for node in self.nodes]
        self.clients = bench.clients_of(self.server)
        self.clone = bench.new_directory()
        self.clients.git("clone", "--quiet", "--bare", bench.history, self.clone)

    def change(self):
        """Changes one file. Returns its path on each node, and its content."""
        new = self.bench.load.run(self.server, 1, "commits", self.clone)[0]
        self.clients.git("diff", "--name-only", new["parent"], new["commit"], cwd=self.clone)
        path = self.clients.stdout
        self.clients.git("cat-file", "blob", f"{new['commit']}:{path}", cwd=self.clone)
        return [node.conf / path for node in self.nodes], f"{self.clients.stdout}\n".encode()


class _Etcdctl:
    """etcd, and for each node an `etcdctl watch` that runs a shell command."""

    def __init__(self, bench, count, reloads):
        self.clients = bench.clients
        self.server = bench.add(Etcd(bench.new_server_directory(), bench.certificates))
        self.value = list(next(content.revisions(bench.scale)).values())[-1]
        self.files, self.watchers = [bench.new_directory() / "file.conf" for _ in range(count)], []
        for file in self.files:
            file.parent.mkdir()
            rest = f"{RENAME} && exec touch {file.parent / RELOADED}" if reloads else f"exec {RENAME}"
            command = self.server.watch_command("sh", "-c", WRITE_FILE + rest, file)
            self.watchers.append(bench.add(_Watcher(command, file.parent, env=self.clients.environment)))
            # etcdctl exits if it cannot connect in time, so they must not all start at once.
            time.sleep(INTERVAL_S)

    def change(self):
        self.value += b"# changed\n"
        self.server.put(self.clients, self.value.decode())
        return self.files, self.value
