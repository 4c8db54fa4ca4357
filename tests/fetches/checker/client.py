"""Two clones, one from each server, that run the same commands."""

from concurrent.futures import ThreadPoolExecutor

from git import git, try_git


class Pair:
    """`urls` holds the URL of ecconfigd, then that of git http-backend."""

    def __init__(self, home, directory, urls):
        self._home, self._urls = home, urls
        self._paths = [directory / "from-ecconfigd", directory / "from-git"]
        self.commands = []
        self.has_failed = False
        directory.mkdir()

    def clone(self, version, options):
        """Clones from both servers and returns the differences."""
        self.commands.append(f"clone {' '.join(options)}, version {version}")

        def operation(path, url):
            return try_git(self._home, path.parent, "clone", "--quiet", "--no-checkout", *options, url,
                           str(path), protocol_version=version)
        return self._both(operation)

    def fetch(self, version, arguments):
        """Fetches from both servers and returns the differences."""
        self.commands.append(f"fetch {' '.join(arguments)}, version {version}")

        def operation(path, _):
            return try_git(self._home, path, "fetch", "--quiet", *arguments, protocol_version=version)
        return self._both(operation)

    def _both(self, operation):
        with ThreadPoolExecutor(2) as threads:
            result = list(threads.map(operation, self._paths, self._urls))
            if result[0].returncode != result[1].returncode:
                return [f"ecconfigd: {result[0].returncode} {result[0].stderr}",
                        f"git: {result[1].returncode} {result[1].stderr}"]
            self.has_failed = result[0].returncode != 0
            if not self.exists():
                return []
            states = list(threads.map(self._state, self._paths))
        return [
            f"{kind}: {side} has {item}"
            for kind in states[0]
            for side, item in _differences(states[0][kind], states[1][kind])]

    def exists(self):
        return all(path.exists() for path in self._paths)

    def is_shallow(self):
        return self._shallow(self._paths[1]) != set()

    def _state(self, path):
        references = git(self._home, path, "for-each-ref", "--format=%(objectname) %(refname)")
        objects = git(self._home, path, "cat-file", "--batch-all-objects", "--unordered",
                      "--batch-check=%(objecttype) %(objectname)")
        return {
            "references": set(references.splitlines()),
            "shallow": self._shallow(path),
            "objects": set(objects.splitlines()),
        }

    @staticmethod
    def _shallow(path):
        for file in (path / ".git/shallow", path / "shallow"):
            if file.exists():
                return set(file.read_text().splitlines())
        return set()


def _differences(ours, theirs):
    return [("only the clone from ecconfigd", item) for item in sorted(ours - theirs)] + [
        ("only the clone from git", item) for item in sorted(theirs - ours)]
