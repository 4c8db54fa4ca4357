"""A history that grows by random but realistic changes."""

import itertools

from git import git

_FILES = [
    f"default/{path}.conf"
    for path in ("a", "b", "hosts/a", "hosts/b", "hosts/north/a", "hosts/north/b", "x/y/z/a")]


class Source:
    """A bare repository that is pushed to ecconfigd and served directly by git.

    Once `clocks_differ` is set, a commit may be older than its parents.
    """

    def __init__(self, home, directory, url, random):
        self._home, self._url, self._random = home, url, random
        self._path = directory / "default"
        self._names, self.clocks_differ = itertools.count(1), False
        git(home, directory, "clone", "--quiet", "--mirror", url, str(self._path))
        self._first = self._now = int(self._git("log", "-1", "--format=%ct", "boot"))
        self.commits = [self._git("rev-parse", "boot").strip()]
        self.references = {}
        self._read()

    def branches(self):
        return [name for name in self.references if name.startswith("refs/heads/")]

    def tags(self):
        return [name for name in self.references if name.startswith("refs/tags/")]

    def commit(self):
        """A random reachable commit."""
        return self._random.choice(self._git("rev-list", "--all").split())

    def time(self):
        """A random time within the history."""
        return self._random.randrange(self._first, max(self._first, self._now) + 2)

    def change(self):
        """Makes a few changes and pushes them."""
        for _ in range(self._random.choice((1, 1, 2, 5))):
            changes = [self._commit] * 5 + [self._merge, self._branch, self._rewind, self._tag, self._delete]
            self._random.choice(changes)()
            self._read()
        self._git("push", "--quiet", "--force", "--prune", self._url, "refs/heads/*:refs/heads/*",
                  "refs/tags/*:refs/tags/*")

    def _git(self, *arguments, stdin=""):
        return git(self._home, self._path, *arguments, stdin=stdin)

    def _read(self):
        lines = self._git("for-each-ref", "--format=%(refname) %(objectname)").splitlines()
        self.references = dict(line.split() for line in lines)

    def _commit(self, merged=None):
        branch = self._random.choice([*self.branches(), "refs/heads/boot"])
        self._now += self._random.choice((0, 1, 60, 3600, 3600, -1800 if self.clocks_differ else 0))
        lines = [f"commit {branch}", "mark :1", f"committer {self._identity()}", "data 0",
                 f"from {self.references[branch]}"]
        if merged:
            lines.append(f"merge {merged}")
        for _ in range(self._random.choice((0, 1, 1, 2, 3))):
            path = self._random.choice(_FILES)
            # Few distinct contents, so that old blobs reappear, also under other paths.
            text = f"# {self._random.randrange(30)}\n" * self._random.choice((1, 1, 300))
            lines += [f"M 644 inline {path}", f"data {len(text)}", text]
            if self._random.random() < 0.1:
                lines.append(f"D {self._random.choice(_FILES)}")
        marks = self._path / "marks"
        self._git("fast-import", "--quiet", f"--export-marks={marks}", stdin="\n".join([*lines, ""]))
        self.commits.append(marks.read_text().split()[1])

    def _merge(self):
        self._commit(self._random.choice(self.commits))

    def _branch(self):
        self._set(f"refs/heads/b{next(self._names)}", self._random.choice(self.commits))

    def _rewind(self):
        """Resets a branch to a random, possibly unrelated commit."""
        others = [name for name in self.branches() if name != "refs/heads/boot"]
        if others:
            self._set(self._random.choice(others), self._random.choice(self.commits))

    def _tag(self):
        name, target = f"t{next(self._names)}", self._random.choice(self.commits)
        kind = self._random.randrange(4)
        if kind == 0:
            return self._set(f"refs/tags/{name}", target)
        tags = self.tags()
        if kind == 1 and tags:
            target = self.references[self._random.choice(tags)]
        text = (f"object {target}\ntype {self._git('cat-file', '-t', target).strip()}\ntag {name}\n"
                f"tagger {self._identity()}\n\n{name}\n")
        return self._set(f"refs/tags/{name}", self._git("mktag", stdin=text).strip())

    def _delete(self):
        names = [name for name in self.references if name != "refs/heads/boot"]
        if len(names) > 6:
            self._git("update-ref", "-d", self._random.choice(names))

    def _set(self, name, target):
        self._git("update-ref", name, target)

    def _identity(self):
        return f"postmaster <postmaster@example.com> {self._now} +0000"
