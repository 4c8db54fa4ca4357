"""Injects the planned faults."""

import random
import time

import corruption
import liveness
import plan
from member import PORT

# Seconds for a member that lost its disk to be readmitted, catch up and regain its vote.
CATCH_UP_TIMEOUT = 90
# Probability that a member's refs are packed before one of its files is corrupted.
PACKED_REFS_PROBABILITY = 0.3
POLL_INTERVAL = 0.05


class Nemesis:
    """Applies each step to the cluster and reports it."""

    def __init__(self, cluster, report):
        self.cluster = cluster
        self.report = report
        self.links, self.firewall = {}, set()

    def run(self, steps, probe, seconds):
        end = time.monotonic() + seconds
        for number, step in enumerate(steps):
            if time.monotonic() >= end:
                break
            if step.needs_leader:
                self.cluster.wait_for_members(CATCH_UP_TIMEOUT)
            self.report(f"step {number}: {step}")
            self.inject(step)
            if majority := self._majority():
                self.report(probe.watch(step, majority, self.hold))
            else:
                self.hold(step.duration)
            self.cluster.heal()
            time.sleep(step.recovery)

    def inject(self, step):
        """Starts the faults of a step. They last until the cluster is healed."""
        self.links, self.firewall = {}, set()
        for fault in step.faults:
            self._inject(fault)
        self.cluster.network.set(self.links, self.firewall)

    def _majority(self):
        """The members through which commits must resume despite the current faults."""
        # A leader behind a slow or lossy link may keep leading, and then commits have no deadline.
        if any(loss < 1 for loss, _, _ in self.links.values()):
            return []
        healthy = [member.number for member in self.cluster.members if member.is_healthy()]
        broken_links = {*self.links, *(rule[:2] for rule in self.firewall)}
        return liveness.majority(len(self.cluster.members), healthy, broken_links)

    def hold(self, seconds):
        """Keeps the faults in force."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(POLL_INTERVAL)
            for member in self.cluster.members:
                if member.disk.has_hog:
                    member.disk.fill()

    def _inject(self, fault):
        members = [self.cluster.leader() if m == plan.LEADER else m for m in fault.members]
        members = [0 if member is None else member for member in members]
        getattr(self, "_" + fault.kind.replace("-", "_"))(members, fault.number)

    def _cut(self, source, target):
        self.links[source, target] = (1, 0, 0)

    def _split(self, members, _):
        half = members[:len(members) // 2]
        for current in half:
            for other in set(members) - set(half):
                self._cut(current, other)
                self._cut(other, current)

    def _ring(self, members, _):
        """Each member sees a different majority: itself and its neighbors. Three members form a line."""
        count = len(members)
        reach = 1 if count == 3 else count // 4
        for index, current in enumerate(members):
            for other_index, other in enumerate(members):
                distance = abs(index - other_index)
                distance = distance if count == 3 else min(distance, count - distance)
                if distance > reach:
                    self._cut(current, other)

    def _drop_incoming(self, members, _):
        for other in self._others(members[0]):
            self._cut(other, members[0])

    def _drop_outgoing(self, members, _):
        for other in self._others(members[0]):
            self._cut(members[0], other)

    def _isolate(self, members, _):
        self._drop_incoming(members, _)
        self._drop_outgoing(members, _)

    def _firewall_in(self, members, _):
        """Blocks connections to a member. Unlike with drop-incoming, its own requests still get responses."""
        self.firewall |= {(other, members[0], PORT) for other in self._others(members[0])}

    def _firewall_out(self, members, _):
        self.firewall |= {(members[0], other, PORT) for other in self._others(members[0])}

    def _one_peer(self, members, choice):
        """A member reaches only one of the others, which stay fully connected. With three, this cuts one link."""
        others = self._others(members[0])
        del others[int(choice * len(others))]
        for other in others:
            self._cut(members[0], other)
            self._cut(other, members[0])

    def _pivotal_peer(self, members, choice):
        """Like one-peer, but a third member is isolated, so the rest of five need the vote of that peer."""
        self._one_peer(members, choice)
        unreachable = [other for other in self._others(members[0]) if (members[0], other) in self.links]
        self._isolate(unreachable[:1], choice)

    def _slow(self, members, delay):
        self._degrade_links(members, (0, delay / 2, delay / 2))

    def _lossy(self, members, loss):
        self._degrade_links(members, (loss, 0, 0))

    def _degrade_links(self, members, fault):
        for current in members:
            for other in self._others(current):
                self.links.setdefault((current, other), fault)
                self.links.setdefault((other, current), fault)

    def _others(self, number):
        return [m.number for m in self.cluster.members if m.number != number]

    def _kill(self, members, _):
        for number in members:
            self.cluster.members[number].kill()

    _kill_all = _kill

    def _crash_loop(self, members, delay):
        """Kills a member repeatedly during startup."""
        member = self.cluster.members[members[0]]
        for _ in range(3):
            member.kill()
            member.start()
            time.sleep(delay)
        member.kill()
        member.start()

    def _pause(self, members, _):
        for number in members:
            self.cluster.members[number].pause()

    def _stop(self, members, _):
        self.cluster.members[members[0]].stop()

    def _full_disk(self, members, _):
        for number in members:
            self.cluster.members[number].disk.fill()

    def _disk_hog(self, members, _):
        """Also takes any space that the server frees, such as its reserve, as a runaway log file would."""
        self._full_disk(members, _)
        for number in members:
            self.cluster.members[number].disk.has_hog = True

    def _lost_disk(self, members, delay):
        """Restarts a member with an empty disk. With a delay, kills it again while it recovers."""
        self.cluster.heal()
        self.cluster.wait_for_members(CATCH_UP_TIMEOUT)
        member = self.cluster.members[members[0]]
        # The founding member was never admitted, so without its log it would run standalone and accept commits.
        if not member.was_admitted():
            member = self.cluster.members[self._others(member.number)[0]]
        member.kill()
        member.lose_disk()
        member.start()
        if delay:
            time.sleep(delay)
            member.kill()
            member.start()
        member.wait()
        self.cluster.wait_for_members(CATCH_UP_TIMEOUT)

    def _corrupt(self, members, number):
        """For each member in turn: kills it, corrupts a file and waits for the repair."""
        self.cluster.heal()
        for current in [members[0], *self._others(members[0])]:
            self.cluster.wait_for_members(CATCH_UP_TIMEOUT)
            self._corrupt_one(self.cluster.members[current], f"{number} {current}")

    def _corrupt_one(self, member, seed):
        member.kill()
        if random.Random(seed).random() < PACKED_REFS_PROBABILITY:
            member.pack_refs()
        fault = corruption.choose(member.state, seed)
        fault.apply()
        log_size = member.log_size()
        member.start()
        member.wait()
        self.cluster.wait_for_members(CATCH_UP_TIMEOUT)
        error = member.wait_for_repair(CATCH_UP_TIMEOUT)
        self.report(f"corrupted {member.name}: {fault}; {member.first_warning(log_size)}")
        if error:
            raise RuntimeError(f"{member.name} did not repair the corruption ({fault}) within {CATCH_UP_TIMEOUT} s: {error}")

    def _stale_disk(self, members, age):
        """Restores a backup that is `age` seconds old. The next fault does not wait for the member to catch up."""
        self.cluster.heal()
        self.cluster.wait_for_members(CATCH_UP_TIMEOUT)
        member = self.cluster.members[members[0]]
        member.kill()
        member.back_up()
        member.start()
        member.wait()
        time.sleep(age)
        member.kill()
        member.restore()
        member.start()
        member.wait()
