"""Every console page, for each role and screen size, and with hostile input."""

from unittest import TestCase
from urllib.parse import quote

import incident
from browser import Browser
from servers import Server, until

FILE = f"s=default&path={incident.FILE}"
# Each page, with a text that it must contain.
PAGES = {
    "": "stopped in wave 1 of 3",
    "revision?s=default&r=3": "did you mean",
    "compare?s=default&from=1&r=3": "default/relay.conf (new)",
    "files?s=default&path=default": "ecelerity.conf",
    f"files?{FILE}&r=2": "mx.example.com",
    f"history?{FILE}": "Add the gateway",
    f"blame?{FILE}": "r3 hostmaster (via admin)",
    "search?s=default&q=RELAY.example": "default/relay.conf:3",
    "nodes?state=failed": "unknown gateway",
    "node?name=mta1": "default r3 by hostmaster",
    "node?name=mta2": "+  Max_Outbound_Connections = 2\n",
    "members": "standalone",
    "notifications": "None.",
    "help": "--fingerprint SHA256:",
    "revision?s=default&r=9": "has no revision 9",
}
ADMIN_PAGES = {
    "accounts": "postmaster",
    "audit": "registered node mta1",
    f"edit?{FILE}": "Content",
    "rollback?s=default&r=1": "This undoes 2 revisions",
}
HOSTILE = [
    "<script id=x>alert(1)</script>", '"><img id=x src=x onerror=alert(1)>', "' id=x onfocus='alert(1)", '" id="x',
    "</textarea></title></pre><svg id=x onload=alert(1)>", "javascript:alert(1)&s=x#%00{{7*7}}",
]


class Pages(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = Server(cls.addClassCleanup)
        incident.set_up(cls.server)

    def visit(self, browser, pages):
        for page, text in pages.items():
            self.assertIn(text, browser.open(f"/console/{page}").text, page)
            self.assertEqual(browser.title, browser.value("document.querySelector('h1').textContent") + " – ecconfigd")
            yield page

    def test_all_pages_are_accessible_on_desktop_and_on_a_phone_in_dark_mode(self):
        for screen in [{}, {"width": 360, "dark": True}]:
            browser = Browser(self.addCleanup, self.server, **screen)
            self.assertEqual(browser.open("/").findings(), [])
            for page in self.visit(browser.log_in("admin"), PAGES | ADMIN_PAGES):
                with self.subTest(page, **screen):
                    self.assertEqual(browser.findings(), [])

    def test_reader_without_javascript_sees_all_pages_but_no_buttons(self):
        browser = Browser(self.addCleanup, self.server, scripts=False).log_in("postmaster")
        self.assertNotIn("Live", browser.text)
        for page in self.visit(browser, PAGES | dict.fromkeys(ADMIN_PAGES, "only administrators may")):
            self.assertEqual(browser.all("main [method=post], [action*=rollback], [href*='/edit']"), [], page)

    def test_two_links_lead_to_the_failed_node_the_change_and_its_author(self):
        browser = Browser(self.addCleanup, self.server).log_in("postmaster").press("mta1").press("default r3")
        self.assertIn("hostmaster (via admin)", browser.text)
        self.assertEqual([mark.text for mark in browser.all("mark")][:2], ["mx.", "relay."])
        removed, added = browser.all(".pair del, .pair ins")[:2]
        self.assertEqual(removed.rect["y"], added.rect["y"])

    def test_overview_refreshes_and_reports_a_lost_connection(self):
        server = Server(self.addCleanup)
        browser = Browser(self.addCleanup, server).log_in("admin")
        self.assertIn("No problems found", browser.text)
        server.report("mta7", server.commit("default", {"a": "a"}, "Just committed"), error="out of memory")
        until("the page shows the changes", lambda: "Just committed" in browser.text and "out of memory" in browser.text)
        server.kill()
        until("the page reports the lost connection", lambda: "the server is not responding" in browser.text)

    def test_user_input_is_escaped(self):
        server = Server(self.addCleanup)
        browser = Browser(self.addCleanup, server).log_in("admin")
        server.configure("validation { errors = off }")
        for text in HOSTILE:
            commit = server.commit("default", {f"{text}.conf": text}, text, f"a{text}z")
            self.assertEqual([server.report(text, commit), server.report("mta1", commit, error=text, edited=text)], [400, 200])
            query = f"?s=default&path={quote(text)}.conf&q={quote(text)}&name=mta1"
            for page in ["", "revision", "compare", "files", "history", "blame", "search", "node", "edit", "nodes?x=",
                         "rollback?r=1&s=default&x=", f"node?name={quote(text)}&x="]:
                browser.open(f"/console/{page}{query * (not page.endswith('='))}")
                self.assertIn(text, browser.text, page)
                self.assertEqual(browser.all("#x, [href^=javascript]"), [], (page, text))
            self.assertEqual(browser.open(f"/console/login?next={quote(text)}").all("#x"), [])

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
