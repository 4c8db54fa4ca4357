"""What all benchmarks share. Each starts its own servers, so that none depends on those before it."""

import itertools
import shutil
import tempfile
from functools import cached_property
from pathlib import Path

import histories
from clients import Clients
from load import Load
from peers.apache import HttpBackend, Svn
from peers.ecconfigd import Ecconfigd


class Bench:
    """Servers store their files on disk. Clients use a tmpfs if there is one, because creating thousands of
    files would otherwise measure only the disk."""

    def __init__(self, scale, programs, load, other_programs=None):
        self.scale = scale
        self.programs = programs
        self.other_programs = other_programs
        """The directory with the build from `--against`."""
        self.load = Load(load)
        self.directory = Path(tempfile.mkdtemp(prefix="compare-"))
        self.directory.chmod(0o755)
        memory = "/dev/shm" if Path("/dev/shm").is_dir() else None
        self.client_directory = Path(tempfile.mkdtemp(prefix="compare-", dir=memory))
        self.servers = []
        self._numbers = itertools.count()

    def __enter__(self):
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.stop_all()
        shutil.rmtree(self.directory, ignore_errors=True)
        shutil.rmtree(self.client_directory, ignore_errors=True)

    def _start(self):
        self.history = self.directory / "history"
        histories.git(self.history, self.scale)
        # The peers use a certificate that ecconfigd has created, so that all handshakes cost the same.
        server = self.add(Ecconfigd(self.new_server_directory(), self.programs))
        self.stop(server)
        self.certificates = server.certificates
        self.clients = self.clients_of(server)

    @cached_property
    def _svn_history(self):
        repository = self.directory / "svn-history"
        histories.svn(repository, self.scale, self.client_directory)
        return repository

    def start_ecconfigd(self, programs):
        server = self.add(Ecconfigd(self.new_server_directory(), programs, self.history))
        # Keep the slow first password check out of the measurements.
        self.clients_of(server).git("ls-remote", server.clone_url())
        server.process.wait_until_idle()
        return server

    def start_http_backend(self):
        return self.add(HttpBackend(self.new_server_directory(), self.certificates, self.history))

    def start_svn(self):
        return self.add(Svn(self.new_server_directory(), self.certificates, self._svn_history))

    def add(self, server):
        """Registers a server to be stopped at the end of the benchmark."""
        self.servers.append(server)
        return server

    def stop(self, server):
        self.servers.remove(server)
        server.process.stop()

    def stop_all(self):
        while self.servers:
            self.stop(self.servers[-1])

    def clean_up(self):
        """Ends a benchmark. The files of its nodes would otherwise keep gigabytes of memory."""
        self.stop_all()
        for directory in self.client_directory.glob("*/opt"):
            shutil.rmtree(directory)

    def new_server_directory(self):
        directory = self.directory / f"server{next(self._numbers)}"
        directory.mkdir()
        return directory

    def new_directory(self):
        """An unused path for a client's directory."""
        return self.client_directory / f"client{next(self._numbers)}"

    def clients_of(self, server):
        """Clients that trust the server's certificate."""
        return Clients(self.new_directory(), server.certificates / "server.crt")

    def bare_clone(self, server):
        """A clone for the load generator to commit from."""
        clone = self.new_directory()
        self.clients_of(server).git("clone", "--quiet", "--bare", server.clone_url(), clone)
        return clone
