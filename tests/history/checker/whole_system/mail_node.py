"""A node with its own disk and a scripted mail server."""

import contextlib
import json
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple, Optional

import hosts
from disk import Disk

from . import markers, smtp
from .service import Service, ServiceLoad
from .transcript import now

MAIL_SERVER = Path(__file__).with_name("mail-server")
# Seconds between the pulls of a node on a timer, and before an agent that has exited is restarted.
INTERVAL = 1.5
# Seconds until a person starts a dead mail server.
RESPONSE_TIME = 8
# Seconds by which the nodes' clocks are off, in turn. Nothing may depend on their agreeing with the servers' clocks.
CLOCK_OFFSETS = (-7200, 0, 7200)


class Load(NamedTuple):
    """Files that a mail server was told to load. If it refused, it has kept the previous ones."""

    time: float
    is_refused: bool
    # Whether a person has started the mail server, rather than the node.
    is_by_hand: bool
    is_restart: bool
    markers: frozenset


class MailNode:
    """Runs `eccfg watch`, or `eccfg pull --auto` on a timer."""

    def __init__(self, number, name, subcluster, is_watching, can_restart, cluster):
        self.number = number
        self.name = name
        self.subcluster = subcluster
        self.is_watching = is_watching
        self.binaries = cluster.members[0].binaries
        self.host = f"n{number}"
        self.root = cluster.directory / name
        self.disk = Disk(self.root)
        self.tree = self.root / "opt/msys/ecelerity/etc/conf"
        self.log = cluster.directory / f"{name}.log"
        self._loads = cluster.directory / f"{name}.loads"
        self._loads.write_text("0 loaded\n")
        self.service = None
        # Returns when a person may start a dead daemon.
        self._await_start = lambda: None
        self._is_up = threading.Event()
        self._agent = None
        # Held while the agent runs, and while a person has stopped the timer.
        self._timer = threading.Lock()
        self.environment = {"TREE": self.tree, "LOADS": self._loads}
        for command in ["check", "reload", "health", *["restart"] * can_restart]:
            self.environment[f"ECCFG_{command.upper()}"] = f"'{MAIL_SERVER}' {command}"
        self.environment |= hosts.ENVIRONMENT | hosts.clock(CLOCK_OFFSETS[number % len(CLOCK_OFFSETS)])
        threading.Thread(target=self._supervise, daemon=True).start()
        if not can_restart:
            threading.Thread(target=self._start_by_hand, daemon=True).start()

    def __getstate__(self) -> dict:
        """What tests/history/recheck needs."""
        return {name: vars(self)[name] for name in ("name", "subcluster", "service", "_loads")}

    def add_service(self, can_restart: bool, await_start: Callable[[], None]) -> None:
        self.service = Service(self.root, self.tree, can_restart)
        self._await_start = await_start
        # A node with a service and without Momentum's console does not look for listeners in Momentum's files.
        self.environment["ECCFG_LISTENERS"] = f"echo 0.0.0.0:{smtp.PORT}"
        if not can_restart:
            threading.Thread(target=self._start_service_by_hand, daemon=True).start()

    @property
    def eccfg(self):
        return [*hosts.at(self.host), self.binaries / "eccfg", "--root", self.root]

    def _supervise(self):
        arguments = ["watch"] if self.is_watching else ["pull", "--auto"]
        with open(self.log, "a") as log:
            while self._is_up.wait():
                with self._timer, subprocess.Popen(
                        [*self.eccfg, *arguments], env=self.environment, stdin=subprocess.DEVNULL,
                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as self._agent:
                    for line in self._agent.stdout:
                        print(f"{now():.2f} {line}", end="", file=log, flush=True)
                time.sleep(INTERVAL)

    @contextlib.contextmanager
    def timer_stopped(self) -> Iterator[bool]:
        """Keeps a node on a timer from pulling. Yields False if its running pull does not end in time."""
        is_stopped = self._timer.acquire(timeout=RESPONSE_TIME)
        try:
            yield is_stopped
        finally:
            if is_stopped:
                self._timer.release()

    def listen(self) -> None:
        smtp.listen(self.host, lambda: {marker.effect for marker in self.active()})

    def smtp_fault(self) -> Optional[str]:
        return smtp.fault(hosts.node_address(self.number))

    def _start_by_hand(self):
        """Plays the person who starts a dead mail server, with whatever files the node has left for it."""
        down_for = 0
        while self._is_up.wait():
            time.sleep(1)
            is_down = any(marker.effect in markers.FATAL for marker in self.active())
            down_for = down_for + 1 if is_down else 0
            if down_for >= RESPONSE_TIME:
                self._await_start()
                subprocess.run([MAIL_SERVER, "start"], env=self.environment, capture_output=True, check=False)
                down_for = 0

    def _start_service_by_hand(self) -> None:
        down_for = 0
        while self._is_up.wait():
            time.sleep(1)
            down_for = down_for + 1 if self.service.is_killed() else 0
            if down_for >= RESPONSE_TIME:
                self._await_start()
                self.service.start()
                down_for = 0

    def upgrade(self, binaries):
        """Replaces the programs and restarts the agent, as the package does."""
        self.binaries = binaries
        if self.is_watching:
            self._agent.terminate()

    def kill(self):
        """Kills eccfg and whatever it is running. The mail server keeps its configuration."""
        self._is_up.clear()
        hosts.signal_all(self.host, signal.SIGKILL)

    def pause(self):
        self._is_up.clear()
        hosts.signal_all(self.host, signal.SIGSTOP)

    def isolate(self):
        hosts.connect_node(self.number, False)

    def fill_disk(self):
        self.disk.fill()

    def heal(self):
        """Removes all faults, and starts the agent."""
        self.disk.free()
        hosts.connect_node(self.number, True)
        hosts.signal_all(self.host, signal.SIGCONT)
        self._is_up.set()

    def local_changes(self):
        return json.loads(subprocess.check_output([*self.eccfg, "status", "--format", "json"], env=self.environment))

    def loads(self):
        lines = self._loads.read_text().split("\n")[:-1]
        return [Load(float(line.split()[0]), " refused " in line, " by-hand " in line, " restarted " in line, markers.find(line))
                for line in lines]

    def service_loads(self) -> list[ServiceLoad]:
        return self.service.loads() if self.service else []

    def active_in_service(self) -> frozenset:
        return self.service.active() if self.service else frozenset()

    def bad_changes(self) -> set:
        """The bad markers that either daemon is running."""
        return markers.bad(self.active() | self.active_in_service())

    def active(self):
        """The markers that the mail server is running."""
        lines = self._loads.read_text().splitlines()
        return markers.find(next(line for line in reversed(lines) if " loaded" in line))
