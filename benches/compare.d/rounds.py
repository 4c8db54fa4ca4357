"""Interleaves measurements (A B A B), so that temporary noise on the machine affects all of them."""

import statistics


def interleave(rounds, workloads):
    """Runs each of `workloads` ({name: function}) once per round. Returns {name: [result of each round]}."""
    results = {name: [] for name in workloads}
    for _ in range(rounds):
        for name, work in workloads.items():
            results[name].append(work())
    return results


def median(results, key):
    return statistics.median(result[key] for result in results)


def percentile(values, percent):
    """The nearest-rank percentile."""
    ordered = sorted(values)
    return ordered[max(0, -(-len(ordered) * percent // 100) - 1)]
