"""Undoes a change in each state: on a node, on a laptop and in the console."""

import json
import os
from datetime import datetime, timedelta, timezone
from unittest import TestCase

from browser import Browser
from servers import PROGRAMS, Server, run, until

WAVES = 'waves = ( "mta1" ) bake = 0'


class Undo(TestCase):
    """Each state is a method that leaves a change in it, and returns that change as the user would name it."""

    def setUp(self):
        self.server = Server(self.addCleanup)
        self.server.commit("default", {"kept": "0"})
        for node in ["mta1", "mta2"]:
            self.eccfg("bootstrap", "--node-name", node, *self.server.trust(), node=node)
        self.server.configure(f"rollout {{ {WAVES} }}")
        self.settle()

    def eccfg(self, *args, node="mta2", **options):
        """The mail servers reject a file `changed` that says "bad"."""
        reload = f"! grep -qs bad {self.path(node, 'changed')}"
        environment = {"PATH": os.environ["PATH"], "ECCFG_RELOAD": reload, "ECCFG_HEALTH": "true", "ECCFG_PROBE": "off"}
        return self.server.eccfg(self.server.root / node, *args, env=environment, **options)

    def path(self, node, name):
        return self.server.root / node / "opt/msys/ecelerity/etc/conf" / name

    def waiting(self):
        """The state of each change that has neither ended nor reached all nodes, by its ID."""
        states = {change["id"]: change["wait"]["state"] for change in self.server.get("/changes")["changes"]}
        return {name: state for name, state in states.items() if state not in ("rejected", "cancelled")}

    def pull_until(self, what, condition):
        def probe():
            for node in ["mta1", "mta2"]:
                self.eccfg("pull", "--auto", node=node, code=None)
            return condition()

        until(what, probe)

    def settle(self):
        self.pull_until("nothing waits", lambda: not self.waiting())
        self.pull_until("the nodes have pulled", lambda: True)

    def commit(self, content="new"):
        return self.server.commit("default", {"changed": content})[:7]

    def submit(self, **fields):
        change = {"action": "write", "path": "changed", "content": "new"}
        body = {"expected_revision": self.newest(), "message": "Change", "changes": [change], **fields}
        response = self.server.request("/subclusters/default/commits", body=json.dumps(body), Content_Type="application/json")
        return json.loads(response.text)["proposal"]

    def newest(self):
        return self.server.get("/subclusters/default")["revision"]

    def unapproved(self):
        return self.submit(propose=True)

    def scheduled(self):
        return self.submit(options=[f"at={datetime.now(timezone.utc) + timedelta(hours=1):%FT%TZ}"])

    def frozen(self):
        self.eccfg("freeze", "Holidays")
        return self.commit()

    def window(self):
        hour = (datetime.now(timezone.utc) + timedelta(hours=6)).hour
        self.server.configure(f'rollout {{ {WAVES} windows = ( "{hour:02}:00-{hour:02}:30" ) time_zone = "UTC" }}')
        return self.commit()

    def running(self):
        change = self.commit()
        self.eccfg("pull", "--auto", node="mta1")
        return change

    def paused(self):
        change = self.running()
        self.eccfg("rollout", "pause")
        return change

    def stopped(self):
        change = self.commit("bad")
        self.pull_until("the rollout stops", lambda: self.waiting()[change] == "stopped")
        return change

    def queued(self):
        self.server.commit("default", {"kept": f"{self.newest()}"})
        self.eccfg("rollout", "abort")
        return self.commit()

    def newest_on_all_nodes(self):
        self.commit()
        self.settle()
        self.assertTrue(self.path("mta2", "changed").exists())
        return self.newest()

    def older_on_all_nodes(self):
        revision = self.newest_on_all_nodes()
        self.server.commit("default", {"kept": f"{revision}"})
        self.settle()
        return revision

    def check_all_states(self, undo):
        def reopen():
            self.server.configure(f"rollout {{ {WAVES} }} # {self.newest()}")

        # Each state, and what lets other changes go out afterward.
        for state, clean_up in [
            (self.unapproved, None),
            (self.scheduled, None),
            (self.frozen, lambda: self.eccfg("unfreeze")),
            (self.window, reopen),
            (self.running, None),
            (self.paused, None),
            (self.stopped, None),
            (self.queued, lambda: self.eccfg("rollout", "retry")),
            (self.newest_on_all_nodes, None),
            (self.older_on_all_nodes, None),
        ]:
            name = state.__name__
            change = state()
            if isinstance(change, str):
                self.assertEqual(self.waiting()[change], name)
            undo(change)
            self.assertNotIn(change, self.waiting(), name)
            if clean_up:
                clean_up()
            self.settle()
            kept = self.server.request("/config/default/boot/kept").text
            for node in ["mta1", "mta2"]:
                self.assertEqual((self.path(node, "changed").exists(), self.path(node, "kept").read_text()), (False, kept), name)
        self.assertNotEqual(kept, "0", "the later changes stay")

    def test_on_a_node(self):
        self.check_all_states(lambda change: self.eccfg("undo", "--yes", change))

    def test_on_a_laptop_without_a_checkout(self):
        (home := self.server.root / "laptop").mkdir()

        def eccfg(*args):
            run(PROGRAMS / "eccfg", "--root", home, *args, cwd=home, env={"HOME": str(home), "XDG_CONFIG_HOME": "/.config"})

        eccfg("login", "-u", "admin", "-p", self.server.passwords["admin"], *self.server.trust())
        self.check_all_states(lambda change: eccfg("undo", "--yes", "--subcluster", "default", change))

    def test_in_the_console(self):
        browser = Browser(self.addCleanup, self.server, scripts=False).log_in("admin")

        def undo(change):
            if isinstance(change, int):
                browser.open(f"/console/revision?s=default&r={change}").press("Undo")
            else:
                [row] = [row for row in browser.open("/console/changes").all("tr") if change in row.text]
                browser.get(row.find_element("link text", "Undo").get_property("href"))
            browser.press(("Undo r", "Reject proposal", "Cancel change"))

        self.check_all_states(undo)
