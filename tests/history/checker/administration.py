"""A client that races accounts, tokens, approvals and key destruction through different members.

At the end, three things must agree for each request: its response, the audit log and the final state.
"""

import base64
import collections
import dataclasses
import json
import random
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

import pack
from client import LONG_TIMEOUT, OUTCOME_UNKNOWN, push_outcome
from connection import NoResponse
from history import OK, REJECTED, UNKNOWN

SUBCLUSTER = "guarded"
PASSWORD = "four unrelated words of history"
REVIEWER = ("reviewer", PASSWORD)
NO_COMMIT = "0" * 40
PAGE = 10_000


@dataclasses.dataclass
class Attempt:
    """A request that changes something."""

    kind: str
    # The beginning of its audit record. Attempts at the same change share it.
    record: str
    # Takes the Final state, and returns whether the change is in it. None if a later request may hide it.
    is_visible: object = None
    # The record of the request that ends this one's credential, or otherwise rules it out.
    precedes: str = None
    outcome: str = UNKNOWN
    response: object = None


Final = collections.namedtuple("Final", "roles tokens refs commits keys")


class Administrator(threading.Thread):
    """`busy` is a subcluster that other clients commit to, which races with the destruction of its keys."""

    def __init__(self, number, seed, cluster, busy):
        super().__init__(daemon=True)
        self.number = number
        self.cluster = cluster
        self.keys = f"/subclusters/{busy}/secret-keys"
        self.rng = random.Random(f"{seed} administrator")
        self.stopping = threading.Event()
        self.attempts = []
        self.failures = []
        cluster.create_subcluster(SUBCLUSTER)
        self._create_account(REVIEWER[0], member=0)
        # Until the reviewer has set its own password, it counts as the administrator who created it.
        self._send(Attempt("account", None), "PUT", "/password", {"password": PASSWORD}, REVIEWER, member=0)

    def run(self):
        rounds = [self._end_credential, self._approve_and_reject, self._destroy_key]
        try:
            for number in range(1 << 30):
                if self.stopping.wait(0.3):
                    return
                head = self._get(f"/subclusters/{SUBCLUSTER}?consistent")
                if head:
                    rounds[number % len(rounds)](f"n{number}", head["commit"])
        except Exception:
            self.failures.append(traceback.format_exc())

    def _end_credential(self, name, head):
        """Pushes through every member while a password or token is being ended, and again afterwards."""
        if self._create_account(name).outcome != OK:
            return
        login = (name, PASSWORD)
        deletion = Attempt("account", f"deleted account {name}", lambda final: name not in final.roles)
        demotion = Attempt("account", f"changed the role of {name}", lambda final: final.roles.get(name) == "reader")
        endings = [(deletion, "DELETE", f"/accounts/{name}"), (demotion, "PUT", f"/accounts/{name}/role", {"role": "reader"})]
        if self.rng.random() < 0.6:
            created = self._send(Attempt("token", f"created token {name}/ci"), "POST", "/tokens", {"name": "ci"}, login)
            if created.outcome != OK:
                return
            token = created.response
            login = ("token", token["token"])
            revocation = Attempt("token", f"revoked token {name}/ci", lambda final: token["id"] not in final.tokens)
            endings += [(revocation, "DELETE", f"/tokens/{token['id']}")] * 2
        ending = self.rng.choice(endings)
        members = range(len(self.cluster.members))
        with ThreadPoolExecutor(2 * len(members)) as pool:
            pushes = [pool.submit(self._push, f"{name}-during-{member}", head, login, member, ending[0].record)
                      for member in members]
            self._send(*ending)
            pushes += [pool.submit(self._push, f"{name}-after-{member}", head, login, member, ending[0].record)
                       for member in members]
        for push in pushes:
            push.result()

    def _approve_and_reject(self, name, head):
        proposed = self._push(f"proposals/{name}", head)
        if proposed.outcome != OK:
            return
        commit = proposed.response
        path = f"/subclusters/{SUBCLUSTER}/proposals/{name}"
        rejection = Attempt("rejection", f"rejected proposal {name}", precedes=f"approved proposal {name}")
        approval = Attempt("approval", rejection.precedes, lambda final: commit in final.commits, rejection.record)
        with ThreadPoolExecutor() as pool:
            approving = pool.submit(self._send, approval, "POST", path, {"commit": commit}, REVIEWER)
            time.sleep(self.rng.random() * 0.05)
            self._send(rejection, "DELETE", path)
        approving.result()

    def _destroy_key(self, _name, _head):
        keys = [key["recipient"] for key in self._get(self.keys) or []]
        if len(keys) < 2:
            self._send(Attempt("key", None), "POST", self.keys, {"replaces": keys[0] if keys else None})
            return
        attempt = Attempt("destruction", f"destroyed secret key {keys[-1]}", lambda final: keys[-1] not in final.keys)
        self._send(attempt, "DELETE", f"{self.keys}/{keys[-1]}")

    def _create_account(self, name, member=None):
        body = {"name": name, "role": "administrator", "password": PASSWORD}
        return self._send(Attempt("account", f"created account {name}"), "POST", "/accounts", body, member=member)

    def _push(self, branch, head, login=None, member=None, precedes=None):
        """Creates a branch. The response is its commit."""
        commit, packed = pack.commit(head, branch, 1_700_000_000)
        reference = f"refs/heads/{branch}"
        is_visible = (lambda final: reference in final.refs) if login else None
        attempt = Attempt("push", f"pushed {commit}", is_visible, precedes, response=commit)
        path = f"/config/{SUBCLUSTER}/git-receive-pack"
        body = pack.push(NO_COMMIT, commit, packed, reference)
        status, content = self._exchange(attempt, "POST", path, body, "x-git-receive-pack-request", login, member)
        if status:
            attempt.outcome = push_outcome(status, pack.reason(content, reference) if status == 200 else repr(content))
        return attempt

    def _send(self, attempt, method, path, body=None, login=None, member=None):
        status, content = self._exchange(attempt, method, path, body and json.dumps(body), "json", login, member)
        if status:
            attempt.response = json.loads(content) if status < 300 else content.decode()
            is_unknown = status == 500 or OUTCOME_UNKNOWN in content.decode()
            attempt.outcome = OK if status < 300 else UNKNOWN if is_unknown else REJECTED
        return attempt

    def _exchange(self, attempt, method, path, body, content_type, login, member):
        """Returns the status and the body, or (None, None) without a response."""
        # The end of a run waits for one request only.
        if self.stopping.is_set():
            return None, None
        self.attempts.append(attempt)
        headers = {"Content-Type": f"application/{content_type}"}
        if login:
            headers["Authorization"] = "Basic " + base64.b64encode(":".join(login).encode()).decode()
        try:
            return self.cluster.request(self._choose(member), method, path, LONG_TIMEOUT, body, headers)
        except NoResponse as error:
            attempt.outcome = UNKNOWN if error.sent else REJECTED
            return None, None

    def _get(self, path, member=None):
        try:
            status, content = self.cluster.request(self._choose(member), "GET", path)
        except NoResponse:
            return None
        return json.loads(content) if status == 200 else None

    def _choose(self, member):
        return self.rng.randrange(len(self.cluster.members)) if member is None else member

    def audit_log(self, member):
        """All records of a member, oldest first."""
        records = []
        while not records or records[0]["serial"] > 1:
            before = f"&before={records[0]['serial']}" if records else ""
            page = self._get(f"/audit?count={PAGE}{before}", member)
            if not page or page["warnings"] or not page["records"]:
                raise RuntimeError(f"cannot read the audit log of m{member}: {page and page['warnings']}")
            records = page["records"] + records
        return records

    def summary(self):
        counts = collections.Counter((attempt.kind, attempt.outcome) for attempt in self.attempts)
        kinds = sorted({kind for kind, _ in counts})
        figures = (f"{kind} {counts[kind, OK]}/{counts[kind, REJECTED]}/{counts[kind, UNKNOWN]}" for kind in kinds)
        return f"administration (acknowledged/rejected/unknown): {', '.join(figures)}"

    def problems(self, records):
        """Compares the attempts with the audit records, and with the state of each running member."""
        problems = list(self.failures)
        if [record["serial"] for record in records] != list(range(1, len(records) + 1)):
            problems.append("the serial numbers of the audit log have gaps or duplicates")
        members = self.cluster.members
        # Nodes may still be saving files.
        problems += [f"the audit log differs on {member.name}" for member in members
                     if self.audit_log(member.number)[:len(records)] != records]
        finals = {member.name: self._final(member) for member in members}
        texts = [(record["serial"], record["what"] + " ") for record in records if record["action"] != "commit"]

        def serials(beginning):
            return [serial for serial, text in texts if text.startswith(f"{beginning} ")]

        possible = {attempt.record for attempt in self.attempts if attempt.outcome != REJECTED}
        for attempt in filter(lambda attempt: attempt.record, self.attempts):
            found = serials(attempt.record)
            if not (attempt.outcome == OK) <= len(found) <= (attempt.record in possible):
                problems.append(f"'{attempt.record}' was {attempt.outcome} ({attempt.response}) and has {len(found)} audit records")
            if found and attempt.precedes and any(serial < found[0] for serial in serials(attempt.precedes)):
                problems.append(f"'{attempt.record}' took effect after '{attempt.precedes}'")
            for name, final in finals.items():
                if attempt.is_visible and attempt.is_visible(final) != bool(found):
                    problems.append(f"'{attempt.record}' has {len(found)} audit records, but the state of {name} disagrees")
        return problems

    def _final(self, member):
        key_file = member.state / "secret-keys"
        private_keys = json.loads(key_file.read_text())["private"] if key_file.exists() else {}
        return Final(
            roles={account["name"]: account["role"] for account in self._get("/accounts?consistent", member.number)},
            tokens={token["id"] for token in self._get("/tokens", member.number)},
            refs=set(member.git(SUBCLUSTER, "for-each-ref", "--format=%(refname)").split()),
            commits=set(member.git(SUBCLUSTER, "rev-list", "boot").split()),
            keys={key["recipient"] for key in self._get(self.keys, member.number)} | set(private_keys))
