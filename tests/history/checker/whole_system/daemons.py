"""What the mail server and the service of a node have run together."""

import math
import time
from typing import NamedTuple

from . import markers
from .mail_node import MailNode
from .transcript import now

# Seconds that a node gets for a revert. It takes a fraction of that.
REVERT_TIMEOUT = 60


class Phase(NamedTuple):
    """A time in which neither daemon has changed. The last one ends at infinity."""

    start: float
    end: float
    # Without the node's edits.
    mail: frozenset
    is_mail_started_by_hand: bool
    # Empty on a node without a service.
    service: frozenset
    is_service_stopped: bool
    # The markers that the service has if it runs the mail server's release.
    service_part: frozenset

    @property
    def is_mail_down(self) -> bool:
        return any(marker.effect in markers.FATAL for marker in self.mail)

    @property
    def is_service_down(self) -> bool:
        return self.is_service_stopped or markers.is_toxic(self.service)

    @property
    def can_pass(self) -> bool:
        """Whether a trial can pass now."""
        return self.service == self.service_part and not self.is_service_stopped and markers.can_pass(self.mail)


class Period(NamedTuple):
    start: float
    end: float


def phases(node: MailNode, edits: frozenset, service_markers: frozenset) -> list[Phase]:
    events = [(load.time, {"mail": load.markers - edits, "is_mail_started_by_hand": load.is_by_hand})
              for load in node.loads() if not load.is_refused]
    for load in node.service_loads():
        if load.is_stop:
            events.append((load.time, {"is_service_stopped": True}))
        elif not load.is_refused:
            events.append((load.time, {"is_service_stopped": False, "service": load.installed}))
    events.sort(key=lambda event: event[0])
    found = []
    state = {"mail": frozenset(), "is_mail_started_by_hand": False, "service": frozenset(), "is_service_stopped": False}
    for (start, change), (end, _) in zip(events, [*events[1:], (math.inf, None)]):
        state |= change
        found.append(Phase(start, end, **state, service_part=state["mail"] & service_markers))
    return found


def untested_periods(timeline: list[Phase]) -> list[Period]:
    """When one daemon was down, and the other ran files that had never worked on both, or had killed the first."""
    # The service's part of each tree that has worked. The node cannot know that one will fail later.
    tested = {}
    periods = []
    for phase in timeline:
        if phase.can_pass:
            tested[phase.mail] = phase.service
        if phase.is_mail_down == phase.is_service_down:
            continue
        if phase.is_mail_down:
            # A node cannot see that a start has failed. See docs/nodes.md.
            killer = None if phase.is_mail_started_by_hand else phase.mail
            is_tested = any(part == phase.service and tree != killer for tree, part in tested.items())
        else:
            is_tested = phase.mail in tested
        if is_tested:
            continue
        is_continued = periods and periods[-1].end == phase.start
        periods.append(Period(periods.pop().start if is_continued else phase.start, phase.end))
    return periods


def await_tested_files(site, node: MailNode) -> None:
    """Delays the start of a dead daemon while the other runs untested files, because the start would hide their stay."""
    began = now()
    while now() < began + REVERT_TIMEOUT and any(
            period.start <= began and period.end == math.inf for period in untested_periods(site.phases(node))):
        time.sleep(0.5)
