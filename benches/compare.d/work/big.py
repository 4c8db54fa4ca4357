"""Scaling: each case runs at full size and at one fifth. A ratio of 1 is constant, 0.2 is linear, and less is worse."""

import random
import shutil
import statistics
from dataclasses import replace

from dedicated_server import DedicatedServer
from node import Node
from table import Line

FACTOR = 5


def files(bench):
    """All files are in one directory, so every change rewrites a huge tree."""
    return _at_two_sizes(bench.scale.wide, "files", lambda count: _typical_operations(
        bench, _content(bench, files=count), "/config/default/boot/node00/part0/"))


def revisions(bench):
    return _at_two_sizes(bench.scale.long_history, "revisions", lambda count: _typical_operations(
        bench, _content(bench, revisions=count), "/config/default/boot/node00/part0/"))


def subclusters(bench):
    return _at_two_sizes(bench.scale.many_subclusters, "subclusters", lambda count: _typical_operations(
        bench, _content(bench), "/subclusters", count))


def push(bench):
    return _at_two_sizes(bench.scale.push_mb, "MB", lambda megabytes: _big_push(bench, megabytes))


def _content(bench, files=50, revisions=2):
    return replace(bench.scale, directories=1, subdirectories=1, files=files, revisions=revisions)


def _at_two_sizes(size, what, measure):
    small, big = list(measure(size // FACTOR)), list(measure(size))
    return [Line(f"{size:,} {what}: {work}", unit, figure, f"at {size // FACTOR:,}", smaller)
            for (work, unit, figure), (_, _, smaller) in zip(big, small)]


def _typical_operations(bench, scale, listing, subclusters=1):
    with DedicatedServer(bench, scale, subclusters) as own:
        clone, paths, process = bench.new_directory(), sorted(own.files), own.server.process
        yield "idle server memory", "MB", process.memory() / 1e6
        yield "listing", "ms", statistics.median(own.get(listing) for _ in range(scale.rounds))
        yield "first clone", "ms", own.clone(clone)
        node = Node(bench, own.server)
        yield "eccfg check, CPU", "ms", node.run("check")
        rounds = [_one_file(own, node, clone, paths[-1]) for _ in range(scale.rounds)]
        for work, times in zip(["push of one file", "fetch of one file", "pull of one file, CPU"], zip(*rounds)):
            yield work, "ms", statistics.median(times)
        edited = own.edited(paths)
        yield "push of all files", "ms", own.push(edited)
        yield "pull of all files, CPU", "ms", node.pull(edited)
        yield "peak server memory", "MB", process.memory("VmHWM") / 1e6
    shutil.rmtree(clone)
    shutil.rmtree(node.root)


def _one_file(own, node, clone, path):
    edited = own.edited([path])
    return own.push(edited), own.clients.git("fetch", "--quiet", "origin", "boot:boot", cwd=clone) * 1e3, node.pull(edited)


def _big_push(bench, megabytes):
    """Pushes incompressible files of 1 MB."""
    rng, clone = random.Random(1), bench.new_directory()
    with DedicatedServer(bench, _content(bench)) as own:
        process = own.server.process
        # Otherwise the client's delta search and compression would dominate.
        own.clients.git("config", "core.bigFileThreshold", "100k", cwd=own.source)
        own.clients.git("config", "core.compression", "0", cwd=own.source)
        process.reset_peak()
        yield "push", "ms", own.push({f"data/{number}.bin": rng.randbytes(10**6) for number in range(megabytes)})
        yield "peak server memory during the push", "MB", process.memory("VmHWM") / 1e6
        process.reset_peak()
        yield "clone right after the push", "ms", own.clone(clone)
        yield "peak server memory during the clone", "MB", process.memory("VmHWM") / 1e6
        yield "server memory afterward, excluding mapped files", "MB", process.memory("RssAnon") / 1e6
    shutil.rmtree(clone)
