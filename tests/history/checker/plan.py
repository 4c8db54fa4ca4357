"""The schedule of faults, which is determined by the seed."""

import dataclasses
import random

# A placeholder for the member that is the leader when the fault is injected.
LEADER = "leader"
# Seconds. Longer than the deadline for commits to resume, to see that they continue.
IMPAIRED_DURATION = 13


@dataclasses.dataclass
class Step:
    """Simultaneous faults, their duration and the recovery time after them, in seconds."""

    faults: list
    duration: float
    recovery: float
    needs_leader: bool = False

    def __str__(self):
        return f"{', '.join(map(str, self.faults))} for {self.duration:.1f} s, then no faults for {self.recovery:.1f} s"


@dataclasses.dataclass
class Fault:
    """A fault and the members that it affects."""

    kind: str
    members: list
    number: float = 0

    def __str__(self):
        return f"{self.kind} {' '.join(map(str, self.members))}" + (f" ({self.number:.2f})" if self.number else "")


def plan(seed, members, seconds):
    """Steps for about `seconds`. Every kind of fault occurs, in random order, before the list is repeated."""
    rng = random.Random(f"{seed} plan")
    steps, planned = [], 0
    remaining = []
    while planned < seconds:
        if not remaining:
            remaining = list(_FAULTS)
            rng.shuffle(remaining)
        count = rng.choice([1, 1, 1, 2, 3])
        faults = [_fault(remaining.pop(), rng, members)]
        faults += [_fault(rng.choice(_COMBINABLE), rng, members) for _ in range(count - 1)]
        steps.append(Step(faults, rng.uniform(2, 10), rng.choice([0, 1, 3, 5])))
        planned += steps[-1].duration + steps[-1].recovery
    return steps


def impaired_leader(seed, members):
    """One step for each fault that leaves the leader running and in contact with a follower."""
    # Five members repeat only the faults whose outcome depends on the number of followers.
    kinds = ["firewall-in", "one-peer", *(["pivotal-peer"] if members == 5 else ["firewall-out", "disk-hog"])]
    rng = random.Random(f"{seed} plan")
    faults = [Fault(kind, [LEADER], rng.random() if kind.endswith("-peer") else 0) for kind in kinds]
    return [Step([fault], IMPAIRED_DURATION, 0, needs_leader=True) for fault in faults]


_FAULTS = [
    "split", "ring", "drop-incoming", "drop-outgoing", "isolate", "slow", "lossy", "kill", "kill", "kill-all",
    "pause", "pause", "stop", "crash-loop", "full-disk", "lost-disk", "stale-disk", "corrupt",
    "firewall-in", "firewall-out", "one-peer", "disk-hog",
]
# Faults that lose data occur alone, because with another member down they could affect a majority.
_COMBINABLE = [kind for kind in _FAULTS if kind not in ("lost-disk", "stale-disk", "corrupt")]


def _fault(kind, rng, members):
    shuffled = list(range(members))
    rng.shuffle(shuffled)
    target = rng.choice([shuffled[0], LEADER])
    if kind in ("split", "ring", "kill-all"):
        return Fault(kind, shuffled)
    if kind == "slow":
        return Fault(kind, rng.choice([[target], shuffled]), rng.choice([0.02, 0.1, 0.4, 1.0]))
    if kind == "lossy":
        return Fault(kind, rng.choice([[target], shuffled]), rng.choice([0.05, 0.2]))
    if kind in ("kill", "pause", "full-disk") and rng.random() < 0.3:
        return Fault(kind, shuffled[:(members + 1) // 2])
    if kind == "crash-loop":
        return Fault(kind, [target], rng.uniform(0.05, 1.5))
    if kind == "lost-disk":
        return Fault(kind, [target], rng.choice([0, rng.uniform(0.3, 4)]))
    if kind == "stale-disk":
        return Fault(kind, [target], rng.uniform(0.5, 5))
    if kind in ("corrupt", "one-peer"):
        return Fault(kind, [target], rng.random())
    return Fault(kind, [target])
