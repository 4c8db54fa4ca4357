"""The whole product under random use and random faults.

A run has rounds of at most a minute. In each, one `operator` per subcluster works while `faults` are injected. Then the
site must pass a `checkpoint`, and the `oracle` checks the `transcript`.
"""

import collections
import math
import pickle
import random
import shutil
import threading
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait

import check
from cluster import Cluster

from . import backups, checkpoint
from .faults import NodeFaults, ServerFaults
from .operator import Operator
from .oracle import Oracle
from .site import SUBCLUSTERS, Site
from .transcript import Transcript, now
from .upgrade import RollingUpgrade

ROUND_SECONDS = 60
# After this many rounds, the whole cluster is lost and restored from a backup.
ROUNDS_PER_CLUSTER = 3

# The names are those of acknowledged requests, and of the cases that the oracle has checked.
MINIMUM_PER_MINUTE = {"committed changes": 8, "loads": 15, "node statuses": 50, "server fault": 1}
LONG_RUN = 600
IN_A_LONG_RUN = [
    "abort", "API commit", "approve", "arrivals after a canary", "arrivals after a first node", "backups",
    "changes before a pause", "changes during a freeze", "conflicting edit", "closed ports", "open relays",
    "changes during a hold", "changes during a pause", "changes during a revocation", "commit", "failed loads", "fix",
    "joint commit", "node commit", "node fault", "proposals and scheduled changes", "push", "restore", "retry",
    "reverts despite a fault", "rotate key", "secret", "stable direct changes", "starts by hand", "stops",
    "successful waits", "undo", "uses of revoked tokens",
    "loads of a service", "killed services", "stopped services", "changes while a daemon is down",
]


def run(args):
    """Returns the problems found."""
    binaries = args.upgrade_from or args.binaries
    cluster = Cluster(args.members, binaries.resolve(), args.output_dir, args.seed, (0, 0, 0))
    cluster.create([])
    site = Site(cluster)
    problems = []
    try:
        # The previous version reverts by the probe only with a stanza.
        site.create("probe { }\n" if args.upgrade_from else "")
        problems += _run_rounds(site, args)
    finally:
        _save(site)
    return problems + cluster.problems + check.logs([*site.members, *site.nodes])


def _report(text):
    print(f"{now():9.2f}  {text}", flush=True)


def _run_rounds(site, args):
    rng = random.Random(args.seed)
    stopping = threading.Event()
    operators = [Operator(site, subcluster, args.seed, stopping) for subcluster in SUBCLUSTERS]
    if args.upgrade_from:
        upgrade = RollingUpgrade(site, args.upgrade_from.resolve(), args.binaries.resolve(), stopping, _report)
        faults = [upgrade]
        rounds = len(upgrade.stages)
    else:
        faults = [kind(site, args.seed, stopping, _report) for kind in (ServerFaults, NodeFaults)]
        rounds = math.ceil(args.seconds / ROUND_SECONDS)
    workers = [worker.run for worker in [*operators, *faults]] + [lambda: _observe(site, stopping)]
    checkpoint.repair(site, operators)
    earlier = collections.Counter()
    totals = earlier
    for number in range(rounds):
        if number % ROUNDS_PER_CLUSTER == 0 and site.backups:
            _report("restoring the whole cluster from a backup")
            before_restore = {node.name: node.active() for node in site.nodes}
            backups.restore_cluster(site, rng.choice(list(site.backups)))
            checkpoint.repair(site, operators, before_restore)
            site.transcript.write(site.directory / "transcript.jsonl")
            site.transcript = Transcript()
            earlier = totals + collections.Counter(["restore"])
        _report(f"round {number + 1} of {rounds}")
        _work(site, workers, stopping, args.seconds / rounds)
        _report("removed all faults")
        site.cluster.wait_for_members()
        checkpoint.discard_edits(site)
        checkpoint.settle(site)
        _report("the statuses match the mail servers")
        # A violation says more than the failure of the repairs that may follow from it.
        if problems := Oracle(site, site.histories()).problems():
            return problems
        checkpoint.repair(site, operators)
        _report("all nodes run the newest release")
        oracle = Oracle(site, site.histories())
        if problems := oracle.problems():
            return problems
        acknowledged = collections.Counter(request.kind for request in site.transcript.requests if request.is_ok)
        totals = earlier + acknowledged + oracle.checked
    _report(", ".join(f"{name} {count}" for name, count in sorted(totals.items())))
    return list(_too_little(totals, args.seconds))


def _too_little(totals, seconds):
    """A run in which nearly every request fails would violate no rule."""
    minimums = {name: count * seconds // 60 for name, count in MINIMUM_PER_MINUTE.items()}
    if seconds >= LONG_RUN:
        minimums |= dict.fromkeys(IN_A_LONG_RUN, 1)
    for name, minimum in minimums.items():
        if totals[name] < minimum:
            yield f"too little has happened: {name} {totals[name]}, expected at least {minimum}"


def _work(site, workers, stopping, seconds):
    stopping.clear()
    with ThreadPoolExecutor(len(workers)) as pool:
        running = [pool.submit(worker) for worker in workers]
        for is_calm in (True, False):
            site.is_calm = is_calm
            wait(running, seconds / 2, FIRST_EXCEPTION)
        stopping.set()
    for worker in running:
        worker.result()


def _observe(site, stopping):
    """Collects statuses from every member, as monitoring does."""
    while not stopping.is_set():
        for member in site.members:
            site.get("node status", member, "/nodes")
            for subcluster in SUBCLUSTERS:
                if stopping.wait(0.2) or not site.rollout(member, subcluster):
                    break


def _save(site):
    """Keeps the evidence, because the disks disappear with the namespaces."""
    site.transcript.write(site.directory / "transcript.jsonl")
    (site.directory / "site.pickle").write_bytes(pickle.dumps(site))
    for member in site.members:
        member.kill()
        member.save_state(site.directory)
    for node in site.nodes:
        node.kill()
        shutil.copytree(node.root, site.directory / f"{node.name}.state", symlinks=True)
