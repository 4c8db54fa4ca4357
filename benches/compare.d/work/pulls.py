"""A node's cost per revision: the total CPU time of `eccfg pull`."""

import statistics

from dedicated_server import DedicatedServer
from node import Node
from table import Line

CHANGED = 20


def measure(bench):
    with DedicatedServer(bench, bench.scale) as own:
        node, paths = Node(bench, own.server), sorted(own.files)[1:]
        count = min(CHANGED, len(paths))
        changes = [
            ("nothing", [], None),
            ("1 file", paths[:1], None),
            (f"{count} adjacent files", paths[:count], 10),
            (f"{count} scattered files", paths[::len(paths) // count][:count], 10),
        ]
        return [_line(own, node, f"pull of {what} in {len(paths):,}, CPU", changed, goal) for what, changed, goal in changes]


def _line(own, node, work, paths, goal):
    times = []
    for _ in range(own.bench.scale.commits):
        if files := own.edited(paths):
            own.push(files)
        times.append(node.pull(files))
    return Line(work, "ms", statistics.median(times), at_most=goal, details={"times": times})
