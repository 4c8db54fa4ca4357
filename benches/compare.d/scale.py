"""Benchmark sizes: FULL for published results, and SHORT to check that the scripts work."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Scale:
    directories: int = 20
    subdirectories: int = 10
    files: int = 10
    """Per subdirectory."""
    revisions: int = 1000
    rounds: int = 7
    long_rounds: int = 3
    """For benchmarks whose rounds take ten seconds or more."""
    seconds: int = 1
    """Duration of each wrk run."""
    connections: int = 32
    clones: int = 2
    """Per round."""
    nodes: int = 200
    """Nodes that fetch concurrently."""
    commits: int = 15
    """Per round, with the real client."""
    pushes: int = 100
    """Per round, on an open connection."""
    waiting: int = 1000
    changes: int = 2
    """Commits per round while nodes are long polling."""
    working_copies: int = 200
    fleet: int = 3000
    """Nodes with keys."""
    committers: int = 50
    watch_rounds: int = 9
    site_divisor: int = 1
    """Shrinks the site in large_site.py."""


FULL = Scale()
SHORT = Scale(
    directories=2, subdirectories=2, files=3, revisions=20, rounds=1, long_rounds=1, connections=4,
    nodes=5, commits=2, pushes=20, waiting=10, changes=1, working_copies=3, watch_rounds=1,
    fleet=12, committers=3, site_divisor=50,
)
