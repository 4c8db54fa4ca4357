"""Latency from a change until every node has the new file, with `eccfg watch` and with `etcdctl watch`.

Both use TLS, and both servers sync the change before they announce it. eccfg also authenticates, verifies the fetched
objects, checks for local edits, records the update so that it survives a crash, and reports it. The etcd nodes only
write the file and rename it.
"""

import time
from concurrent.futures import ThreadPoolExecutor

import content
from node import Node
from peers.etcd import Etcd
from process import Process
from rounds import compare, percentile

INTERVAL_S = 0.05
TIMEOUT_S = 60
SETTLE_S = 1.5
"""Enough time for all nodes to finish an update and wait for the next one."""
# etcdctl passes the value as a quoted Go string.
WRITE_FILE = r'value=${ETCD_WATCH_VALUE#\"}; printf %b "${value%\"}" >"$0.new" && exec mv "$0.new" "$0"'


def measure(bench):
    count = bench.scale.working_copies
    peers = {Etcd.name: _workload(_Etcdctl(bench, count))}
    results = compare(bench, bench.scale.watch_rounds, lambda programs: _workload(_Eccfg(bench, programs, count)), peers)
    work = f"commit -> file installed on {count} watching nodes, p99"
    return [results.line(work, "s", "p99", Etcd.name, at_least=1, at_most=1)]


def _workload(fleet):
    # The first change shows that all nodes are connected.
    _round(fleet)
    return lambda: {"p99": _round(fleet)}


def _round(fleet):
    """The 99th percentile of the seconds from starting the client until a node has the file."""
    started = time.time()
    files, expected = fleet.change()
    for watcher, file in zip(fleet.watchers, files):
        while not file.exists() or file.read_bytes() != expected:
            watcher.process.check()
            if time.time() > started + TIMEOUT_S:
                raise RuntimeError(f"{file} was not updated within {TIMEOUT_S} s")
            time.sleep(INTERVAL_S)
    # Renaming a file sets its ctime. Polling all files instead would take CPU time from the nodes.
    times = [file.stat().st_ctime - started for file in files]
    time.sleep(SETTLE_S)
    return percentile(times, 99)


class _Watcher:
    def __init__(self, command, directory, **options):
        self.process = Process(command, directory / "log", **options)


class _Eccfg:
    """A server and its nodes, all of one version."""

    def __init__(self, bench, programs, count):
        self.bench = bench
        self.server = bench.start_ecconfigd(programs)
        with ThreadPoolExecutor(max_workers=2) as pool:
            self.nodes = list(pool.map(lambda number: Node(bench.new_directory(), self.server, f"mta{number}"), range(count)))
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

    def __init__(self, bench, count):
        self.clients = bench.clients
        self.server = bench.add(Etcd(bench.new_server_directory(), bench.certificates))
        self.value = list(next(content.revisions(bench.scale)).values())[-1]
        self.files, self.watchers = [bench.new_directory() / "file.conf" for _ in range(count)], []
        for file in self.files:
            file.parent.mkdir()
            command = self.server.watch_command("sh", "-c", WRITE_FILE, file)
            self.watchers.append(bench.add(_Watcher(command, file.parent, env=self.clients.environment)))
            # etcdctl exits if it cannot connect in time, so they must not all start at once.
            time.sleep(INTERVAL_S)

    def change(self):
        self.value += b"# changed\n"
        self.server.put(self.clients, self.value.decode())
        return self.files, self.value
