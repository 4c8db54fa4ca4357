"""The subjects of undos and fixes, and what they promise.

Each subject names what the commit takes back, and is unique, so that it also pairs the halves of a joint change.
"""

import re
from collections.abc import Iterable, Iterator

from .markers import GLOBAL, Revision

History = dict[int, Revision]


def of_revision(serial: int, subcluster: str, revision: int) -> str:
    return f"Undo {serial}: revision {revision} of {subcluster}"


def of_rollback(serial: int, subcluster: str, revision: int) -> str:
    return f"Undo {serial}: all after revision {revision} of {subcluster}"


def of_stop(serial: int, change: str) -> str:
    return f"Undo {serial}: stop {change}"


def of_fix(serial: int, numbers: Iterable[int]) -> str:
    return f"Fix {serial}: changes {' '.join(map(str, sorted(numbers)))}"


def fixed_numbers(subject: str) -> set[int]:
    return set(map(int, subject.partition(": changes ")[2].split()))


def selections(subject: str, histories: dict[str, History], stops: list[dict]) -> Iterator[set[str]]:
    """The subjects of the changes that an undo names. A stop that is retried can recur under its ID with other changes."""

    def between(repository: str, base: int, last: int) -> set[str]:
        return {revision.subject for number, revision in histories[repository].items() if base < number <= last}

    if named := re.search(r": (all after )?revision (\d+) of (\w+)", subject):
        number, name = int(named[2]), named[3]
        yield between(name, number, len(histories[name])) if named[1] else between(name, number - 1, number)
    for stop in stops:
        if subject.endswith(f": stop {stop['change']}"):
            halves = {stop["subcluster"]: "own", GLOBAL: GLOBAL}
            yield set().union(*(between(name, stop["base"][half]["revision"], stop["release"][half]["revision"])
                                for name, half in halves.items()))


def selected(history: History, undo: int, subjects: set[str]) -> list[int]:
    """The revisions before `undo` that have these subjects, newest first."""
    return [number for number in range(undo - 1, 1, -1) if history[number].subject in subjects]


def result(history: History, undo: int, subjects: set[str]) -> frozenset:
    """The markers that the revision `undo` must have."""
    left = history[undo - 1].markers
    for number in selected(history, undo, subjects):
        before, after = history[number - 1].markers, history[number].markers
        left = (left - (after - before)) | (before - after)
    return left
