"""Three voters near each other, and two servers that only follow, each behind a bad line."""

import statistics
import time

import check
import pack
from cluster import Cluster
from fleet import Fleet, until

MEMBERS, FAR = 5, (3, 4)
SLOW, CUT = (0.01, 0.15, 0), (1, 0, 0)


def run(args):
    cluster = Cluster(MEMBERS, args.binaries.resolve(), args.kept, args.seed, (0, 0, 0))
    for number in FAR:
        cluster.members[number].only_follows = True
    _set_lines(cluster, SLOW)
    cluster.make([])
    # One node at each server.
    fleet = Fleet(cluster, MEMBERS)
    times = [_commit(fleet) for _ in range(20)]
    for what, seconds in zip(["acknowledged", "on all nodes"], zip(*times)):
        print(f"a commit is {what} after {statistics.median(seconds):.3f} s, at most {max(seconds):.3f} s")
    until("a far server lists all nodes", lambda: _has(cluster, "/nodes", *(node.name for node in fleet.nodes)))
    far = fleet.nodes[FAR[0]]
    far.file.write_text("from afar")
    far.administer("commit", "--message", "From afar")
    until("all nodes have it", lambda: all(node.file.read_text() == "from afar" for node in fleet.nodes))

    _set_lines(cluster, CUT)
    cluster.members[2].kill()
    value = fleet.commit("good")
    until("a far server says how old it is", lambda: _has(cluster, "/readyz", "behind since 20"))
    until("and serves what it has", lambda: _has(cluster, f"/config/fleet/boot/{pack.FILE}", "from afar"))
    print("two voters of five servers take a commit, and the far ones serve")
    cluster.members[2].start()
    _set_lines(cluster, SLOW)
    began = time.monotonic()
    until("the far server catches up", lambda: _has(cluster, f"/config/fleet/boot/{pack.FILE}", value))
    print(f"it has caught up {time.monotonic() - began:.1f} s after its line came back")
    fleet.wait_for(value)
    cluster.wait_for_members()
    return cluster.wrong + check.logs(cluster.members)


def _set_lines(cluster, fault):
    cluster.wire.set({(a, b): fault for a in range(MEMBERS) for b in range(MEMBERS) if a in FAR or b in FAR})


def _commit(fleet):
    began = time.monotonic()
    value = fleet.commit("good")
    acknowledged = time.monotonic() - began
    fleet.wait_for(value)
    return acknowledged, time.monotonic() - began


def _has(cluster, path, *texts):
    status, content = cluster.ask(FAR[0], "GET", path)
    return status == 200 and all(text.encode() in content for text in texts)
