"""Real servers in temporary directories, with helpers that act as administrators and nodes."""

import base64
import hashlib
import http.client
import json
import os
import random
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
from pathlib import Path
from urllib.parse import urlencode

PROGRAMS = Path(os.environ["BIN_DIR"])
PROJECT = Path(__file__).resolve().parents[2]
TIMEOUT = 60


def until(condition, probe):
    """Polls `probe` and returns its first truthy result. Ignores connection errors while a server starts."""
    end = time.monotonic() + TIMEOUT
    while time.monotonic() < end:
        try:
            if found := probe():
                return found
        except OSError:
            pass
        time.sleep(0.1)
    raise AssertionError(f"timed out after {TIMEOUT} s waiting until {condition}")


def free_port():
    """A port below the ephemeral range, so that no outgoing connection takes it."""
    while True:
        with socket.socket() as sock:
            if sock.connect_ex(("127.0.0.1", port := random.randrange(10_000, 32_000))):
                return port


def run(*args, code=0, input="", **options):
    result = subprocess.run(list(map(str, args)), input=input, text=True, capture_output=True, timeout=TIMEOUT, **options)
    assert code in (None, result.returncode), (args, result.returncode, result.stdout, result.stderr)
    return result.stdout + result.stderr


class Server:
    """`cleanup` registers a function to call after the test."""

    def __init__(self, cleanup, name="cm1"):
        self.name, self.port, self.root = name, free_port(), Path(tempfile.mkdtemp())
        cleanup(shutil.rmtree, self.root, True)
        self.address, self.state = f"localhost:{self.port}", self.root / "var/ecconfigd"
        self.certificate = self.state / "apache/server.crt"
        (etc := self.root / "opt/msys/ecelerity/etc").mkdir(parents=True)
        (etc / "cluster.boot").write_text(f"cluster_name=default\nnode_name={name}\n")
        cleanup(self.kill)
        self.start()
        self.passwords = dict(line.split() for line in (self.state / "initial-passwords").read_text().splitlines())

    def start(self):
        with open(self.root / "log", "a") as log:
            self.child = subprocess.Popen(self._command("--log-level", "6"), stdout=log, stderr=log)
        until("the server responds", lambda: self.request("/livez", None).status == 200)

    def kill(self):
        self.child.kill()
        self.child.wait()

    def _command(self, *args):
        return [PROGRAMS / "ecconfigd", "--root", self.root, "--listen", f"127.0.0.1:{self.port}", *args]

    def ecconfigd(self, *args, **options):
        return run(*self._command(*args), **options)

    def add_account(self, name, role, password="secret"):
        self.ecconfigd("passwd", "--create", "--force", "--role", role, name, input=password)
        self.passwords[name] = password

    def request(self, path, account="admin", form=None, body=None, **headers):
        """Returns the response, with its body in `text`. Sends a POST if `form` or `body` is given."""
        connection = http.client.HTTPSConnection(
            self.address, timeout=TIMEOUT, context=ssl.create_default_context(cafile=self.certificate))
        if account:
            headers["Authorization"] = b"Basic " + base64.b64encode(f"{account}:{self.passwords[account]}".encode())
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request("GET" if form is None and body is None else "POST", path, urlencode(form or {}) or body, headers)
        response = connection.getresponse()
        response.text = response.read().decode()
        connection.close()
        return response

    def get(self, path):
        response = self.request(path)
        return json.loads(response.text) if response.status == 200 else {}

    def commit(self, subcluster, files, message="Change", author="admin", code=0):
        """Pushes with git, acknowledging any risk, and returns the commit ID."""
        clone = Path(tempfile.mkdtemp(dir=self.root))

        def git(*args, code=0):
            environment = {"PATH": os.environ["PATH"], "GIT_SSL_CAINFO": str(self.certificate)}
            identity = ["-c", f"user.name={author}", "-c", "user.email=admin@example.com"]
            return run("git", *identity, *args, cwd=clone, env=environment, code=code)

        git("clone", f"https://admin:{self.passwords['admin']}@{self.address}/config/{subcluster}", ".")
        for path, content in files.items():
            (clone / path).parent.mkdir(parents=True, exist_ok=True)
            (clone / path).write_bytes(content.encode())
        git("add", "--all")
        git("commit", "--message", message)
        git("push", "--push-option=allow=all", code=code)
        return git("rev-parse", "HEAD").strip()

    def configure(self, settings, code=0):
        self.commit("global", {"ecconfigd.conf": settings + "\n"}, "Change the settings", code=code)

    def report(self, node, commit, **extra):
        """Sends a status report as a node of `default`."""
        body = report_body(node, commit or "1" * 40, self.get("/subclusters/global")["commit"], **extra)
        return self.request("/subclusters?name=default", body=body, Content_Type="application/json").status

    def trust(self):
        """The final arguments of `eccfg bootstrap` and `eccfg join`."""
        digest = hashlib.sha256(ssl.PEM_cert_to_DER_cert(self.certificate.read_text())).hexdigest()
        return ["--fingerprint", f"SHA256:{digest}", f"127.0.0.1:{self.port}"]

    def eccfg(self, root, *args, **options):
        return run(PROGRAMS / "eccfg", "--root", root, "-u", "admin", "-p", self.passwords["admin"], *args, **options)


def report_body(node, own, shared, agent=(), **extra):
    """The report of a healthy node. It updates manually, so no rollout waits for it."""
    release = {"own": own, "global": shared}
    agent = {"checked_out": release, "loaded": release, "health": "healthy", "has_mail_server": True, "updates": "manual",
             **dict(agent)}
    return json.dumps({"node": node, "subcluster": "default", "instance": 0, "version": "1.0.0", "agent": agent, **extra})


def cluster(cleanup):
    """Starts three members and returns them with the leader first."""
    first, *others = servers = [Server(cleanup, f"cm{number}") for number in (1, 2, 3)]
    peers = "".join(f'{server.name} = "127.0.0.1:{server.port}"\n' for server in servers)
    first.commit("global", {"msgc_server.conf": f"msgc_server {{ peers = [\n{peers}] }}\n"}, "List the members")
    for server in others:
        first.eccfg(server.root, "join", *first.trust())
        server.kill()
        server.start()
        server.passwords = first.passwords

    def roles():
        found = {member["name"]: member["role"] for member in first.get("/members")["members"]}
        return sorted(found.values()) == ["follower", "follower", "leader"] and found

    found = until("all members can vote", roles)
    until("all members have caught up", lambda: all(server.get("/subclusters?consistent") for server in servers))
    return sorted(servers, key=lambda server: found[server.name] != "leader")
