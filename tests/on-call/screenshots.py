"""Regenerates the screenshots in the README and docs/console.md from examples/demo."""

from contextlib import ExitStack

from browser import Browser
from demo import Demo
from servers import PROJECT, until


def take_all(demo, browser):
    def take(name, path, width=1280, height=None, dark=False):
        """Without a height, the picture has the whole page."""
        browser.open(path).emulate(width, dark, height=600)
        browser.emulate(width, dark, height or browser.value("document.documentElement.scrollHeight"))
        assert browser.save_screenshot(PROJECT / f"docs/pictures/{name}.png")

    browser.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
    browser.log_in("admin")
    take("overview", "/", height=876)
    take("phone", "/", width=360, height=760, dark=True)
    take("proposal", f"/console/proposal?s=staging&name={demo.proposal()}")
    demo.approve()
    until("the gates stop the rollout", lambda: demo.rollout_state("staging") == "stopped")
    take("rollout", "/console/rollout?s=staging")


if __name__ == "__main__":
    with ExitStack() as stack:
        server = Demo(stack.callback)
        take_all(server, Browser(stack.callback, server))
