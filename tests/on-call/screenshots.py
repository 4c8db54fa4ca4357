"""Regenerates the screenshots in docs/console.md."""

from contextlib import ExitStack

import incident
from browser import Browser
from servers import PROJECT, cluster

(PROJECT / "docs/pictures").mkdir(exist_ok=True)
with ExitStack() as stack:
    server, *_ = cluster(stack.callback)
    incident.set_up(server)
    for name, path, screen in [
        ("overview", "/", {}),
        ("revision", "/console/revision?s=default", {}),
        ("phone", "/console/node?name=mta1", {"width": 360, "dark": True}),
    ]:
        browser = Browser(stack.callback, server, **screen).log_in("admin", path)
        assert browser.save_screenshot(PROJECT / f"docs/pictures/{name}.png")
