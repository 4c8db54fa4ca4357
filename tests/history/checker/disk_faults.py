"""Moves, empties and reverts disks while clients commit, and then does what the messages ask of an administrator.

Each round has one fault. Every acknowledged commit must survive it, unless it takes a standalone server or a majority
back in time. Then the loss of each commit that a disk or the node still has must be reported, and the node must keep its files.
"""

import collections
import json
import random
import re
import subprocess
import tempfile
import time

import check
import hosts
from client import LONG_TIMEOUT, Client
from cluster import Cluster
from connection import NoResponse
from fleet import SUBCLUSTER, Fleet, until
from history import OK, PUSH, History
from member import PORT

# The clients' subcluster. It has no node, because a node would skip most of their commits.
REGISTER = "east"
REGISTERS = [REGISTER, SUBCLUSTER]
CLIENTS = 3
EX_OSERR, EX_TEMPFAIL, EX_CONFIG = 71, 75, 78
# An action, a part of the state directory, and the number of servers.
FAULTS = {
    1: [("move", "", 1), *((action, part, 1) for action in ("empty", "revert") for part in ("", "repo", "cluster"))],
    3: [("move", "", 1), ("move", "", 3), ("empty", "", 1), ("empty", "repo", 1), ("empty", "repo", 3), ("empty", "cluster", 1),
        ("revert", "", 1), ("revert", "", 2), ("revert", "", 3), ("revert", "repo", 1), ("revert", "cluster", 1)],
}


def run(args):
    cluster = Cluster(args.members, args.binaries.resolve(), args.output_dir, args.seed, (0, 0, 0))
    cluster.create([REGISTER])
    fleet = Fleet(cluster, 1)
    rng = random.Random(f"{args.seed} disks")
    started, remaining, counts, problems = time.monotonic(), [], collections.Counter(), []
    while not problems and time.monotonic() < started + args.seconds:
        remaining = remaining or rng.sample(FAULTS[args.members], len(FAULTS[args.members]))
        action, part, count = remaining.pop()
        victims, name = rng.sample(cluster.members, count), f"{action} {part or 'disk'}"
        counts[f"{name} of {count}"] += 1
        print(f"{time.monotonic() - started:7.1f} s  {name} of {' '.join(member.name for member in victims)}", flush=True)
        current = Round(fleet, sum(counts.values()), rng.random())
        try:
            problems = current.run(action, part, victims)
        except (RuntimeError, NoResponse) as error:
            problems = [str(error)]
    print(", ".join(f"{count} x {name}" for name, count in sorted(counts.items())))
    if problems:
        current.history.write(args.output_dir / "last-round.jsonl")
        for member in cluster.members:
            member.kill()
            member.save_state(args.output_dir)
    return problems + check.logs(cluster.members)


class Round:
    """One fault, from a healthy site to a healthy site."""

    def __init__(self, fleet, number, seed):
        self.cluster, self.members, [self.node] = fleet.cluster, fleet.cluster.members, fleet.nodes
        self.rng, self.history = random.Random(seed), History()
        self.writer, *self.clients = [
            Client(10 * number + index, seed, len(self.members), [REGISTER], self.cluster.password, self.history)
            for index in range(CLIENTS + 1)]
        self.offsets = {member: member.log_size() for member in self.members}
        # Once the site has gone back in time: when, and the commits that a disk or a backup still had.
        self.went_back, self.kept = None, set()
        self.was_recovered = self.was_node_ahead = False
        # How many commits the writer had made when the node last caught up.
        self.node_count = 0

    def run(self, action, part, victims):
        before = self._clone_all()
        for client in self.clients:
            client.start()
        self._work()
        getattr(self, "_" + action)(part, victims)
        self._wait_for_commits()
        for client in self.clients:
            client.stopping.set()
        for client in self.clients:
            client.join()
        self._until("the members agree", self._clone_all)
        # This also shows that the node's key still works.
        self._commit_for_node()
        final = self._until("the members agree", self._clone_all)
        self.cluster.wait_for_members()
        problems = [f"LOST: earlier rounds of {name}" for name, old in before.items() if final[name][:len(old)] != old]
        if self.went_back:
            problems += self._unreported(final)
        else:
            problems += check.commits(self.history, final) + check.linearizable(self.history, final)
        for member in self.members:
            member.erase("set-aside")
        return problems

    def _move(self, _, victims):
        for member in victims:
            member.stop()
            member.back_up()
            member.restore()
        self._start(victims)

    def _empty(self, part, victims):
        if part == "repo":
            return self._replace_repositories(victims, lambda member: None)
        [member] = victims
        if len(self.members) == 1 and not part:
            return self._empty_standalone(member)
        member.kill()
        member.erase(part)
        member.start()
        if len(self.members) == 1:
            until("the server exits without its log", member.has_exited)
            if member.child.returncode != EX_CONFIG or "ecconfigd recover" not in member.log_tail():
                raise RuntimeError(f"{member.name} did not ask for a recovery: {member.log_tail()}")
            member.command("recover", "--force-new-cluster")
            member.start()
        elif not part:
            self._join(member, next(other for other in self.members if other is not member))

    def _empty_standalone(self, member):
        backup = self.cluster.directory / f"backup{self.writer.number}.tar"
        self.kept = {op.commit for op in self.history.of(PUSH, OK)}
        member.command("backup", backup)
        self._work()
        member.kill()
        member.erase("*")
        member.start()
        until("the server exits without its data", member.has_exited)
        if member.child.returncode != EX_TEMPFAIL or "ecconfigd restore" not in member.log_tail():
            raise RuntimeError(f"{member.name} did not ask for a restore: {member.log_tail()}")
        member.erase()
        self._start([member])
        content = backup.read_bytes()
        if member.command("backup", backup, check=False) == 0 or backup.read_bytes() != content:
            raise RuntimeError("the backup of an empty server has replaced that of the site")
        member.stop()
        member.erase()
        member.command("restore", backup)
        self.went_back = time.monotonic()
        member.start()

    def _revert(self, part, victims):
        # A key can report a revert only once, so that a stolen one cannot halt a site.
        self.node.replace_key()
        for member in victims:
            member.snapshot()
            self._work()
        if part == "repo":
            return self._replace_repositories(victims, lambda member: member.revert(part))
        # A majority that starts first replaces what the others know.
        newest = [member for member in self.members if member not in victims] or victims[-1:]
        late = newest if len(victims) > 1 and self.rng.random() < 0.5 else []
        for member in {*victims, *late}:
            member.kill()
        for member in victims:
            member.revert(part)
        if 2 * len(victims) > len(self.members):
            self.went_back = time.monotonic()
            self.kept = {commit for member in self.members for name in REGISTERS
                         for commit in member.git(name, "rev-list", "boot").split()}
        is_node_late = self.went_back and self.rng.random() < 0.3
        hosts.connect_node(self.node.number, not is_node_late)
        self._start([member for member in victims if member not in late])
        if late:
            _note(f"{late[0].name} starts late")
            time.sleep(self.rng.uniform(2, 8))
            self._start(late)
        if is_node_late:
            _note("the servers reuse the lost revision numbers before the node reconnects")
            for _ in range(len(victims) + 1):
                self._commit()
            hosts.connect_node(self.node.number, True)

    def _replace_repositories(self, victims, replace):
        """If the servers report that they cannot repair the repositories, puts the directories back."""
        for member in victims:
            member.kill()
            (member.state / "repo").rename(member.state / "away")
            replace(member)
        self._start(victims)
        since = time.monotonic()
        self._until("the repositories are repaired or reported", lambda: self._have_committed(since) or all(
            "put the directory back" in self._warnings(member) and "cannot be read" in self._ready(member)
            for member in self.members))
        if not self._have_committed(since):
            _note("reported as unreadable, and put back")
            for member in victims:
                member.stop()
            for member in victims:
                member.erase("repo")
                (member.state / "away").rename(member.state / "repo")
            self._start(victims)
        for member in victims:
            member.erase("away")

    def _start(self, members):
        for member in members:
            member.start()
        self._until("the servers respond", lambda: all(map(self._ready, members)))

    def _join(self, member, other):
        member.wait()
        until("a majority is up", lambda: self.cluster.request(other.number, "GET", "/subclusters?consistent")[0] == 200)
        member.join(other, self.cluster.password)
        member.stop()
        member.start()
        # Its key is new, and the node has a fixed list of servers.
        member.wait()
        self.node.admin("trust", "--fingerprint", member.fingerprint(), f"{hosts.client_address(member.number)}:{PORT}")

    def _until(self, condition, probe):
        """Meanwhile restarts outvoted members and the agent, as systemd does, and recovers if all members ask for that."""
        def supervise():
            for member in self.members:
                if member.has_exited():
                    if member.child.returncode != EX_OSERR or "a majority of the members has lost" not in self._warnings(member):
                        raise RuntimeError(f"{member.name} exited unexpectedly: {member.log_tail()}")
                    _note(f"{member.name} was outvoted")
                    member.start()
            if self.node.agent.poll():
                _note(f"the agent exited with status {self.node.agent.returncode}")
                time.sleep(1)
                self.node.start()
            if all(re.search("history differs.*ecconfigd recover", self._ready(member)) for member in self.members):
                self._recover()
            return probe()
        return until(condition, supervise)

    def _recover(self):
        _note("no majority agrees; recovering")
        self.was_recovered = True
        first, *others = self.members
        for member in self.members:
            member.stop()
        first.command("recover", "--force-new-cluster")
        self._start([first])
        for member in others:
            member.erase()
            member.start()
            self._join(member, first)

    def _work(self):
        """Afterward, every disk and the node have commits that an earlier snapshot lacks."""
        self._wait_for_commits()
        self._commit_for_node()
        time.sleep(self.rng.uniform(0, 0.5))

    def _wait_for_commits(self):
        since = time.monotonic()
        self._until("every member accepts a commit", lambda: self._have_committed(since))

    def _have_committed(self, since):
        return len({op.member for op in self.history.of(PUSH, OK) if op.start > since}) == len(self.members)

    def _commit(self):
        self.writer.known.clear()
        self._until("a commit for the node is accepted", lambda: self.writer.push(0, SUBCLUSTER, LONG_TIMEOUT))

    def _commit_for_node(self):
        self._commit()
        self._until("the node runs the commit", self._has_node_updated)
        self.node_count = self.writer.count

    def _has_node_updated(self):
        recent = [f"{self.writer.number} {count}" for count in range(self.node_count, self.writer.count + 1)]
        # The file is empty while the mail server loads.
        if self.node_count and (active := (self.node.root / "active").read_text()) not in ("", *recent):
            raise RuntimeError(f"the node has gone back from {recent[0]} to {active}")
        # A loss stops the rollout until a person retries it.
        if self.went_back and (stop := self._stop()):
            self.node.admin("rollout", "retry", "--allow-older")
            self.was_node_ahead |= bool(stop.get("has_nodes_ahead"))
        return self.node.runs(f"{self.writer.number} {self.writer.count}")

    def _stop(self) -> dict | None:
        try:
            status, body = self.cluster.request(self.members[0].number, "GET", f"/subclusters/{SUBCLUSTER}/rollout", 3)
        except NoResponse:
            return None
        return json.loads(body).get("stop") if status == 200 else None

    def _is_node_named(self):
        return any(f"Node {self.node.name} has had a later assignment" in self._warnings(member) for member in self.members)

    def _ready(self, member):
        try:
            return self.cluster.request(member.number, "GET", "/readyz", 3)[1].decode()
        except NoResponse:
            return ""

    def _warnings(self, member):
        return "\n".join(member.warnings(self.offsets[member]))

    def _clone_all(self):
        """Returns {register: its commits, oldest first} if all members serve the same."""
        first, *others = [{name: _clone(self.cluster.url(member.number, name)) for name in REGISTERS} for member in self.members]
        return first if all(first.values()) and all(other == first for other in others) else None

    def _unreported(self, final):
        warnings = "\n".join(map(self._warnings, self.members))
        bundled = {commit for path in re.findall(r"git clone --branch boot (\S+\.bundle)", warnings) for commit in _clone(path)}
        is_node_heard = self._is_node_named() or self.was_node_ahead
        lost = [op for op in self.history.of(PUSH, OK) if op.commit not in final[op.register]]
        _note(f"{len(lost)} commits lost, {sum(op.commit in bundled for op in lost)} of them in bundles")
        problems = []
        for op in [op for op in lost if op.commit not in bundled and not self.was_recovered]:
            if op.commit in self.kept or op.end > self.went_back:
                problems.append(f"LOST without a report, although a disk had it: {check.describe(op)}")
            elif op.register == SUBCLUSTER and not is_node_heard and not bundled:
                problems.append(f"LOST without a report, although the node ran it: {check.describe(op)}")
        return problems


def _note(text):
    print(" " * 11 + text, flush=True)


def _clone(source):
    """The commits of `boot`, oldest first, or none if the clone fails."""
    with tempfile.TemporaryDirectory() as directory:
        def git(*args):
            command = ["git", "-C", directory, "-c", "http.sslVerify=false", *args]
            return subprocess.run(command, env=hosts.ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout

        git("clone", "--bare", source, ".")
        return git("rev-list", "--first-parent", "--reverse", "boot").split()
