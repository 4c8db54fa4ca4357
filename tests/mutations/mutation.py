"""The description of a mutation."""

from typing import NamedTuple


class Mutation(NamedTuple):
    """A bug, as a patch of one file."""

    # The arguments of `cargo test` for the test that must find it, such as `--test planner_search waves`.
    test: str
    # Relative to src/common/fleet.
    file: str
    # The text to replace, which must be in the file exactly once.
    old: str
    new: str
    # If the whole-system test must find it too: a pattern for the problem that it reports.
    whole_system: str = ""
