"""Sequential pushes. The last must be as fast as the first."""

import statistics

from peers.ecconfigd import Ecconfigd
from table import Line

SAMPLE = 20
"""Number of pushes to compare at each end."""


def measure(bench):
    rounds = [_round(bench, number) for number in range(bench.scale.rounds)]
    first, last, ratio = (statistics.median(result[key] for result in rounds) for key in ("first", "last", "ratio"))
    return [Line(f"{bench.scale.pushes} sequential pushes, last relative to first", "x", ratio, at_most=1.2,
                 details={"first_ms": first, "last_ms": last, "rounds": rounds})]


def _round(bench, number):
    """Uses a fresh server whose repository has never received a push."""
    directory = bench.directory / f"pushes{number}"
    directory.mkdir()
    server = bench.add(Ecconfigd(directory, bench.programs, bench.history))
    clone = bench.new_directory()
    bench.clients.git("clone", "--quiet", "--bare", bench.history, clone)
    server.process.wait_until_idle()
    times = [push["micros"] / 1e3 for push in bench.load.run(server, bench.scale.pushes, "commits", clone)]
    bench.stop(server)
    sample = min(SAMPLE, len(times) // 2)
    first, last = statistics.median(times[:sample]), statistics.median(times[-sample:])
    return {"first": first, "last": last, "ratio": last / first, "slowest": max(times)}
