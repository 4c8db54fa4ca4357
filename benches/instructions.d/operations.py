"""The operations that are counted, on a standalone server with the large site. Each is checked for its effect."""

import base64
import http.client
import itertools
import re
import socket
import ssl
import subprocess
import time

import callgrind
import git_protocol
import large_site
from clients import Clients
from clone import Clone
from node import Node
from peers.ecconfigd import Ecconfigd
from process import Process

SAMPLES = 5
REQUESTS = 200
"""Per sample of polls or fetches. Each second of the server's timers costs about as much as one request."""
POSTPONED_TIMERS = [f"ECCONFIGD_TEST_{name}_MS=3600000" for name in ["CHECKPOINT_DELAY", "LEADER_LEASE", "MEMBERSHIP_INTERVAL"]]
"""How often they fire during an operation would depend on the machine's speed."""


class Site:
    def __init__(self, programs, directory, cleanup):
        self.cleanup = cleanup
        self.values = itertools.count(10)
        self.server = Ecconfigd(directory, programs)
        cleanup.callback(lambda: self.server.process.stop())
        self.certificate = self.server.certificates / "server.crt"
        self.clients = Clients(directory / "home", self.certificate)
        self.clone = Clone(self.clients, self.server, directory / "clone")
        self.clone.commit(dict(large_site.files()))
        self.clone.push()
        self.node = Node(directory / "node", self.server, "mta1")

    def count_updates(self):
        """`eccfg watch` installs one changed file and reports it."""
        root = self.node.root
        watch = Process([*callgrind.command(root), *self.node.program, "watch"], root / "log")
        self.cleanup.callback(watch.stop)
        counter = callgrind.Counter(watch, root)

        def update():
            expected = self._commit()
            self.clone.push()
            deadline = time.monotonic() + callgrind.TIMEOUT_S
            while (self.node.conf / large_site.CHANGED).read_text() != expected:
                watch.check()
                if time.monotonic() > deadline:
                    raise RuntimeError(f"the node did not install {large_site.CHANGED}:\n{watch.log.read_text()}")
                time.sleep(callgrind.CHECK_INTERVAL_S)

        update()
        counter.wait_until_asleep()
        counter.start()
        samples = [counter.count(update) for _ in range(SAMPLES)]
        watch.stop()
        return samples

    def restart_under_callgrind(self):
        """Returns the server's counter."""
        self.server.process.stop()
        self.server.start(["env", *POSTPONED_TIMERS, *callgrind.command(self.server.directory)])
        # This also hashes the password and fills the caches.
        large_site.check_is_validated(self.clone)
        counter = callgrind.Counter(self.server.process, self.server.directory)
        counter.wait_until_asleep()
        counter.start()
        return counter

    def count_commits(self, counter):
        """The server accepts a `git push` of one changed value."""
        def commit():
            self._commit()
            self.clone.push()

        return [counter.count(commit) for _ in range(SAMPLES)]

    def count_fetches(self, counter):
        """The server sends the newest revision on an open connection, as it does to each node after a commit."""
        new = self.clients.id("HEAD", self.clone.directory)
        old = self.clients.id("HEAD~1", self.clone.directory)
        body = git_protocol.request("fetch", "thin-pack", "ofs-delta", f"want {new}", f"have {old}", "done")
        connection = self._connect()

        def fetch():
            response = self._request(connection, "POST", "/config/default/git-upload-pack", body, git_protocol.HEADERS)
            # Version 2, with the commit, three trees and the file.
            if b"PACK\0\0\0\2\0\0\0\5" not in response:
                raise RuntimeError(f"the fetch did not return a pack of five objects: {response[:200]!r}")

        with connection:
            return [counter.count(fetch, REQUESTS) for _ in range(SAMPLES)]

    def count_polls(self, counter, load):
        """The server receives the report of a node with a key, and responds that nothing has changed."""
        command = load.command(self.server, 1, "fleet", "--keys")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as node:
            def poll():
                print("poll", file=node.stdin, flush=True)
                node.stdout.readline()

            # The node gets its assignment, and then reports it as installed.
            poll()
            poll()
            before = self._unchanged_responses()
            samples = [counter.count(poll, REQUESTS) for _ in range(SAMPLES)]
        unchanged = self._unchanged_responses() - before
        if unchanged != SAMPLES * REQUESTS:
            raise RuntimeError(f"{unchanged} of {SAMPLES * REQUESTS} polls got the status 304")
        return samples

    def _commit(self):
        """Returns the new text of the changed file."""
        files = large_site.change(next(self.values))
        self.clone.commit(files)
        return files[large_site.CHANGED]

    def _unchanged_responses(self):
        with self._connect() as connection:
            metrics = self._request(connection, "GET", "/metrics").decode()
        return sum(map(int, re.findall(r'ecconfigd_http_requests_total\{.*code="304".*\} (\d+)', metrics)))

    def _connect(self):
        tls = ssl.create_default_context(cafile=self.certificate)
        connection = socket.create_connection(("127.0.0.1", self.server.port), callgrind.TIMEOUT_S)
        return tls.wrap_socket(connection, server_hostname="localhost")

    def _request(self, connection, method, path, body=b"", headers=None):
        """Sends one TLS record. http.client sends two, and the server would wake up once or twice for them."""
        login = base64.b64encode(self.server.account.encode()).decode()
        headers = {"Host": "localhost", "Authorization": f"Basic {login}", "Content-Length": len(body), **(headers or {})}
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        connection.sendall(f"{method} {path} HTTP/1.1\r\n{head}\r\n".encode() + body)
        response = http.client.HTTPResponse(connection)
        response.begin()
        return response.read()
