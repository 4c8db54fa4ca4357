"""Drives Chromium through chromedriver."""

import os
import shutil
from pathlib import Path

from selenium import webdriver
from selenium.webdriver.common.keys import Keys

from servers import until


class Browser(webdriver.Chrome):
    def __init__(self, cleanup, server, width=1280, dark=False, scripts=True):
        options = webdriver.ChromeOptions()
        options.binary_location, options.accept_insecure_certs = shutil.which("chromium"), True
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        for flag in ["headless", "disable-gpu", "disable-quic", "disable-component-update", "disable-dev-shm-usage",
                     "no-proxy-server", "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost",
                     *["no-sandbox"] * (os.geteuid() == 0)]:
            options.add_argument(f"--{flag}")
        if not scripts:
            options.add_experimental_option("prefs", {"profile.managed_default_content_settings.javascript": 2})
        super().__init__(options, webdriver.ChromeService(shutil.which("chromedriver")))
        cleanup(self.quit)
        self.server = server
        self.emulate(width, dark)

    def emulate(self, width, dark, height=900):
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    def open(self, path):
        self.get(f"https://{self.server.address}{path}")
        return self

    def log_in(self, account, path="/"):
        self.open(path).fill(account=account, password=self.server.passwords[account])
        return self.press("Log in")

    def fill(self, **values):
        for name, value in values.items():
            [field] = self.all(f"[name={name}]")
            field.clear()
            field.send_keys(value)
        return self

    def press(self, label):
        """Tabs to the link or button whose text starts with `label` and presses Enter. The tests never use a mouse."""
        for _ in range(200):
            if self.value("document.activeElement.closest('a, button')?.textContent ?? ''").startswith(label):
                before = self.value("performance.timeOrigin")
                webdriver.ActionChains(self).send_keys(Keys.ENTER).perform()
                has_loaded = f"performance.timeOrigin != {before} && document.readyState == 'complete'"
                until(f"the page behind {label} has loaded", lambda: self.value(has_loaded))  # noqa: B023 (called at once)
                return self
            webdriver.ActionChains(self).send_keys(Keys.TAB).perform()
        raise AssertionError(f"cannot reach {label} with the keyboard: {self.text}")

    def all(self, selector):
        return self.find_elements("css selector", selector)

    def value(self, expression):
        return self.execute_script(f"return {expression}")

    @property
    def text(self):
        return self.value("document.body.innerText")

    def findings(self):
        """Returns axe-core violations, Content Security Policy violations and horizontal overflow."""
        if not self.value("'axe' in window"):
            self.execute_script(Path(os.environ["AXE"]).read_text())
        found = self.value("axe.run({preload: false}).then(it => it.violations.map(it => [it.id, it.nodes[0].html]))")
        found += [entry["message"] for entry in self.get_log("browser") if entry["source"] != "network"]
        return found + ["too wide"] * self.value("document.documentElement.scrollWidth > innerWidth")
