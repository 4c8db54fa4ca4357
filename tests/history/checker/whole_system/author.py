"""The ways to commit: eccfg on a laptop or a node, git, and the API."""

import contextlib
import re
import tempfile
from pathlib import Path

from client import OUTCOME_UNKNOWN
from history import OK, REJECTED, UNKNOWN

from . import markers, service, undos
from .markers import GLOBAL, GOOD, Marker
from .site import PLAINTEXT, WITH_SERVICE, git
from .transcript import Request

# A file that many changes edit.
SHARED_FILE = "default/ecelerity.conf"


class Unavailable(Exception):
    """A request has failed, so the work that depends on it is abandoned."""


def need(request):
    if not request.is_ok:
        raise Unavailable
    return request


class Author:
    """Changes one subcluster and `global`, each time through a random member. The methods return the Request."""

    def __init__(self, site, subcluster, rng):
        self.site = site
        self.subcluster = subcluster
        self.rng = rng

    def member(self):
        """Like a load balancer, it avoids a member that is down, but knows nothing of partitions and full disks."""
        responsive = [member for member in self.site.members if member.runs() and not member.paused]
        return self.rng.choice(responsive or self.site.members)

    def get(self, path):
        return need(self.site.api(self.site.begin("read"), self.member(), "GET", path)).response

    def marker(self, effect=GOOD, repository=None):
        return Marker(repository or self.subcluster, next(self.site.numbers), effect)

    def _begin(self, kind, added, options, target=None):
        return self.site.begin(kind, self.subcluster, target, markers=frozenset(added), options=options)

    def change(self, effect=GOOD, **options):
        """Commits in a random way. A change to `global` starts a rollout everywhere, so it is rare."""
        weights = {self.with_eccfg: 4, self.with_api: 4, self.with_git: 3, self.secret: 2, self.joint: 2, self.to_global: 1}
        if self.site.is_calm:
            del weights[self.joint], weights[self.to_global]
        if self.subcluster in WITH_SERVICE:
            weights[self.to_service] = 7
        [way] = self.rng.choices(list(weights), weights.values())
        return way(effect, **options)

    @contextlib.contextmanager
    def checkout(self):
        """Yields the path of a new checkout, and a function that runs eccfg in it for a Request."""
        member = self.member()
        with tempfile.TemporaryDirectory(dir=self.site.directory) as parent:
            tree = Path(parent, self.subcluster)
            need(self.site.on_laptop(self.site.begin("read"), member, "checkout", self.subcluster, tree))
            yield tree, lambda request, *arguments: self.site.on_laptop(request, member, *arguments, directory=tree)

    def with_eccfg(self, effect=GOOD, name=None, **options):
        marker = self.marker(effect)
        with self.checkout() as (tree, eccfg):
            self._write(tree, marker, name)
            return eccfg(self._begin("commit", [marker], options), *_commit_arguments(_subject(marker), options))

    def joint(self, effect=GOOD, name=None, **options):
        own_effect, global_effect = self.rng.sample([effect, GOOD], 2)
        own = self.marker(own_effect)
        halves = [own, Marker(GLOBAL, own.number, global_effect)]
        with self.checkout() as (tree, eccfg):
            for marker in halves:
                self._write(tree, marker, name or "half")
            return eccfg(self._begin("joint commit", halves, options), *_commit_arguments(_subject(own), options))

    def to_global(self, effect=GOOD, **options):
        marker = self.marker(effect, GLOBAL)
        with self.checkout() as (tree, eccfg):
            self._write(tree, marker, "change")
            return eccfg(self._begin("commit", [marker], options), *_commit_arguments(_subject(marker), options))

    def to_service(self, effect: str = GOOD, **options) -> Request:
        marker = self.marker(effect)
        self.site.service_markers.add(marker)
        return self.add_with_api(marker, f"{service.NAME}/change", **options)

    def secret(self, effect=GOOD, **options):
        marker = self.marker(effect)
        with self.checkout() as (tree, eccfg):
            source = tree.parent / "plaintext"
            source.write_text(f"{marker}\n{PLAINTEXT}\n")
            need(eccfg(self.site.begin("edit"), "secret", "add", "--from", source, f"default/{marker}"))
            return eccfg(self._begin("secret", [marker], options), *_commit_arguments(_subject(marker), options))

    def on_node(self, node):
        marker = self.marker(GOOD)
        file = node.tree / path_of(marker, "local")
        request = self._begin("node commit", [marker], {}, node.name)
        self.site.edits[node.name] |= {marker}
        try:
            file.write_text(f"# {marker}\n")
        except OSError as error:
            return request.finish(REJECTED, {"detail": str(error)})
        return self.site.on_node(request, node, "commit", "--add-all", "--message", _subject(marker), file)

    def with_api(self, effect=GOOD, name="change", token=None, member=None, **options):
        return self.add_with_api(self.marker(effect), name, token, member, **options)

    def add_with_api(self, marker, name, token=None, member=None, **options):
        body = {
            "expected_revision": self.get(f"/subclusters/{self.subcluster}")["revision"],
            "message": _subject(marker),
            "changes": [{"action": "write", "path": path_of(marker, name), "content": f"# {marker}\n"}],
            "options": _push_options(options),
        }
        request = self._begin("API commit", [marker], options, token and token["id"])
        path = f"/subclusters/{self.subcluster}/commits"
        return self.site.api(request, member or self.member(), "POST", path, body, token and ("token", token["token"]))

    def with_git(self, effect=GOOD, has_syntax_error=False, **options):
        marker = self.marker(effect)
        member = self.member()
        with tempfile.TemporaryDirectory(dir=self.site.directory) as clone:
            if git("clone", self.site.url(member, self.subcluster), clone).returncode:
                raise Unavailable
            self._write(Path(clone), marker)
            if has_syntax_error:
                with open(Path(clone, SHARED_FILE), "a") as file:
                    file.write('Domain "example.net" {\n')
            git("-C", clone, "add", "--all", check=True)
            git("-C", clone, "commit", "--message", _subject(marker), check=True)
            request = self._begin("syntax error" if has_syntax_error else "push", [marker], options)
            request.command = f"git push to {member.name}"
            result = git("-C", clone, "push", *(f"--push-option={option}" for option in _push_options(options)))
        response = {"stderr": result.stderr}
        if result.returncode == 0:
            response["revision"] = int(re.search(r"Committed revision (\d+)", result.stderr)[1])
            return request.finish(OK, response)
        is_rejected = "rejected]" in result.stderr and OUTCOME_UNKNOWN not in result.stderr
        return request.finish(REJECTED if is_rejected else UNKNOWN, response)

    def remove_bad_changes(self, **options):
        """Edits the bad changes out of the files, except for the joint changes of other subclusters."""
        with self.checkout() as (tree, eccfg):
            files = [path for path in [*tree.glob("default/**/*"), *tree.glob("global/*.conf")] if path.is_file()]
            found = {path: markers.find(path.name + path.read_text(errors="replace")) for path in files}
            present = frozenset().union(*found.values())
            own = {marker.number for marker in markers.of_repository(present, self.subcluster)}
            halves = {marker.number for path in files if path.name.startswith("half") for marker in found[path]}
            unwanted = {marker.number for marker in markers.bad(present)} - (halves - own)
            if not unwanted:
                return None
            for path in files:
                for marker in (marker for marker in found[path] if marker.number in unwanted):
                    if path == tree / SHARED_FILE:
                        path.write_text(path.read_text().replace(f"# {marker}\n", ""))
                    else:
                        path.unlink()
            subject = undos.of_fix(next(self.site.numbers), unwanted)
            return eccfg(self._begin("fix", [], options), *_commit_arguments(subject, options))

    def _write(self, tree, marker, name=None):
        """Puts a marker into a new file or, unless that has a name, perhaps into the shared one."""
        if name or self.rng.random() < 0.5:
            (tree / path_of(marker, name or "change")).write_text(f"# {marker}\n")
            return
        lines = (tree / SHARED_FILE).read_text().splitlines(keepends=True)
        lines.insert(self.rng.randrange(len(lines)), f"# {marker}\n")
        (tree / SHARED_FILE).write_text("".join(lines))


def path_of(marker, name):
    return f"{GLOBAL if marker.repository == GLOBAL else 'default'}/{name}-{marker.number}.conf"


def _subject(marker):
    return f"Change {marker.number}"


def _push_options(options):
    return [name if value is None else f"{name}={value}" for name, value in options.items()]


def _commit_arguments(subject, options):
    return ["commit", "--add-all", "--delete-all", "--message", subject, *(f"--{option}" for option in _push_options(options))]
