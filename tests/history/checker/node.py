"""A node: a real `eccfg watch` on a host of its own, and something like a mail server."""

import os
import signal
import subprocess

import hosts
import pack
from member import PORT

# The mail server notes each configuration that it is told to read, and does what that says.
RELOAD = """read -r now _ </proc/uptime; value=$(cat "$CONF"); echo "$now $value" >>"$ROOT/told"
case $value in *refused) echo Reconfigure failed ;; *) echo "$value" >"$ROOT/runs" ;; esac"""
HEALTH = """read -r value <"$ROOT/runs"
case $value in *sick) exit 1 ;; *hangs) sleep 60 ;; *dies) sleep 1; kill -9 $$ ;; esac"""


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
        """Each node asks another member first, and knows all of them.

        The list is explicit, because the members' own addresses are on a network that nodes must not use.
        """
        members = self.cluster.members
        members = [members[(self.number + step) % len(members)] for step in range(len(members))]
        first, *others = [
            ("--fingerprint", m.fingerprint(), f"{hosts.client_address(m.number)}:{PORT}") for m in members]
        self.administer("bootstrap", "--clustername", subcluster, "--node-name", self.name, *first)
        for other in others:
            self.administer("trust", *other)
        with open(self.etc / "cluster.boot", "a") as boot:
            print("repo=" + ",".join(address for *_, address in [first, *others]), file=boot)
        (self.root / "runs").write_text(self.file.read_text() + "\n")
        (self.root / "told").write_text(f"0 {self.file.read_text()}\n")

    def spawn(self, *words, output=subprocess.PIPE):
        """Starts eccfg on this host."""
        environment = {"PATH": os.environ["PATH"], "ROOT": self.root, "CONF": self.file, "ECCFG_RELOAD": RELOAD,
                       "ECCFG_HEALTH": HEALTH, **hosts.clock(self.clock_offset)}
        eccfg = self.cluster.members[0].binaries / "eccfg"
        return subprocess.Popen([*hosts.at(f"n{self.number}"), eccfg, "--root", self.root, *words], env=environment,
                                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, text=True)

    def eccfg(self, *words, code=0):
        """What eccfg prints. It must end with this code, if one is given."""
        child = self.spawn(*words)
        printed, _ = child.communicate(timeout=300)
        if code not in (None, child.returncode):
            raise RuntimeError(f"{self.name}: eccfg {words} has ended with {child.returncode}: {printed}")
        return printed

    def administer(self, *words, code=0):
        return self.eccfg("--username", "admin", "--password", self.cluster.password, *words, code=code)

    def start(self):
        """Unless it runs."""
        if self.child is None or self.child.poll() is not None:
            with open(self.root / "log", "a") as log:
                self.child = self.spawn("watch", output=log)

    def kill(self):
        """All processes of the host, as when its power fails."""
        self.child.kill()
        self.child.wait()
        for pid in subprocess.check_output(["ip", "netns", "pids", f"hn{self.number}"]).split():
            try:
                os.kill(int(pid), signal.SIGKILL)
            except ProcessLookupError:
                pass

    def told(self):
        """[(seconds since the boot, configuration)] for each reload."""
        lines = (self.root / "told").read_text().splitlines()
        return [(float(when), value) for when, _, value in (line.partition(" ") for line in lines)]

    def has_seen(self, value):
        return any(told == value for _, told in self.told())

    def runs(self, value):
        """Whether the file has this, and the mail server has read it last."""
        return self.file.read_text() == (self.root / "runs").read_text().strip() == self.told()[-1][1] == value
