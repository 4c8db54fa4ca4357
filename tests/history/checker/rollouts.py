"""Rolls out good and bad revisions while faults are injected, then checks what each node loaded."""

import random
import threading

from fleet import Fleet, revision, until


class Rollouts(threading.Thread):
    """Commits every few seconds, regardless of the state of the previous rollout. Most commits retry a stop."""

    def __init__(self, cluster, count, seed):
        super().__init__(daemon=True)
        self.fleet = Fleet(cluster, count)
        self.fleet.configure('waves = ( "canary" "50%" ) bake = 0')
        self.rng = random.Random(f"{seed} rollouts")
        self.stopping = threading.Event()
        # The servers keep only the last rollouts.
        self.outcomes = set()

    def run(self):
        while not self.stopping.wait(self.rng.uniform(0.5, 6)):
            word = self.rng.choice(["good", "good", "good", "invalid", "unhealthy"])
            self.fleet.try_commit(word, retry=self.fleet.stopped_change() if self.rng.random() < 0.8 else None)
            self.outcomes.update(self.fleet.outcomes())
            # Restart agents that have exited, as systemd would.
            self.fleet.start()

    def finish(self, report):
        """Waits until a final revision reaches all nodes. Returns the problems found."""
        self.stopping.set()
        self.join()
        fleet = self.fleet
        fleet.start()
        # A late report about a superseded revision could otherwise stop the final one.
        self._wait_for_end()
        last = fleet.commit("good", retry=fleet.stopped_change())
        fleet.wait_for(last)
        self._wait_for_end()
        stable, stopped = ({number for number, outcome in self.outcomes if outcome == it} for it in ("complete", "stopped"))
        reloads = sum(len(node.reloads()) - 1 for node in fleet.nodes)
        report(f"{reloads} reloads, {len(stable)} rollouts completed, {len(stopped)} stopped")
        problems = [] if revision(last) in stable else [f"the rollout of {last} did not complete"]
        return problems + [f"{node.name} {problem}" for node in fleet.nodes for problem in _problems(node, stable, stopped)]

    def _wait_for_end(self):
        until("the rollout has ended", lambda: self.fleet.rollout("state") in ("complete", "stopped"))
        self.outcomes.update(self.fleet.outcomes())


def _problems(node, stable, stopped):
    values = [value for _, value in node.reloads()]
    good, stable = values[0], {revision(values[0]), *stable}
    failed = 0
    for value, following in zip(values, values[1:]):
        if value.endswith("good"):
            good = value
            if revision(following) >= revision(value):
                continue
            # A superseded revision is also reverted when a later one fails.
            if revision(value) > max([failed, *stopped]):
                yield f"reverted from {value} to {following} although no rollout was stopped"
            if revision(following) not in stable:
                yield f"reverted from {value} to {following}, which was never stable"
            continue
        failed = revision(value)
        if failed in stable:
            yield f"failed with {value}, whose rollout completed"
        if node.number > 0:
            yield f"received {value}, which the first wave cannot have confirmed"
        if following != good:
            yield f"did not revert from {value} to {good}"
