"""Counts the instructions and compares them with the baseline. `benches/instructions` has built the programs."""

import json
import os
import platform
import re
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from load import Load
from operations import Site

BASELINE = Path(os.path.relpath(Path(__file__).with_name("baseline.json")))
TOLERANCE_PERCENT = 10


def main():
    programs, load, profiles = (Path(argument).resolve() for argument in sys.argv[1:])
    # Stop the server if the run is interrupted.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    profiles.mkdir(parents=True, exist_ok=True)
    counts = {}
    for name, samples in _measure(programs, Load(load)).items():
        # Timers and cold caches only ever add instructions.
        lowest = min(samples, key=lambda sample: sample.instructions)
        counts[name] = lowest.instructions
        (profiles / name).write_text(lowest.profile)
    build = {"compiler": _compiler(programs), "architecture": platform.machine(), "libc": " ".join(platform.libc_ver())}
    if os.environ.get("UPDATE") == "1":
        BASELINE.write_text(json.dumps({"build": build, "instructions": counts}, indent=2) + "\n")
    baseline = json.loads(BASELINE.read_text())
    increased = _print_comparison(counts, baseline["instructions"])
    for key, value in build.items():
        if value != baseline["build"][key]:
            print(f"note: the {key} is {value}, but the baseline is from {baseline['build'][key]}")
    if increased:
        sys.stdout.flush()
        sys.exit(f"error: more than {TOLERANCE_PERCENT} % above the baseline: {', '.join(increased)}\n"
                 f"hint: to see the functions, run `callgrind_annotate {profiles / increased[0]}`\n"
                 f"hint: to accept the increase, run `UPDATE=1 benches/instructions` and commit {BASELINE}")


def _measure(programs, load):
    """Returns the samples of each operation."""
    with tempfile.TemporaryDirectory(prefix="instructions-", dir="/dev/shm") as directory, ExitStack() as cleanup:
        site = Site(programs, Path(directory), cleanup)
        updates = site.count_updates()
        counter = site.restart_under_callgrind()
        commits = site.count_commits(counter)
        fetches = site.count_fetches(counter)
        return {"poll": site.count_polls(counter, load), "fetch": fetches, "commit": commits, "update": updates}


def _compiler(programs):
    """Read from the program, which the installed compiler may not have built."""
    found = re.search(rb"rustc version (\d[\w.-]*)", (programs / "ecconfigd").read_bytes())
    return f"rustc {found[1].decode()}" if found else "unknown"


def _print_comparison(counts, baseline):
    """Returns the operations that exceed the tolerance."""
    increased = []
    print(f"{'operation':10}{'instructions':>15}{'baseline':>15}{'change':>10}")
    for name, count in counts.items():
        percent = (count / baseline[name] - 1) * 100
        print(f"{name:10}{count:15,}{baseline[name]:15,}{percent:+8.1f} %")
        if percent > TOLERANCE_PERCENT:
            increased.append(name)
    return increased


main()
