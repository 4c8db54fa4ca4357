"""Clients that push simultaneously to separate branches, so that their entries share writes and packs."""

import random
import threading
import time

import hosts
import pack
from client import CONNECT_TIMEOUT, LONG_TIMEOUT
from connection import Connection, NoResponse
from member import PORT

INTERVAL = 1


class Pusher(threading.Thread):
    """Retries each commit until it is acknowledged, then moves on to the next."""

    def __init__(self, number, seed, cluster, register):
        super().__init__(daemon=True)
        self.number, self.cluster, self.register = number, cluster, register
        self.branch = f"refs/heads/parallel-{number}"
        self.base = cluster.members[0].git(register, "rev-parse", "boot").strip()
        self.rng = random.Random(f"{seed} pusher {number}")
        self.stopping = threading.Event()
        self.connection = None
        self.acknowledged = []

    def run(self):
        old, parent = "0" * 40, self.base
        while not self.stopping.wait(-time.monotonic() % INTERVAL):
            count = len(self.acknowledged)
            commit, packed = pack.commit(parent, f"{self.number} {count}", 1_700_000_000 + count)
            if self._push(pack.push(old, commit, packed, self.branch)):
                self.acknowledged.append(commit)
                old = parent = commit
            else:
                self.connection = None

    def _push(self, body):
        address = hosts.client_address(self.rng.randrange(len(self.cluster.members)))
        self.connection = self.connection or Connection(address, PORT, self.cluster.password, CONNECT_TIMEOUT)
        try:
            status, _, response = self.connection.request(
                "POST", f"/config/{self.register}/git-receive-pack", body,
                {"Content-Type": "application/x-git-receive-pack-request"}, LONG_TIMEOUT)
        except NoResponse:
            return False
        return status == 200 and pack.reason(response, self.branch) is None

    def problems(self):
        """The branch must start with the acknowledged commits, in order."""
        if not self.acknowledged:
            return [f"no commit to {self.branch} was acknowledged"]
        final = self.cluster.members[0].git(self.register, "rev-list", "--reverse", f"{self.base}..{self.branch}").split()
        return [f"LOST: commits of {self.branch}"] * (final[:len(self.acknowledged)] != self.acknowledged)
