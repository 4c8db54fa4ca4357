"""Phones and long names."""

from unittest import TestCase

from selenium.webdriver.common.keys import Keys

from browser import Browser
from servers import Server
from test_pages import registered_pages

# None of these has a place to break a line.
ACCOUNT = "postmaster" * 6
NODE = "outbound" * 7 + ".datacenter.example.com"
PATH = "/".join(["deliverability" * 6] * 2) + ".txt"
SUBCLUSTER = "transactional_" * 4
SUBJECT = "Max_Outbound_Connections" * 8

# The elements that extend beyond the screen or their card.
OVERFLOWING = """[...document.querySelectorAll('html, .card, main > table')]
    .filter(element => element.scrollWidth > element.clientWidth + 1).map(element => element.innerText.slice(0, 60))"""


def site_with_long_names(cleanup):
    server = Server(cleanup)
    server.add_account(ACCOUNT, "administrator")
    server.eccfg(server.root / "first", "bootstrap", "--node-name", "mta1", *server.trust())
    server.eccfg(server.root / "first", "subcluster", "create", SUBCLUSTER)
    server.commit(SUBCLUSTER, {PATH: SUBJECT}, SUBJECT, ACCOUNT)
    node = server.root / "node"
    server.eccfg(node, "bootstrap", "--node-name", NODE, "--clustername", SUBCLUSTER, *server.trust())
    server.eccfg(node, "nodes", "hold", NODE, "--reason", SUBJECT, "--expires", "1h")
    (node / "opt/msys/ecelerity/etc/conf" / PATH).write_text("changed")
    server.eccfg(node, "commit", "--propose", "-m", SUBJECT, code=11)
    server.report(f"b{NODE}", server.commit("default", {"a": "a"}, SUBJECT, ACCOUNT), error=SUBJECT, edited=PATH)
    return server


def pages_with_long_names(server):
    [proposal] = server.get(f"/subclusters/{SUBCLUSTER}/proposals")
    return [f"{page}?s={SUBCLUSTER}&path={PATH}&name={NODE}" for page in sorted(registered_pages())] + [
        "files", "history", "nodes", "search?q=outbound", f"cherry-pick?s=default&r=2&to={SUBCLUSTER}",
        f"proposal?s={SUBCLUSTER}&name={proposal['name']}", f"rollback?s={SUBCLUSTER}&r=1",
    ]


class Layout(TestCase):
    def test_navigation_is_one_line_on_a_phone_and_opens_without_javascript(self):
        browser = Browser(self.addCleanup, Server(self.addCleanup), width=360, scripts=False).log_in("admin")
        self.assertLess(browser.all(".sidebar")[0].rect["height"], 50)
        browser.all("summary")[0].send_keys(Keys.ENTER)
        self.assertIn("newest first", browser.press("History").text)

    def test_long_names_fit_every_screen(self):
        server = site_with_long_names(self.addCleanup)
        browser = Browser(self.addCleanup, server).log_in(ACCOUNT)
        for page in pages_with_long_names(server):
            browser.open(f"/console/{page}")
            for width in [360, 920, 1280]:
                browser.emulate(width, False)
                with self.subTest(page=page[:20], width=width):
                    self.assertEqual(browser.value(OVERFLOWING), [])
