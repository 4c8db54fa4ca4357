"""Many nodes fetch the same revision simultaneously, before the server has cached it."""

from rounds import interleave, median
from table import Line

MB = 1e6


def measure(bench):
    return _fetches(bench, "concurrent fetches of a new revision", 20, has_parent=True) + _fetches(
        bench, "concurrent clones", 5, has_parent=False)


def _fetches(bench, work, at_least, has_parent):
    count = bench.scale.nodes

    def run_round(server):
        clone = bench.bare_clone(server)

        def fetches():
            new = bench.load.run(server, 1, "commits", clone)[0]
            server.process.wait_until_idle(0.2)
            server.process.reset_peak()
            have = [new["parent"]] if has_parent else []
            before = server.process.cpu()
            done = bench.load.run(server, count, "fetch", new["commit"], *have)
            return {
                "last_ms": done["micros"][-1] / 1e3, "median_ms": done["micros"][count // 2] / 1e3,
                "bytes": done["bytes"], "objects": done["objects"],
                "cpu_ms": server.process.cpu_since(before, count),
                "peak_mb": server.process.memory("VmHWM") / MB,
            }
        return fetches

    ours, backend = bench.ours, bench.backend
    results = interleave(bench.scale.rounds, {server.name: run_round(server) for server in (ours, backend)})
    our_results, theirs = results[ours.name], results[backend.name]
    details = {"ours": our_results, "theirs": theirs}
    lines = [Line(f"{count} {work}", "ms", median(our_results, "last_ms"), backend.name, median(theirs, "last_ms"),
                  at_least=at_least, details=details)]
    if not has_parent:
        lines.append(Line(f"{count} {work}, memory", "MB", median(our_results, "peak_mb"), at_most=150))
    return lines
