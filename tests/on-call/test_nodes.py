"""The console's pages about nodes and accounts, with JavaScript disabled."""

import re
from unittest import TestCase
from urllib.parse import quote

import incident
from browser import Browser
from servers import Server
from test_pages import HOSTILE


def hidden_fields(server, page, account="admin"):
    return dict(re.findall('type="hidden" name="(.+?)" value="(.*?)"', server.request(page, account).text))


class Nodes(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = Server(cls.addClassCleanup)
        incident.set_up(cls.server)
        cls.browser = Browser(cls.addClassCleanup, cls.server, scripts=False).log_in("admin")

    def node(self, name):
        return next((it for it in self.server.get("/nodes") if (it["node"], it["subcluster"]) == (name, "default")), None)

    def test_failed_node_shows_its_output_the_change_and_the_files(self):
        browser = self.browser.open("/console/nodes").press("1 failed")
        self.assertEqual(len(browser.all("tbody tr")), 1)
        text = browser.press("mta1").text
        for part in ["ECCFG_RELOAD exited with status", "unknown gateway", "default r3 Use the new gateway", "hostmaster",
                     "rejected", "Undo r3"]:
            self.assertIn(part, text)
        files = self.server.get("/subclusters/default/files?node=mta1&r=2")
        paths = re.findall(r"'path': '(.+?)'", str(files))
        self.assertTrue(paths)
        self.assertEqual([it.text for it in browser.all("[data-label=File]")], paths)
        self.assertIn("r=2", browser.press("default/ecelerity.conf").current_url)

    def test_hold_and_unhold(self):
        browser = self.browser.open("/console/node?name=mta3")
        for button, is_held in [("Hold", True), ("Unhold", False)]:
            self.assertEqual("held" in browser.press(button).text, is_held)
            self.assertEqual(self.node("mta3")["held"], is_held)

    def test_removal_is_confirmed_and_revokes_the_key(self):
        self.server.eccfg(self.server.root / "mta20", "bootstrap", "--node-name", "mta20", *self.server.trust())
        self.server.report("mta20", "")
        browser = self.browser.open("/console/node?name=mta20").press("Remove").press("Cancel").press("Remove")
        self.assertIn("until it is registered again", browser.text)
        self.assertIn("mta20", str(self.server.get("/node-keys")))
        self.assertIn("Node mta20 is no longer listed", browser.press("Remove node").text)
        self.assertNotIn("mta20", str([self.server.get("/node-keys"), self.server.get("/nodes")]))

    def test_stale_form_changes_nothing_and_leads_back(self):
        server = Server(self.addCleanup)
        server.report("mta1", server.commit("default", {"a": "a"}))
        remove = hidden_fields(server, "/console/remove-node?name=mta1")
        server.eccfg(server.root / "mta1", "bootstrap", "--node-name", "mta1", *server.trust())
        referrer = f"https://{server.address}/console/node?name=mta1"
        page = server.request("/console/remove-node", form=remove, Referer=referrer)
        self.assertRegex(page.text, '(?s)key has changed.*href="/console/node.name=mta1"[^>]*>Go back')
        self.assertEqual(len(server.get("/node-keys")), 1)

    def test_reader_cannot_hold_or_remove(self):
        self.assertNotRegex(self.server.request("/console/node?name=mta4", "postmaster").text, ">Hold<|remove-node")
        form = hidden_fields(self.server, "/console/node?name=mta4") | {"do": "hold"}
        form["token"] = hidden_fields(self.server, "/console/account", "postmaster")["token"]
        for page in ("node", "remove-node"):
            self.assertIn("only administrators may", self.server.request(f"/console/{page}", "postmaster", form).text)
        self.assertFalse(self.node("mta4")["held"])

    def test_token_needs_the_password_is_shown_once_and_can_be_revoked(self):
        server, browser = self.server, self.browser.open("/").press("admin")
        for password in ("", "wrong-word"):
            self.assertIn("incorrect password", browser.fill(name="ci", password=password).press("Create token").text)
            self.assertNotIn("wrong-word", browser.page_source)
        self.assertNotIn("'ci'", str(server.get("/tokens")))
        browser.fill(password=server.passwords["admin"]).press("Create token")
        secret = browser.all(".selectable")[0].text

        def status():
            return server.request("/nodes", None, Authorization=f"Bearer {secret}").status

        self.assertEqual([status(), browser.current_url], [200, f"https://{server.address}/console/account"])
        browser.refresh()
        self.assertIn("has already been created", browser.text)
        self.assertNotIn(secret, browser.page_source)
        self.assertEqual([it["role"] for it in server.get("/tokens") if it["name"] == "ci"], ["reader"])
        browser.press("Revoke")
        self.assertEqual(status(), 200)
        self.assertIn("Revoked token admin/ci", browser.press("Revoke token").text)
        self.assertEqual(status(), 401)

    def test_reader_is_limited_to_own_tokens_and_role(self):
        server = self.server
        server.add_account("netops", "reader")
        forms = {it: hidden_fields(server, "/console/account", it) | {"name": "job", "password": server.passwords[it]}
                 for it in ("postmaster", "netops")}

        def post(page, account="postmaster", **extra):
            return server.request(f"/console/{page}", account, forms[account] | extra)

        self.assertEqual([post("account", role="administrator").status, post("account", token="").status], [400, 403])
        self.assertEqual([post("account", it).getheader("cache-control") for it in forms], ["no-store"] * 2)
        ids = {it["account"]: it["id"] for it in server.get("/tokens")}
        self.assertNotIn(ids["netops"], server.request("/console/account", "postmaster").text)
        self.assertEqual([post("revoke-token", id=ids[it]).status for it in ("netops", "postmaster")], [404, 200])
        self.assertIn("has already been created", post("account").text)
        self.assertIn("Revoked token netops/job", self.browser.open("/console/accounts").press("Revoke").press("Revoke token").text)
        self.assertEqual(server.get("/tokens"), [])

    def test_user_input_is_escaped(self):
        for text in HOSTILE:
            self.assertEqual(self.server.report("mta9", "", restart=text, edited=text, differs=text, probe=text), 200)
            pages = ["node?name=mta9", *(f"{it}={quote(text)}" for it in (
                "nodes?q", "nodes?removed", "remove-node?name", "audit?account", "account?name", "revoke-token?id"))]
            for page in pages:
                self.assertEqual(self.browser.open(f"/console/{page}").all("#x, [href^=javascript]"), [], (page, text))
            self.assertEqual(self.browser.open("/console/node?name=mta9").text.count(text), 4)
