"""A node's first checkout, with real clients."""

import shutil

from peers.apache import HttpBackend
from rounds import interleave, median
from table import Line


def measure(bench):
    clients, scale = bench.clients, bench.scale

    def run_round(server, count, check_out):
        def clones():
            server.process.wait_until_idle(0.2)
            before, wall = server.process.cpu(), []
            for _ in range(count):
                directory = bench.new_directory()
                wall.append(check_out(directory))
                shutil.rmtree(directory)
            return {"wall_ms": sum(wall) / count * 1e3, "cpu_ms": server.process.cpu_since(before, count)}
        return clones

    def git(server):
        return lambda directory: clients.git("clone", "--quiet", server.clone_url(), directory)

    ours, backend, svn = bench.ours, bench.backend, bench.svn
    measured = bench.add(HttpBackend(bench.directory / "clones", ours.certificates, bench.history, measures_cpu=True))
    results = interleave(scale.rounds, {
        ours.name: run_round(ours, scale.clones, git(ours)),
        backend.name: run_round(backend, scale.clones, git(backend)),
        "measured": run_round(measured, scale.clones, git(measured)),
        svn.name: run_round(svn, max(1, scale.clones // 4),
                       lambda directory: clients.svn("checkout", f"{svn.url}/boot", directory)),
    })

    bench.stop(measured)

    def line(work, key, against, their_name, at_least):
        our_results, theirs = results[ours.name], results[their_name]
        return Line(work, "ms", median(our_results, key), against.name, median(theirs, key), at_least=at_least,
                    details={"ours": our_results, "theirs": theirs})

    return [
        line("git clone, server CPU", "cpu_ms", backend, "measured", 5),
        line("git clone, server CPU", "cpu_ms", svn, svn.name, 50),
        line("git clone, wall time", "wall_ms", backend, backend.name, 1.2),
    ]
