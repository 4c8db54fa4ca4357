"""Changes that administrators make in a browser, with JavaScript disabled."""

import json
from unittest import TestCase
from urllib.parse import quote

import incident
from browser import Browser
from servers import Server
from test_pages import HOSTILE

EDIT = "/console/edit?s=default&path=a.conf"


class Changes(TestCase):
    def setUp(self):
        self.server = Server(self.addCleanup)
        self.browser = Browser(self.addCleanup, self.server, scripts=False).log_in("admin")

    def file(self, path="a.conf", subcluster="default"):
        response = self.server.request(f"/config/{subcluster}/boot/{path}")
        return response.text if response.status == 200 else None

    def eccfg(self, *args, node="mta1", **options):
        root = self.server.root / node
        directory = root / "opt/msys/ecelerity/etc/conf"
        return self.server.eccfg(root, *args, cwd=directory if directory.exists() else None, **options)

    def add_subcluster(self):
        self.eccfg("bootstrap", "--node-name", "mta1", *self.server.trust())
        self.eccfg("subcluster", "create", "west")

    def test_edit_is_validated_and_preserves_line_endings_and_concurrent_changes(self):
        self.server.commit("default", {"a.conf": "\r\n# a\r\n"})
        browser = self.browser.open(EDIT)
        self.assertIn("Nothing to commit", browser.fill(message="Why").press("Preview").text)
        browser.fill(content="# a\nDomain x {\n").press("Preview")
        self.assertRegex(browser.text, r"2\s+Domain x \{\s+error: unclosed `\{` in stanza Domain x")
        self.assertEqual([mark.text for mark in browser.all(".gutter .bad")], ["2"])
        self.assertEqual(browser.all("[value=commit]"), [])
        self.server.commit("default", {"b.conf": "# b\n"})
        self.assertIn("# ä", browser.fill(content="# ä\n").press("Preview").all("ins code")[0].text)
        self.assertEqual(self.file(), "\r\n# a\r\n")
        self.assertIn("Nothing was committed yet", browser.fill(content="# unseen\n").press("Commit").text)
        self.assertIn("Revision 4 of default", browser.fill(content="# ä\n").press("Preview").press("Commit").text)
        self.assertEqual([self.file(), self.file("b.conf")], ["# ä\r\n", "# b\n"])

        browser.open(EDIT).fill(content="# mine\n", message="Mine").press("Preview")
        self.server.commit("default", {"a.conf": "# theirs\n"})
        for button in ["Commit", "Preview"]:
            self.assertRegex(browser.press(button).text, "(?s)has changed since you opened it.*theirs.*mine")
        self.assertEqual(self.file(), "# theirs\n")

    def test_edit_shows_the_problems_that_it_causes_in_other_files(self):
        main = 'include "a.conf"\nESMTP_Listener {\n  Pathway = "internal"\n}\n'
        self.server.commit("default", {"default/ecelerity.conf": main, "default/a.conf": 'Pathway "internal" { }\n'})
        browser = self.browser.open("/console/edit?s=default&path=default/a.conf").fill(content="# a\n").press("Preview")
        self.assertRegex(browser.text, r'(?s)Problems in default/ecelerity.conf.*3\s+Pathway = "internal"\s+warning: ')
        self.assertEqual((browser.text.count("warning: "), browser.all(".gutter .marked")), (1, []))

    def test_preview_acknowledges_the_risks_that_it_shows(self):
        browser = self.browser.open("/console/edit?s=default&path=default/common.conf")
        browser.fill(content="Suspend_Delivery = true\n", message="Suspend")
        self.assertIn("stops all delivery", browser.press("Preview").text)
        self.assertIn("Revision 2 of default", browser.press("Commit").text)

    def test_edit_keeps_a_password_without_showing_it(self):
        self.server.commit("default", {"a.conf": 'smpp_smsc_password = "hidden-word"\n'})
        for page in ["edit?", "delete?", "rename?to=b.conf&", "revert?r=2&", "rollback?r=1&", "blame?"]:
            response = self.server.request(f"/console/{page}s=default&path=a.conf")
            self.assertEqual((response.status, "hidden-word" in response.text), (200, False), page)
        browser = self.browser.open(EDIT).fill(content='Gateway = "<masked-1>"\n', message="Why")
        self.assertIn("would be visible", browser.press("Preview").text)
        browser.fill(content='# a\nsmpp_smsc_password = "<masked-1>"\n')
        for button in ["Preview", "Commit"]:
            self.assertNotIn("hidden-word", browser.press(button).page_source)
        self.assertEqual(self.file(), '# a\nsmpp_smsc_password = "hidden-word"\n')

    def test_form_content_survives_an_expired_session(self):
        form = {"content": "# an hour of work", "token": "old"}
        for page in ["/console/edit", "/console/create"]:
            self.assertIn("log in from another tab", self.server.request(page, None, form, Accept="text/html").text)
            self.assertIn(form["content"], self.server.request(page, form=form).text)

    def test_gutter_grows_with_the_text_if_scripts_run(self):
        browser = Browser(self.addCleanup, self.server).log_in("admin", "/console/create?s=default")
        browser.fill(content="#\n" * 30)
        self.assertEqual(browser.value("document.querySelector('.gutter').lastChild.textContent"), "32")
        self.assertEqual(browser.value("content.scrollHeight - content.clientHeight"), 0)

    def test_files_are_created_renamed_and_deleted_after_a_preview(self):
        self.server.commit("default", {"a.conf": "# a\n"})
        browser = self.browser.open("/console/files").press("default").press("New file")
        for name, error in [("a.conf", "already exists"), ("../b", "rejected"), ("k.age", "secrets cannot be changed")]:
            self.assertIn(error, browser.fill(name=name, content="# new\n", message="New").press("Preview").text)
            self.assertEqual(browser.all("textarea")[0].get_property("value"), "# new\n")
        self.assertIn("# new", browser.fill(name="x/b.conf").press("Preview").all("ins")[0].text)
        self.assertIsNone(self.file("x/b.conf"))
        browser.press("Commit").press("x/b.conf").press("Rename")
        self.assertIn("already exists", browser.fill(to="a.conf").press("Preview").text)
        browser.fill(to="c.conf").press("Preview").press("Rename file")
        self.assertEqual([self.file("x/b.conf"), self.file("c.conf")], [None, "# new\n"])
        browser.press("c.conf").press("Delete")
        self.server.commit("default", {"c.conf": "# unseen\n"})
        self.assertRegex(browser.press("Delete file").text, "(?s)has just been committed.*unseen")
        self.assertIn("Delete c.conf", browser.press("Delete file").text)
        self.assertEqual([self.file(), self.file("c.conf")], ["# a\n", None])

    def test_console_enforces_approvals(self):
        self.server.commit("default", {"a.conf": "# a\n"})
        self.server.configure("approval { }")
        browser = self.browser.open(EDIT).fill(content="# b", message="B")
        self.assertIn("/console/proposal?", browser.press("Preview").press("Propose for approval").current_url)
        revert = "/console/revert?s=default&r=2"
        self.assertIn("Undo revision 2", browser.open(revert).press("Propose for approval").text)
        self.assertIn("/console/proposal?", browser.current_url)
        self.assertIn("This change is awaiting approval", browser.open(revert).text)
        self.assertEqual(self.file(), "# a\n")

    def test_rollback_undoes_only_reviewed_revisions(self):
        incident.set_up(self.server)
        browser = self.browser.open("/console/revision?s=default")
        self.assertRegex(browser.text, r"(?s)Stopped.*Failed on\s+mta1")
        browser.press("Older").press("Roll back to r2")
        self.server.commit("default", {"unseen": "a"}, "Unseen")
        self.assertRegex(browser.press("Roll back to r2").text, "(?s)undoes 2 revisions.*has just been committed.*Unseen")
        self.assertEqual(self.file(incident.FILE), incident.BAD)
        self.assertIn("Revision 5 of default", browser.press("Roll back to r2").text)
        self.assertEqual([self.file(incident.FILE), self.file("unseen")], [incident.GOOD, None])

    def test_undo_keeps_later_revisions_and_explains_conflicts(self):
        for text in ["# 1\n\n\n# a\n", "# 2\n\n\n# a\n", "# 2\n\n\n# b\n"]:
            self.server.commit("default", {"a.conf": text})
        browser = self.browser.open("/console/revert?s=default&r=2")
        self.assertRegex(browser.text, "(?s)edited the same lines.*conflict in a.conf.*changed by revision 4")
        self.assertEqual(browser.all("main form"), [])
        browser.open("/console/history").press("default r3").press("Undo r3")
        self.server.commit("default", {"unseen": "a"})
        self.assertIn("has just been committed", browser.press("Undo r3").text)
        self.assertRegex(browser.press("Undo r3").text, "(?s)Revision 6 of default.*Undo revision 3")
        self.assertEqual([self.file(), self.file("unseen")], ["# 1\n\n\n# b\n", "a"])
        self.assertIn("Nothing to commit", browser.open("/console/revert?s=default&r=3").text)

    def test_cherry_pick_records_its_origin_and_explains_conflicts(self):
        self.add_subcluster()
        self.server.commit("default", {"a.conf": "# 1\n"}, "First\n\nThe reason")
        self.server.commit("default", {"a.conf": "# 2\n"}, "Second")
        pick = "/console/cherry-pick?s=default&to=west&r="
        self.assertIn("conflict in a.conf", self.browser.open(f"{pick}3").text)
        browser = self.browser.open("/console/revision?s=default&r=2").press("Cherry-pick").press("Preview")
        self.server.commit("west", {"unseen": "a"})
        self.assertIn("has just been committed", browser.press("Cherry-pick to west").text)
        self.assertRegex(browser.press("Cherry-pick to west").text, r"(?s)The reason.*Cherry-picked from\s+default r2")
        self.assertIn("Nothing to commit", browser.open(f"{pick}2").text)
        browser.open(f"{pick}3").fill(message="Mine").press("Cherry-pick to west")
        self.assertRegex(browser.text, r"(?s)Revision 4 of west.*Mine.*Cherry-picked from\s+default r3")
        self.assertEqual(self.file(subcluster="west"), "# 2\n")

    def test_secret_is_never_shown_and_is_encrypted_for_the_target_only_after_the_preview(self):
        self.add_subcluster()
        for word in ["first-word", "second-word"]:
            self.eccfg("secret", "add", "--from", "-", "k", input=word)
            self.eccfg("commit", "-m", "Set the key")
        line = self.file("k.age").splitlines()[1]
        for page in ["files?", "blame?", "edit?", "rename?", "delete?", "revision?", "compare?", "revert?r=3&",
                     "rollback?r=1&", "search?q=age&", "cherry-pick?r=2&to=west&"]:
            text = self.server.request(f"/console/{page}s=default&path=k.age").text
            self.assertNotRegex(text, "-word|BEGIN AGE|<textarea", page)
            self.assertNotIn(line, text, page)

        def traces():
            audit = self.server.request("/console/audit").text
            return "for a copy in west" in audit, self.server.get("/subclusters/west/secret-keys")

        before = traces()
        browser = self.browser.open("/console/cherry-pick?s=default&r=2&to=west")
        self.assertIn("changed secrets, which were not compared: k.age", browser.text)
        self.assertEqual((traces(), before[0]), (before, False))
        self.assertIn("Revision 2 of west", browser.press("Cherry-pick to west").text)
        self.assertEqual([now != then for now, then in zip(traces(), before)], [True, True])
        self.eccfg("bootstrap", "--node-name", "mta2", "--clustername", "west", *self.server.trust(), node="mta2")
        self.assertIn("first-word", self.eccfg("secret", "show", "k", node="mta2"))
        browser.open("/console/revert?s=default&r=3").press("Undo r3")
        self.eccfg("pull")
        self.assertIn("first-word", self.eccfg("secret", "show", "k"))

    def test_history_lists_every_revision_once(self):
        browser = self.browser
        for number in range(52):
            change = {"action": "write", "path": f"{number % 2}/{number}", "content": ""}
            body = json.dumps({"expected_revision": number + 1, "message": "Add", "changes": [change]})
            response = self.server.request("/subclusters/default/commits", body=body, Content_Type="application/json")
            self.assertEqual(response.status, 201)

        def revisions(query):
            found = []
            browser.open(f"/console/history{query}")
            while True:
                found += browser.value("[...document.querySelectorAll('td:first-child')].map(it => it.innerText)")
                if not (older := browser.find_elements("link text", "Older revisions")):
                    return found
                browser.get(older[0].get_property("href"))

        own = [f"default r{number}" for number in range(53, 0, -1)]
        self.assertEqual(revisions("?s=default"), own)
        self.assertEqual(revisions("?s=default&path=1"), own[:-1:2])
        self.assertCountEqual(revisions(""), own + ["global r1"])
        for scope in ["", "default"]:
            self.assertEqual(revisions(f"?s={scope}&q=add&author=admin&since=2020-01-01"), own[:-1])

    def test_reader_can_change_nothing_and_hostile_text_is_escaped(self):
        self.add_subcluster()
        self.server.add_account("postmaster", "reader")
        text, name = "\n".join(HOSTILE), HOSTILE[1]
        self.server.commit("default", {name: text, "a.conf": "# a\n"}, " ".join(HOSTILE))
        self.server.commit("west", {name: "other"})
        query = f"?s=default&r=2&path={quote(name)}"
        actions = ["edit", "create", "rename", "delete", "revert", "rollback", "cherry-pick"]
        for page in [*actions, "files", "blame", "history", "revision", "compare", "search"]:
            to = "west" if page == "cherry-pick" else quote(HOSTILE[2])
            self.assertEqual(self.browser.open(f"/console/{page}{query}&to={to}&q=alert").all("#x"), [], page)
            self.assertIn("id=x", self.browser.text, page)
        self.browser.open(EDIT).fill(content=text, message=HOSTILE[1])
        self.assertEqual(self.browser.press("Preview").all("#x"), [])
        self.assertEqual(self.browser.all("textarea")[0].get_property("value"), text)

        browser = self.browser.press("Log out").log_in("postmaster")
        for page in ["revision?", "files?", "files?path=a.conf&"]:
            self.assertNotRegex(browser.open(f"/console/{page}s=default").text, "Undo|Cherry|Edit|Rename|Delete")
            # A diff has these words too, as a label.
            self.assertNotIn("New file", " ".join(control.text for control in browser.all("a, button")), page)
        cookie = "; ".join(f"{it['name']}={it['value']}" for it in browser.get_cookies())
        form = {"token": browser.all("[name=token]")[0].get_property("value"), "s": "default", "r": 2, "newest": 2,
                "path": "a.conf", "name": "b", "to": "west", "message": "Why", "do": "commit"}
        for page in actions:
            for response in [self.server.request(f"/console/{page}{query}", "postmaster"),
                             self.server.request(f"/console/{page}", None, form, Cookie=cookie)]:
                self.assertEqual((response.status, "administrator" in response.text), (403, True), page)
        self.assertEqual(self.file(), "# a\n")
