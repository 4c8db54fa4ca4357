"""Reviewing proposals and scheduled changes, and exploring effective values, with JavaScript disabled."""

import json
import re
import time
from html import unescape
from unittest import TestCase
from urllib.parse import urlencode

from browser import Browser
from servers import Server, run
from test_pages import HOSTILE

MAIN = "default/ecelerity.conf"
BASE = """Max_Outbound_Connections = 32
Domain "example.net" {
  Max_Outbound_Connections = 4
}
Binding "bulk" {
  Domain "example.net" {
    Max_Outbound_Connections = 6
  }
}
ESMTP_Listener {
  Listen ":25" {
    Open_Relay = false
  }
}
"""
RAISED = BASE.replace("= 6", "= 10")


def set_up(server):
    """Revision 2 of default has BASE, and changes to default need one approval."""
    server.add_account("postmaster", "reader")
    server.add_account("netops", "administrator")
    server.commit("default", {MAIN: BASE}, "Limit the connections")
    # By default, an open relay is rejected before anybody can review it.
    server.configure('approval "default" { required = 1 }\nvalidation { refuse_risks = ( lost-mail ) }')


def propose(server, files, message="Raise the limit", options=()):
    """Proposes a change as netops, and returns the path of its page."""
    body = {"expected_revision": 2, "message": message, "options": ["allow=all", *options],
            "changes": [{"action": "write", "path": path, "content": content} for path, content in files.items()]}
    response = run("curl", "--silent", "--noproxy", "*", "--cacert", server.certificate, "--user", "netops:secret",
                   "--header", "Content-Type: application/json", "--data-binary", "@-",
                   f"https://{server.address}/subclusters/default/commits", input=json.dumps(body))
    assert json.loads(response).get("proposal"), response
    return f"/console/proposal?s=default&name={json.loads(response)['proposal']}"


def schedule(server, files, message="Raise the limit tonight"):
    return propose(server, files, message, [time.strftime("at=%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 20_000))])


class Review(TestCase):
    def setUp(self):
        self.server = Server(self.addCleanup)
        set_up(self.server)

    def browser(self, account="admin"):
        return Browser(self.addCleanup, self.server, scripts=False).log_in(account)

    def file(self):
        return self.server.request(f"/config/default/boot/{MAIN}").text

    def proposals(self):
        return self.server.get("/subclusters/default/proposals")

    def form(self, page, account="admin"):
        """The fields that name the proposal, with the account's own CSRF token."""
        def fields(path, account):
            found = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', self.server.request(path, account).text)
            return {name: unescape(value) for name, value in found}
        return fields(f"{page}&confirm=discard", "admin") | {"token": fields("/console/account", account)["token"]}

    def post(self, form, do, account="admin"):
        return self.server.request("/console/proposal", account, form | {"do": do})

    def deploy(self, files):
        self.assertEqual(self.post(self.form(propose(self.server, files)), "approve").status, 303)

    def test_review_and_approval_take_two_clicks(self):
        changed = RAISED.replace("false", "true") + "Retry_Intervall = 600\n"
        propose(self.server, {MAIN: changed})
        browser = self.browser().press("Review")
        self.assertRegex(browser.text, "(?s)2 risks.*did you mean.*open relay")
        self.assertRegex(browser.text, r"max_outbound_connections\s+6\s+10\s+default/ecelerity.conf:7")
        self.assertEqual([mark.text for mark in browser.all("mark")][:2], ["6", "10"])
        self.assertIn("/console/revision?s=default&r=3", browser.press("Approve").current_url)
        self.assertEqual([self.file(), self.proposals()], [changed, []])

    def test_rejection_and_cancellation_ask_first(self):
        page = propose(self.server, {MAIN: RAISED})
        browser = self.browser().open(page).press("Reject").press("Keep it")
        self.assertEqual(len(self.proposals()), 1)
        self.assertRegex(browser.press("Reject").press("Reject proposal").text, "will not be deployed: rejected by")
        self.assertEqual(self.proposals(), [])
        self.assertIn("Rejected", browser.open("/console/changes").text)

        page = schedule(self.server, {MAIN: RAISED})
        self.assertIn("You have approved", browser.open(page).press("Approve").text)
        self.assertRegex(browser.open("/console/changes").text, r"Scheduled\s+in 5 h")
        self.assertIn("will not be deployed: ", browser.press("Undo").press("Cancel change").text)
        self.assertIn("cancelled", self.server.get("/changes")["changes"][0]["proposal"]["schedule"])
        self.assertIn("Cancelled", browser.open("/console/changes").text)
        self.assertEqual(self.file(), BASE)

    def test_readers_authors_and_stale_forms_cannot_approve(self):
        page = propose(self.server, {MAIN: RAISED})
        for account, reason in [("postmaster", "Only administrators can"), ("netops", "netops is an author")]:
            html = self.server.request(page, account).text
            self.assertIn(reason, html)
            self.assertNotIn('value="approve"', html)
        self.assertNotIn('value="reject"', self.server.request(f"{page}&confirm=discard", "postmaster").text)
        self.assertIn("netops is an author", self.post(self.form(page, "netops"), "approve", "netops").text)
        for do in ["approve", "reject"]:
            self.assertIn("only administrators may", self.post(self.form(page, "postmaster"), do, "postmaster").text)
            for stale in [{"digest": "0" * 64}, {"digest": ""}, {"commit": "1" * 40}]:
                self.assertIn("has changed since you opened it", self.post(self.form(page) | stale, do).text)
        self.assertEqual([self.file(), len(self.proposals())], [BASE, 1])

    def test_patch_that_is_not_wholly_shown_cannot_be_approved(self):
        for files in [{MAIN: BASE + 'smpp_smsc_password = "hidden-word"\n'}, {"large.txt": "a" * (1 << 20) + "\n"}]:
            html = self.server.request(page := propose(self.server, files)).text
            self.assertIn("cannot be approved here", html)
            self.assertNotRegex(html, 'value="approve"|hidden-word')
            self.assertIn("cannot be approved here", self.post(self.form(page), "approve").text)
        self.assertEqual(len(self.proposals()), 2)

    def test_invalid_proposal_shows_its_errors_instead_of_the_button(self):
        page = propose(self.server, {MAIN: BASE + "Domain x {\n"}, options=["force-invalid=a test"])
        html = self.server.request(page).text
        self.assertRegex(html, "(?s)unclosed.*validation found errors")
        self.assertNotIn('value="approve"', html)

    def test_joint_proposal_is_listed_once_and_shown_and_approved_as_a_whole(self):
        root = self.server.root / "mta1"
        self.server.eccfg(root, "bootstrap", "--node-name", "mta1", *self.server.trust())
        conf = root / "opt/msys/ecelerity/etc/conf"
        (conf / MAIN).write_text(RAISED + 'include "shared.conf"\n')
        (conf / "global/shared.conf").write_text("Retry_Intervall = 600\n")
        self.server.eccfg(root, "commit", "--add-all", "--yes", "-m", "Both", code=11)
        browser = self.browser("netops").open("/console/changes")
        self.assertEqual(browser.text.count("default and global"), 1)
        self.assertRegex(browser.press("Review").text, "(?s)did you mean.*global/shared.conf:1.*include.*Retry_Intervall")
        browser.press("Approve")
        self.assertIn("600", self.server.request("/config/global/boot/shared.conf").text)

    def test_hostile_text_stays_text(self):
        browser = self.browser()
        for text in HOSTILE:
            quoted = text.replace('"', r"\"")
            files = {MAIN: f'{BASE}Binding "{quoted}" {{ Gateway = "{quoted}" }}\n', text.replace("/", ""): text}
            pages = [propose(self.server, files, f"{text}\n\n{text}"), schedule(self.server, files, text)]
            queries = [urlencode({name: text}) for name in ["s", "node", "binding", "domain", "option"]]
            for page in [*pages, "/console/changes", *(f"/console/explore?{query}" for query in queries)]:
                self.assertEqual(browser.open(page).all("#x, main script, [href^=javascript]"), [], page)
            self.assertIn(text, browser.open(pages[0]).text)
        stanzas = [text.replace('"', r"\"") for text in HOSTILE]
        self.deploy({MAIN: BASE + "".join(f'Binding "{it}" {{ Gateway = "{it}" }}\n' for it in stanzas)})
        for text in stanzas:
            for option in ["", "gateway"]:
                browser.open(f"/console/explore?{urlencode({'binding': text, 'option': option})}")
                self.assertIn(f"{MAIN}:", browser.text)
                self.assertEqual(browser.all("#x, main script, [href^=javascript]"), [], text)


class Explore(TestCase):
    def test_explore_shows_the_value_its_source_and_what_it_overrides(self):
        server = Server(self.addCleanup)
        server.add_account("postmaster", "reader")
        server.commit("default", {MAIN: BASE + 'smpp_smsc_password = "hidden-word"\n'})
        browser = Browser(self.addCleanup, server, scripts=False).log_in("postmaster", "/console/explore")
        self.assertIn("smpp_smsc_password", browser.text)
        self.assertNotIn("hidden-word", browser.page_source)
        self.assertEqual([it.get_attribute("value") for it in browser.all("#binding-choices option")], ["bulk"])
        browser.fill(binding="bulk", domain="example.net").press("Show").press("max_outbound_connections")
        self.assertRegex(browser.text, r"(?s)max_outbound_connections = 6.*default r2 by admin.*Overrides.*\b4\b.*\b32\b")
        browser.press(f"{MAIN}:7")
        self.assertIn("Max_Outbound_Connections = 6", browser.all(":target")[0].text)
        self.assertIn("did you mean", browser.open("/console/explore?option=max_retriez").text)
