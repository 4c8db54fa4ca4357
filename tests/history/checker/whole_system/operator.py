"""The administrator of one subcluster.

Most tasks begin something, such as a hold, do other work meanwhile, and then end it. That is where features meet.
"""

import contextlib
import datetime
import random
import re
import time

from history import OK

from . import backups, markers, undos
from .author import Author, Unavailable, need, path_of
from .site import GUARDED, REVIEWER, WITH_DEFAULT_PLAN, WITH_SERVICE

# Seconds.
ROLLOUT_WAIT = 10
SCHEDULE_DELAY = 4


class RoundOver(Exception):
    """The task is left unfinished, so that the checkpoint also meets holds, freezes and stops."""


class Operator:
    """Its choices depend on the seed and on the responses. `stopping` is an Event that ends the round."""

    def __init__(self, site, subcluster, seed, stopping):
        self.site = site
        self.subcluster = subcluster
        self.stopping = stopping
        self.rng = random.Random(f"{seed} {subcluster}")
        self.author = Author(site, subcluster, self.rng)
        self.nodes = site.nodes_of(subcluster)
        self.path = f"/subclusters/{subcluster}"
        self._tasks = []
        self._is_nested = False

    def run(self):
        with contextlib.suppress(RoundOver):
            while True:
                self._next_task()
                with contextlib.suppress(Unavailable):
                    self.unblock()
                if self.rng.random() < (0.7 if self.site.is_calm else 0.1):
                    self._await_rollout()

    def _next_task(self):
        """Every task occurs, in random order, before the list is repeated."""
        self._sleep(0.3)
        if not self._tasks:
            self._tasks = [
                self._deploy, self._deploy, self._fail, self._fail, self._fail, self._abort, self._pause, self._hurry,
                self._undo, self._hold, self._freeze, self._propose, self._schedule, self._revoke_token,
                self._revoke_node, self._rotate_key, self._work_on_node, self._back_up, self._mistype,
                self._pause_before_fetch, self._commit_and_pull, self._forget_edit,
            ]
            self.rng.shuffle(self._tasks)
        with contextlib.suppress(Unavailable):
            self._tasks.pop()()

    def _meanwhile(self):
        with contextlib.suppress(Unavailable):
            self.author.change()
        if not self._is_nested and self.rng.random() < 0.6:
            self._is_nested = True
            try:
                self._next_task()
            finally:
                self._is_nested = False
        self._sleep(3)

    def _sleep(self, longest):
        if self.stopping.wait(self.rng.uniform(longest / 4, longest)):
            raise RoundOver

    def _await_rollout(self):
        deadline = time.monotonic() + ROLLOUT_WAIT
        while time.monotonic() < deadline:
            self._sleep(0.8)
            status = self.site.rollout(self.author.member(), self.subcluster)
            if status and status["state"] != "running":
                return

    def _status(self):
        status = self.site.rollout(self.author.member(), self.subcluster)
        if not status:
            raise Unavailable
        return status

    def _begin(self, kind, target=None, **details):
        return self.site.begin(kind, self.subcluster, target, **details)

    def _eccfg(self, request, *arguments):
        return self.site.on_laptop(request, self.author.member(), *arguments)

    def _api(self, request, *arguments):
        return self.site.api(request, self.author.member(), *arguments)

    def _command(self, name):
        revisions = []
        if name == "promote":
            status = self.author.get(f"/subclusters/{self.subcluster}/rollout")
            target = status.get("queued") or status["release"]
            revisions = [target["own"]["revision"], "--global-revision", target["global"]["revision"]]
        return self._eccfg(self._begin(name), "rollout", name, "--subcluster", self.subcluster, *revisions)

    def _pull(self, kind, node, *options):
        """Even a pull that fails may have had the mail server load the files."""
        request = self.site.on_node(self._begin(kind, node.name), node, "pull", *options)
        request.finish(OK, request.response)

    # Tasks

    def _deploy(self):
        change = need(self.author.change())
        if revision := change.response.get("revision"):
            options = ["--subcluster", self.subcluster, "--timeout", 2 * ROLLOUT_WAIT]
            self._eccfg(self._begin("wait", str(revision)), "rollout", "wait", revision, *options)

    def _mistype(self):
        self.author.with_git(has_syntax_error=True)

    def _fail(self):
        # The previous version has one health and one restart for all daemons of a node.
        if self.subcluster in WITH_SERVICE and not self.site.is_upgrade and self.rng.random() < 0.35:
            need(self.author.to_service(markers.TOXIC))
        else:
            need(self.author.change(self.rng.choice(markers.BAD)))
        if self.rng.random() < 0.8:
            self._await_rollout()
        self._meanwhile()
        self._end_stop()

    def _abort(self):
        need(self.author.change())
        self._sleep(1.5)
        need(self._command("abort"))
        self._meanwhile()
        self._end_stop()

    def _end_stop(self):
        stop = self._status().get("stop")
        if not stop:
            return
        way = self.rng.choice(["revert", "revert", "rollback", "fix", "retry"])
        if way == "revert":
            revision = self.author.get(self.path)["revision"]
            subject = undos.of_stop(next(self.site.numbers), stop["change"])
            body = {"expected_revision": revision, "message": subject, "undo": {"stop": stop["change"]}}
            self._api(self._begin("undo"), "POST", f"{self.path}/commits", body)
        elif way == "rollback":
            revision = stop["base"]["own"]["revision"]
            subject = undos.of_rollback(next(self.site.numbers), self.subcluster, revision)
            with self.author.checkout() as (_, eccfg):
                eccfg(self._begin("undo"), "rollback", "--yes", "--message", subject, revision)
        elif way == "fix":
            self.author.remove_bad_changes(retry=None)
        else:
            self._command("retry")
            self._await_rollout()

    def _pause(self):
        need(self.author.change())
        need(self._command("pause"))
        self._meanwhile()
        self._command(self.rng.choice(["resume", "promote"]))

    def _pause_before_fetch(self) -> None:
        node = next(node for node in self.nodes if not node.is_watching)
        with node.timer_stopped() as is_stopped:
            if not is_stopped:
                raise Unavailable
            stop = self._begin("stop timer", node.name)
            need(self.author.change())
            self._sleep(1.5)
            need(self._command("pause"))
            # Until a member has applied the pause, it can still hand out the release.
            if all(self.site.rollout(member, self.subcluster) for member in self.site.members):
                stop.finish(OK, {})
        self._sleep(4)
        self._command("resume")

    def _commit_and_pull(self) -> None:
        need(self.author.change())
        if self.subcluster == WITH_DEFAULT_PLAN:
            self._pull("pull", self.rng.choice(self.nodes))

    def _forget_edit(self) -> None:
        """Somebody has left a file on a node, and a commit adds another of the same name."""
        marker = self.author.marker()
        node = self.rng.choice(self.nodes)
        file = node.tree / path_of(marker, "forgotten")
        edit = self._begin("conflicting edit", node.name)
        try:
            with contextlib.suppress(OSError):
                file.write_text("# forgotten\n")
            need(self.author.add_with_api(marker, "forgotten"))
            self._await_rollout()
        finally:
            if file.exists() and not markers.find(file.read_text()):
                file.unlink()
            edit.finish(OK, {})

    def _hurry(self):
        need(self.author.change(now=None))
        # It waits if other changes are ahead of it.
        if self.rng.random() < 0.3:
            self._command("promote")

    def _undo(self):
        change = need(self.rng.choice([self.author.with_eccfg, self.author.joint, self.author.secret])())
        self.rng.choice([self._meanwhile, self._await_rollout])()
        revision = change.response["revision"]
        subject = undos.of_revision(next(self.site.numbers), self.subcluster, revision)
        with self.author.checkout() as (_, eccfg):
            eccfg(self._begin("undo"), "undo", "--yes", "--message", subject, revision)

    def _hold(self):
        name = self.rng.choice(self.nodes).name
        need(self._eccfg(self._begin("hold", name), "nodes", "hold", name))
        self._meanwhile()

    def _freeze(self):
        self._set_freeze(True)
        self._meanwhile()

    def _set_freeze(self, is_frozen):
        revision = self.author.get("/subclusters/global?consistent")["revision"]
        settings = self.author.get(f"/config/global/boot/ecconfigd.conf?r={revision}")["content"]
        settings = re.sub(f'(?<="{self.subcluster}" {{ freeze = )\\w+', "yes" if is_frozen else "no", settings)
        kind = "freeze" if is_frozen else "unfreeze"
        change = {"action": "write", "path": "ecconfigd.conf", "content": settings}
        body = {"expected_revision": revision, "message": f"{kind} {self.subcluster}", "changes": [change]}
        if name := need(self._api(self._begin("settings"), "POST", "/subclusters/global/commits", body)).proposal:
            need(self._approve(kind, "/subclusters/global", name))

    def _propose(self):
        way = self.rng.choice([self.author.with_eccfg, self.author.with_api, self.author.joint])
        change = need(way(name=GUARDED))
        if not change.proposal:
            raise RuntimeError(f"{change} needed no approval: {change.response}")
        self._meanwhile()
        if self.rng.random() < 0.3:
            self._eccfg(self._begin("cancel", change.proposal), "reject", change.proposal)
        else:
            self._approve("approve own", self.path, change.proposal, login=None)
            self._approve("approve", self.path, change.proposal)

    def _approve(self, kind, subcluster_path, name, login=REVIEWER):
        path = f"{subcluster_path}/proposals/{name}"
        proposal = self.author.get(f"{path}?consistent")
        body = {"commit": proposal["commit"], "digest": proposal.get("digest")}
        return self._api(self._begin(kind, name), "POST", path, body, login)

    def _schedule(self):
        way = self.rng.choice([self.author.with_eccfg, self.author.with_api, self.author.secret])
        urgency = {"now": None} if self.rng.random() < 0.3 else {}
        change = need(way(at=_soon(), **urgency))
        self._meanwhile()
        if self.rng.random() < 0.3:
            # `undo` would also succeed once the change is committed, and commit its reverse.
            self._eccfg(self._begin("cancel", change.proposal), "reject", change.proposal)

    def _revoke_token(self):
        body = {"name": f"job{next(self.site.numbers)}", "subclusters": [self.subcluster]}
        token = need(self._api(self._begin("create token"), "POST", "/tokens", body)).response
        self.author.with_api(token=token)
        self.author.with_api(token=token, at=_soon())
        need(self._api(self._begin("revoke token", token["id"]), "DELETE", f"/tokens/{token['id']}"))
        for member in self.site.members:
            self.author.with_api(token=token, member=member)

    def _revoke_node(self):
        # One node stays, because a subcluster without any needs no confirmation.
        name = self.rng.choice(self.nodes[:-1]).name
        need(self._eccfg(self._begin("revoke node", name), "nodes", "revoke", name))
        self._meanwhile()

    def _rotate_key(self):
        need(self.author.secret())
        with self.author.checkout() as (_, eccfg):
            eccfg(self._begin("rotate key"), "secret", "rotate-key", "--yes")
        for key in self.author.get(f"{self.path}/secret-keys")[1:]:
            self._api(self._begin("destroy key"), "DELETE", f"{self.path}/secret-keys/{key['recipient']}")

    def _work_on_node(self):
        node = self.rng.choice(self.nodes)
        if self.rng.random() < 0.5:
            self._pull("pull now", node, "--now")
        else:
            self.author.on_node(node)

    def _back_up(self):
        backups.create(self.site, self.author.member())

    def unblock(self):
        """Ends whatever keeps the newest good changes from the nodes, as far as the servers respond."""
        registered = {key["node"] for key in self.author.get("/node-keys?consistent")}
        for node in self.nodes:
            if node.name not in registered:
                self.site.on_node(self._begin("register", node.name), node, "register")
        status = self._status()
        nodes = {node.name: node for node in self.nodes}
        for row in self.author.get(f"/nodes?subcluster={self.subcluster}&consistent"):
            if row["held"]:
                self._eccfg(self._begin("unhold", row["node"]), "nodes", "unhold", row["node"])
            if row.get("update_failed") and status["state"] == "complete":
                if self.rng.random() < 0.5:
                    self._command("retry")
                else:
                    self._pull("retry on node", nodes[row["node"]], "--retry")
        if status.get("freeze"):
            self._set_freeze(False)
        if status["state"] == "paused":
            self._command("resume")
        if status["state"] in ("stopped", "blocked") and not self.author.remove_bad_changes():
            self._command("retry")


def _soon():
    due = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=SCHEDULE_DELAY)
    return due.isoformat(timespec="seconds")
