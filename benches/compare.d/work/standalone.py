"""A standalone server's memory use and disk writes per commit."""

from peers.ecconfigd import Ecconfigd
from table import Line

GOAL_MB = 25


def measure(bench):
    directory = bench.directory / "standalone"
    directory.mkdir()
    server = bench.add(Ecconfigd(directory, bench.programs, bench.history))
    server.process.wait_until_idle()
    # Restart, because the process keeps the memory that the first start allocated.
    server.process.stop()
    server.start()
    server.process.wait_until_idle()
    at_start = server.process.memory()
    clone = bench.new_directory()
    bench.clients.git("clone", "--quiet", "--bare", bench.history, clone)
    sample = bench.scale.pushes // 3
    _commit(bench, server, clone, sample)
    after_sample = server.process.memory()
    before, remaining = server.process.written(), bench.scale.pushes - sample
    _commit(bench, server, clone, remaining)
    written = (server.process.written() - before) / remaining
    bench.stop(server)
    return [
        Line("standalone server, memory after startup", "MB", at_start / 1e6, at_most=GOAL_MB),
        Line(f"standalone server, memory after {sample} commits", "MB", after_sample / 1e6),
        Line("disk writes per commit", "kB", written / 1e3, details={"commits": remaining}),
    ]


def _commit(bench, server, clone, count):
    """Also waits for the server's background work."""
    bench.load.run(server, count, "commits", clone)
    server.process.wait_until_idle(seconds=2)
