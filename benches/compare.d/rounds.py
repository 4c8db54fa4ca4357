"""Interleaves measurements (A B A B), so that temporary noise on the machine affects all of them."""

import statistics
from dataclasses import dataclass

from table import Line

OURS = "ours"
OTHER_BUILD = "other build"


def compare(bench, rounds, prepare, peers=None):
    """Measures this build, the one from `--against` and the peers in turn.

    A workload is a function that runs one round and returns {figure: value}. `prepare(programs)` returns the workload
    for a build, and `peers` is {name: workload}."""
    builds = [(OURS, prepare(bench.programs))]
    if bench.other_programs:
        builds.append((OTHER_BUILD, prepare(bench.other_programs)))
    results = {}
    for _ in range(rounds):
        for name, workload in [*builds, *(peers or {}).items()]:
            results.setdefault(name, []).append(workload())
        # Otherwise the same build would always run during the other's background work.
        builds.reverse()
    return Results(results)


@dataclass
class Results:
    rounds: dict
    """The figures of each round, by build or peer."""

    def line(self, work, unit, figure, peer="", **goals):
        """The row with the medians of one figure."""
        names = [name for name in (OURS, OTHER_BUILD, peer) if name in self.rounds]
        values = {name: [result[figure] for result in self.rounds[name]] for name in names}
        medians = {name: statistics.median(values[name]) for name in names}
        return Line(work, unit, medians[OURS], peer, medians[peer] if peer else None,
                    other_build=medians.get(OTHER_BUILD), details=values, **goals)


def percentile(values, percent):
    """The nearest-rank percentile."""
    ordered = sorted(values)
    return ordered[max(0, -(-len(ordered) * percent // 100) - 1)]
