"""A server, an administrator's working copy and five nodes with real Postfix instances, all below /run."""

import hashlib
import json
import os
import re
import shutil
import ssl
import subprocess
import time
from pathlib import Path

from mail import HOST, MARK, OUTSIDE, Receiver, Sender

PROGRAMS = Path(os.environ.get("BIN_DIR", ""))
PROJECT = Path(__file__).resolve().parents[2]
ROOT = Path("/run/fleet")
# A copy, because Postfix's own user may be unable to enter the project's directory.
EXAMPLE = ROOT / "examples/postfix"
SERVICES = ROOT / "services"
OPENDKIM = PROJECT / "tests/postfix/opendkim-service"
ETC = "opt/msys/ecelerity/etc"
SERVER = f"{HOST}:2027"
RECEIVER_PORT, POLICY_PORT, CLOSED_PORT = 2600, 2601, 2602
TIMEOUT = 60

MAIN_CF = f"""
compatibility_level = 2
myhostname = mx.example.test
inet_interfaces = loopback-only
inet_protocols = ipv4
mydestination = localhost
mynetworks = {HOST}/32
alias_maps =
alias_database =
in_flow_delay = 0
transport_maps = hash:$config_directory/transport
relayhost = [{HOST}]:{RECEIVER_PORT}
relay_domains = example.com
smtp_dns_support_level = disabled
smtpd_peername_lookup = no
"""

SETTINGS = """
group "canary" {{ nodes = ( "mta1" ) }}
group "second" {{ nodes = ( "mta2" "mta3" ) }}
rollout "mail" {{
  waves = ( {waves} )
  bake = {bake}
  gates = {gates}
  gate_rejected = 2
  gate_failed = 2
}}
probe "mail" {{
  source = "{source}"
  accept = ( "postmaster@example.com" )
  reject = ( "someone@example.net" )
}}
"""


def until(condition, probe):
    """Polls `probe` and returns its first truthy result."""
    end = time.monotonic() + TIMEOUT
    while time.monotonic() < end:
        if found := probe():
            return found
        time.sleep(0.2)
    raise AssertionError(f"timed out after {TIMEOUT} s waiting until {condition}")


def log(name):
    return open(ROOT / f"{name}.log", "a")


def run(*args, check=True, timeout=TIMEOUT):
    result = subprocess.run(list(map(str, args)), stdin=subprocess.DEVNULL, text=True, capture_output=True,
                            timeout=timeout)
    record = f"$ {' '.join(result.args)}\n{result.stdout}{result.stderr}"
    with log("commands") as file:
        file.write(record)
    assert not (check and result.returncode), f"exit status {result.returncode}\n{record}"
    return result


def spawn(name, *args):
    """Starts a daemon. It ends with the scenario's PID namespace."""
    with log(name) as file:
        subprocess.Popen(args, stdin=subprocess.DEVNULL, stdout=file, stderr=file)


def append(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(path, "a") as file:
        file.write(text + "\n")


def description(service):
    """The packaged description, with commands for OpenDKIM that need no systemd."""
    text = (SERVICES / f"{service}.conf").read_text().replace("-x /etc/", "-x $ECCFG_ROOT/etc/")
    text = text.replace("systemctl reset-failed opendkim; ", "")
    return re.sub(r"systemctl (restart|status) .*opendkim", rf"{OPENDKIM} \1", text)


class Node:
    """A Postfix instance, the agent that manages it, and the application that sends mail through it."""

    def __init__(self, number):
        self.name, self.port = f"mta{number}", 2500 + number
        self.root = ROOT / self.name
        self.config = self.root / "etc/postfix"
        self.sender, self.earlier_reloads = None, 0
        self.services, self.environment = ["postfix"], []
        run(EXAMPLE / "create-instance", self.root, self.port)

    def start(self, fleet, rate):
        fleet.bootstrap(self.name)
        fleet.at(self.name, "adopt", *self.services)
        append(self.root / ETC / "environment", "\n".join(self.environment))
        fleet.at(self.name, "pull")
        self.sender = Sender(self.name, self.port, rate)
        spawn(self.name, PROGRAMS / "eccfg", "--root", self.root, "watch")

    def count(self, text):
        """Counts the occurrences in Postfix's log."""
        return (self.root / "log").read_text().count(text)

    def reloads(self):
        """Counts the reloads since the change was committed."""
        return self.count(": reload -- ") - self.earlier_reloads

    def exposed(self):
        """The sessions that the change has served."""
        return [attempt for attempt in self.sender.attempts if attempt.saw_change]

    def recovered(self):
        """The successful sessions after the last one that the change has served."""
        last = self.exposed()[-1]
        return [attempt for attempt in self.sender.accepted() if attempt.began > last.began]


class Fleet:
    """The subcluster `mail`. Its waves are mta1, then mta2 and mta3, then the rest."""

    bake = 40
    size = 5

    def __init__(self):
        os.umask(0o022)
        # As systemd sets it. With the kernel's default, postlogd can block on its own warnings while it starts.
        Path("/proc/sys/net/unix/max_dgram_qlen").write_text("512")
        ROOT.mkdir()
        shutil.copytree(PROJECT / "examples/postfix", EXAMPLE)
        shutil.copytree(PROJECT / "packaging/services", SERVICES)
        self.nodes = [Node(number) for number in range(1, self.size + 1)]
        self.canary, self.figures, self.committed = next(iter(self.nodes), None), [], None
        self.receiver = Receiver(RECEIVER_PORT)
        self.conf = ROOT / "desk" / ETC / "conf"
        self.files = self.conf / "default/postfix"

    def start(self, gates="enforce", waves='"canary" "second" "100%"', baseline=20, canary_rate=2):
        """Returns once all nodes have had two messages per second for `baseline` seconds."""
        self.connect()
        self.write_files()
        append(self.conf / "global/ecconfigd.conf",
               SETTINGS.format(waves=waves, bake=self.bake, gates=gates, source=OUTSIDE))
        self.eccfg("commit", "--add-all", "--now", "--message", "Add Postfix")
        for node in self.nodes:
            node.start(self, canary_rate if node is self.canary else 2)
        until("all nodes accept mail", lambda: all(len(node.sender.accepted()) >= 2 for node in self.nodes))
        until("all nodes are healthy", lambda: all(report["state"] == "ok" for report in self._reports()))
        time.sleep(baseline)

    def connect(self):
        """Starts the server, and creates the subcluster and the administrator's working copy."""
        self._start_server()
        self.bootstrap("manager", "default")
        self.at("manager", "subcluster", "create", "--no-templates", "mail")
        self.bootstrap("desk")
        # It does not pull by itself, so it would stop the last wave.
        self.eccfg("nodes", "hold", "desk")

    def write_files(self):
        """Writes the first configuration into the administrator's working copy."""
        append(self.files / "main.cf", MAIN_CF)
        append(self.files / "transport", "")

    def clients(self):
        """Everything that sends mail."""
        return [node.sender for node in self.nodes]

    def _start_server(self):
        state = ROOT / "server/var/ecconfigd"
        spawn("server", PROGRAMS / "ecconfigd", "--root", ROOT / "server", "--listen", SERVER, "--log-level", "6")
        until("the server responds",
              lambda: not run("curl", "--silent", "--fail", "--insecure", "--noproxy", "*", f"https://{SERVER}/livez",
                              check=False).returncode)
        passwords = dict(line.split() for line in (state / "initial-passwords").read_text().splitlines())
        self.login = ["--username", "admin", "--password", passwords["admin"]]
        certificate = ssl.PEM_cert_to_DER_cert((state / "apache/server.crt").read_text())
        self._fingerprint = f"SHA256:{hashlib.sha256(certificate).hexdigest()}"

    def bootstrap(self, name, subcluster="mail"):
        self.at(name, "bootstrap", "--node-name", name, "--clustername", subcluster,
                 "--fingerprint", self._fingerprint, SERVER)

    def at(self, machine, *args, **options):
        return run(PROGRAMS / "eccfg", "--root", ROOT / machine, *self.login, *args, **options)

    def _reports(self):
        reports = {report["node"]: report for report in self.json("nodes", "mail")}
        return [reports[node.name] for node in self.nodes]

    def eccfg(self, *args):
        return self.at("desk", *args).stdout

    def json(self, *args):
        # The exit status of these commands describes the nodes or the rollout.
        return json.loads(self.at("desk", *args, "--format", "json", check=False).stdout)

    def revisions(self):
        """The revisions that the nodes report."""
        return {report["revision"] for report in self._reports()}

    def change(self, *parameters, transport=None):
        """Commits additional lines for main.cf and the transport table, which starts a rollout."""
        append(self.files / "main.cf", "\n".join([f"smtpd_banner = $myhostname ESMTP {MARK}", *parameters]))
        if transport:
            append(self.files / "transport", transport)
        for node in self.nodes:
            node.earlier_reloads += node.reloads()
        self.committed = time.monotonic()
        self.eccfg("commit", "--add-all", "--message", "Change Postfix")

    def wait(self):
        """Waits for the end of the rollout. Returns the exit status of `eccfg rollout wait`, and the status."""
        limit = 4 * self.bake + TIMEOUT
        code = self.at("desk", "rollout", "wait", "--timeout", limit, check=False, timeout=limit + TIMEOUT).returncode
        self.figure(f"`eccfg rollout wait` exited with status {code} after {time.monotonic() - self.committed:.1f} s")
        return code, self.json("rollout", "status")

    def drain(self):
        """Stops the senders and empties the queues. Returns the accepted subjects and the refused attempts."""
        for client in self.clients():
            client.stop()

        def is_empty(node):
            run("postsuper", "-c", node.config, "-H", "ALL")
            run("postqueue", "-c", node.config, "-f")
            return not run("postqueue", "-c", node.config, "-j").stdout

        until("the queues are empty", lambda: all([is_empty(node) for node in self.nodes]))
        return ([attempt.subject for client in self.clients() for attempt in client.accepted()],
                [attempt for client in self.clients() for attempt in client.refused()])

    def figure(self, text):
        self.figures.append(text)

    def save_logs(self, name):
        """Copies the logs and the final status out of /run, and returns their directory."""
        if self.conf.exists():
            for args in ["rollout"], ["rollout", "history"], ["nodes", "mail"], ["nodes", "mta1"]:
                self.at("desk", *args, check=False)
        target = PROJECT / "target/postfix" / name
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        for path in ROOT.glob("*.log"):
            shutil.copy(path, target)
        for path in ROOT.glob("*/log"):
            shutil.copy(path, target / f"{path.parent.name}-postfix.log")
        return target
