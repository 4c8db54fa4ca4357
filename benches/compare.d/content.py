"""The configuration that every server is loaded with. It is the same in every run."""

import random

BIG = "default/big.conf"
"""A file of exactly 2 kB that never changes."""


def revisions(scale, seed=1):
    """Yields the changes of each revision as {path: content}. The first revision adds all files, and the last
    changes exactly one."""
    rng = random.Random(seed)
    files = {BIG: _big(rng)}
    for number in range(scale.directories * scale.subdirectories * scale.files):
        parent, subdirectory = divmod(number // scale.files, scale.subdirectories)
        files[f"node{parent:02}/part{subdirectory}/file{number:04}.conf"] = _file(rng, number)
    yield dict(files)
    paths = [path for path in files if path != BIG]
    for number in range(2, scale.revisions + 1):
        count = 1 if number == scale.revisions else rng.randint(1, 5)
        changed = {path: _edit(rng, files[path]) for path in rng.sample(paths, count)}
        files.update(changed)
        yield changed


def _line(rng, name):
    return f"option_{name} = {rng.getrandbits(128):032x}\n"


def _file(rng, number):
    return "".join(_line(rng, f"{number:04}_{line:02}") for line in range(19)).encode()


def _edit(rng, content):
    lines = content.decode().splitlines(keepends=True)
    line = rng.randrange(len(lines))
    name = lines[line].split()[0].removeprefix("option_")
    lines[line] = _line(rng, name)
    return "".join(lines).encode()


def _big(rng):
    text = "".join(_line(rng, f"big_{line:02}") for line in range(50))
    return (text[:2047] + "\n").encode()
