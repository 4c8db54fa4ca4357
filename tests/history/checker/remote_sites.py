"""Three voters at one site, and two read replicas behind slow, lossy links."""

import statistics
import time

import check
import pack
from cluster import Cluster
from fleet import Fleet, until

MEMBERS, REMOTE = 5, (3, 4)
SLOW, CUT = (0.01, 0.15, 0), (1, 0, 0)


def run(args):
    cluster = Cluster(MEMBERS, args.binaries.resolve(), args.output_dir, args.seed, (0, 0, 0))
    for number in REMOTE:
        cluster.members[number].is_read_replica = True
    _set_links(cluster, SLOW)
    cluster.create([])
    # One node for each server.
    fleet = Fleet(cluster, MEMBERS)
    times = [_commit(fleet) for _ in range(20)]
    for stage, seconds in zip(["acknowledged", "applied on all nodes"], zip(*times)):
        print(f"a commit is {stage} after {statistics.median(seconds):.3f} s (median), {max(seconds):.3f} s (max)")
    until("a read replica lists all nodes", lambda: _has(cluster, "/nodes", *(node.name for node in fleet.nodes)))
    remote = fleet.nodes[REMOTE[0]]
    remote.file.write_text("remote edit")
    remote.admin("commit", "--message", "Edit at a remote site")
    until("all nodes have the edit", lambda: all(node.file.read_text() == "remote edit" for node in fleet.nodes))

    _set_links(cluster, CUT)
    cluster.members[2].kill()
    value = fleet.commit()
    until("the read replica reports that it is stale", lambda: _has(cluster, "/readyz", "behind since 20"))
    until("the read replica still serves files", lambda: _has(cluster, f"/config/fleet/boot/{pack.FILE}", "remote edit"))
    print("two of five servers accepted a commit, and the read replicas kept serving")
    cluster.members[2].start()
    _set_links(cluster, SLOW)
    started = time.monotonic()
    until("the read replica catches up", lambda: _has(cluster, f"/config/fleet/boot/{pack.FILE}", value))
    print(f"the read replica caught up {time.monotonic() - started:.1f} s after its link was restored")
    fleet.wait_for(value)
    cluster.wait_for_members()
    return cluster.problems + check.logs(cluster.members)


def _set_links(cluster, fault):
    cluster.network.set({(a, b): fault for a in range(MEMBERS) for b in range(MEMBERS) if a in REMOTE or b in REMOTE})


def _commit(fleet):
    started = time.monotonic()
    value = fleet.commit()
    acknowledged = time.monotonic() - started
    fleet.wait_for(value)
    return acknowledged, time.monotonic() - started


def _has(cluster, path, *texts):
    status, content = cluster.request(REMOTE[0], "GET", path)
    return status == 200 and all(text.encode() in content for text in texts)
