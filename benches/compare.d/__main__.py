"""Runs the benchmarks. `benches/compare` has already installed and built everything."""

import argparse
import resource
import signal
import sys
import time
import traceback
from pathlib import Path

import machine
import table
from bench import Bench
from scale import FULL, SHORT
from work import BENCHMARKS


def main():
    parser = argparse.ArgumentParser(prog="benches/compare")
    parser.add_argument("--programs", type=Path, required=True)
    parser.add_argument("--load", type=Path, required=True)
    parser.add_argument("--result", type=Path, required=True)
    parser.add_argument("--against", type=Path, metavar="DIR")
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--only", nargs="+", choices=BENCHMARKS, default=list(BENCHMARKS), metavar="BENCHMARK")
    args = parser.parse_args()
    # Stop the servers if the run is interrupted.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    # Both clients and servers open thousands of connections.
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    description = machine.describe(args.programs)
    started = time.monotonic()
    lines = []
    other_programs = args.against.resolve() if args.against else None
    with Bench(SHORT if args.short else FULL, args.programs.resolve(), args.load.resolve(), other_programs) as bench:
        _report_time("creating the history", started)
        for name in args.only:
            start = time.monotonic()
            lines += _lines(name, bench)
            _report_time(name, start)
    description["seconds"] = round(time.monotonic() - started)
    table.write(args.result.with_suffix(".json"), description, lines)
    text = table.text(lines, has_other_build=bool(other_programs))
    args.result.with_suffix(".md").write_text(text + "\n")
    print(text)
    return any(line.failed for line in lines)


def _lines(name, bench):
    """A failed benchmark becomes a row, so that the others still run."""
    try:
        return BENCHMARKS[name](bench)
    except Exception as error:
        traceback.print_exc()
        return [table.Line(name, "", note=f"failed: {error}".splitlines()[0][:60], failed=True)]
    finally:
        bench.clean_up()


def _report_time(what, start):
    print(f"{what}: {time.monotonic() - start:.0f} s", file=sys.stderr, flush=True)


sys.exit(main())
