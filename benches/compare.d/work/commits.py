"""Commit latency for a one-file change, with real clients."""

import statistics

from clone import Clone
from rounds import compare

WORK = "commit of one file with git push"


def measure(bench):
    backend = bench.start_http_backend()
    svn = bench.start_svn()
    peers = {backend.name: _git(bench, backend), svn.name: _svn(bench, svn)}
    results = compare(bench, bench.scale.rounds, lambda programs: _git(bench, bench.start_ecconfigd(programs)), peers)
    return [
        results.line(WORK, "ms", "time", backend.name, at_least=1.7),
        results.line(WORK, "ms", "time", svn.name, at_least=1),
    ]


def _git(bench, server):
    clone = Clone(bench.clients_of(server), server, bench.new_directory())

    def commit(file):
        clone.git("commit", "--quiet", "--message=Change a file", file)
        return clone.push()

    return _commits(bench, server, clone.directory, commit)


def _svn(bench, server):
    directory = bench.new_directory()
    bench.clients.svn("checkout", f"{server.url}/boot", directory)
    return _commits(bench, server, directory, lambda file: bench.clients.svn("commit", "--message=Change a file", file))


def _commits(bench, server, directory, commit):
    files = sorted(directory.glob("node*/*/*.conf"))

    def run_round():
        times = []
        for number in range(bench.scale.commits):
            file = files[number * 7 % len(files)]
            file.write_text(file.read_text() + "# changed\n")
            times.append(commit(file) * 1e3)
        server.process.wait_until_idle(0.2)
        return {"time": statistics.median(times)}

    return run_round
