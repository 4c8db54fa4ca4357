"""One node with a mail server updates on a real disk, from the start of `eccfg pull --auto` to its exit."""

import itertools
from collections.abc import Callable
from pathlib import Path

import machine
from bench import Bench
from node import Node
from peers.cluster import Cluster
from rounds import compare
from table import Line

WARM_UP_ROUNDS = 3
"""Until a node has a snapshot to reuse, each update copies all files."""


def measure(bench: Bench) -> list[Line]:
    results = compare(bench, bench.scale.watch_rounds, lambda programs: _workload(bench, programs))
    return [results.line(f"one node on a disk updates and reloads, {title}", "ms", title)
            for title in ("one changed file", "two changed files")]


def _workload(bench: Bench, programs: Path) -> Callable[[], dict[str, float]]:
    cluster = Cluster(bench, programs, 1)
    cluster.commit_global("ecconfigd.conf", "rollout { waves = ( ) bake = 0 }\n")
    server = cluster.members[0]
    node = Node(bench.new_server_directory(), server, "mta1")
    (node.conf.parent / "environment").write_text(f"ECCFG_RELOAD='touch {node.root}/reloaded'\nECCFG_PROBE=off\n")
    clients, clone = bench.clients_of(server), bench.new_directory()
    clients.git("clone", "--quiet", server.clone_url(), clone)
    paths = itertools.cycle(sorted(path.relative_to(clone) for path in clone.glob("node*/*/*.conf")))

    def update(count: int) -> float:
        # This confirms the previous change, as the timer would have.
        node.run("pull", "--auto")
        changed = list(itertools.islice(paths, count))
        for path in changed:
            (clone / path).write_text((clone / path).read_text() + "# changed\n")
        clients.git("commit", "--quiet", "--all", "--message", "Change", cwd=clone)
        clients.git("push", "--quiet", cwd=clone)
        machine.wait_until_idle()
        seconds = clients.run(*node.program, "pull", "--auto")
        if any((node.conf / path).read_bytes() != (clone / path).read_bytes() for path in changed):
            raise RuntimeError("the node has not installed the change")
        node.run("pull", "--auto")
        return seconds * 1000

    for _ in range(WARM_UP_ROUNDS):
        update(1)
    return lambda: {"one changed file": update(1), "two changed files": update(2)}
