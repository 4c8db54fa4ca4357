"""The servers and clients that all benchmarks share."""

import shutil
import tempfile
from pathlib import Path

import histories
from clients import Clients
from load import Load
from peers.apache import HttpBackend, Svn
from peers.ecconfigd import Ecconfigd


class Bench:
    """Servers store their files on disk. Clients use a tmpfs if there is one, because creating thousands of
    files would otherwise measure only the disk."""

    def __init__(self, scale, programs, load, others=()):
        self.scale = scale
        self.programs = programs
        self.others = others
        """Directories with the programs of other versions."""
        self.load = Load(load)
        self.directory = Path(tempfile.mkdtemp(prefix="compare-"))
        self.directory.chmod(0o755)
        memory = "/dev/shm" if Path("/dev/shm").is_dir() else None
        self.client_directory = Path(tempfile.mkdtemp(prefix="compare-", dir=memory))
        self.servers = []
        self._count = 0

    def __enter__(self):
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for server in self.servers:
            server.process.stop()
        shutil.rmtree(self.directory, ignore_errors=True)
        shutil.rmtree(self.client_directory, ignore_errors=True)

    def _start(self):
        self.history = self.directory / "history"
        histories.git(self.history, self.scale)
        self.ours = self.add(Ecconfigd(self.directory, self.programs, self.history))
        certificates = self.ours.certificates
        self.svn = self.add(Svn(self.directory, certificates, self.scale, self.client_directory))
        self.backend = self.add(HttpBackend(self.directory, certificates, self.history))
        self.clients = Clients(self.client_directory, certificates / "server.crt")
        self.head = self.clients.id("boot", self.history)
        self.ours.process.wait_until_idle()

    def add(self, server):
        """Registers a server to be stopped at the end."""
        self.servers.append(server)
        return server

    def stop(self, server):
        self.servers.remove(server)
        server.process.stop()

    def new_directory(self):
        """An unused path for a client's directory."""
        self._count += 1
        return self.client_directory / f"client{self._count}"

    def bare_clone(self, server):
        """A clone to commit from."""
        clone = self.new_directory()
        self.clients.git("clone", "--quiet", "--bare", server.clone_url(), clone)
        return clone
