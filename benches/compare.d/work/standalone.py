"""A standalone server's memory use and disk writes per commit."""

from peers.ecconfigd import Ecconfigd
from table import Line

GOAL_MB = 25


def measure(bench):
    place = bench.place / "standalone"
    place.mkdir()
    server = bench.add(Ecconfigd(place, bench.programs, bench.history))
    server.process.rest()
    # Restart, because the process keeps the memory that the first start allocated.
    server.process.stop()
    server.start()
    server.process.rest()
    at_start = server.process.memory()
    clone = bench.new_place()
    bench.clients.git("clone", "--quiet", "--bare", bench.history, clone)
    some = bench.scale.pushes // 3
    _commit(bench, server, clone, some)
    after_some = server.process.memory()
    before, rest = server.process.written(), bench.scale.pushes - some
    _commit(bench, server, clone, rest)
    written = (server.process.written() - before) / rest
    bench.stop(server)
    return [
        Line("standalone server, memory after startup", "MB", at_start / 1e6, at_most=GOAL_MB),
        Line(f"standalone server, memory after {some} commits", "MB", after_some / 1e6),
        Line("disk writes per commit", "kB", written / 1e3, details={"commits": rest}),
    ]


def _commit(bench, server, clone, count):
    """Also waits for the server's background work."""
    bench.load.run(server, count, "commits", clone)
    server.process.rest(seconds=2)
