"""Runs the comparison that `tests/fetches/run` describes."""

import argparse
import random
import shutil
import sys
import tempfile
import time
from pathlib import Path

import operations
from client import Pair
from servers import Ecconfigd, GitHttpBackend
from source import Source

# Number of clone pairs that keep fetching. A new pair replaces the oldest.
PAIRS = 8
# Stop after this many mismatches.
MAX_MISMATCHES = 10


def main():
    parser = argparse.ArgumentParser(prog="tests/fetches/run")
    parser.add_argument("--operations", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--binaries", type=Path, required=True)
    parser.add_argument("--output-dir", type=Path, required=True, help=argparse.SUPPRESS)
    args = parser.parse_args()
    print(f"tests/fetches/run --operations {args.operations} --seed {args.seed}", flush=True)
    home = Path(tempfile.mkdtemp(prefix="run-", dir=args.output_dir.resolve()))
    served = home / "served"
    served.mkdir()
    started = time.monotonic()
    ours, theirs = Ecconfigd(args.binaries.resolve() / "ecconfigd", home), GitHttpBackend(served, home)
    try:
        source = Source(home, served, ours.url, random.Random(args.seed))
        urls = [ours.url, f"{theirs.url}/default"]
        mismatches = _compare(args.operations, random.Random(args.seed + 1), source, home, urls)
    finally:
        ours.stop()
        theirs.stop()
    print(f"{args.operations} operations in {time.monotonic() - started:.0f} s, {mismatches} mismatches")
    if mismatches:
        print(f"the clones are in {home}")
    else:
        shutil.rmtree(home)
    return bool(mismatches)


def _compare(count, rng, source, home, urls):
    """Returns the number of operations after which the clones differed."""
    pairs, mismatches, failed = {}, 0, 0
    for number in range(1, count + 1):
        source.clocks_differ = number > count / 2
        if number < 4 or rng.random() < 0.5:
            source.change()
        version = rng.choice("012")
        directory = home / f"pair-{number}"
        if not pairs or rng.random() < 0.4:
            pair = Pair(home, directory, urls)
            differences = pair.clone(version, operations.clone(rng, source))
            if pair.exists():
                pairs[directory] = pair
        else:
            directory, pair = rng.choice(list(pairs.items()))
            differences = pair.fetch(version, operations.fetch(rng, source, pair.is_shallow()))
        failed += pair.has_failed
        if differences:
            mismatches += 1
            print(f"{number}, {directory.name}: {'; '.join(pair.commands)}")
            print("".join(f"    {line}\n" for line in differences[:8]), end="", flush=True)
            pairs.pop(directory, None)
            if mismatches == MAX_MISMATCHES:
                break
        elif directory not in pairs:
            shutil.rmtree(directory)
        elif len(pairs) > PAIRS:
            shutil.rmtree(oldest := next(iter(pairs)))
            pairs.pop(oldest)
    print(f"{failed} operations failed on both servers (for example, a shallow fetch that selects no commits)")
    return mismatches


if __name__ == "__main__":
    sys.exit(main())
