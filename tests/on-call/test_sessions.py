"""Console logins, sessions and CSRF protection."""

import re
from unittest import TestCase

from browser import Browser
from servers import Server, until


class Sessions(TestCase):
    def setUp(self):
        self.server = Server(self.addCleanup)
        self.server.add_account("reader", "reader")

    def log_in(self, account, **extra):
        form = {"account": account, "password": self.server.passwords.get(account), **extra}
        return self.server.request("/console/login", None, form)

    def session(self, account):
        cookie = self.log_in(account).getheader("set-cookie").split(";")[0]
        return cookie, re.search('name="token" value="(.+?)"', self.server.request("/", None, Cookie=cookie).text)[1]

    def test_cookie_is_limited_to_the_console_and_expires_on_logout_or_password_change(self):
        self.assertIn("; Secure; HttpOnly; SameSite=Strict", self.log_in("reader").getheader("set-cookie"))
        (first, token), (second, _) = self.session("reader"), self.session("reader")
        self.assertEqual(self.server.request("/config/", None, Cookie=first).status, 401)
        self.server.request("/console/logout", None, {"token": token}, Cookie=first)
        self.assertEqual([self.server.request("/", None, Cookie=it).status for it in (first, second)], [401, 200])
        self.server.add_account("reader", "reader", "another")
        until("the session expires", lambda: self.server.request("/", None, Cookie=second).status == 401)

    def test_change_requires_an_administrator_the_session_token_and_the_same_origin(self):
        self.server.commit("default", {"a": "a"})
        (cookie, token), (reader, other) = self.session("admin"), self.session("reader")

        def roll_back(token, account=None, **headers):
            form = {"s": "default", "r": 1, "newest": 2, "message": "Back", "token": token}
            return self.server.request("/console/rollback", account, form, **headers).status

        rejected = [roll_back("", "admin"), roll_back(other, Cookie=cookie), roll_back(other, Cookie=reader),
                   roll_back(token, Cookie=cookie, Sec_Fetch_Site="same-site")]
        self.assertEqual(rejected, [403] * 4)
        self.assertEqual(roll_back(token, Cookie=cookie), 303)

    def test_ten_tabs_and_seven_windows_stay_up_to_date(self):
        """A browser opens at most six connections to a server, so not every tab can keep an event stream."""
        browser = Browser(self.addCleanup, self.server).log_in("admin")
        browser.set_page_load_timeout(20)
        for kind in ["tab"] * 9 + ["window"] * 6:
            browser.switch_to.new_window(kind)
            browser.open("/")
        self.server.commit("default", {"a": "a"})
        for tab in browser.window_handles:
            browser.switch_to.window(tab)
            until("the tab shows the commit", lambda: "r2" in browser.text)
            until("only one page has an event stream",
                  lambda: "\necconfigd_waiting 1\n" in self.server.request("/metrics").text)

    def test_login_never_redirects_to_another_site(self):
        for wanted in ["//example.com/", "https://example.com/console/", "/\\example.com", "example.com"]:
            self.assertEqual(self.log_in("admin", next=wanted).getheader("location"), "/")

    def test_form_and_basic_logins_share_one_throttle(self):
        cookie, _ = self.session("admin")
        for guess in range(3):
            self.assertEqual(self.log_in("typed-password", password=guess).status, 403)
            self.server.passwords["reader"] = guess
            self.assertEqual(self.server.request("/", "reader").status, 401)
        self.assertIn("throttling logins from 127.0.0.1 after 6 failed logins", (self.server.root / "log").read_text())
        page = self.server.request("/console/audit", None, Cookie=cookie)
        self.assertEqual([page.text.count("failed to log in"), page.text.count("typed-password")], [6, 0])

    def test_content_security_policy_is_strict_and_the_script_is_small(self):
        policy = self.server.request("/").getheader("content-security-policy")
        self.assertNotIn("unsafe", policy)
        self.assertIn("default-src 'none';", policy)
        self.assertIn("script-src 'self';", policy)
        self.assertLess(len(self.server.request("/console/live.js").text), 5000)
