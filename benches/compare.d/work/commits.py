"""Commit latency for a one-file change, with real clients."""

import statistics

from rounds import interleave
from table import Line


def measure(bench):
    ours, backend, svn = bench.ours, bench.backend, bench.svn
    results = interleave(bench.scale.rounds, {
        ours.name: _git(bench, ours), backend.name: _git(bench, backend), svn.name: _svn(bench)})

    def median_ms(name):
        return statistics.median(time for result in results[name] for time in result["ms"])

    return [
        Line("commit of one file with git push", "ms", median_ms(ours.name), against.name, median_ms(against.name),
             at_least=2.5 if against is bench.backend else 2, details={"ours": results[ours.name], "theirs": results[against.name]})
        for against in (backend, svn)
    ]


def _round(bench, server, change, commit):
    def commits():
        server.process.wait_until_idle(0.2)
        before, times = server.process.cpu(), []
        for number in range(bench.scale.commits):
            change(number)
            times.append(commit() * 1e3)
        return {"ms": times, "cpu_ms": server.process.cpu_since(before, len(times))}
    return commits


def _git(bench, server):
    clients, directory = bench.clients, bench.new_directory()
    clients.git("clone", "--quiet", server.clone_url(), directory)

    def change(number):
        _append(_file(directory, number))
        clients.git("commit", "--quiet", "--all", "--message=Change a file", cwd=directory)

    return _round(bench, server, change, lambda: clients.git("push", "--quiet", cwd=directory))


def _svn(bench):
    clients, svn, directory = bench.clients, bench.svn, bench.new_directory()
    clients.svn("checkout", f"{svn.url}/boot", directory)

    def change(number):
        change.file = _file(directory, number)
        _append(change.file)

    return _round(bench, svn, change, lambda: clients.svn("commit", "--message=Change a file", change.file))


def _file(directory, number):
    files = sorted(directory.glob("node*/*/*.conf"))
    return files[number * 7 % len(files)]


def _append(file):
    with open(file, "a") as out:
        out.write("# changed\n")
