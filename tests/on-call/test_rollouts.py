"""The rollout pages and their commands, with JavaScript disabled unless a test needs it."""

import os
import re
import subprocess
from datetime import datetime, timedelta, timezone
from unittest import TestCase

import incident
from browser import Browser
from servers import PROGRAMS, Server, until
from test_pages import HOSTILE

PAGE = "/console/rollout?s=default"
# Counts 100 deliveries and 2 deferrals per second.
COUNTERS = '#!/bin/sh\nt=$(($(date +%s) % 1000000))\necho "delivered $((t * 98))\ndeferred $((t * 2))\nfailed 0"\n'


class Rollouts(TestCase):
    def setUp(self):
        self.server = Server(self.addCleanup)

    def log_in(self, account="admin", **options):
        return Browser(self.addCleanup, self.server, **{"scripts": False, **options}).log_in(account)

    def status(self):
        return self.server.get("/subclusters/default/rollout")

    def buttons(self, browser):
        return [button.text for button in browser.all("main .title :is(button, .button)")]

    def test_commands_control_the_rollout_that_the_page_shows(self):
        incident.set_up(self.server)
        browser = self.log_in().open("/console/rollouts").press("default r3")
        for text in ["Use the new gateway", "1 node failed in wave 1", "mta1: revision 3", "unknown gateway",
                     "by hostmaster", "known to include: default/relay.conf", "Wave 1 started"]:
            self.assertIn(text, browser.text)
        self.assertEqual(self.buttons(browser), ["Undo r3", "Retry rollout"])
        for button, state, text in [("Retry", "running", "Waiting for mta1"), ("Pause", "paused", "1 · canary"),
                                    ("Resume", "running", "Paused by admin"), ("Abort", "stopped", "Aborted by admin"),
                                    ("Retry", "running", "Wave 1 of 3")]:
            self.assertIn(text, browser.press(button).text)
            self.assertEqual(self.status()["state"], state)

        self.assertIn("skips the remaining waves", browser.press("Promote").text)
        self.server.commit("default", {"unseen": "a"}, "Unseen")
        until("the next rollout starts", lambda: self.status()["revision"] == 4)
        self.assertIn("the rollout has changed", browser.press("Promote").text)
        self.assertEqual(self.status()["completed"], 2)
        self.assertIn("Unseen", browser.open(PAGE).press("Promote").text)
        self.assertIn("Waiting for mta1, mta2", browser.press("Promote").text)
        self.assertEqual(self.status()["completed"], 2)
        environment = {"PATH": os.environ["PATH"], "ECCFG_RELOAD": "true", "ECCFG_HEALTH": "true", "ECCFG_PROBE": "off"}

        def is_confirmed():
            self.server.eccfg(self.server.root / "mta1", "pull", "--auto", env=environment)
            return self.status()["state"] == "complete"

        until("half of the nodes are healthy after the bake time", is_confirmed)
        self.assertRegex(browser.open("/console/audit").text, r"admin\s.*promoted")
        self.assertIn("All nodes were assigned the release together", browser.open(PAGE).text)
        self.assertEqual([self.status()["completed"], self.buttons(browser)], [4, []])
        self.assertIn("Nothing to promote", browser.open("/console/promote?s=default").text)

        self.assertRegex(browser.open("/console/rollouts").text, "(?s)Complete.*Replaced.*Aborted.*Stopped.*Complete")
        self.assertIn("A newer release or a promotion replaced it", browser.press("default r3").text)
        self.assertIn("No rollout is recorded", browser.open(f"{PAGE}&started=1").text)

    def test_commands_are_offered_and_allowed_as_in_the_api(self):
        self.server.add_account("postmaster", "reader")
        self.server.add_account("netops", "administrator")
        self.server.configure('rollout "default" { freeze = yes }\nwriters "*" { accounts = ( admin ) }')
        self.server.commit("default", {"a": "a"})
        until("the freeze holds the change back", lambda: self.status()["state"] == "frozen")
        release = {part: it["commit"] for part, it in self.status()["release"].items()}
        for account, offered, denied in [("postmaster", [], ["pause", "resume", "promote", "abort", "retry"]),
                                         ("netops", ["Abort"], ["resume", "promote", "retry"])]:
            browser = self.log_in(account).open(PAGE)
            self.assertIn("Waiting for the freeze to end", browser.text)
            self.assertEqual(self.buttons(browser), offered)
            self.assertEqual(self.server.request("/console/promote?s=default", account).status, 403)
            cookie = "; ".join(f"{it['name']}={it['value']}" for it in browser.get_cookies())
            token = browser.all("[name=token]")[0].get_attribute("value")
            for command in denied:
                form = {"s": "default", "do": command, "token": token, **release}
                response = self.server.request("/console/rollout", None, form, Cookie=cookie)
                self.assertEqual(response.status, 403, (account, command))
                self.assertRegex(response.text, "administrators may|advance rollouts")
        self.assertEqual(self.status()["state"], "frozen")
        self.assertIn("Aborted by netops", browser.press("Abort").text)
        self.assertEqual([self.status()["state"], self.buttons(browser)], ["stopped", ["Undo r2"]])

    def test_change_to_global_is_shown_in_each_subcluster(self):
        self.server.configure("rollout { freeze = yes }")
        self.server.commit("global", {"a": "a"}, "For everybody")
        until("the change waits", lambda: self.status()["state"] == "frozen")
        browser = self.log_in().open("/console/rollout?s=global").press("default r1")
        self.assertRegex(browser.text, "(?s)For everybody.*global r2 → r3")
        browser.press("Promote").press("Promote")
        until("the rollout is complete", lambda: self.status()["state"] == "complete")
        self.assertRegex(browser.open(PAGE).text, "(?s)For everybody.*Complete.*global r2 → r3")
        self.assertNotIn("default r0", browser.text)

    def test_page_shows_when_the_maintenance_window_opens(self):
        hour = (datetime.now(timezone.utc) + timedelta(hours=6)).hour
        self.server.configure(f'rollout "default" {{ windows = ( "{hour:02}:00-{hour:02}:30" ) time_zone = "UTC" }}')
        self.server.commit("default", {"a": "a"})
        until("the change waits", lambda: (self.status()["waiting"] or {}).get("for") == "window")
        self.assertRegex(self.server.request(PAGE).text, f"(?s)maintenance window to open.*[56] h left.*{hour:02}:00 UTC")

    def test_live_page_shows_waves_gates_and_charts(self):
        server = self.server
        server.configure('group "canary" { nodes = ( "mta1" ) }\n'
                         'rollout "default" { waves = ( "canary" ) bake = 300 gates = report }')
        (counters := server.root / "counters").write_text(COUNTERS)
        counters.chmod(0o755)
        environment = {"PATH": os.environ["PATH"], "ECCFG_RELOAD": "true", "ECCFG_HEALTH": "true", "ECCFG_PROBE": "off",
                       "ECCFG_METRICS": counters}
        for name in ("mta1", "mta2"):
            server.eccfg(server.root / name, "bootstrap", "--node-name", name, *server.trust())
            watch = subprocess.Popen([PROGRAMS / "eccfg", "--root", server.root / name, "watch"], env=environment,
                                     stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            self.addCleanup(lambda watch=watch: (watch.kill(), watch.wait()))
        browser = self.log_in(scripts=True, width=360, dark=True).open(PAGE)
        server.commit("default", {incident.FILE: incident.GOOD}, "Add the gateway")
        until("both lines are drawn", lambda: "Updated: 2.0 %" in browser.text and "Others: 2.0 %" in browser.text)
        self.assertRegex(browser.text, r"(?s)bake time to end\s+\d min.*left.*Baking.*1 healthy\s+mta1.*Gates in wave 1.*2\.0 % of")
        html = server.request(PAGE).text
        self.assertIn("Deferred mail over time. Updated nodes: 2.0 % overall", html)
        self.assertEqual(re.findall(r">(wave \d)</text>", html), ["wave 1"] * 2)
        self.assertNotIn("Rejected mail", html)
        self.assertEqual(browser.findings(), [])

    def test_user_input_is_escaped(self):
        self.server.configure('validation { errors = off }\nrollout "default" { freeze = yes }')
        browser = self.log_in()
        for text in HOSTILE:
            self.server.commit("default", {f"{text}.conf": text}, text, f"a{text}z")
            until("the change waits", lambda: self.status()["state"] == "frozen")
            for page in [PAGE, "/console/rollouts", "/console/promote?s=default"]:
                self.assertIn(text, browser.open(page).text, page)
                self.assertEqual(browser.all("#x, [href^=javascript]"), [], (page, text))
