"""Checks that a healthy, fully connected majority commits while a fault is still in force."""

import collections
import itertools
import statistics
import time

from client import SHORT_TIMEOUT, Client
from history import OK, PUSH

# Seconds from the start of a fault within which commits must resume. This is promised to users.
DEADLINE = 10
# The probe has its own subcluster, so that it never loses a race with another client.
REGISTER = "probe"
PROBE_INTERVAL = 0.2


def majority(count, healthy, broken_links):
    """The members that belong to any majority that is healthy and connected in both directions."""
    groups = itertools.combinations(healthy, count // 2 + 1)
    connected = [group for group in groups if broken_links.isdisjoint(itertools.permutations(group, 2))]
    return sorted(set().union(*connected))


class Probe(Client):
    """Commits through the majority, because all other clients may be waiting for an impaired member."""

    def __init__(self, number, seed, cluster, history, round_trip):
        super().__init__(number, seed, len(cluster.members), [REGISTER], cluster.password, history)
        self.timeout = SHORT_TIMEOUT + 5 * round_trip
        # A longer time without a commit is an outage. It allows for one request that times out.
        self.max_gap = 2 * self.timeout
        self.majority = []
        self.times = collections.defaultdict(list)
        self.problems = []

    def run(self):
        failures = 0
        while not self.stopping.wait(PROBE_INTERVAL):
            # Like a node, it stays with a member until a request fails.
            if (members := self.majority) and not self.push(members[failures % len(members)], REGISTER, self.timeout):
                failures += 1

    def watch(self, step, members, hold):
        """Checks a step whose faults have just started. `hold(seconds)` keeps them in force. Returns the result."""
        start, self.majority = time.monotonic(), members
        hold(step.duration)
        # Wait for one more commit. Otherwise, a fault that is shorter than the deadline could never fail.
        planned_end, limit = time.monotonic(), start + max(step.duration, DEADLINE) + self.max_gap
        while not self._commits(planned_end) and time.monotonic() < limit:
            hold(PROBE_INTERVAL)
        commits, held = self._commits(start), time.monotonic() - start
        self.majority = []
        resumed = self._resumed(commits, held)
        self.times[step.faults[0].kind if len(step.faults) == 1 else "combined"].append(resumed)
        outcome = f"resumed after {resumed:.1f} s" if resumed <= held else "did not resume"
        result = f"commits through {' '.join(f'm{n}' for n in members)} {outcome} ({len(commits)} in {held:.1f} s)"
        if resumed > DEADLINE:
            self.problems.append(f"unavailable after {DEADLINE} s of {', '.join(map(str, step.faults))}: {result}")
        return result

    def _commits(self, since):
        """When the majority acknowledged the commits that any client started after `since`, relative to it."""
        return sorted(op.end - since for op in self.history.of(PUSH, OK) if op.start > since and op.member in self.majority)

    def _resumed(self, commits, held):
        """The end of the last outage, so that a lucky commit does not count. Infinite if it has not ended."""
        if not commits or held - commits[-1] > self.max_gap:
            return float("inf")
        return max((b for a, b in zip(commits, commits[1:]) if b - a > self.max_gap), default=commits[0])

    def summary(self):
        return [f"time to resume commits during {kind}: worst {max(times):.1f} s, "
                f"median {statistics.median(times):.1f} s of {len(times)}" for kind, times in sorted(self.times.items())]
