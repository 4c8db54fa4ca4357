"""What must become true once the faults and the work have ended."""

import contextlib
import itertools
import time

from . import markers
from .author import Unavailable
from .markers import GLOBAL
from .site import SUBCLUSTERS
from .transcript import OK, now

# Seconds. The longest that a rollout waits for a node is five minutes.
TIMEOUT = 330
USUAL_TIME = 40
AWAITS_A_PERSON = ("stopped", "paused", "frozen", "blocked")


def settle(site):
    """Without anybody's help, each rollout ends or says whom it waits for, and each status matches the mail servers."""

    def attempt():
        _finish_failed_starts(site)
        return list(_differences(site, must_be_complete=False))

    _eventually("without faults", attempt)
    site.transcript.close_unknown()


def _finish_failed_starts(site):
    """A node without a restart command cannot see that a start has failed. docs/nodes.md says what its person does then."""
    for node in site.nodes:
        starts = list(itertools.takewhile(lambda load: load.is_by_hand and markers.bad(load.markers), node.loads()[::-1]))
        loaded = [load for load in node.service_loads()[::-1] if not load.is_refused]
        starts += itertools.takewhile(lambda load: load.is_by_hand and markers.is_toxic(load.installed), loaded)
        if any(now() - start.time > USUAL_TIME for start in starts):
            request = site.on_node(site.begin("retry on node", node.subcluster, node.name), node, "pull", "--retry")
            request.finish(OK, request.response)


def repair(site, operators, before_restore=None):
    """With the documented commands, the newest release reaches every node.

    After a restore of the cluster, `before_restore` has the markers that each node was running, by its name.
    """

    def attempt():
        if before_restore:
            _discard_lost_files(site, before_restore)
        for operator in operators:
            with contextlib.suppress(Unavailable):
                operator.author.remove_bad_changes()
        for operator in operators:
            with contextlib.suppress(Unavailable):
                operator.unblock()
        return list(_differences(site, must_be_complete=True))

    _eventually("of repairs", attempt)


def _discard_lost_files(site, before_restore: dict) -> None:
    for subcluster in SUBCLUSTERS:
        stop = (site.rollout(site.members[0], subcluster) or {}).get("stop", {})
        if not stop or not stop.get("has_nodes_ahead"):
            continue
        ahead = [node for node in site.nodes if node.name in {named["node"] for named in stop["nodes"]}]
        if changed := [node.name for node in ahead if node.active() != before_restore[node.name]]:
            raise RuntimeError(f"{changed} have not kept their files after the restore")
        site.on_node(site.begin("setup"), ahead[0], "rollout", "retry", "--allow-older")


def discard_edits(site):
    """Deletes the files of commits on nodes that have failed."""
    for node in site.nodes:
        if not any(node.tree.glob("default/local-*")):
            continue
        discarding = site.begin("discard edits", node.subcluster, node.name)
        for path in _uncommitted_files(node):
            site.on_node(site.begin("edit"), node, "revert", path)
        for path in _uncommitted_files(node):
            path.unlink(missing_ok=True)
        discarding.finish(OK, {})


def _uncommitted_files(node):
    """Only those that the driver has written. Repairing any other file would hide damage from the oracle."""
    return [node.tree / entry["path"] for entry in node.local_changes() if entry["path"].startswith("default/local-")]


def _eventually(when, find_problems):
    start = time.monotonic()
    has_warned = False
    while problems := list(dict.fromkeys(find_problems())):
        waited = time.monotonic() - start
        if waited > TIMEOUT:
            raise RuntimeError(f"after {TIMEOUT} s {when}: " + "\n  ".join(problems))
        if waited > USUAL_TIME and not has_warned:
            print(f"still waiting: {problems[0]}", flush=True)
            has_warned = True
        time.sleep(1)


def _differences(site, must_be_complete):
    first = site.members[0]
    statuses = {subcluster: site.rollout(first, subcluster) for subcluster in SUBCLUSTERS}
    keys = site.get("read", first, "/node-keys?consistent")
    changes = site.get("changes", first, "/changes?consistent")
    listings = [site.get("node status", member, "/nodes?consistent") for member in site.members]
    if None in [*statuses.values(), keys, changes, *listings]:
        yield "a member does not respond"
        return
    registered = {key["node"] for key in keys}
    histories = site.histories()

    for change in changes["changes"]:
        if change["wait"]["state"] == "scheduled":
            yield f"scheduled change {change['id']} is neither deployed nor cancelled"
    for subcluster, status in statuses.items():
        if status["state"] not in ("complete", "none") and (must_be_complete or status["state"] not in AWAITS_A_PERSON):
            yield f"the rollout of {subcluster} is {status['state']}: {status.get('waiting') or status.get('reason')}"
    for node in site.nodes:
        rows = [row for listing in listings for row in listing if row["node"] == node.name]
        if node.name not in registered:
            if must_be_complete:
                yield f"{node.name} has no key"
        elif len(rows) != len(listings):
            yield f"{len(listings)} members list {node.name} {len(rows)} times"
        else:
            comparison = _Comparison(node, site.edits[node.name], site.service_markers, histories)
            if (must_be_complete or not any(row["held"] for row in rows)) and (fault := node.smtp_fault()):
                yield f"{node.name} {fault}"
            for row in rows:
                yield from comparison.with_row(row)
                if must_be_complete:
                    yield from comparison.with_newest(row)
                elif not row["held"]:
                    yield from comparison.with_rollout(statuses[node.subcluster], row)


class _Comparison:
    """Each method yields the ways in which the daemons of one node differ from what the servers say."""

    def __init__(self, node, edits, service_markers, histories):
        self.name = node.name
        self.edits = edits
        self.active = node.active() - edits
        self.in_service = node.active_in_service()
        self.service_markers = service_markers
        self.histories = [histories[node.subcluster], histories[GLOBAL]]

    def _markers(self, revisions):
        halves = (history[number].markers for history, number in zip(self.histories, revisions))
        return set().union(*halves) - self.edits

    def _difference(self, expected: set) -> set:
        return (expected ^ self.active) | ((expected & self.service_markers) ^ self.in_service)

    def with_row(self, row):
        loaded = (row.get("loaded"), row[GLOBAL].get("loaded"))
        if all(loaded) and (difference := self._difference(self._markers(loaded))):
            yield f"{self.name} is shown with revisions {loaded}, but its daemons differ in {difference}"
        # The health is unknown while a commit that was made on the node waits for its rollout.
        bad = markers.bad(self.active | self.in_service)
        if row["health"] == ("healthy" if bad else "unhealthy"):
            yield f"{self.name} is shown as {row['health']}, with the bad changes {list(bad)}"

    def with_rollout(self, status, row):
        revisions = [status["stable"][half]["revision"] for half in ("own", GLOBAL)]
        stable = self._markers(revisions)
        if unproven := markers.bad(self.active | self.in_service):
            yield f"{self.name} has not reverted {unproven}"
        difference = self._difference(stable)
        if row["state"] == "failed":
            # It may have rejected the stable release too, and then runs an earlier one.
            earlier = [history[number].markers for history, last in zip(self.histories, revisions) for number in range(1, last + 1)]
            difference = set(self.active | self.in_service).difference(*earlier)
        if difference and status["state"] in ("complete", "stopped"):
            yield f"the rollout is {status['state']}, but {self.name} differs from the stable release in {difference}"

    def with_newest(self, row):
        if row["state"] != "ok":
            yield f"{self.name} is shown as {row['state']}: {row.get('error')}"
        if difference := self._difference(self._markers([len(history) for history in self.histories])):
            yield f"{self.name} differs from the newest release in {difference}"
