"""ecconfigd. The repository is copied into place before the first start."""

import hashlib
import shutil
import ssl

from ports import free_port, wait_for
from process import Process


class Ecconfigd:
    name = "ecconfigd"

    def __init__(self, directory, programs, history=None):
        """`history` is the initial bare repository."""
        self.directory = directory
        self.programs = programs
        self.root = directory / "ecconfigd"
        self.state = self.root / "var/ecconfigd"
        self.repository = self.state / "repo/default"
        self.certificates = self.state / "apache"
        self.port = free_port()
        self.url = f"https://localhost:{self.port}/config/default"
        if history:
            shutil.copytree(history, self.repository)
        self.start()
        lines = (self.state / "initial-passwords").read_text().splitlines()
        self.passwords = dict(line.split(" ", 1) for line in lines)
        self.account = f"admin:{self.passwords['admin']}"

    def start(self, wrapper=()):
        command = [*wrapper, self.programs / "ecconfigd", "--root", self.root, "--listen", f"127.0.0.1:{self.port}"]
        self.process = Process(command, self.directory / "ecconfigd.log")
        wait_for(self.port, self.process)

    def fingerprint(self):
        certificate = ssl.PEM_cert_to_DER_cert((self.certificates / "server.crt").read_text())
        return "SHA256:" + hashlib.sha256(certificate).digest().hex(":")

    def clone_url(self):
        return self.url.replace("https://", f"https://{self.account}@")
