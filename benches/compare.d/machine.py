"""Describes the machine and the software versions, and waits until it is idle."""

import os
import platform
import re
import subprocess
import time
from pathlib import Path


def describe(programs):
    processor = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory = int(re.search(r"MemTotal: *(\d+)", Path("/proc/meminfo").read_text())[1])
    return {
        "processor": processor[1] if processor else platform.machine(),
        "cores": os.cpu_count(),
        "memory_gb": round(memory / 2**20),
        "kernel": platform.release(),
        "programs": {
            "ecconfigd": _version(programs / "ecconfigd", "--version"),
            "git": _version("git", "--version"),
            "apache": _version("apache2", "-v"),
            "svn": _version("svn", "--version", "--quiet"),
            "etcd": _version("etcd", "--version"),
        },
        "load_before": os.getloadavg()[0],
    }


def wait_until_idle(seconds=0.5, timeout=120):
    """Waits until less than half a core is busy, so that background work does not affect the next measurement."""
    end = time.monotonic() + timeout
    while time.monotonic() < end:
        before = _idle_seconds()
        time.sleep(seconds)
        if (_idle_seconds() - before) / seconds > os.cpu_count() - 0.5:
            return


def _idle_seconds():
    """Summed over all cores."""
    return float(Path("/proc/uptime").read_text().split()[1])


def _version(*command):
    done = subprocess.run(command, capture_output=True, text=True)
    return (done.stdout or done.stderr).splitlines()[0]
