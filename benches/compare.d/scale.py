"""Benchmark sizes: FULL for published results, and SHORT to check that the scripts work."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Scale:
    directories: int = 20
    subdirectories: int = 10
    files: int = 10
    """Per subdirectory."""
    revisions: int = 1000
    rounds: int = 3
    seconds: int = 3
    """Duration of each wrk run."""
    connections: int = 32
    clones: int = 10
    """Per round, with git; svn does a quarter as many. Several are needed because CPU time has 10 ms resolution."""
    nodes: int = 200
    """Nodes that fetch concurrently."""
    commits: int = 15
    """Per round, with the real client."""
    pushes: int = 300
    waiting: tuple = (1000, 10000)
    changes: int = 5
    """Commits per round while nodes are long polling."""
    working_copies: int = 200
    fleet: int = 3000
    """Nodes with keys."""
    wide: int = 50000
    """Files in one directory."""
    branches: int = 1000
    """Per push; there are five pushes."""
    sites: int = 20
    """Read replicas."""
    site_nodes: int = 5000
    committers: int = 50
    swaps: int = 3
    subclusters: int = 20
    long_history: int = 10000
    starts: int = 7
    many_subclusters: int = 600
    push_mb: int = 200
    site_divisor: int = 1
    """Shrinks the site in large_site.py."""


FULL = Scale()
SHORT = Scale(
    directories=2, subdirectories=2, files=3, revisions=20, rounds=1, seconds=1, connections=4,
    clones=2, nodes=5, commits=2, pushes=20, waiting=(10, 20), changes=2, working_copies=3, swaps=1,
    subclusters=2, long_history=50, starts=2, fleet=12, wide=10, committers=3, branches=10, sites=1, site_nodes=10,
    many_subclusters=5, push_mb=5, site_divisor=50,
)
