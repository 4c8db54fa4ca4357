"""Counts the instructions that a running program executes for one operation."""

import os
import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

TIMEOUT_S = 300
CHECK_INTERVAL_S = 0.01
QUIET_S = 0.12
"""Longer than the delay of the maintenance after a commit, so that the maintenance is always counted."""


@dataclass
class Sample:
    instructions: int
    profile: str


def command(directory):
    """The prefix for a command line. Counting is off at first, which makes the preparations several times faster."""
    # On one core and without preemption at wakeups, threads run in the same order, and their number is the same on
    # every machine.
    scheduling = ["taskset", "--cpu-list", max(os.sched_getaffinity(0)), "chrt", "--batch", 0]
    options = ["--quiet", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={directory}/callgrind"]
    return [*scheduling, "valgrind", *options]


class Counter:
    """Controls a process that was started with `command(directory)`."""

    def __init__(self, process, directory):
        self.process = process
        self.directory = directory

    def start(self):
        self._send("instrumentation", "on")

    def count(self, operation, repetitions=1):
        """The instructions per call of `operation` in all threads, with the background work that follows it."""
        self._send("zero")
        for _ in range(repetitions):
            operation()
        self.wait_until_asleep()
        self._send("dump")
        [dump] = self.directory.glob("callgrind.*")
        profile = dump.read_text()
        dump.unlink()
        return Sample(int(re.search(r"^totals: (\d+)", profile, re.MULTILINE)[1]) // repetitions, profile)

    def wait_until_asleep(self):
        """Goes by the threads' states. By CPU time, a thread that waits for a busy core would look idle."""
        started = time.monotonic()
        quiet_checks = 0
        while quiet_checks * CHECK_INTERVAL_S < QUIET_S:
            self.process.check()
            if time.monotonic() > started + TIMEOUT_S:
                raise RuntimeError(f"process {self.process.child.pid} is still busy after {TIMEOUT_S} s")
            time.sleep(CHECK_INTERVAL_S)
            quiet_checks = quiet_checks + 1 if self._is_asleep() else 0

    def _is_asleep(self):
        threads = Path(f"/proc/{self.process.child.pid}/task").iterdir()
        try:
            return all("State:\tS" in (thread / "status").read_text() for thread in threads)
        except OSError:
            # A thread has just ended.
            return False

    def _send(self, *words):
        vgdb = ["vgdb", f"--pid={self.process.child.pid}", "--max-invoke-ms=10", *words]
        done = subprocess.run(vgdb, capture_output=True, text=True, timeout=TIMEOUT_S)
        if done.returncode:
            raise RuntimeError(f"{' '.join(vgdb)}: {done.stderr}")
