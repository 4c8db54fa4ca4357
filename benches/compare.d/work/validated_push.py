"""What validation adds to a git push that changes one value in one file."""

import statistics

import large_site
from peers.cluster import Cluster
from table import Line

GOAL = 1 / 1.25
"""Validation adds at most 25 %."""


def measure(bench):
    count = bench.scale.directories * bench.scale.subdirectories * bench.scale.files
    included = dict(large_site.files(bench.scale.site_divisor))
    return [
        _compare(bench, "not included", _bindings(range(count), 1), lambda value: _bindings([value], value)),
        _compare(bench, "all included", included, large_site.change),
    ]


def _compare(bench, kind, files, change):
    clones = []
    servers = []
    for name, settings in [("checked", ""), ("unchecked", "errors = off warnings = off")]:
        cluster = Cluster(bench, bench.directory / f"{name}-{kind.split()[0]}", 1)
        servers.append(bench.add(cluster.members[0]))
        cluster.commit_global("ecconfigd.conf", f"validation {{ {settings} }}\n")
        git = cluster.clients.git
        directory = bench.new_directory()
        git("clone", "--quiet", servers[-1].clone_url(), directory)
        if kind == "all included":
            git("rm", "--quiet", "-r", ".", cwd=directory)
        _push(git, directory, files)
        clones.append((git, directory))
    for server in servers:
        server.process.wait_until_idle()
    values = range(6, 6 + bench.scale.rounds * bench.scale.commits)
    times = [[_push(git, directory, change(value)) for git, directory in clones] for value in values]
    for server in servers:
        bench.stop(server)
    checked, unchecked = map(statistics.median, zip(*times))
    return Line(f"validated push of one file of {len(files):,}, {kind}", "ms", checked, "not validated", unchecked, at_least=GOAL)


def _bindings(numbers, value):
    """Files that no main file includes, so each is only checked by itself."""
    return {
        f"node{number // 50}/{number}.conf": "".join(
            f'Binding "b{number}-{index}" {{\n  Max_Outbound_Connections = {value}\n}}\n' for index in range(8))
        for number in numbers
    }


def _push(git, directory, files):
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    git("add", "--all", cwd=directory)
    git("commit", "--quiet", "--message=Change", cwd=directory)
    return git("push", "--quiet", cwd=directory) * 1e3
