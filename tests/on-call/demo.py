"""Runs examples/demo, for tests and screenshots that need real nodes."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

from servers import PROJECT, TIMEOUT, Server

LAST_LINE = "Press Ctrl-C"


class Demo(Server):
    """The demo's server, once the story is over. `output` is what the demo has printed."""

    def __init__(self, cleanup, last_line=LAST_LINE):
        scratch = tempfile.TemporaryDirectory(prefix="with space")
        cleanup(scratch.cleanup)
        self.child = subprocess.Popen([PROJECT / "examples/demo"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      text=True, env=os.environ | {"TMPDIR": scratch.name})
        cleanup(self.child.wait, TIMEOUT)
        cleanup(self.child.terminate)
        self.output = ""
        while last_line not in self.output:
            self.output += (line := self.child.stdout.readline())
            assert line, f"the demo has ended:\n{self.output}"
        self.parse_output()

    def parse_output(self):
        self.address = re.search("https://(.*)/", self.output)[1]
        self.passwords = dict(re.findall(r"(?:Administrator|Reader) +(\S+) (\S+)", self.output))
        self.root = Path(re.search("Files +(.*)", self.output)[1])
        self.certificate = self.root / "cm1/var/ecconfigd/apache/server.crt"

    def proposal(self):
        [proposal] = self.get("/subclusters/staging/proposals")
        return proposal["name"]

    def approve(self):
        """Approves the proposal, which makes the updated nodes defer mail."""
        name = self.proposal()
        digest = self.get(f"/subclusters/staging/proposals/{name}")["digest"]
        self.eccfg(self.root / "stg02", "approve", name, "--digest", digest)

    def rollout_state(self, subcluster):
        return self.get(f"/subclusters/{subcluster}/rollout")["state"]
