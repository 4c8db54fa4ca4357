"""Writes the results as a Markdown table and as JSON."""

import json
from dataclasses import asdict, dataclass, field

TOLERANCE_PERCENT = 10
"""A row is marked if it is worse than in the other build by more than this."""


@dataclass
class Line:
    """One measurement, compared with another server or with a limit."""

    work: str
    unit: str
    ours: float | None = None
    against: str = ""
    theirs: float | None = None
    at_least: float | None = None
    """The minimum ratio: how many times better than theirs."""
    at_most: float | None = None
    """The maximum value, in `unit`."""
    more_is_better: bool = False
    other_build: float | None = None
    """The same figure for the build from `--against`."""
    note: str = ""
    """Why it was not measured."""
    failed: bool = False
    details: dict = field(default_factory=dict)

    @property
    def ratio(self):
        """None if a value is missing or below the clock's resolution."""
        if self.ours is None or self.theirs is None or min(self.ours, self.theirs) <= 0:
            return None
        return self.ours / self.theirs if self.more_is_better else self.theirs / self.ours

    @property
    def reached(self):
        """None if it was not measured, or has no goal."""
        if self.ours is None or (self.at_least is not None and self.ratio is None):
            return None
        goals = []
        if self.at_least is not None:
            goals.append(self.ratio >= self.at_least)
        if self.at_most is not None:
            goals.append(self.ours <= self.at_most)
        return all(goals) if goals else None

    @property
    def percent_worse(self):
        """Relative to the other build, and negative for an improvement."""
        if self.ours is None or not self.other_build:
            return None
        increase = (self.ours - self.other_build) / self.other_build * 100
        return -increase if self.more_is_better else increase

    @property
    def has_regressed(self):
        return self.percent_worse is not None and self.percent_worse > TOLERANCE_PERCENT

    def other_build_cells(self):
        if self.percent_worse is None:
            return ["-", "-"]
        direction = "worse" if self.percent_worse > 0 else "better"
        change = f"{abs(self.percent_worse):.0f} % {direction}"
        return [f"{_number(self.other_build)} {self.unit}", change.upper() if self.has_regressed else change]

    def cells(self):
        goals = []
        if self.at_least is not None:
            goals.append(f"{self.at_least:g} x")
        if self.at_most is not None:
            goals.append(f"{self.at_most:g} {self.unit}")
        verdict = {True: "yes", False: "NO", None: "-"}[self.reached]
        theirs = f"{self.against}: {_number(self.theirs)}" if self.theirs is not None else self.against
        ours = self.note if self.ours is None else f"{_number(self.ours)} {self.unit}"
        ratio = f"{self.ratio:.2f}" if self.ratio else "-"
        return [self.work, ours, theirs or "-", ratio, ", ".join(goals) or "-", verdict]


HEAD = ["benchmark", "ours", "theirs", "ratio", "goal", "met"]


def text(lines, has_other_build=False):
    if not has_other_build:
        return _aligned([HEAD, *(line.cells() for line in lines)])
    rows = [[*HEAD, "other build", "ours is"], *(line.cells() + line.other_build_cells() for line in lines)]
    compared = sum(line.percent_worse is not None for line in lines)
    regressed = sum(line.has_regressed for line in lines)
    return (f"{_aligned(rows)}\n\nCompared {compared} of {len(lines)} rows with the other build. "
            f"More than {TOLERANCE_PERCENT} % worse: {regressed}.")


def _aligned(rows):
    """Formats the rows as a Markdown table."""
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    padded = ["| " + " | ".join(f"{cell:{width}}" for cell, width in zip(row, widths)) + " |" for row in rows]
    padded.insert(1, "|" + "|".join("-" * (width + 2) for width in widths) + "|")
    return "\n".join(padded)


def write(path, machine, lines):
    measured = [{**asdict(line), "ratio": line.ratio, "reached": line.reached} for line in lines]
    path.write_text(json.dumps({"machine": machine, "lines": measured}, indent=1) + "\n")


def _number(value):
    if value is None:
        return "-"
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"
