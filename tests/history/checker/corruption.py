"""Corrupts a file of a stopped member, as a disk, a file system or an administrator might."""

import random

PAGE = 4096
# The files in a member's state directory, by kind.
FILES = {
    "log": "cluster/log",
    "write-ahead log": "cluster/journal-[12]",
    "introduction": "cluster/introduction",
    "accounts": "accounts",
    "pack": "repo/*/objects/pack/*.pack",
    "index": "repo/*/objects/pack/*.idx",
    "ref": "repo/*/refs/heads/*",
    "packed refs": "repo/*/packed-refs",
    "HEAD": "repo/*/HEAD",
    "configuration": "repo/*/config",
    "segment": "repo/*/ecconfigd-cache/*.segment",
    "revisions": "repo/*/ecconfigd-cache/revisions",
    "inbox": "repo/.inbox/*",
}
_MODES = ["flip a bit", "flip a bit", "zero a page", "truncate", "delete"]


def choose(state, seed):
    """Chooses an existing file and a way to corrupt it. The seed determines both."""
    rng = random.Random(f"{seed} damage")
    found = {kind: sorted(path for path in state.glob(pattern) if path.is_file()) for kind, pattern in FILES.items()}
    # Choose the kind first, so that kinds with few files are equally likely.
    kind = rng.choice([kind for kind, paths in found.items() if paths])
    return Corruption(kind, rng.choice(found[kind]), rng.choice(_MODES), rng)


class Corruption:
    """One file and one way to corrupt it."""

    def __init__(self, kind, path, mode, rng):
        self.kind, self.path, self.mode, self.rng = kind, path, mode, rng
        self.offset = 0

    def apply(self):
        """Modifies the file in place, because the server would recognize a replaced file as a copy."""
        content = bytearray(self.path.read_bytes())
        if self.mode == "delete":
            self.path.unlink()
            return
        if content:
            self.offset = self._choose_offset(content)
        if self.mode == "flip a bit" and content:
            content[self.offset] ^= 1 << self.rng.randrange(8)
        elif self.mode == "zero a page":
            start = self.offset - self.offset % PAGE
            end = min(start + PAGE, len(content))
            content[start:end] = bytes(end - start)
        elif self.mode == "truncate":
            del content[self.offset:]
        self.path.chmod(self.path.stat().st_mode | 0o200)
        with open(self.path, "r+b") as file:
            file.write(content)
            file.truncate(len(content))

    def _choose_offset(self, content):
        """An offset in a page that is in use, because some files are mostly zeros."""
        starts = range(0, len(content), PAGE)
        used = [start for start in starts if any(content[start:start + PAGE])] or [0]
        start = self.rng.choice(used)
        return self.rng.randrange(start, min(start + PAGE, len(content)))

    def __str__(self):
        return f"{self.kind} ({self.path.name}, offset {self.offset}): {self.mode}"
