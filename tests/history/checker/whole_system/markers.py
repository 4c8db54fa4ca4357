"""Each change adds a unique marker to the files, so a set of markers identifies a revision and what a node has loaded."""

import collections
import re
from typing import NamedTuple

GLOBAL = "global"
GOOD = "good"
# The node's check rejects it.
INVALID = "invalid"
# The mail server passes its trial, and becomes unhealthy or exits during the bake time.
LATE = ["late", "crashing"]
# The mail server exits, and has to be started.
FATAL = ["fatal", "crashing"]
# The mail server passes its health check, but drops every connection or relays for anybody. See smtp.py.
CLOSED = "closed"
OPEN = "open"
# For the others, see the script mail-server.
BAD = [INVALID, "unloadable", "unhealthy", "hanging", "fatal", *LATE, CLOSED, OPEN]
# It kills the service, if it is in the service's files. The mail server does not mind.
TOXIC = "toxic"

_PATTERN = re.compile(r"marker-([a-z]+)-(\d+)-([a-z]+)")


class Marker(NamedTuple):
    """The part of a change in one repository. Both halves of a joint change have the same number."""

    repository: str
    number: int
    effect: str

    def __repr__(self):
        return f"marker-{self.repository}-{self.number}-{self.effect}"


class Revision(NamedTuple):
    commit: str
    subject: str
    markers: frozenset


def find(text):
    return frozenset(Marker(repository, int(number), effect) for repository, number, effect in _PATTERN.findall(text))


def bad(markers):
    return {marker for marker in markers if marker.effect != GOOD}


def can_pass(markers: frozenset) -> bool:
    """Whether these files pass a trial, and so can become a snapshot."""
    return all(marker.effect in (GOOD, *LATE) for marker in markers)


def is_toxic(markers: frozenset) -> bool:
    return any(marker.effect == TOXIC for marker in markers)


def of_repository(markers, repository):
    return frozenset(marker for marker in markers if marker.repository == repository)


LOG_ARGUMENTS = ["log", "--first-parent", "--reverse", "--patch", "--text", "--no-renames",
                 "--format=%n@revision %H %s", "boot"]


def parse_log(log):
    """Returns {number: Revision} for the output of git with LOG_ARGUMENTS.

    The marker of a secret is in its file name, which the patch has in the lines that begin with +++ and ---.
    """
    revisions = {}
    counts = collections.Counter()
    for number, entry in enumerate(log.split("\n@revision ")[1:], 1):
        header, *patch = entry.splitlines()
        for line in patch:
            if line.startswith("+"):
                counts.update(find(line))
            elif line.startswith("-"):
                counts.subtract(find(line))
        commit, _, subject = header.partition(" ")
        revisions[number] = Revision(commit, subject, frozenset(+counts))
    return revisions
