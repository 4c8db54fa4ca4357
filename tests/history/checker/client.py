"""A client that sends commits and reads to random members, one at a time."""

import json
import random
import threading
import time

import hosts
import pack
from connection import Connection, NoResponse
from history import OK, PUSH, READ, REJECTED, UNKNOWN, Operation
from member import PORT

# One is longer than a member's own timeout for a commit, and one is shorter.
LONG_TIMEOUT, SHORT_TIMEOUT = 40, 2
CONNECT_TIMEOUT = 3
# Size of the file that makes some commits so large that their packs are sent ahead of the log entries.
PADDING_BYTES = 40_000
# Part of the server's error when the outcome of a commit is unknown.
OUTCOME_UNKNOWN = "may or may not"


class Client(threading.Thread):
    """Its random choices are determined by the seed and its number."""

    def __init__(self, number, seed, members, registers, password, history):
        super().__init__(daemon=True)
        self.number, self.members, self.registers = number, members, registers
        self.password, self.history = password, history
        self.rng = random.Random(f"{seed} client {number}")
        self.connections = {}
        self.known = {}
        self.stopping = threading.Event()
        self.count = 0

    def run(self):
        while not self.stopping.is_set():
            member, register = self.rng.randrange(self.members), self.rng.choice(self.registers)
            kind = self.rng.choices(["push", "read", "consistent"], [5, 3, 2])[0]
            timeout = self.rng.choices([LONG_TIMEOUT, SHORT_TIMEOUT], [3, 1])[0]
            if kind == "push":
                succeeded = self.push(member, register, timeout)
            else:
                succeeded = self.read(member, register, kind == "consistent", timeout)
            # Back off after a failure.
            time.sleep(self.rng.random() * (0.1 if succeeded else 0.3))

    def push(self, member, register, timeout):
        """Commits on top of the last revision that it saw."""
        if register not in self.known and not self.read(member, register, False, timeout):
            return False
        _, parent = self.known.pop(register)
        self.count += 1
        padding = self.rng.randbytes(PADDING_BYTES) if self.rng.random() < 0.1 else b""
        commit, packed = pack.commit(parent, f"{self.number} {self.count}", 1_700_000_000 + self.count, padding)
        op = self._operation(PUSH, register, member)
        op.commit = commit
        try:
            status, _, response = self._request(
                op, "POST", f"/config/{register}/git-receive-pack", pack.push(parent, commit, packed),
                {"Content-Type": "application/x-git-receive-pack-request"}, timeout)
            op.text = pack.reason(response) if status == 200 else f"{status} {response[:300]!r}"
            op.outcome = push_outcome(status, op.text)
        except NoResponse as error:
            op.text, op.outcome = str(error), UNKNOWN if error.sent else REJECTED
        self._finish(op)
        if op.outcome == OK:
            self.known[register] = (None, commit)
        return op.outcome == OK

    def read(self, member, register, consistent, timeout):
        op = self._operation(READ, register, member)
        op.consistent = consistent
        by_file = self.rng.random() < 0.5
        query = "consistent" if consistent else "plain"
        if by_file:
            path = f"/config/{register}/boot/{pack.FILE}?{query}"
        else:
            path = f"/subclusters?name={register}&{query}"
        try:
            status, headers, response = self._request(op, "GET", path, timeout=timeout)
            op.outcome = OK if status == 200 else REJECTED
            if status != 200:
                op.text = f"{status} {response[:300]!r}"
            elif by_file:
                op.revision = int(headers["X-Config-Revision"])
                op.commit, op.text = headers["X-Config-Commit"], response.decode()
            else:
                [found] = json.loads(response)
                if found.get("error"):
                    # An unreadable subcluster is reported inside a successful response.
                    op.outcome, op.text = REJECTED, found["error"]
                else:
                    op.revision, op.commit = found["revision"], found["commit"]
        except NoResponse as error:
            op.text = str(error)
        self._finish(op)
        if op.outcome == OK:
            self.known[register] = (op.revision, op.commit)
        return op.outcome == OK

    def _operation(self, kind, register, member):
        return Operation(kind, register, member, self.number, 0, time.monotonic())

    def _request(self, op, method, path, body=None, headers=(), timeout=None):
        connection = self.connections.get(op.member)
        if connection is None:
            connection = Connection(hosts.client_address(op.member), PORT, self.password, CONNECT_TIMEOUT)
            self.connections[op.member] = connection
        op.connection = connection.number
        try:
            return connection.request(method, path, body, headers, timeout)
        except NoResponse:
            self.connections.pop(op.member)
            raise

    def _finish(self, op):
        op.end = time.monotonic()
        self.history.add(op)


def push_outcome(status, text):
    if status == 200 and text is None:
        return OK
    if OUTCOME_UNKNOWN in text or text.startswith("no report"):
        return UNKNOWN
    # Only an explicit rejection is definite. After a server error, the outcome is unknown.
    return REJECTED if status == 200 or status < 500 else UNKNOWN
