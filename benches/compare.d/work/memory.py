"""The cost of idle long-polling nodes."""

import time

from load import UNSUPPORTED
from table import Line
from watchers import watchers

GOALS_MB = (60, 250)
INTERVAL_S = 2


def measure(bench):
    lines = [_line(bench, count, goal) for count, goal in zip(bench.scale.waiting, GOALS_MB)]
    return [*lines, _measure_watchers(bench, bench.scale.waiting[-1], GOALS_MB[-1])]


def _measure_watchers(bench, count, goal):
    """Measured after a commit, so that all buffers have been used."""
    with watchers(bench, count) as (server, commit):
        commit()
        return Line(f"memory for {count:,} watchers with keys and reports", "MB", server.process.memory() / 1e6, at_most=goal)


def _line(bench, count, goal):
    """Restarts the server first, because it does not return freed memory."""
    server = bench.ours
    server.process.stop()
    server.start()
    line = Line(f"memory for {count:,} long-polling nodes", "MB", at_most=goal)
    with bench.load.waiting(server, count) as is_supported:
        if not is_supported:
            line.note = UNSUPPORTED
            return line
        line.ours = server.process.memory() / 1e6
        before = server.process.cpu()
        time.sleep(INTERVAL_S)
        line.details["cpu_percent_while_waiting"] = (server.process.cpu() - before) / INTERVAL_S * 100
    return line
