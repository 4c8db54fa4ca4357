"""A standalone ecconfigd, and one connection to it."""

import base64
import http.client
import json
import os
import socket
import ssl
import subprocess
import time

TIMEOUT = 60


class Server:
    """Runs inside a `with` block."""

    def __init__(self, programs, root):
        self.root = root
        self.program = programs / "ecconfigd"
        self.state = root / "var/ecconfigd"
        self.certificate = self.state / "apache/server.crt"

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        """Returns the milliseconds until the server reports that it is ready, as it does to systemd."""
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        command = [self.program, "--root", self.root, "--listen", f"127.0.0.1:{self.port}"]
        address = self.root.with_suffix(".socket")
        address.unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd, open(f"{self.root}.log", "w") as log:
            systemd.bind(str(address))
            systemd.settimeout(TIMEOUT)
            environment = dict(os.environ, NOTIFY_SOCKET=address)
            started = time.perf_counter()
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
            try:
                while b"READY=1" not in systemd.recv(4096):
                    pass
            except TimeoutError:
                self.process.kill()
                raise RuntimeError(f"the server did not start:\n{open(log.name).read()}") from None
            elapsed = (time.perf_counter() - started) * 1e3
        self.passwords = dict(line.split() for line in (self.state / "initial-passwords").read_text().splitlines())
        self.passwords["netops"] = "the passphrase of the approver"
        context = ssl.create_default_context(cafile=self.certificate)
        self.connection = http.client.HTTPSConnection("localhost", self.port, timeout=TIMEOUT, context=context)
        return elapsed

    def stop(self):
        self.connection.close()
        self.process.terminate()
        self.process.wait(TIMEOUT)

    def add_approver(self):
        command = [self.program, "passwd", "--root", self.root, "--create", "--role", "administrator", "netops"]
        subprocess.run(command, input=self.passwords["netops"], text=True, check=True, stdout=subprocess.DEVNULL)

    def cpu(self):
        """Milliseconds since the start, from the clock of clock_getcpuclockid(3). /proc counts in steps of 10 ms."""
        return time.clock_gettime(~self.process.pid << 3 | 2) * 1e3

    def wait_until_idle(self):
        """Waits for deferred work, such as the checkpoint that follows a change after a second."""
        time.sleep(1)
        for _ in range(TIMEOUT * 5):
            before = self.cpu()
            time.sleep(0.2)
            if self.cpu() - before < 2:
                return
        raise RuntimeError(f"the server is still busy after {TIMEOUT} s")

    def request(self, method, path, body=None, account="admin", content_type="application/json"):
        credentials = base64.b64encode(f"{account}:{self.passwords[account]}".encode())
        headers = {"Authorization": b"Basic " + credentials, "Content-Type": content_type}
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        content = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {content[-2000:].decode()}")
        return content

    def get(self, path):
        return json.loads(self.request("GET", path))

    def post(self, path, value, account="admin"):
        return json.loads(self.request("POST", path, json.dumps(value).encode(), account))
