"""A cluster member: a real server on its own host."""

import hashlib
import os
import re
import shutil
import signal
import ssl
import subprocess
import time
from pathlib import Path

import hosts
from connection import Connection, NoResponse
from disk import Disk

PORT = 2027
# systemd's stop timeout in seconds, which allows for a leadership transfer.
STOP_TIMEOUT = 45
# The exit status of a server that cannot write its files when it starts.
EX_CANTCREAT = 73
# Log entries about a replication log that was lost or restored from a backup.
_LOG_COMPLETE = "this server can vote again"
_LOG_INCOMPLETE = "is a copy and may be out of date|will not vote until it has received"
_LOG_STATE = re.compile(f"{_LOG_INCOMPLETE}|{_LOG_COMPLETE}")
_WARNING = re.compile(r" (WARN|ERROR) +(.*)")


# What git fsck prints about a commit that arrived after it read the objects.
_UNSEEN = re.compile(r"error: \S+: invalid (?:reflog entry|sha1 pointer) ([0-9a-f]{40})$")


class Member:
    """A server and its files."""

    def __init__(self, number, binaries, directory):
        self.number, self.name = number, f"m{number}"
        self.binaries, self.root = binaries, Path(directory, f"m{number}")
        self.log = Path(directory, f"m{number}.log")
        self.child = None
        self.paused = False
        self.is_read_replica = False
        etc = self.root / "opt/msys/ecelerity/etc"
        etc.mkdir(parents=True)
        (etc / "cluster.boot").write_text(f"cluster_name=default\nnode_name={self.name}\n")
        self.disk = Disk(self.state)

    @property
    def state(self):
        return self.root / "var/ecconfigd"

    def password(self):
        lines = (self.state / "initial-passwords").read_text().splitlines()
        return dict(line.split(" ", 1) for line in lines)["admin"]

    def runs(self):
        # Another thread may stop the server at any moment.
        child = self.child
        return child is not None and child.poll() is None

    def is_healthy(self):
        """Whether the server can write and vote, given the faults that were injected."""
        return self.runs() and not (self.paused or self.disk.is_full or self.is_catching_up())

    def start(self):
        self.paused = False
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(
                [*hosts.at(self.number), self.binaries / "ecconfigd", "--debug", "--root", self.root,
                 "--listen", f"0.0.0.0:{PORT}", *["--read-replica"] * self.is_read_replica],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=_environment())

    def wait(self, timeout=60):
        """Waits until the server responds."""
        end = time.monotonic() + timeout
        while time.monotonic() < end:
            if not self.runs():
                raise RuntimeError(f"{self.name} exited unexpectedly: {self.log_tail()}")
            try:
                connection = Connection(hosts.client_address(self.number), PORT, None, 2)
                connection.request("GET", "/livez")
                connection.close()
                return
            except NoResponse:
                time.sleep(0.1)
        raise RuntimeError(f"{self.name} did not respond within {timeout} s: {self.log_tail()}")

    def has_exited(self):
        """Whether the server exited without being stopped."""
        return self.child is not None and self.child.poll() is not None

    def lacked_space_to_start(self):
        """Whether the server has refused to start on a full disk, with the documented status and advice."""
        return self.child.poll() == EX_CANTCREAT and self.log_tail().rstrip().endswith("free some disk space")

    def log_tail(self):
        return self.log.read_text(errors="replace")[-2000:]

    def log_size(self):
        return self.log.stat().st_size

    def warnings(self, since):
        """The warnings and errors after the offset `since`, which are what the default log level shows."""
        with open(self.log, "rb") as log:
            log.seek(since)
            return [text for _, text in _WARNING.findall(log.read().decode(errors="replace"))]

    def first_warning(self, since):
        return next(iter(self.warnings(since)), "no warning was logged")

    def pack_refs(self):
        """Packs the refs, as `git gc` does."""
        for register in self._registers():
            self.git(register, "pack-refs", "--all")

    def wait_for_repair(self, timeout):
        """Waits until git fsck passes in all repositories. Returns its error on timeout."""
        end = time.monotonic() + timeout
        while True:
            try:
                for register in self._registers():
                    self._fsck(register)
                    self.git(register, "rev-parse", "--verify", "--quiet", "boot")
                return None
            except RuntimeError as error:
                if time.monotonic() > end:
                    return str(error)
                time.sleep(0.5)

    def fsck_between_repacks(self, register):
        """Repeats the check if the server repacked in the meantime, because that makes git fsck fail."""
        packs = self.state / "repo" / register / "objects/pack"
        while True:
            before = set(packs.glob("*"))
            try:
                return self.git(register, "fsck", "--strict", "--no-dangling")
            except RuntimeError:
                if set(packs.glob("*")) == before:
                    raise

    def _fsck(self, register):
        """git fsck reads refs and reflogs last, so it reports commits that arrived during the check as missing.
        Those are verified separately."""
        try:
            self.git(register, "fsck", "--strict", "--no-dangling")
        except RuntimeError as error:
            lines = str(error).splitlines()
            unseen = [_UNSEEN.search(line) for line in lines]
            if not lines or not all(unseen):
                raise
            for found in unseen:
                self.git(register, "cat-file", "-e", f"{found.group(1)}^{{commit}}")

    def _registers(self):
        return [path.name for path in (self.state / "repo").iterdir() if not path.name.startswith(".")]

    def kill(self):
        self._terminate(signal.SIGKILL)

    def stop(self):
        """Stops the server gracefully, as systemd does."""
        self.resume()
        self._terminate(signal.SIGTERM)

    def _terminate(self, number):
        if self.child is None:
            return
        if self.child.poll() is None:
            self.child.send_signal(number)
        try:
            self.child.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self.child.kill()
            self.child.wait()
            self.child = None
            raise RuntimeError(f"{self.name} did not stop within {STOP_TIMEOUT} s") from None
        self.child = None
        self.paused = False

    def pause(self):
        if self.runs():
            self.child.send_signal(signal.SIGSTOP)
            self.paused = True

    def resume(self):
        if self.runs():
            self.child.send_signal(signal.SIGCONT)
        self.paused = False

    def save_state(self, directory):
        """Copies the state directory, which disappears with the namespaces."""
        shutil.copytree(self.state, directory / f"{self.name}.state", symlinks=True, ignore_dangling_symlinks=True)

    def lose_disk(self):
        """Deletes everything except what an administrator would restore: certificate, accounts and introduction."""
        shutil.rmtree(self.state / "repo")
        shutil.rmtree(self.state / "audit", ignore_errors=True)
        for name in ("log", "journal-1", "journal-2"):
            (self.state / "cluster" / name).unlink(missing_ok=True)

    def back_up(self):
        shutil.copytree(self.state, self._backup, symlinks=True)

    def erase(self, part=""):
        """Without a part, the host also forgets that it has had a site."""
        if not part:
            (self.root / "var/lib/ecconfigd-host/has-site").unlink(missing_ok=True)
        for path in self.state.glob(part or "*"):
            shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()

    def restore(self):
        self.erase()
        shutil.copytree(self._backup, self.state, symlinks=True, dirs_exist_ok=True)
        shutil.rmtree(self._backup)

    def snapshot(self):
        """Saves the disk of a running server at one instant, as a hypervisor does."""
        self.pause()
        os.waitid(os.P_PID, self.child.pid, os.WSTOPPED)
        self.back_up()
        self.resume()

    def revert(self, part):
        """Unlike after `restore`, the log keeps its inode, so the server cannot tell that it is old."""
        log = self.state / "cluster/log"
        for path in sorted((self.state / part).rglob("*"), reverse=True):
            if path not in (log, log.parent):
                path.rmdir() if path.is_dir() else path.unlink()
        shutil.copytree(self._backup / part, self.state / part, symlinks=True, dirs_exist_ok=True)
        shutil.rmtree(self._backup)

    def command(self, *args, check=True):
        """Runs an ecconfigd command as root on this host, and returns its exit status."""
        result = subprocess.run([*hosts.at(self.number), self.binaries / "ecconfigd", "--root", self.root, *args],
                                stdin=subprocess.DEVNULL, capture_output=True, text=True, env=_environment())
        if check and result.returncode:
            raise RuntimeError(f"{self.name}: ecconfigd {args[0]} exited with status {result.returncode}: {result.stderr}")
        return result.returncode

    @property
    def _backup(self):
        return self.root / "backup"

    def is_catching_up(self):
        """Whether the server's log says that it is still waiting for missing entries."""
        entries = [line for line in self.log.read_text(errors="replace").splitlines() if _LOG_STATE.search(line)]
        return bool(entries) and _LOG_COMPLETE not in entries[-1]

    def was_admitted(self):
        """Whether another member admitted this one to the cluster."""
        return (self.state / "cluster/introduction").exists()

    def fingerprint(self):
        der = ssl.PEM_cert_to_DER_cert((self.state / "apache/server.crt").read_text())
        return f"SHA256:{hashlib.sha256(der).hexdigest()}"

    def join(self, other, password):
        """Runs `eccfg join`, as this server's administrator would."""
        subprocess.run(
            [*hosts.at(self.number), self.binaries / "eccfg", "--root", self.root, "--username", "admin",
             "--password", password, "join", "--fingerprint", other.fingerprint(),
             f"{hosts.address(other.number)}:{PORT}"],
            check=True, stdin=subprocess.DEVNULL, capture_output=True, env=_environment())

    def git(self, register, *args):
        """Runs git in one of the server's repositories and returns the output."""
        repository = self.state / "repo" / register
        # git's errors quote corrupt files, which need not be UTF-8.
        result = subprocess.run(["git", "-C", repository, *args], capture_output=True, text=True, errors="replace")
        if result.returncode:
            raise RuntimeError(f"{self.name}: git {args[0]} of {register}: {result.stderr}")
        return result.stdout


def _environment():
    excluded = {"GIT_SSL_CAINFO", "CURL_CA_BUNDLE", "SSL_CERT_FILE", "EXTRA_ARGS", "NOTIFY_SOCKET"}
    return {name: value for name, value in os.environ.items() if name not in excluded}
