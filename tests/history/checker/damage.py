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
_WAYS = ["flip a bit", "flip a bit", "zero a page", "truncate", "delete"]


def choose(state, seed):
    """Chooses an existing file and a way to corrupt it. The seed determines both."""
    chance = random.Random(f"{seed} damage")
    found = {kind: sorted(path for path in state.glob(pattern) if path.is_file()) for kind, pattern in FILES.items()}
    # Choose the kind first, so that kinds with few files are equally likely.
    kind = chance.choice([kind for kind, paths in found.items() if paths])
    return Damage(kind, chance.choice(found[kind]), chance.choice(_WAYS), chance)


class Damage:
    """One file and one way to corrupt it."""

    def __init__(self, kind, path, way, chance):
        self.kind, self.path, self.way, self.chance = kind, path, way, chance
        self.place = 0

    def do(self):
        """Modifies the file in place, because the server would recognize a replaced file as a copy."""
        content = bytearray(self.path.read_bytes())
        if self.way == "delete":
            self.path.unlink()
            return
        if content:
            self.place = self._place(content)
        if self.way == "flip a bit" and content:
            content[self.place] ^= 1 << self.chance.randrange(8)
        elif self.way == "zero a page":
            start = self.place - self.place % PAGE
            end = min(start + PAGE, len(content))
            content[start:end] = bytes(end - start)
        elif self.way == "truncate":
            del content[self.place:]
        self.path.chmod(self.path.stat().st_mode | 0o200)
        with open(self.path, "r+b") as file:
            file.write(content)
            file.truncate(len(content))

    def _place(self, content):
        """An offset in a page that is in use, because some files are mostly zeros."""
        starts = range(0, len(content), PAGE)
        used = [start for start in starts if any(content[start:start + PAGE])] or [0]
        start = self.chance.choice(used)
        return self.chance.randrange(start, min(start + PAGE, len(content)))

    def __str__(self):
        return f"{self.kind} ({self.path.name}, offset {self.place}): {self.way}"
