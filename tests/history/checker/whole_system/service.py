"""A scripted service, which a node adopts as a second daemon."""

import shlex
import subprocess
from pathlib import Path
from typing import NamedTuple

import hosts

from . import markers

SCRIPT = Path(__file__).with_name("service")
NAME = "filter"
# A node refuses to install a service without any file.
FIRST_FILE = f"{NAME}/{NAME}.conf"
FIRST_CONTENT = "# The service's own file.\n"


class ServiceLoad(NamedTuple):
    """Like `Load`. A service that is down refuses every reload."""

    time: float
    is_refused: bool
    is_by_hand: bool
    is_restart: bool
    is_stop: bool
    # Those of the working copy at that time.
    markers: frozenset
    # Those of the service's own files.
    installed: frozenset


class Service:
    def __init__(self, root: Path, tree: Path, can_restart: bool) -> None:
        self.can_restart = can_restart
        self._root = root
        self._loads = root.with_suffix(".service-loads")
        self._loads.write_text("0 loaded |\n")
        self._command = list(map(str, [SCRIPT, self._loads, root / "etc" / NAME, tree]))

    def set_up(self) -> None:
        """Does what docs/services.md asks for before `eccfg adopt`."""
        file = self._root / "etc" / FIRST_FILE
        file.parent.mkdir()
        file.write_text(FIRST_CONTENT)
        steps = ["reload", "test", *["restart"] * self.can_restart]
        lines = [f"files = {NAME} /etc/{NAME}", *(f"{step} = {shlex.join([*self._command, step])}" for step in steps)]
        (self._root / f"etc/eccfg/{NAME}.conf").write_text("\n".join(lines) + "\n")

    def stop(self) -> None:
        self._run("stop")

    def start(self) -> None:
        self._run("start")

    def _run(self, action: str) -> None:
        subprocess.run([*self._command, action], env=hosts.ENVIRONMENT, capture_output=True, check=False)

    def loads(self) -> list[ServiceLoad]:
        return [_parse(line) for line in self._loads.read_text().split("\n")[:-1]]

    def _state(self) -> ServiceLoad:
        return next(load for load in reversed(self.loads()) if not load.is_refused)

    def active(self) -> frozenset:
        """The markers that it is running, or has died of."""
        return frozenset() if (state := self._state()).is_stop else state.installed

    def is_killed(self) -> bool:
        return markers.is_toxic(self.active())


def _parse(line: str) -> ServiceLoad:
    own, tree = line.split("|")
    time, *words = own.split()
    flags = (word in words for word in ("refused", "by-hand", "restarted", "stopped"))
    return ServiceLoad(float(time), *flags, markers.find(tree), markers.find(own))
