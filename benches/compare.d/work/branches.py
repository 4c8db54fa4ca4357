"""Thousands of branches of one commit each, pushed by the thousand and then cloned."""

import subprocess

from clients import Clients
from peers.apache import HttpBackend
from peers.ecconfigd import Ecconfigd
from table import Line

PUSHES = 5


def measure(bench):
    place, clone, count = bench.place / "branches", bench.new_place(), bench.scale.branches
    place.mkdir()
    bench.clients.git("clone", "--quiet", "--bare", bench.history, clone)
    stream = "".join(_branch(number, count) for number in range(PUSHES * count))
    subprocess.run(["git", "-C", clone, "fast-import", "--quiet"], input=stream, text=True, check=True)
    server = bench.add(Ecconfigd(place, bench.programs, bench.history))
    backend = bench.add(HttpBackend(place, server.certificates, bench.history))
    clients = Clients(bench.new_place(), server.certificates / "server.crt")
    (ours, cpu), (theirs, _) = (_times(bench, clients, clone, one) for one in (server, backend))
    memory = server.process.memory("VmHWM") / 1e6
    bench.stop(server)
    bench.stop(backend)
    works = [(f"first push of {count:,} branches", 2), (f"fifth push of {count:,} branches", 2),
             (f"first clone of {PUSHES * count:,} branches", 1), (f"second clone of {PUSHES * count:,} branches", 1)]
    lines = [Line(work, "s", one, backend.name, other, at_least=goal) for (work, goal), one, other in zip(works, ours, theirs)]
    return [*lines, Line("processor of the server for each of these pushes", "s", cpu), Line("most memory for these branches", "MB", memory)]


def _branch(number, count):
    """On one of the last ten revisions."""
    return (f"commit refs/heads/topic{number // count}/{number}\ncommitter bench <bench@localhost> {1_800_000_000 + number} +0000\n"
            f"data 0\nfrom refs/heads/boot~{number % 10}\nM 100644 inline default/topic.conf\ndata <<END\n# {number}\nEND\n\n")


def _times(bench, clients, clone, server):
    """The seconds of the pushes and clones that are told, and those of processor time that the server has for a push."""
    url, before = server.clone_url(), server.process.cpu()
    pushes = [clients.git("push", "--quiet", url, f"refs/heads/topic{n}/*:refs/heads/topic{n}/*", within=clone) for n in range(PUSHES)]
    cpu = (server.process.cpu() - before) / PUSHES
    clones = [clients.git("clone", "--quiet", "--bare", url, bench.new_place()) for _ in range(2)]
    return [pushes[0], pushes[-1], *clones], cpu
