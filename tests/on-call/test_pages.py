"""Every console page, for each role and screen size, and with hostile input."""

import re
from itertools import product
from unittest import TestCase
from urllib.parse import quote

from browser import Browser
from demo import Demo
from servers import PROJECT, Server, until

FILE = "s=default&path=default/delivery.conf"
# Each page of the demo, with a text that it must contain. The test fills in the names in braces.
PAGES = {
    "": "rollout has stopped",
    "rollouts": "Accept submissions on port 587",
    "rollout?s=default": "Address already in use",
    "rollout?s=default&r=3": "All waves passed",
    "rollout?s=eu": "Warm up the newsletter binding",
    "changes": "Raise the connection limit",
    "proposals": "Accept submissions on port 587",
    "proposal?s=staging&name={proposal}": "What changes for the mail server",
    "history": "Result",
    f"history?{FILE}": "Retry example.net after 10 minutes",
    "revision?s=default&r=4": "netops",
    "revision?s=default&r=9": "has no revision 9",
    "compare?s=default&from=1&r=3": "default/delivery.conf",
    "files": "Choose a subcluster",
    "files?s=default&path=default": "ecelerity.conf",
    f"files?{FILE}&r=2": "Retry_Interval = 1200",
    f"blame?{FILE}": "postmaster",
    "search?s=default&q=NEWS.example": "default/delivery.conf:9",
    "search?q=retry_interval": "staging",
    "explore": "Options set for the global scope",
    "explore?s=default&domain=example.net&option=max_outbound_connections": "Search order",
    "nodes": "stg03",
    "nodes?state=failed": "Address already in use",
    "node?name=mta01": "Accept submissions on port 587",
    "node?name=mta04": "Max_Outbound_Connections = 2\n",
    "members": "tandalone",
    "notifications": "webhook",
    "help": "--fingerprint SHA256:",
    "account": "token",
}
# A reader sees neither the output of commands nor uncommitted edits.
READER_PAGES = PAGES | {
    "rollout?s=default": "the output is hidden",
    "nodes?state=failed": "the output is hidden",
    "node?name=mta04": "Only those who may read the secrets",
}
ADMIN_PAGES = {
    "promote?s=eu": "to all nodes?",
    "proposal?s=staging&name={proposal}&confirm=discard": "Reject this proposal?",
    "revert?s=default&r=4": "Undo r4",
    "rollback?s=default&r=2": "This undoes 2 revisions",
    "cherry-pick?s=default&r=3&to=staging": "Target subcluster",
    f"edit?{FILE}": "Preview",
    "create?s=default": "New file",
    f"rename?{FILE}&to=default/limits.conf": "New path",
    f"delete?{FILE}": "Delete file",
    "remove-node?name=mta05": "Remove node mta05?",
    "revoke-token?id={token}": "Revoke token admin/ci?",
    "accounts": "postmaster",
    "audit": "registered node mta01",
}
SCREENS = list(product([1280, 360], [False, True]))
HOSTILE = [
    "<script id=x>alert(1)</script>", '"><img id=x src=x onerror=alert(1)>', "' id=x onfocus='alert(1)", '" id="x',
    "</textarea></title></pre><svg id=x onload=alert(1)>", "javascript:alert(1)&s=x#%00{{7*7}}",
]


def registered_pages():
    table = re.search(r"(?s)const PAGES.*?\n\];", (PROJECT / "src/server/console/pages/mod.rs").read_text())[0]
    return set(re.findall(r'\(\s*"([a-z-]*)",', table))


class Matrix(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = Demo(cls.addClassCleanup)
        cls.server.eccfg(cls.server.root / "mta02", "token", "create", "ci")
        cls.names = {"proposal": cls.server.proposal(), "token": cls.server.get("/tokens")[0]["id"]}

    def visit(self, browser, page, text):
        browser.open("/console/" + page.format(**self.names))
        self.assertEqual(browser.title, browser.value("document.querySelector('h1').textContent") + " – ecconfigd")
        self.assertIn(text, browser.text)

    def check_screens(self, browser):
        for width, dark in SCREENS:
            browser.emulate(width, dark)
            with self.subTest(width=width, dark=dark):
                self.assertEqual(browser.findings(), [])

    def check_pages(self, account, pages):
        browser = Browser(self.addCleanup, self.server)
        self.check_screens(browser.open("/"))
        browser.log_in(account)
        for page, text in pages.items():
            with self.subTest(page=page):
                browser.emulate(*SCREENS[0])
                self.visit(browser, page, text)
                self.check_screens(browser)

    def test_the_tables_have_every_page(self):
        self.assertEqual({page.split("?")[0] for page in PAGES | ADMIN_PAGES}, registered_pages())

    def test_all_pages_are_accessible_to_an_administrator_on_every_screen(self):
        self.check_pages("admin", PAGES | ADMIN_PAGES)

    def test_all_pages_are_accessible_to_a_reader_on_every_screen(self):
        self.check_pages("oncall", READER_PAGES | {"accounts": "only administrators may"})

    def test_reader_without_javascript_sees_all_pages_but_no_buttons(self):
        browser = Browser(self.addCleanup, self.server, scripts=False).log_in("oncall")
        self.assertNotIn("Live", browser.text)
        # A reader has tokens too, and can open a proposal.
        forbidden = {page.split("?")[0] for page in ADMIN_PAGES} - {"revoke-token", "proposal"}
        offers = [f"[{key}^='/console/{name}?'], [{key}='/console/{name}']" for name in forbidden for key in ("href", "action")]
        offers += ["main [method=post]:not([action^='/console/account'])", "[href*='confirm=']"]
        for page, text in (READER_PAGES | ADMIN_PAGES).items():
            with self.subTest(page=page):
                if page.split("?")[0] in forbidden:
                    self.assertEqual(self.server.request(f"/console/{page}", "oncall").status, 403)
                self.visit(browser, page, text if page in PAGES else "")
                self.assertEqual([it.get_attribute("outerHTML") for it in browser.all(", ".join(offers))], [])

    def test_diff_is_side_by_side_and_marks_the_changed_words(self):
        browser = Browser(self.addCleanup, self.server).log_in("oncall", "/console/revision?s=default&r=3")
        self.assertEqual([mark.text for mark in browser.all("mark")][:2], ["1200", "600"])
        removed, added = browser.all(".pair del, .pair ins")[:2]
        self.assertEqual(removed.rect["y"], added.rect["y"])


class Pages(TestCase):
    def test_user_input_is_escaped(self):
        server = Server(self.addCleanup)
        browser = Browser(self.addCleanup, server).log_in("admin")
        server.configure("validation { errors = off }")
        showing = {"", "revision", "compare", "files", "history", "blame", "search", "node", "edit", "rename", "delete",
                   "revert", "rollback", "nodes"}
        for text in HOSTILE:
            commit = server.commit("default", {f"{text}.conf": text}, text, f"a{text}z")
            self.assertEqual([server.report(text, commit), server.report("mta1", commit, error=text, edited=text)], [200, 200])
            self.assertNotIn(text.lower(), [row["node"] for row in server.get("/nodes")])
            value = quote(text)
            stored = f"s=default&path={value}.conf&q={value}&name=mta1"
            special = {"nodes": "", "rollback": "s=default&r=1"}
            reflected = "&".join(f"{key}={value}" for key in
                                 ["path", "name", "q", "to", "id", "state", "node", "binding", "domain", "option", "next",
                                  "author", "offset"])
            for page in sorted(registered_pages() | {"login"}):
                for query in [special.get(page, stored), f"s=default&{reflected}"]:
                    with self.subTest(page=page, query=query):
                        browser.open(f"/console/{page}?{query}")
                        self.assertEqual(browser.all("#x, [href^=javascript], [action^=javascript]"), [])
                        if page in showing and reflected not in query:
                            self.assertIn(text, browser.text)

    def test_overview_refreshes_and_reports_a_lost_connection(self):
        server = Server(self.addCleanup)
        browser = Browser(self.addCleanup, server).log_in("admin")
        self.assertIn("No problems found", browser.text)
        server.report("mta7", server.commit("default", {"a": "a"}, "Just committed"), error="out of memory")
        until("the page shows the changes", lambda: "Just committed" in browser.text and "out of memory" in browser.text)
        server.kill()
        until("the page reports the lost connection", lambda: "the server is not responding" in browser.text)

    def test_large_content_is_paginated_and_binary_files_are_summarized(self):
        server = Server(self.addCleanup)
        files = {f"many/{number:03}": "x" for number in range(450)}
        server.commit("default", {"long": "line\n" * 2500, "binary": "\0BYTES", **files})
        for page, text in {
            "files?path=many&page=3": "401 to 450 of 450", "files?path=long&page=2": "1001 to 2000 of 2500",
            "files?path=binary": "6 bytes", "revision?r=2": "All 2500 lines", "search?q=line": "There may be more",
            "compare?path=long&page=99": "2401 to 2500 of 2500",
        }.items():
            html = server.request(f"/console/{page}&s=default").text
            self.assertTrue(text in html and "BYTES" not in html and len(html) < 200_000, page)
        for page in ["files", "history", "blame", "search", "compare", "edit", "revision", "rollback"]:
            for query in ["r=0", "r=4294967295", "path=%00", "path=../a", "path=.", "path=long/a", "path=many//0", "page=0"]:
                self.assertLess(server.request(f"/console/{page}?s=default&q=a&{query}").status, 500, (page, query))
