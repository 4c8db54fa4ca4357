"""Times and date filters in the viewer's time zone."""

from datetime import datetime, timezone
from unittest import TestCase
from zoneinfo import ZoneInfo

from browser import Browser
from servers import Server, until

ZONE = "Pacific/Kiritimati"


def newest_time(browser, zone):
    return datetime.fromtimestamp(int(browser.all("main time")[0].get_attribute("data-time")), zone)


class Time(TestCase):
    def open(self, path, scripts=True):
        self.server = Server(self.addCleanup)
        self.server.commit("default", {"a": "a"}, "First change")
        browser = Browser(self.addCleanup, self.server, scripts=scripts)
        browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ZONE})
        return browser.log_in("admin", path)

    def test_times_and_dates_are_local_also_after_a_live_update(self):
        browser = self.open("/")
        self.server.commit("default", {"a": "b"}, "Second change")
        until("the page shows the change", lambda: "Second change" in browser.text)
        zones = browser.value("[...document.querySelectorAll('time')].map(time => time.title.split(' ')[2])")
        self.assertEqual(set(zones), {"UTC+14"})
        for page in ["audit", "history"]:
            time = newest_time(browser.open(f"/console/{page}"), ZoneInfo(ZONE))
            browser.execute_script(f"for (const field of document.querySelectorAll('[type=date]')) field.value = '{time:%F}'")
            self.assertIn(f"{time:%F %T} UTC+14", browser.press("Filter").text)
            self.assertIn(f"First day ({ZONE})", browser.text)
            self.assertIn("First day (UTC)", browser.open(f"/console/{page}?since=2020-01-01").text)

    def test_times_and_dates_are_in_utc_without_javascript(self):
        browser = self.open("/console/audit", scripts=False)
        self.assertIn(f"{newest_time(browser, timezone.utc):%F %T} UTC", browser.text)
        self.assertIn("First day (UTC)", browser.text)
