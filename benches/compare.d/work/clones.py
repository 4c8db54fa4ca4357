"""A first checkout with git."""

import shutil
import statistics

from rounds import compare


def measure(bench):
    backend = bench.start_http_backend()
    peers = {backend.name: _clones(bench, backend)}
    results = compare(bench, bench.scale.rounds, lambda programs: _clones(bench, bench.start_ecconfigd(programs)), peers)
    return [results.line("git clone", "ms", "time", backend.name, at_least=1)]


def _clones(bench, server):
    clients = bench.clients_of(server)

    def clone():
        directory = bench.new_directory()
        elapsed = clients.git("clone", "--quiet", server.clone_url(), directory)
        shutil.rmtree(directory)
        return elapsed * 1e3

    return lambda: {"time": statistics.median(clone() for _ in range(bench.scale.clones))}
