"""Startup time, from exec until the server reports readiness with sd_notify(3)."""

import os
import shutil
import socket
import statistics
import time
from dataclasses import replace

import histories
from peers.ecconfigd import Ecconfigd
from process import Process
from table import Line


def measure(bench):
    scale = bench.scale
    directory = bench.directory / "start"
    directory.mkdir()
    server = prepare(bench, directory, bench.programs)
    first = until_ready(server)
    times = [until_ready(server) for _ in range(scale.starts)]
    work = f"exec to READY=1, {scale.subclusters} subclusters of {scale.long_history:,} revisions"
    return [Line(work, "ms", statistics.median(times), at_most=50, details={"first": first, "times": times})]


def prepare(bench, directory, programs):
    """A stopped server with many subclusters of long histories."""
    scale = bench.scale
    long = replace(scale, directories=1, subdirectories=1, files=50, revisions=scale.long_history)
    histories.git(directory / "history", long)
    server = bench.add(Ecconfigd(directory, programs, directory / "history"))
    bench.stop(server)
    for number in range(1, scale.subclusters):
        shutil.copytree(directory / "history", server.repository.with_name(f"subcluster{number}"))
    return server


def until_ready(server):
    """Returns the startup time in milliseconds. Stops the server once it is idle."""
    path = server.directory / "notify"
    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(path))
        notify.settimeout(60)
        environment = {**os.environ, "NOTIFY_SOCKET": str(path)}
        started = time.monotonic()
        process = Process(server.command(), server.directory / "log", env=environment)
        try:
            while b"READY=1" not in notify.recv(4096).split(b"\n"):
                pass
            elapsed = (time.monotonic() - started) * 1e3
            process.wait_until_idle()
        finally:
            process.stop()
    return elapsed
