"""Latency from a commit until `eccfg watch` has installed it in each working copy."""

import os
import subprocess
import time

from load import UNSUPPORTED
from node import Node
from process import Process
from rounds import percentile
from table import Line

INTERVAL_S = 0.01
TIMEOUT_S = 60


def measure(bench):
    count = bench.scale.working_copies
    line = Line(f"commit -> {count} working copies updated by eccfg watch, p99", "s", against="cron: every 60 s", at_most=2)
    if subprocess.run([bench.programs / "eccfg", "watch", "--help"], capture_output=True).returncode:
        line.note = UNSUPPORTED
        return [line]
    nodes = [_Node(bench) for _ in range(count)]
    try:
        # Wait until all nodes are long polling.
        time.sleep(3)
        clone = bench.bare_clone(bench.ours)
        times = [elapsed for _ in range(bench.scale.swaps) for elapsed in _swap(bench, nodes, clone)]
    finally:
        for node in nodes:
            node.process.stop()
    line.ours = percentile(times, 99)
    line.details = {"p50": percentile(times, 50), "last": max(times)}
    return [line]


class _Node(Node):
    """A node that runs `eccfg watch`."""

    def __init__(self, bench):
        super().__init__(bench, bench.ours)
        self.process = Process([*self.program, "watch"], self.root / "log")


def _swap(bench, nodes, clone):
    """Seconds from sending the commit until each node has the new file."""
    started = time.monotonic()
    new = bench.load.run(bench.ours, 1, "commits", clone)[0]
    bench.clients.git("diff", "--name-only", new["parent"], new["commit"], cwd=clone)
    path = bench.clients.stdout
    bench.clients.git("cat-file", "-s", f"{new['commit']}:{path}", cwd=clone)
    size = int(bench.clients.stdout)
    waiting, times = [node.conf / path for node in nodes], []
    while waiting:
        now = time.monotonic() - started
        for node in nodes:
            node.process.check()
        if now > TIMEOUT_S:
            raise RuntimeError(f"{len(waiting)} working copies did not receive {path} within {TIMEOUT_S} s")
        left = [file for file in waiting if _size(file) != size]
        times += [now] * (len(waiting) - len(left))
        waiting = left
        time.sleep(INTERVAL_S)
    return times


def _size(file):
    try:
        return os.stat(file).st_size
    except OSError:
        return None
