"""Records CPU profiles of the servers if PROFILES names a directory. `benches/profile` sets it."""

import collections
import contextlib
import itertools
import os
import re
import subprocess
from pathlib import Path

HERTZ = 1999
PARTS = {
    "repack": "objects::repack",
    "segments": "run_maintenance",
    "checkpoint": "checkpoint|StateStore.*save|unsynced.*sync",
    "quarantine and index": "Quarantine.*receive|drop_in_place.*Quarantine",
    "validation": "push_rules::validate",
    "entry encoding": "serde|base64",
    "redb": "redb",
    "write-ahead log": "^wal;|log::wal",
    "apply": "state_machine::|repository::updates",
    "network": "tcp_|sock_",
    "TLS": "rustls|aws_lc",
    "context switches": "futex|epoll|eventfd",
    "openraft": "openraft",
    "HTTP": "hyper|h2::",
    "other": "",
}
"""Each stack is attributed to the first part whose pattern it matches."""

FLAMEGRAPH = "/usr/share/perl5/Devel/NYTProf/flamegraph.pl"
RUNTIME = re.compile(r"<?(std|core|alloc|tokio::runtime)::|start_thread|\[unknown\]|entry_SYSCALL|do_syscall|x64_sys_call")
"""Frames that appear in every stack and add no information."""


@contextlib.contextmanager
def recorded(name, servers, commits):
    """Writes CPU time per commit to NAME.md, the stacks to NAME.folded and a flame graph to NAME.svg."""
    if "PROFILES" not in os.environ:
        yield
        return
    data = Path(os.environ["PROFILES"]) / f"{name}.data"
    pids = ",".join(str(server.process.child.pid) for server in servers)
    command = ["perf", "record", "--quiet", "-N", "-g", "-e", "cpu-clock", "-F", str(HERTZ), "-p", pids, "-o", data]
    # perf runs its command once it is recording.
    with subprocess.Popen([*command, "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as perf:
        perf.stdout.readline()
        yield
    stacks, parts = _stacks(data), collections.Counter()
    data.with_suffix(".folded").write_text("".join(f"{stack} {count}\n" for stack, count in stacks.items()))
    for stack, count in stacks.items():
        parts[next(part for part, pattern in PARTS.items() if re.search(pattern, stack))] += count
    rows = [*((part, parts[part]) for part in PARTS), ("total", parts.total())]
    text = "".join(f"| {part} | {count / HERTZ / commits * 1e6:,.0f} |\n" for part, count in rows)
    data.with_suffix(".md").write_text(f"| {name} | µs |\n|---|---|\n{text}")
    draw(data.with_suffix(".folded"))


def draw(folded):
    """Draws a flame graph, cutting the stacks off at system calls."""
    lines = []
    for line in folded.read_text().splitlines():
        stack, count = line.rsplit(" ", 1)
        frames = re.sub(r"(;__x64_sys_\w+);.*", r"\1", stack).split(";")
        names = (re.sub(r"ecconfigd(::|_)|::h[0-9a-f]{16}.*|::\{\{closure\}\}", "", frame)
                 for frame in frames if not RUNTIME.match(frame))
        lines.append(f"{';'.join(name for name, _ in itertools.groupby(names))} {count}\n")
    command = ["perl", FLAMEGRAPH, "--title", folded.stem, "--minwidth", "6", "--width", "1600"]
    folded.with_suffix(".svg").write_text(subprocess.check_output(command, input="".join(lines), text=True))


def _stacks(data):
    text = subprocess.check_output(["perf", "script", "--no-inline", "-F", "comm,ip,sym", "-i", data], text=True)
    samples = (sample.splitlines() for sample in text.split("\n\n") if sample.strip())
    return collections.Counter(
        ";".join([thread.strip(), *(frame.split(maxsplit=1)[-1].replace(";", ",") for frame in reversed(frames))])
        for thread, *frames in samples)
