"""A node: a real `eccfg watch` on its own host, with a fake mail server."""

import os
import signal
import subprocess

import hosts
import pack
from member import PORT

# The fake mail server records each reload, and fails in the way that the configuration names.
RELOAD = """read -r now _ </proc/uptime; value=$(cat "$CONF"); echo "$now $value" >>"$ROOT/reloads"
case $value in *invalid) echo Reconfigure failed ;; *) echo "$value" >"$ROOT/active" ;; esac"""
HEALTH = """read -r value <"$ROOT/active"
case $value in *unhealthy) exit 1 ;; *dies) sleep 1; kill -9 $$ ;; esac"""


class Node:
    """A machine with its files."""

    def __init__(self, number, cluster):
        self.number, self.name, self.cluster = number, f"mta{number}", cluster
        self.root = cluster.directory / self.name
        self.etc = self.root / "opt/msys/ecelerity/etc"
        self.file = self.etc / "conf" / pack.FILE
        self.child = None
        self.clock_offset = 0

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
        (self.root / "active").write_text(self.file.read_text() + "\n")
        (self.root / "reloads").write_text(f"0 {self.file.read_text()}\n")

    def spawn(self, *args, output=subprocess.PIPE):
        """Starts eccfg on this host."""
        environment = {"PATH": os.environ["PATH"], "ROOT": self.root, "CONF": self.file, "ECCFG_RELOAD": RELOAD,
                       "ECCFG_HEALTH": HEALTH, **hosts.clock(self.clock_offset)}
        eccfg = self.cluster.members[0].binaries / "eccfg"
        return subprocess.Popen([*hosts.at(f"n{self.number}"), eccfg, "--root", self.root, *args], env=environment,
                                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, text=True)

    def eccfg(self, *args, code=0):
        """Runs eccfg and returns its output. Checks the exit code unless `code` is None."""
        child = self.spawn(*args)
        stdout, _ = child.communicate(timeout=300)
        if code not in (None, child.returncode):
            raise RuntimeError(f"{self.name}: eccfg {args} exited with status {child.returncode}: {stdout}")
        return stdout

    def admin(self, *args, code=0):
        return self.eccfg("--username", "admin", "--password", self.cluster.password, *args, code=code)

    def start(self):
        """Starts the agent unless it is running."""
        if self.child is None or self.child.poll() is not None:
            with open(self.root / "log", "a") as log:
                self.child = self.spawn("watch", output=log)

    def kill(self):
        """Kills every process on the host, like a power failure."""
        self.child.kill()
        self.child.wait()
        hosts.signal_all(f"n{self.number}", signal.SIGKILL)

    def reloads(self):
        """Returns (uptime in seconds, configuration) for each reload."""
        lines = (self.root / "reloads").read_text().splitlines()
        return [(float(when), value) for when, _, value in (line.partition(" ") for line in lines)]

    def has_seen(self, value):
        return any(loaded == value for _, loaded in self.reloads())

    def runs(self, value):
        """Whether this configuration is installed, and is the last one that the mail server loaded."""
        return self.file.read_text() == (self.root / "active").read_text().strip() == self.reloads()[-1][1] == value
