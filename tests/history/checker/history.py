"""The record of client requests and their outcomes."""

import dataclasses
import json
import threading

OK, REJECTED, UNKNOWN = "ok", "rejected", "unknown"
PUSH, READ = "push", "read"


@dataclasses.dataclass
class Operation:
    """A request and its outcome. Times are in seconds on one monotonic clock."""

    kind: str
    register: str
    member: int
    client: int
    connection: int
    start: float
    end: float = 0
    outcome: str = UNKNOWN
    consistent: bool = False
    revision: int = 0
    commit: str = ""
    text: str = ""


class History:
    """All operations, in order of completion."""

    def __init__(self):
        self._lock = threading.Lock()
        self.operations = []

    def add(self, operation):
        with self._lock:
            self.operations.append(operation)

    def of(self, kind, outcome=None):
        return [op for op in self.operations if op.kind == kind and outcome in (None, op.outcome)]

    def write(self, path):
        with open(path, "w", encoding="utf-8") as file:
            for operation in self.operations:
                file.write(json.dumps(dataclasses.asdict(operation)) + "\n")
