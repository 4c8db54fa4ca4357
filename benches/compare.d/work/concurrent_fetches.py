"""Many nodes fetch the same revision simultaneously, before the server has cached it."""

from rounds import compare


def measure(bench):
    return [
        _line(bench, "concurrent fetches of a new revision", bench.scale.rounds, has_parent=True),
        _line(bench, "concurrent clones", bench.scale.long_rounds, has_parent=False),
    ]


def _line(bench, work, rounds, has_parent):
    def prepare(programs):
        return _fetches(bench, bench.start_ecconfigd(programs), has_parent)

    backend = bench.start_http_backend()
    results = compare(bench, rounds, prepare, {backend.name: _fetches(bench, backend, has_parent)})
    return results.line(f"{bench.scale.nodes} {work}", "ms", "slowest", backend.name, at_least=1)


def _fetches(bench, server, has_parent):
    clone = bench.bare_clone(server)

    def run_round():
        new = bench.load.run(server, 1, "commits", clone)[0]
        server.process.wait_until_idle(0.2)
        have = [new["parent"]] if has_parent else []
        done = bench.load.run(server, bench.scale.nodes, "fetch", new["commit"], *have)
        return {"slowest": done["micros"][-1] / 1e3}

    return run_round
