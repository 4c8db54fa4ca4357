"""A node with its own working copy and the real eccfg."""

import os
import subprocess


class Node:
    def __init__(self, root, server, name):
        self.root = root
        self.conf = self.root / "opt/msys/ecelerity/etc/conf"
        self.program = [server.programs / "eccfg", "--root", self.root]
        self.run("--username", "admin", "bootstrap", "--node-name", name,
                 "--fingerprint", server.fingerprint(), f"127.0.0.1:{server.port}",
                 env={**os.environ, "ECCFG_PASSWORD": server.passwords["admin"]})
        # Pulls use the nodes' account, and have no terminal to prompt for its password.
        self.run("store-password", input=server.passwords["ecuser"])

    def run(self, *args, **options):
        done = subprocess.run([*self.program, "--quiet", *args], capture_output=True, text=True, **options)
        if done.returncode:
            raise RuntimeError(f"eccfg {' '.join(args)}: {done.stdout[-1000:]}{done.stderr[-1000:]}")
