"""Starts, measures and stops a server's processes."""

import os
import signal
import subprocess
import time
from pathlib import Path

TICK = 1 / os.sysconf("SC_CLK_TCK")


class Process:
    """A server that runs in the foreground, and its descendants."""

    def __init__(self, command, log, **options):
        self.log = log
        with open(log, "ab") as out:
            self.child = subprocess.Popen(
                [str(word) for word in command], stdin=subprocess.DEVNULL, stdout=out, stderr=out, **options)

    def tree(self):
        """The PIDs of the server and its descendants."""
        parents = {}
        for entry in os.listdir("/proc"):
            if entry.isdigit() and (fields := _stat(entry)):
                parents[int(entry)] = int(fields[1])
        found = [self.child.pid]
        for pid in found:
            found += [child for child, parent in parents.items() if parent == pid]
        return found

    def cpu(self):
        """Total CPU seconds so far, including processes that have exited."""
        stats = filter(None, map(_stat, self.tree()))
        return sum(sum(map(int, fields[11:15])) for fields in stats) * TICK

    def memory(self, kind="VmRSS"):
        """Resident bytes of all its processes. VmHWM gives the peak."""
        return sum(_number(pid, "status", kind) * 1024 for pid in self.tree())

    def wait_until_idle(self, seconds=0.5, timeout=60):
        """Waits until the server is idle, so that background work does not affect the next measurement."""
        end = time.monotonic() + timeout
        while time.monotonic() < end:
            before = self.cpu()
            time.sleep(seconds)
            if self.cpu() - before <= 2 * TICK:
                return

    def check(self):
        if self.child.poll() is not None:
            text = Path(self.log).read_text(errors="replace")[-2000:]
            raise RuntimeError(f"{self.child.args[0]} exited: {text}")

    def stop(self):
        if self.child.poll() is None:
            self.child.send_signal(signal.SIGTERM)
            try:
                self.child.wait(10)
            except subprocess.TimeoutExpired:
                self.child.kill()
                self.child.wait()


def _stat(pid):
    """The fields of proc_pid_stat(5), starting with the third."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None


def _number(pid, file, name):
    """The value of `name:` in a proc(5) file, or 0 if the process has exited."""
    try:
        lines = Path(f"/proc/{pid}/{file}").read_text().splitlines()
    except OSError:
        return 0
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))
