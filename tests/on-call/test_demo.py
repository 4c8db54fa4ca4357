"""The demo tells the truth, matches docs/console.md, and leaves nothing behind."""

import os
import re
import signal
from pathlib import Path
from unittest import TestCase

from demo import Demo
from servers import PROJECT, TIMEOUT, run, until


def processes(demo):
    """The IDs of the processes that have the demo's directory on their command line."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found += [path.parent.name] * (bytes(demo.root) in path.read_bytes())
        except OSError:
            pass
    return found


class Story(TestCase):
    def stop(self, demo, number):
        self.assertGreaterEqual(len(processes(demo)), 13)
        demo.child.send_signal(number)
        self.assertEqual(demo.child.wait(TIMEOUT), 0)
        self.assertEqual(processes(demo), [])
        self.assertEqual(list(demo.root.parent.iterdir()), [])

    def test_the_story_happens_as_narrated_and_ctrl_c_cleans_up(self):
        demo = Demo(self.addCleanup)
        page = (PROJECT / "docs/console.md").read_text()
        self.assertIn(re.search("```console\n(.*?)```", page, re.S)[1], demo.output)
        nodes = {row["node"]: row for row in demo.get("/nodes")}
        self.assertEqual(len(nodes), 12)
        self.assertEqual([nodes[name]["state"] for name in ("mta01", "mta04")], ["failed", "drift"])
        # A node reports its failure before it reverts, so that the rollout stops sooner.
        until("mta01 reverts", lambda: {row["revision"] for row in demo.get("/nodes") if row["subcluster"] == "default"} == {3})
        until("eu rolls out", lambda: demo.rollout_state("eu") == "running")
        [command] = re.findall("(?m)^ +(.* rollout)$", demo.output)
        self.assertIn("Address already in use", run("sh", "-c", command, code=None))

        demo.approve()
        until("the rollout stops", lambda: demo.rollout_state("staging") == "stopped")
        self.assertIn("gates failed on stg01", demo.eccfg(demo.root / "stg02", "rollout", code=None))
        self.stop(demo, signal.SIGINT)

    def test_a_signal_in_the_middle_of_the_story_cleans_up(self):
        for number in (signal.SIGTERM, signal.SIGHUP):
            with self.subTest(number.name):
                self.stop(Demo(self.addCleanup, last_line="three waves"), number)

    def test_missing_programs_are_reported(self):
        output = run(PROJECT / "examples/demo", code=1, env=os.environ | {"BIN_DIR": "/nonexistent"})
        self.assertIn("hint: to build it, run `cargo build --bins`", output)
