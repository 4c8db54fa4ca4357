"""What goes wrong while the operators work. Each `run` returns with everything healed once `stopping` is set."""

import random
import time

import plan
from history import OK
from nemesis import Nemesis

from . import backups, daemons
from .daemons import REVERT_TIMEOUT
from .mail_node import MailNode

# Seconds between faults. Rollouts need more time than commits do.
RECOVERY = (3, 12)
RESTORE_PROBABILITY = 0.1
SERVICE_STOP_PROBABILITY = 0.3
# Seconds. Some stops are shorter than the `confirm` time, and others last through several trials.
SERVICE_STOP = (1, 15)
DAY = 86400


class ServerFaults:
    """The faults of the history checker, and restores of single members."""

    def __init__(self, site, seed, stopping, report):
        self.site = site
        self.stopping = stopping
        self.report = report
        self.rng = random.Random(f"{seed} server faults")
        self.steps = iter(plan.plan(seed, len(site.members), DAY))
        self.nemesis = Nemesis(site.cluster, report)

    def run(self):
        while not self.stopping.wait(self.rng.uniform(*RECOVERY)):
            member = self.rng.choice(self.site.members)
            if self.rng.random() < RESTORE_PROBABILITY and member in self.site.backups:
                self.report(f"restoring {member.name} from its backup")
                backups.restore_member(self.site, member)
                continue
            step = next(self.steps)
            fault = self.site.begin("server fault", command=", ".join(map(str, step.faults)))
            self.report(f"{fault.command} for {step.duration:.1f} s")
            self.nemesis.inject(step)
            self.nemesis.hold(step.duration)
            self.site.cluster.heal()
            fault.finish(OK, {})


class NodeFaults:
    """Kills, pauses and isolates nodes, fills their disks and stops their services."""

    def __init__(self, site, seed, stopping, report):
        self.site = site
        self.stopping = stopping
        self.report = report
        self.rng = random.Random(f"{seed} node faults")

    def run(self):
        while not self.stopping.wait(self.rng.uniform(0, 5)):
            node = self._victim()
            if node.service and self.rng.random() < SERVICE_STOP_PROBABILITY:
                self._stop_service(node)
                continue
            inject = self.rng.choice([node.kill, node.pause, node.isolate, node.fill_disk])
            duration = self.rng.uniform(0.5, 6)
            fault = self.site.begin("node fault", node.subcluster, node.name, command=inject.__name__.replace("_", "-"))
            self.report(f"{fault.command} {node.name} for {duration:.1f} s")
            inject()
            self.stopping.wait(duration)
            response = self._await_revert(node) if inject in (node.isolate, node.fill_disk) else {}
            node.heal()
            fault.finish(OK, response)

    def _stop_service(self, node: MailNode) -> None:
        duration = self.rng.uniform(*SERVICE_STOP)
        fault = self.site.begin("node fault", node.subcluster, node.name, command="stop-service")
        self.report(f"{fault.command} {node.name} for {duration:.1f} s")
        node.service.stop()
        self.stopping.wait(duration)
        daemons.await_tested_files(self.site, node)
        node.service.start()
        fault.finish(OK, {})

    def _await_revert(self, node):
        """Prolongs a fault while a daemon runs a bad change, because a revert needs no server and no space."""
        if not node.bad_changes():
            return {}
        deadline = time.monotonic() + REVERT_TIMEOUT
        while (bad := node.bad_changes()) and time.monotonic() < deadline:
            time.sleep(0.2)
        return {"not_reverted": sorted(map(str, bad))}

    def _victim(self):
        """Prefers a node that has just reloaded, because it is in the middle of an update."""
        candidates = self.rng.sample(self.site.nodes, 5)
        before = {node: node.active() for node in candidates}
        for _ in range(40):
            self.stopping.wait(0.05)
            for node in candidates:
                if node.active() != before[node]:
                    return node
        return candidates[0]
