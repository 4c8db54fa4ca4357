"""What the driver has requested, and the responses."""

import dataclasses
import json
import math
import time

from history import OK, REJECTED, UNKNOWN


def now():
    """Seconds on the clock that the mail servers use, with its resolution."""
    return math.floor(time.clock_gettime(time.CLOCK_BOOTTIME) * 100) / 100


@dataclasses.dataclass(eq=False)
class Request:
    """A command or an API request. If it has had any effect, that began between `start` and `end`."""

    kind: str
    subcluster: str = None
    # The node, token or waiting change that it is about.
    target: str = None
    # What it adds to the files.
    markers: frozenset = frozenset()
    # As for `git push -o`: {name: value or None}.
    options: dict = dataclasses.field(default_factory=dict)
    command: str = ""
    start: float = dataclasses.field(default_factory=now)
    end: float = math.inf
    outcome: str = UNKNOWN
    response: object = dataclasses.field(default_factory=dict)

    @property
    def is_ok(self):
        return self.outcome == OK

    @property
    def proposal(self):
        """The name of the proposal or scheduled change that it has created, or None."""
        waiting = self.response.get("proposals") or self.response.get("scheduled")
        return waiting[0]["name"] if waiting else self.response.get("proposal")

    def finish(self, outcome, response):
        self.outcome = outcome
        self.response = response
        # Otherwise the request may still be in the queue of a server.
        if outcome != UNKNOWN:
            self.end = now()
        return self

    def __str__(self):
        return f"{self.kind} at {self.start:.2f} ({self.command}: {self.outcome})"


class Transcript:
    """The requests since the cluster was created or restored. Any thread may add to it."""

    def __init__(self):
        self.start = now()
        self.requests = []

    def begin(self, kind, subcluster=None, target=None, **details):
        request = Request(kind, subcluster, target, **details)
        self.requests.append(request)
        return request

    def acknowledged(self, *kinds):
        return [request for request in self.requests if request.kind in kinds and request.is_ok]

    def possible(self, *kinds):
        """The requests that may have had an effect."""
        return [request for request in self.requests if request.kind in kinds and request.outcome != REJECTED]

    def close_unknown(self):
        """Notes that the cluster has settled, so that no earlier request can still take effect."""
        for request in self.requests:
            request.end = min(request.end, now())

    def write(self, path):
        with open(path, "a", encoding="utf-8") as file:
            for request in self.requests:
                print(json.dumps(vars(request) | {"markers": [str(marker) for marker in request.markers]}), file=file)
