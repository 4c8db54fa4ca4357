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
    place = bench.place / "start"
    place.mkdir()
    server = prepare(bench, place, bench.programs)
    first = until_ready(server)
    times = [until_ready(server) for _ in range(scale.starts)]
    work = f"exec to READY=1, {scale.subclusters} subclusters of {scale.long_history:,} revisions"
    return [Line(work, "ms", statistics.median(times), at_most=50, details={"first": first, "times": times})]


def prepare(bench, place, programs):
    """A stopped server with many subclusters of long histories."""
    scale = bench.scale
    long = replace(scale, directories=1, subdirectories=1, files=50, revisions=scale.long_history)
    histories.git(place / "history", long)
    server = bench.add(Ecconfigd(place, programs, place / "history"))
    bench.stop(server)
    for number in range(1, scale.subclusters):
        shutil.copytree(place / "history", server.repository.with_name(f"subcluster{number}"))
    return server


def until_ready(server):
    """Returns the startup time in milliseconds. Stops the server once it is idle."""
    path = server.place / "notify"
    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(path))
        notify.settimeout(60)
        environment = {**os.environ, "NOTIFY_SOCKET": str(path)}
        began = time.monotonic()
        process = Process(server.command(), server.place / "log", env=environment)
        try:
            while b"READY=1" not in notify.recv(4096).split(b"\n"):
                pass
            took = (time.monotonic() - began) * 1e3
            process.rest()
        finally:
            process.stop()
    return took
