"""The overview: its verdict, its incidents and its size."""

import base64
import http.client
import os
import re
import ssl
from unittest import TestCase

import incident
from browser import Browser
from servers import Server, free_port, report_body, until
from test_pages import HOSTILE


def cards(browser):
    return [card.text for card in browser.all(".card.toned")]


def send_all(server, requests):
    """Sends each (method, path, JSON body) as the administrator, on one connection."""
    connection = http.client.HTTPSConnection(server.address, context=ssl.create_default_context(cafile=server.certificate))
    headers = {"Authorization": b"Basic " + base64.b64encode(f"admin:{server.passwords['admin']}".encode())}
    for method, path, content in requests:
        connection.request(method, path, content, {**headers, "Content-Type": "application/json"})
        response = connection.getresponse()
        body = response.read()
        assert response.status < 300, (path, body)
    connection.close()


def add_large_site(server):
    """Creates 20 subclusters. Returns their names and newest commits."""
    send_all(server, [("PUT", f"/subclusters/region{number:02}", None) for number in range(1, 20)])
    return {head["name"]: head["commit"] for head in server.get("/subclusters") if head["name"] != "global"}


def report_all(server, heads, sizes, extra=lambda number: {}):
    """Sends a report for `sizes[i]` nodes of each subcluster."""
    [shared] = [head["commit"] for head in server.get("/subclusters") if head["name"] == "global"]
    names = [name for name, size in zip(heads, sizes) for _ in range(size)]
    bodies = (report_body(f"mta{number:04}.{name}.mail.example.com", heads[name], shared, subcluster=name, **extra(number))
              for number, name in enumerate(names))
    send_all(server, (("POST", f"/subclusters?name={name}", body) for name, body in zip(names, bodies)))


class Overview(TestCase):
    def setUp(self):
        self.server = Server(self.addCleanup)

    def test_failure_needs_no_click_and_its_undo_needs_two(self):
        incident.set_up(self.server)
        self.assertNotIn("Undo r3", self.server.request("/", "postmaster").text)
        browser = Browser(self.addCleanup, self.server, scripts=False).log_in("admin")
        self.assertEqual(browser.all("h1")[0].text, "1 rollout has stopped")
        self.assertEqual([count.text for count in browser.all(".to-rollouts .count")], ["1"])
        stopped, drift = cards(browser)
        for text in ["mta1", "Reconfigure failed: unknown gateway", "default r3", "Use the new gateway", "hostmaster"]:
            self.assertIn(text, stopped)
        self.assertIn("mta2", drift)

        browser.press("Undo r3")
        self.assertEqual(self.server.get("/subclusters/default/rollout")["state"], "stopped")
        browser.press("Undo r3")
        self.assertEqual(self.server.request(f"/config/default/boot/{incident.FILE}").text, incident.GOOD)
        until("the stop has ended", lambda: "has stopped" not in browser.open("/").text)
        self.assertEqual(browser.all(".to-rollouts .count"), [])

    def test_rollout_of_global_is_one_incident_for_all_subclusters(self):
        server, node = self.server, self.server.root / "mta1"
        send_all(server, [("PUT", "/subclusters/eu", None)])
        # Nodes do not load the untouched samples.
        for subcluster in ("default", "eu"):
            server.commit(subcluster, {incident.FILE: incident.GOOD})
        server.configure('rollout { waves = ( "100%" ) bake = 600 }')
        environment = {"PATH": os.environ["PATH"], "ECCFG_RELOAD": "true", "ECCFG_HEALTH": "true", "ECCFG_PROBE": "off"}
        for name, subcluster in [("mta1", "default"), ("mta2", "eu")]:
            server.eccfg(server.root / name, "bootstrap", "--node-name", name, "--clustername", subcluster, *server.trust())
            server.eccfg(server.root / name, "pull", "--auto", env=environment)
        for text in "ab":
            server.commit("global", {"a.txt": text})
        html = until("both waves start", lambda: "2 behind" in (html := server.request("/").text) and html)
        self.assertTrue("No problems found" in html and "All 2 nodes are healthy" in html)
        # A pause is given to each subcluster, but a stop ends the change's rollouts in all of them.
        for command, subclusters, verdict in [("pause", ["default", "eu"], "1 rollout is paused"),
                                              ("abort", ["default"], "1 rollout has stopped")]:
            for subcluster in subclusters:
                server.eccfg(node, "rollout", command, "--subcluster", subcluster)
            html = server.request("/").text
            self.assertIn(f"<h1>{verdict}</h1>", html)
            self.assertEqual(html.count("card toned"), 1)
        self.assertIn('title="1 stopped"', html)
        browser = Browser(self.addCleanup, server, scripts=False).log_in("admin")
        browser.press("Undo the stopped changes").press("Undo")
        self.assertEqual(server.request("/config/global/boot/a.txt").status, 404)
        until("the stop has ended", lambda: "has stopped" not in server.request("/").text)

    def test_incidents_are_ranked_bounded_and_escaped(self):
        server = self.server
        browser = Browser(self.addCleanup, server, scripts=False).log_in("admin")
        self.assertIn("No problems found", browser.text)
        self.assertIn("No nodes yet", browser.text)
        server.configure(f'validation {{ errors = off }}\nwebhook "chat" {{ url = "https://localhost:{free_port()}/" '
                         'allow = ( "127.0.0.1" ) events = ( commit ) }')
        commit = server.commit("default", {"a": "a"})
        until("the webhook fails", lambda: "1 notification receiver is failing" in browser.open("/").text)
        for number, text in enumerate(HOSTILE):
            rejected = server.commit("default", {"a": text}, text, f"a{text}z")
            handled = {"epoch": 0, "generation": 0, "release": {"own": rejected, "global": commit}, "obstacle": "rejected"}
            agent = {"checked_out": {"own": commit, "global": commit}, "handled": handled, "updates": "watch"}
            server.report(f"mta{number}", commit, agent=agent, error=text)
            server.report("drifted", rejected, edited=text)
            self.assertIn(text, browser.open("/").text)
            self.assertEqual(browser.all("#x, [href^=javascript]"), [], text)
        self.assertEqual(browser.all("h1")[0].text, "6 nodes have failed")
        self.assertIn("3 more nodes have failed", browser.text)
        self.assertEqual([card.split()[0] for card in cards(browser)], ["Failed"] * 3 + ["Drift", "Delivery"])

    def test_3000_nodes_in_20_subclusters_take_at_most_100_kb(self):
        heads = add_large_site(self.server)
        # The largest maps that still have a square for each node, and many different problems.
        problems = [{"error": "reload failed " * 10}, {"edited": "a.conf"}, {"restart": "a listener"},
                    {"agent": {"health": "unhealthy"}}, {}]
        report_all(self.server, heads, [48] * 19 + [3000 - 48 * 19], lambda number: problems[number % 5])
        html = self.server.request("/").text
        self.assertIn("600 of 3000 nodes are healthy", html)
        self.assertEqual(len(re.findall('class="legend"', html)), 20)
        self.assertLessEqual(len(html.encode()), 100_000)
