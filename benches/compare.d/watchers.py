"""Nodes that long poll like `eccfg watch`. They get a dedicated server, because their keys and reports persist."""

import json
import subprocess
from contextlib import contextmanager

from dedicated_server import DedicatedServer


@contextmanager
def watchers(bench, count):
    """Yields the server, and a function that commits and returns the latencies once all nodes are polling again."""
    with DedicatedServer(bench, bench.scale) as own:
        command = bench.load.command(own.server, count, "watchers", own.source)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as nodes:
            def commit():
                print(file=nodes.stdin, flush=True)
                return json.loads(nodes.stdout.readline())

            if not nodes.stdout.readline():
                raise RuntimeError("the watchers failed")
            yield own.server, commit
            nodes.communicate()
