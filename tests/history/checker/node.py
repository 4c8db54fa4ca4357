"""A node: a real `eccfg watch` on its own host, with a fake mail server."""

import os
import subprocess

import hosts
import pack
from member import PORT

# The fake mail server records what it has loaded.
RELOAD = 'cat "$CONF" >"$ROOT/active"'


class Node:
    """A machine with its files."""

    def __init__(self, number, cluster):
        self.number, self.name, self.cluster = number, f"mta{number}", cluster
        self.root = cluster.directory / self.name
        self.etc = self.root / "opt/msys/ecelerity/etc"
        self.file = self.etc / "conf" / pack.FILE
        self.agent = None

    def bootstrap(self, subcluster):
        """Each node knows all members, and prefers a different one."""
        members = self.cluster.members
        members = [members[(self.number + step) % len(members)] for step in range(len(members))]
        first, *others = [
            ("--fingerprint", m.fingerprint(), f"{hosts.client_address(m.number)}:{PORT}") for m in members]
        self.admin("bootstrap", "--clustername", subcluster, "--node-name", self.name, *first)
        for other in others:
            self.admin("trust", *other)
        with open(self.etc / "cluster.boot", "a") as boot:
            print("repo=" + ",".join(address for *_, address in [first, *others]), file=boot)
        (self.root / "active").write_text(self.file.read_text())

    def spawn(self, *args, output=subprocess.PIPE):
        """Starts eccfg on this host."""
        environment = {"PATH": os.environ["PATH"], "ROOT": self.root, "CONF": self.file, "ECCFG_RELOAD": RELOAD,
                       "ECCFG_HEALTH": "true", "ECCFG_PROBE": "off"}
        eccfg = self.cluster.members[0].binaries / "eccfg"
        return subprocess.Popen([*hosts.at(f"n{self.number}"), eccfg, "--root", self.root, *args], env=environment,
                                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, text=True)

    def admin(self, *args):
        """Runs eccfg as the administrator, and checks that it succeeds."""
        child = self.spawn("--username", "admin", "--password", self.cluster.password, *args)
        stdout, _ = child.communicate(timeout=300)
        if child.returncode:
            raise RuntimeError(f"{self.name}: eccfg {args} exited with status {child.returncode}: {stdout}")

    def start(self):
        """Starts the agent. It ends with the test's PID namespace."""
        with open(self.root / "log", "a") as log:
            self.agent = self.spawn("watch", output=log)

    def replace_key(self):
        """The agent would exit when its old key is revoked."""
        self.agent.terminate()
        self.agent.wait()
        self.admin("register", "--replace")
        self.start()

    def runs(self, value):
        """Whether this configuration is installed, and is the last one that the mail server loaded."""
        return self.file.read_text() == (self.root / "active").read_text() == value
