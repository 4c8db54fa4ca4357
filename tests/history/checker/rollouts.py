"""Rolls out good and bad revisions while faults are injected, then checks what each node loaded."""

import random
import re
import threading

from fleet import SUBCLUSTER, Fleet


class Rollouts(threading.Thread):
    """Commits every few seconds, regardless of the state of the previous rollout."""

    def __init__(self, cluster, count, seed):
        super().__init__(daemon=True)
        self.fleet = Fleet(cluster, count)
        self.fleet.configure('waves = ( "canary" "50%" ) bake = 0')
        self.rng = random.Random(f"{seed} rollouts")
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.wait(self.rng.uniform(0.5, 6)):
            self.fleet.try_commit(self.rng.choice(["good", "good", "good", "invalid", "unhealthy"]))
            # Restart agents that have exited, as systemd would.
            self.fleet.start()

    def finish(self, report):
        """Waits until a final revision reaches all nodes. Returns the problems found."""
        self.stopping.set()
        self.join()
        self.fleet.start()
        self.fleet.wait_for(self.fleet.commit("good"))
        logs = "".join(member.log.read_text(errors="replace") for member in self.fleet.cluster.members)
        stopped = set(map(int, re.findall(rf"revision (\d+) of {SUBCLUSTER} stopped", logs)))
        report(f"{sum(len(node.reloads()) - 1 for node in self.fleet.nodes)} reloads, {len(stopped)} rollouts stopped")
        return [f"{node.name} {problem}" for node in self.fleet.nodes for problem in _problems(node, stopped)]


def _problems(node, stopped):
    values = [value for _, value in node.reloads()]
    good = values[0]
    for value, following in zip(values, values[1:]):
        if value.endswith("good"):
            good = value
            if _revision(following) < _revision(value) and _revision(value) not in stopped:
                yield f"reverted from {value} to {following} although the rollout was not stopped"
            continue
        if node.number > 0:
            yield f"received {value}, which the first wave cannot have confirmed"
        if following != good:
            yield f"did not revert from {value} to {good}"


def _revision(value):
    return int(value.split()[0])
