"""The console at a large site: many subclusters with long histories, thousands of nodes and a huge directory."""

import shutil
import subprocess
from dataclasses import replace

import histories
from peers.ecconfigd import Ecconfigd
from table import Line

from .fleet import start_nodes, send_command


def measure(bench):
    scale, directory = bench.scale, bench.directory / "console"
    directory.mkdir()
    flat = replace(scale, directories=1, subdirectories=1)
    histories.git(directory / "history", replace(flat, files=50, revisions=scale.long_history))
    server = Ecconfigd(directory, bench.programs, directory / "history")
    server.process.stop()
    for number in range(1, scale.subclusters):
        shutil.copytree(directory / "history", server.repository.with_name(f"subcluster{number}"))
    server.start()
    bench.add(server)
    with start_nodes(bench, server, "--subclusters", scale.subclusters) as nodes:
        send_command(nodes, "connect")
        send_command(nodes, "poll")
    size, count = f"{scale.fleet:,} nodes in {scale.subclusters} subclusters", 10 * scale.rounds
    overview = _get(server, "/")
    if f"All {scale.fleet} nodes are healthy".encode() not in overview:
        raise RuntimeError(f"the overview does not show {size}")
    lines = [
        Line(f"overview of {size}, CPU", "ms", _cpu(server, "/", count), at_most=10),
        Line("size of the same overview", "kB", len(overview) / 1e3, at_most=100),
        Line("/metrics at the same size, CPU", "ms", _cpu(server, "/metrics", count)),
    ]
    server.process.stop()
    histories.git(wide := server.repository.with_name("wide"), replace(flat, files=scale.wide, revisions=1))
    server.start()
    file, wide_directory = _first_file(server.repository), _first_file(wide).rpartition("/")[0]
    pages = [
        (f"history of a file in {scale.long_history:,} revisions", f"/console/history?s=default&path={file}"),
        ("blame of the same file", f"/console/blame?s=default&path={file}"),
        (f"directory of {scale.wide:,} files", f"/console/files?s=wide&path={wide_directory}"),
    ]
    lines += [Line(f"{what}, CPU", "ms", _cpu(server, path, count)) for what, path in pages]
    bench.stop(server)
    return lines


def _first_file(repository):
    paths = subprocess.check_output(["git", "-C", repository, "ls-tree", "-r", "--name-only", "boot"], text=True)
    return max(paths.split(), key=lambda path: path.count("/"))


def _cpu(server, path, count):
    server.process.wait_until_idle()
    before = server.process.cpu()
    _get(server, path, count)
    return server.process.cpu_since(before, count)


def _get(server, path, count=1):
    return subprocess.check_output(["curl", "--silent", "--fail", "--cacert", server.certificates / "server.crt", "--user",
                                    server.account, *[f"https://localhost:{server.port}{path}"] * count])
