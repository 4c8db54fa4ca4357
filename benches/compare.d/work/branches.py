"""Pushes thousands of single-commit branches in batches, then clones them."""

import statistics
import subprocess
from concurrent.futures import ThreadPoolExecutor

from clients import Clients
from dedicated_server import DedicatedServer
from peers.apache import HttpBackend
from peers.ecconfigd import Ecconfigd
from table import Line

PUSHES = 5


def measure(bench):
    directory, clone, count = bench.directory / "branches", _with_branches(bench), bench.scale.branches
    directory.mkdir()
    server = bench.add(Ecconfigd(directory, bench.programs, bench.history))
    backend = bench.add(HttpBackend(directory, server.certificates, bench.history))
    clients = Clients(bench.new_directory(), server.certificates / "server.crt")
    (ours, cpu), (theirs, _) = (_times(bench, clients, clone, one) for one in (server, backend))
    memory = server.process.memory("VmHWM") / 1e6
    bench.stop(server)
    bench.stop(backend)
    workloads = [(f"first push of {count:,} branches", 2), (f"fifth push of {count:,} branches", 2),
             (f"first clone of {PUSHES * count:,} branches", 1), (f"second clone of {PUSHES * count:,} branches", 1)]
    lines = [Line(work, "s", one, backend.name, other, at_least=goal) for (work, goal), one, other in zip(workloads, ours, theirs)]
    return [*lines, Line("server CPU per push of branches", "s", cpu), Line("peak server memory with these branches", "MB", memory)]


def client(bench):
    """Isolates git's share of such a push by repeating it as an atomic push, as a dry run and without a server."""
    count, clone, lines = bench.scale.branches, _with_branches(bench), []
    for variant, options in {"with default options": [], "with --atomic": ["--atomic"], "as a dry run": ["--dry-run"]}.items():
        with DedicatedServer(bench, bench.scale) as own:
            lines.append(Line(f"push of {count:,} branches {variant}", "s", _push(own.clients, clone, own.server.clone_url(), 0, *options)))
    local = bench.new_directory()
    bench.clients.git("clone", "--quiet", "--bare", bench.history, local)
    return [*lines, Line(f"push of {count:,} branches to a local repository on tmpfs", "s", _push(bench.clients, clone, local, 0))]


def interference(bench):
    """Commits to one subcluster while large atomic pushes of branches go to another."""
    clone, own_clone, times = _with_branches(bench), bench.new_directory(), []
    with DedicatedServer(bench, bench.scale, subclusters=2) as own, ThreadPoolExecutor(1) as pool:
        own.clone(own_clone)
        url = own.server.clone_url().replace("/default", "/subcluster1")
        pushes = pool.submit(lambda: [_push(own.clients, clone, url, n, "--atomic") for n in range(PUSHES)])
        while not times or not pushes.done():
            times += [one["micros"] / 1e3 for one in bench.load.run(own.server, bench.scale.pushes, "commits", own_clone)]
        pushes.result()
    work = f"commit during pushes of {bench.scale.branches:,} branches to another subcluster"
    return [Line(work, "ms", statistics.median(times)), Line("slowest commit during these pushes", "ms", max(times))]


def _with_branches(bench):
    """A bare clone with all the branches."""
    clone, count = bench.new_directory(), bench.scale.branches
    bench.clients.git("clone", "--quiet", "--bare", bench.history, clone)
    stream = "".join(_branch(number, count) for number in range(PUSHES * count))
    subprocess.run(["git", "-C", clone, "fast-import", "--quiet"], input=stream, text=True, check=True)
    return clone


def _push(clients, clone, url, number, *options):
    return clients.git("push", "--quiet", *options, url, f"refs/heads/topic{number}/*:refs/heads/topic{number}/*", cwd=clone)


def _branch(number, count):
    """A branch off one of the last ten revisions."""
    return (f"commit refs/heads/topic{number // count}/{number}\ncommitter bench <bench@localhost> {1_800_000_000 + number} +0000\n"
            f"data 0\nfrom refs/heads/boot~{number % 10}\nM 100644 inline default/topic.conf\ndata <<END\n# {number}\nEND\n\n")


def _times(bench, clients, clone, server):
    """Returns the seconds for the first and last push and for two clones, and the server's CPU seconds per push."""
    url, before = server.clone_url(), server.process.cpu()
    pushes = [_push(clients, clone, url, n) for n in range(PUSHES)]
    cpu = (server.process.cpu() - before) / PUSHES
    clones = [clients.git("clone", "--quiet", "--bare", url, bench.new_directory()) for _ in range(2)]
    return [pushes[0], pushes[-1], *clones], cpu
