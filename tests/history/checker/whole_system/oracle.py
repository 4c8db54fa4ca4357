"""Checks the requests and responses against the history that git clones, and against what the mail servers loaded.

No rule depends on how fast anything is, beyond the generous times below. A node may act on an old assignment at any
time, so a rule that forbids something from some moment on looks only at the changes that were submitted after that
moment. A rule has an exemption only where the manual names a limit.
"""

import collections
import datetime
import json
import math
import re
import time
from collections.abc import Iterator
from typing import Union

from history import REJECTED

from . import daemons, markers, undos
from .mail_node import Load, MailNode
from .markers import CLOSED, GLOBAL, GOOD, INVALID, LATE, OPEN, TOXIC, Marker
from .service import ServiceLoad
from .site import BAKE, CONFIRM, DIRECT, PLAINTEXT, SUBCLUSTERS, WITH_DEFAULT_PLAN, WITH_WAVES
from .transcript import Request, now

# Seconds by which two readings of the clocks can be off.
CLOCK_ERROR = 0.03
UNDO = ("undo", "fix")
# Seconds after which a rollout skips a watching node that has not fetched its release.
FETCH_TIME = 15
# Seconds that a report can be on its way, without a fault.
REPORT_TIME = 10
# Seconds until a node that reports has checked the health again. At rest it does so every 20.
CHECK_TIME = 30
# Seconds for a trial that fails and the revert. A node on a timer may first wait for each server in turn.
TRIAL_TIME = daemons.REVERT_TIMEOUT - 5


class Oracle:
    """Each rule yields its violations, and counts in `checked` the cases in which it could have found one."""

    def __init__(self, site, histories):
        self.site = site
        self.transcript = site.transcript
        self.histories = histories
        self.checked = collections.Counter()
        self.changes = [request for request in self.transcript.requests if request.markers]
        self.change_of = {marker: change for change in self.changes for marker in change.markers}
        self.loads = {node: node.loads() for node in site.nodes}
        self.service_loads = {node: [load for load in node.service_loads() if not load.is_stop] for node in site.nodes}
        self.all_loads = {node: sorted(self.service_loads[node] + self.loads[node], key=lambda load: load.time)
                          for node in site.nodes}
        self.phases = {node: site.phases(node) for node in site.nodes}
        # The revision that has added each marker.
        self.added = {}
        for history in self.histories.values():
            for number, revision in reversed(history.items()):
                self.added |= dict.fromkeys(revision.markers, number)
        # When each node first loaded each of the transcript's markers, except for its own edits.
        self.arrivals = {node: {} for node in site.nodes}
        for node, arrivals in self.arrivals.items():
            for load in reversed(self.all_loads[node]):
                arrivals |= dict.fromkeys((_read(load) - site.edits[node.name]) & self.change_of.keys(), load.time)
        self.stop_statuses = [status for status in self.transcript.acknowledged("rollout status") if status.response.get("stop")]
        self.stops = [status.response["stop"] for status in self.stop_statuses]
        # The results of `_selections`, by subject.
        self._named = {}
        self.undos = {subcluster: self._undos(subcluster) for subcluster in SUBCLUSTERS}
        self.retries = {subcluster: self._retries(subcluster) for subcluster in SUBCLUSTERS}

    def problems(self):
        rules = [
            self.responses_are_true, self.commits_lose_nothing, self.waiting_changes_wait, self.revoked_tokens_do_nothing,
            self.backups_are_consistent, self.releases_are_whole_and_checked, self.a_mail_server_confirms,
            self.canaries_go_first, self.one_mail_server_goes_first, self.only_evidence_stops_a_change,
            self.only_a_person_ends_a_stop, self.barriers_hold, self.failures_are_remembered,
            self.reverts_need_no_server_and_no_space, self.stable_changes_stay,
            self.services_load_revisions, self.a_dead_daemon_admits_no_untested_files,
            self.node_statuses_are_true, self.waits_are_true, self.secrets_stay_secret,
        ]
        return [f"{rule.__name__.replace('_', ' ')}: {problem}" for rule in rules for problem in dict.fromkeys(rule())]

    def _release(self, subcluster, release):
        own = self.histories[subcluster][release["own"]["revision"]]
        return own.markers | self.histories[GLOBAL][release[GLOBAL]["revision"]].markers

    def _recent_loads(self, node):
        return [load for load in self.loads[node] if load.time > self.transcript.start]

    def _possible(self, kinds, subcluster=None, target=None):
        return [request for request in self.transcript.possible(*kinds)
                if subcluster in (None, request.subcluster) and target in (None, request.target)]

    def _with_option(self, name):
        return [request for request in self.transcript.requests if name in request.options and request.outcome != REJECTED]

    def _global_revision(self, commit):
        """The latest revision of `global` that a request to commit may have created, or 0."""
        if commit.markers:
            return max((self.added.get(marker, 0) for marker in markers.of_repository(commit.markers, GLOBAL)), default=0)
        if not commit.is_ok:
            return len(self.histories[GLOBAL])
        is_only_global = commit.response.get("subcluster") == GLOBAL
        return commit.response.get("revision" if is_only_global else "global_revision") or 0

    def _undos(self, subcluster):
        """The undos and fixes that may have changed the files of a subcluster or of `global`."""
        return [undo for undo in self.transcript.possible(*UNDO)
                if subcluster in (undo.subcluster, undo.response.get("subcluster")) or self._global_revision(undo)]

    def _retries(self, subcluster):
        """The retries that may have affected a subcluster. Those of another one can only release a change to `global`."""
        return [retry for retry in self.transcript.possible("retry") + self._with_option("retry")
                if retry.subcluster == subcluster or self._may_have_pending_global(subcluster, retry.start, retry.end)]

    def _may_have_pending_global(self, subcluster, start, end):
        """Whether a change to `global` may have been committed, but not stable in the subcluster, in this period."""
        earlier = [status for status in self._statuses(subcluster) if status.end < start]
        stable = max((status.response["stable"][GLOBAL]["revision"] for status in earlier), default=1)
        commits = self.changes + self.transcript.possible(*UNDO)
        return any(commit.start <= end and self._global_revision(commit) > stable for commit in commits)

    def _is_committed(self, change):
        return any(marker in self.added for marker in change.markers)

    def _is_torn(self, present, subcluster):
        """The joint changes of which only one half is present."""
        joint = (change for change in self.changes if len(change.markers) == 2 and change.subcluster == subcluster)
        return [set(change.markers) for change in joint if len(change.markers & present) == 1]

    # Commits

    def responses_are_true(self):
        for change in self.changes:
            self.checked["committed changes"] += self._is_committed(change)
            if (change.outcome == REJECTED or change.kind == "syntax error") and self._is_committed(change):
                yield f"{change} is committed: {change.response}"
            if len({marker in self.added for marker in change.markers}) > 1:
                yield f"half of {change} is committed"
            if change.is_ok and not change.proposal:
                for marker in change.markers:
                    revision = change.response.get("global_revision" if marker.repository == GLOBAL else "revision")
                    if revision is None or self.added.get(marker) != revision:
                        yield f"{change} reported revision {revision}, but {marker} came with {self.added.get(marker)}"

    def commits_lose_nothing(self):
        for repository, history in self.histories.items():
            for number in range(2, len(history) + 1):
                subject = history[number].subject
                difference = history[number].markers ^ history[number - 1].markers
                if subject.startswith("Undo"):
                    results = [undos.result(history, number, named) for named in self._selections(subject)]
                    # A stop from before a restore is not in the transcript, and its undo was checked then.
                    is_right = not results or history[number].markers in results
                    self.checked["undone revisions"] += bool(results)
                elif subject.startswith("Fix"):
                    named = undos.fixed_numbers(subject)
                    is_right = all(marker.number in named and marker not in history[number].markers for marker in difference)
                else:
                    is_right = all(subject == f"Change {marker.number}" for marker in difference)
                if not is_right:
                    yield f"revision {number} of {repository} ({subject}) changes {set(difference)}"

    def _selections(self, subject: str) -> list[set[str]]:
        if subject not in self._named:
            self._named[subject] = list(undos.selections(subject, self.histories, self.stops))
        return self._named[subject]

    def waiting_changes_wait(self):
        listed = self.transcript.acknowledged("changes")[-1].response["changes"]
        # A change that has revisions is committed, and may be listed under the same ID until it has rolled out.
        waiting = {change["id"] for change in listed if not change.get("revisions")}
        for change in self.changes:
            if not change.is_ok or not change.proposal:
                continue
            self.checked["proposals and scheduled changes"] += 1
            approvals = self._possible(["approve"], target=change.proposal)
            cancellations = self._possible(["cancel"], target=change.proposal)
            if not self._is_committed(change):
                if any(approval.is_ok for approval in approvals):
                    yield f"{change} was approved, but is not committed"
                elif change.proposal not in waiting and not cancellations:
                    yield f"{change} is neither committed nor listed"
                continue
            if any(cancellation.is_ok for cancellation in cancellations) or change.proposal in waiting:
                yield f"{change} is committed, although it was cancelled or is listed as waiting"
            released = _due(change) or min((approval.start for approval in approvals), default=math.inf)
            times = [arrivals.get(marker, now()) for arrivals in self.arrivals.values() for marker in change.markers]
            if min(times) < released - CLOCK_ERROR:
                yield f"{change} took effect before it was approved or due"
        for approval in self.transcript.acknowledged("approve own"):
            yield f"the author's own approval was accepted: {approval}"

    def revoked_tokens_do_nothing(self):
        for revocation in self.transcript.acknowledged("revoke token"):
            for change in self.changes:
                if change.target == revocation.target and (_due(change) or change.start) >= revocation.end:
                    self.checked["uses of revoked tokens"] += 1
                    if self._is_committed(change):
                        yield f"{change} took effect after {revocation}"

    def backups_are_consistent(self):
        """With a warning, the newest changes may be missing. See docs/backup.md."""
        numbers = {revision.commit: number for history in self.histories.values() for number, revision in history.items()}
        for backup in self.transcript.acknowledged("backup"):
            self.checked["backups"] += 1
            heads = backup.response["heads"]
            warnings = json.dumps(backup.response["skipped"] or "")
            found = {name: markers.find(head["markers"]) for name, head in heads.items()}
            # A stopped member cannot know whether the cluster has committed the end of its log.
            if "is not running" not in warnings and not all(head["commit"] in numbers for head in heads.values()):
                yield f"{backup} has {heads}, which are not all in the history"
            for subcluster in found.keys() & SUBCLUSTERS:
                if torn := self._is_torn(found[subcluster] | found.get(GLOBAL, frozenset()), subcluster):
                    yield f"{backup} has half of {torn}"
            if backup.response["skipped"]:
                continue
            earlier = (change for change in self.changes if change.is_ok and not change.proposal and change.end < backup.start)
            for marker in (marker for change in earlier for marker in change.markers):
                commit = heads.get(marker.repository, {}).get("commit")
                if numbers.get(commit, 0) < self.added.get(marker, 0):
                    yield f"{backup} lacks {marker}, without a warning"

    # Rollouts

    def releases_are_whole_and_checked(self):
        """A missing or wrong plaintext of a secret also makes a load differ from every revision."""
        for node in self.site.nodes:
            edits = self.site.edits[node.name]
            own = {revision.markers - edits for revision in self.histories[node.subcluster].values()}
            shared = {revision.markers for revision in self.histories[GLOBAL].values()}
            for load in self._recent_loads(node):
                self.checked["loads"] += 1
                self.checked["starts by hand"] += load.is_by_hand
                effects = {marker.effect for marker in load.markers}
                self.checked["closed ports"] += CLOSED in effects
                self.checked["open relays"] += OPEN in effects
                global_half = markers.of_repository(load.markers, GLOBAL)
                if global_half not in shared or load.markers - global_half - edits not in own:
                    yield f"{node.name} loaded files at {load.time} that are no revision"
                if torn := self._is_torn(load.markers, node.subcluster):
                    yield f"{node.name} loaded half of {torn} at {load.time}"
                if any(marker.effect == INVALID for marker in load.markers):
                    yield f"{node.name} loaded files at {load.time} that its check rejects"

    def _statuses(self, subcluster):
        return [status for status in self.transcript.acknowledged("rollout status") if status.subcluster == subcluster]

    def _stable(self, status):
        return self._release(status.subcluster, status.response["stable"])

    def _first_load(self, nodes, marker):
        """Unlike `arrivals`, this includes the node on which the change was made."""
        return min((load.time for node in nodes for load in self.all_loads[node] if marker in _read(load)), default=math.inf)

    def a_mail_server_confirms(self):
        """With or without waves, urgent or not: a change is stable only once a mail server has baked it."""
        for subcluster in SUBCLUSTERS:
            seen = set()
            for status in self._statuses(subcluster):
                for marker in (self._stable(status) & self.change_of.keys()) - seen:
                    seen.add(marker)
                    self.checked["stable direct changes"] += subcluster == DIRECT
                    if marker.effect != GOOD:
                        yield f"{marker} was stable in {subcluster} at {status.end}"
                    elif self._first_load(self.site.nodes_of(subcluster), marker) + BAKE > status.end + CLOCK_ERROR:
                        yield f"{marker} was stable in {subcluster} at {status.end}, before it had baked"

    def _was_hurried(self, marker, node, arrival):
        """Whether somebody has asked for a direct rollout of this change."""
        change = self.change_of[marker]
        return "now" in change.options or _any_between(self._possible(["promote"], node.subcluster), change.start, arrival)

    def _has_joined(self, node, marker, arrival):
        """Whether `pull --now` may have put the node into the current wave."""
        return _any_between(self._possible(["pull now"], target=node.name), self.change_of[marker].start, arrival)

    def _may_not_count(self, node, start, end, kinds=("hold", "revoke node")):
        """Whether the node may have been held or without a key at some time in this period."""
        for begin in kinds:
            lift = {"hold": "unhold", "revoke node": "register"}[begin]
            lifts = [request for request in self._possible([lift], target=node.name) if request.end < start]
            for request in self._possible([begin], target=node.name):
                if request.start <= end and not any(other.is_ok and other.start >= request.end for other in lifts):
                    return True
        return False

    def _faults(self, node: MailNode, *commands: str) -> list[Request]:
        return [fault for fault in self._possible(["node fault"], target=node.name) if fault.command in commands]

    def _phases_between(self, node: MailNode, start: float, end: float) -> list[daemons.Phase]:
        return [phase for phase in self.phases[node] if phase.start <= end + CLOCK_ERROR and phase.end >= start - CLOCK_ERROR]

    def _was_service_down(self, node: MailNode, start: float, end: float) -> bool:
        return any(phase.is_service_down for phase in self._phases_between(node, start, end))

    def _last_known_change(self, node: MailNode, time: float) -> float:
        """When the newest change was submitted that the node had loaded by this time. It has reported since."""
        return max((self.change_of[marker].start for marker, arrival in self.arrivals[node].items() if arrival < time), default=0)

    def _may_seem_unhealthy(self, node, marker, end):
        """Whether another change, an outage or an earlier attempt at this one may have made the node drop out of the count."""
        start = self.change_of[marker].start
        # Its recovery is certain to have been reported only when it has fetched a change after that.
        since = self._last_known_change(node, start)
        loads = [load for load in self.loads[node] if load.time <= end]
        for load, following in zip(loads, [*loads[1:], None]):
            if markers.bad(load.markers) - {marker} and (following is None or following.time >= since):
                return True
        phases = self._phases_between(node, since, end)
        if any(phase.is_service_stopped or markers.bad(phase.service) - {marker} for phase in phases):
            return True
        retries = [retry for retry in self.retries[node.subcluster] if _any_between([retry], start, end)]
        return marker.effect != GOOD and any(self._may_still_seem_ill(node, marker, retry) for retry in retries)

    def _may_still_seem_ill(self, node: MailNode, marker: Marker, retry: Request) -> bool:
        """Whether the node had failed with a change before its retry, and the leader may not have known of its recovery."""
        failed = max((load.time for load in self.all_loads[node] if marker in _read(load) and load.time <= retry.end), default=None)
        if failed is None:
            return False
        if _any_between(self.transcript.possible("server fault", "restore member"), failed - REPORT_TIME, retry.end):
            return True
        # `age` is rounded to seconds, and a member needs a moment to pass a report on to the leader.
        return not any(row["running"] and marker not in shown and listing.start - row["age"] - 2 > failed
                       for listing, row, shown in self._rows(node) if listing.end + 2 < retry.start)

    def _may_have_skipped_stable(self, node, start, end):
        """A node cannot stop a rollout unless the stable release has worked on it."""
        statuses = self._statuses(node.subcluster)
        before = [status for status in statuses if status.end < start]
        after = [status for status in statuses if status.start > end]
        during = [status for status in statuses if status.end >= start and status.start <= end]
        edits = self.site.edits[node.name]
        loaded = {load.markers - edits: load.time for load in reversed(self.loads[node]) if load.time < end}
        # An outage can make the node reject a release that it has loaded.
        outages = self._faults(node, "stop-service")
        worked = {tree for tree, time in loaded.items() if not _any_between(outages, time, end)}
        return any(self._stable(status) - edits not in worked for status in before[-1:] + during + after[:1])

    def _may_have_failed(self, node: MailNode, marker: Marker, end: float) -> bool:
        """Whether the node may have rejected a release with this change, or given up, while no other bad one was loaded."""
        since = self._last_known_change(node, self.change_of[marker].start)
        invalid = [change for other, change in self.change_of.items()
                   if other.effect == INVALID and other.repository in (node.subcluster, GLOBAL)]
        return (marker.effect != GOOD and self._first_load([node], marker) <= end
                or _any_between(invalid + self._faults(node, "kill", "pause"), since, end))

    def _edits(self, node: MailNode) -> list[Request]:
        """When somebody has written to the working copy. A commit that fails leaves its file."""
        return [request for request in self.transcript.requests
                if request.kind in ("node commit", "conflicting edit", "discard edits") and request.target == node.name]

    def _may_prove_nothing(self, node: MailNode, marker: Marker, end: float) -> bool:
        start = self.change_of[marker].start
        loaded = self._first_load([node], marker)
        # The wave takes in another mail server if this one is edited after its load, or cannot load a replacement.
        is_replaced = loaded <= end and (_any_between(self._edits(node), loaded - REPORT_TIME, end)
                                         or _any_between(self._obstacles(node), loaded, end))
        return (self._may_not_count(node, start, end) or self._may_seem_unhealthy(node, marker, end) or is_replaced
                or self._may_have_skipped_stable(node, start, end) and self._may_have_failed(node, marker, end))

    def _obstacles(self, node: MailNode) -> list[Request]:
        """The periods in which a node may be unable to try a release."""
        faults = [fault for fault in self._possible(["node fault"], target=node.name) if fault.command == "fill-disk"]
        return faults + self._possible(["conflicting edit"], target=node.name)

    def _may_be_skipped(self, node: MailNode, marker: Marker, end: float) -> bool:
        """Whether the node may have been passed over before it loaded the change."""
        start = self.change_of[marker].start
        loaded = self._first_load([node], marker)
        is_late = min(loaded, end) - start >= FETCH_TIME
        # A report of an obstacle stands until the node tries again.
        return is_late or _any_between(self._obstacles(node), start - FETCH_TIME, min(loaded, end))

    def one_mail_server_goes_first(self) -> Iterator[str]:
        """Whichever node that is, no second one gets a change before it has baked there."""
        for subcluster in [*WITH_WAVES, WITH_DEFAULT_PLAN]:
            nodes = self.site.nodes_of(subcluster)
            for node in nodes:
                for marker, arrival in self.arrivals[node].items():
                    start = self.change_of[marker].start
                    # After a retry, another node can be the first.
                    if (start < self.site.safe_defaults_since or self._was_hurried(marker, node, arrival)
                            or self._has_joined(node, marker, arrival) or _any_between(self.retries[subcluster], start, arrival)):
                        continue
                    # An edited first node stays beside its substitute when a commit replaces the release.
                    if _any_between(self._edits(node), start - REPORT_TIME, start):
                        continue
                    earlier = [other for other in nodes if self.arrivals[other].get(marker, math.inf) < arrival
                               and not self._has_joined(other, marker, arrival)
                               and not self._may_prove_nothing(other, marker, arrival)]
                    if not earlier:
                        continue
                    self.checked["arrivals after a first node"] += 1
                    if marker.effect != GOOD:
                        yield f"{marker} got past {earlier[0].name} to {node.name} at {arrival}"
                    elif self._first_load(nodes, marker) + BAKE > arrival + CLOCK_ERROR:
                        yield f"{node.name} loaded {marker} at {arrival}, before it had baked on {earlier[0].name}"

    def only_evidence_stops_a_change(self) -> Iterator[str]:
        """A node that is silent, edited or full has not tried a good release, and so cannot fail it."""
        nodes = {node.name: node for node in self.site.nodes}
        for status in self.transcript.acknowledged("rollout status"):
            stop = status.response.get("stop")
            if not stop or stop["subcluster"] != status.subcluster:
                continue
            release = self._release(status.subcluster, stop["release"])
            changes = [self.change_of[marker] for marker in release - self._release(status.subcluster, stop["base"])
                       if marker in self.change_of]
            if markers.bad(release) or not any(change.start >= self.site.safe_defaults_since for change in changes):
                continue
            for failed in stop["nodes"]:
                edits = self.site.edits[failed["node"]]
                node = nodes[failed["node"]]
                if (all(load.markers - edits != release - edits for load in self.all_loads[node])
                        and not self._may_have_given_up(node, min(change.start for change in changes), status.end)):
                    yield f"{failed['node']} stopped {stop['release']} without loading it: {failed['reason']}"

    def _may_have_given_up(self, node: MailNode, start: float, end: float) -> bool:
        """A release seems to have killed a service that stops during its trial. The node may then try no other."""
        return _any_between(self._faults(node, "stop-service"), self._last_known_change(node, start), end)

    def canaries_go_first(self):
        for subcluster in WITH_WAVES:
            canary, *others = self.site.nodes_of(subcluster)
            for node in others:
                for marker, arrival in self.arrivals[node].items():
                    if (self._was_hurried(marker, node, arrival) or self._has_joined(node, marker, arrival)
                            or self._may_prove_nothing(canary, marker, arrival) or self._may_be_skipped(canary, marker, arrival)):
                        continue
                    self.checked["arrivals after a canary"] += 1
                    if marker.effect != GOOD:
                        yield f"{marker} got past the canary to {node.name} at {arrival}"
                    elif self._first_load([canary], marker) + BAKE > arrival + CLOCK_ERROR:
                        yield f"{node.name} loaded {marker} at {arrival}, before it had baked on the canary"

    def only_a_person_ends_a_stop(self):
        statuses = self.transcript.acknowledged("rollout status")
        stops = {}
        for status in statuses:
            stop = status.response.get("stop")
            if stop and stop["subcluster"] == status.subcluster:
                stops.setdefault((stop["change"], stop["time"]), status)
        for seen in stops.values():
            self.checked["stops"] += 1
            name = seen.subcluster
            stop = seen.response["stop"]
            stopped = self._release(name, stop["release"]) - self._release(name, stop["base"])
            retries = [retry for retry in self.retries[name] if _is_shared(stop) or retry.subcluster == name]
            until = _first_start(retries, seen.start)
            # Other subclusters show the stop too. A retry there releases its change to `global`, but not the origin's own.
            first_seen = min(status.start for status in statuses if _is_same_stop(status.response.get("stop"), stop))
            if _any_between([retry for retry in retries if retry.subcluster != name], first_seen, seen.start):
                stopped = markers.of_repository(stopped, name)
            # An undo of an undo brings a change back as a new one.
            stopped = {marker for marker in stopped if not self._has_returned(marker)}
            later = {marker for marker, change in self.change_of.items() if change.start > seen.end}
            for node in self.site.nodes_of(name):
                edits = self.site.edits[node.name]
                for load in self.loads[node]:
                    if load.time < until and load.markers & later - edits and (found := load.markers & stopped - edits):
                        yield f"{node.name} loaded {set(found)} at {load.time}, which was stopped by {seen.end}"
            for status in statuses:
                if status.subcluster == name and seen.end < status.start and status.end < until:
                    is_moving = status.response["state"] in ("running", "complete")
                    if is_moving and (found := stopped & self._release(name, status.response["release"])):
                        yield f"{set(found)} was stopped by {seen.end}, and then rolled out without a retry"

    def _has_returned(self, marker):
        numbers = [number for number, revision in self.histories[marker.repository].items() if marker in revision.markers]
        return numbers[-1] - numbers[0] >= len(numbers)

    def barriers_hold(self):
        """No later change reaches a node that is held or revoked, or whose subcluster is frozen or paused."""
        lifts = {"hold": ["unhold"], "revoke node": ["register"], "freeze": ["unfreeze"],
                 "pause": ["resume", "promote"]}
        for barrier in self.transcript.acknowledged(*lifts):
            target = barrier.target if barrier.kind in ("hold", "revoke node") else None
            endings = self._possible(lifts[barrier.kind], barrier.subcluster, target)
            if barrier.kind == "pause":
                endings += self._other_ends_of_pause(barrier)
            until = _first_start(endings, barrier.start)
            self.checked[f"changes during a {barrier.kind.replace('revoke node', 'revocation')}"] += sum(
                change.is_ok and change.subcluster == barrier.subcluster and barrier.end <= change.start < until
                for change in self.changes)
            for node in self.site.nodes_of(barrier.subcluster):
                if target not in (None, node.name):
                    continue
                self.checked["changes before a pause"] += self._last_chance(node, barrier) < barrier.end
                for marker, arrival in self.arrivals[node].items():
                    start = self.change_of[marker].start
                    if start < self._last_chance(node, barrier) or arrival >= until:
                        continue
                    is_requested = barrier.kind == "revoke node" and self._was_pulled(node, start, arrival)
                    if not is_requested and not (barrier.kind == "freeze" and self._was_hurried(marker, node, arrival)):
                        yield f"{node.name} loaded {marker} at {arrival} despite {barrier}"

    def _other_ends_of_pause(self, pause: Request) -> list[Request]:
        """A pause ends when all of its changes are undone. A stop replaces it, and ends with an undo or a retry."""
        name, status = pause.subcluster, pause.response["rollout"]
        reverts = [undo for undo in self.undos[name] if undo.end >= pause.start]
        if status["state"] != "paused":
            return reverts + self.retries[name]
        if pause.start < self.site.safe_defaults_since:
            return reverts + [retry for retry in self.retries[name] if self._may_have_stopped(pause, retry.end)]
        endings = [request for request in reverts + self.retries[name] if self._may_have_stopped(pause, request.end)]
        paused = self._release(name, status["release"]) ^ self._release(name, status["stable"])
        all_undone = max((_first_start([undo for undo in reverts if self._may_undo(undo, marker)], pause.start)
                          for marker in paused), default=0)
        return endings + [undo for undo in reverts if undo.start >= all_undone]

    def _may_undo(self, undo: Request, marker: Marker) -> bool:
        if not undo.is_ok or not undo.response.get("revision"):
            return True
        history = self.histories[marker.repository]
        number = self._global_revision(undo) if marker.repository == GLOBAL else undo.response.get("revision")
        if marker.repository not in (GLOBAL, undo.subcluster) or undo.response.get("subcluster") not in (None, undo.subcluster):
            return True
        return number in history and marker in history[number].markers ^ history[number - 1].markers

    def _may_have_stopped(self, pause: Request, end: float) -> bool:
        """Whether a paused rollout may have stopped by this time. No status need have shown a failure or an abort."""
        name = pause.subcluster
        shares_stops = self._may_have_pending_global(name, pause.start, end)
        signs = [status for status in self.stop_statuses
                 if status.subcluster == name or shares_stops and _is_shared(status.response["stop"])]
        signs += self._possible(["abort"], None if shares_stops else name)
        return bool(markers.bad(self._release(name, pause.response["rollout"]["release"]))) or _any_between(signs, pause.start, end)

    def _was_pulled(self, node: MailNode, start: float, arrival: float) -> bool:
        """An administrator's pull needs no node key. A daemon that is down loads its files later. See docs/security.md."""
        pulls = self._possible(["pull", "pull now", "retry on node"], target=node.name)
        return any(_any_between([pull], arrival - CLOCK_ERROR, arrival + CLOCK_ERROR) or "signal" in pull.response
                   or any(phase.is_mail_down or phase.is_service_down for phase in self._phases_between(node, pull.start, pull.end))
                   for pull in pulls if _any_between([pull], start, arrival))

    def _last_chance(self, node: MailNode, barrier: Request) -> float:
        """Until when a node may have fetched a change despite a barrier. A pause also holds what was already assigned."""
        stops = [stop.start for stop in self.transcript.acknowledged("stop timer")
                 if stop.target == node.name and self.site.safe_defaults_since <= stop.start <= barrier.end <= stop.end]
        return min(stops) if stops and barrier.kind == "pause" else barrier.end

    def _kills(self, node, start, end):
        faults = self._possible(["node fault"], target=node.name)
        return sum(fault.command == "kill" and start - CLOCK_ERROR <= fault.start <= end for fault in faults)

    def _had_outage_in_trial(self, node, loaded, reverted):
        """Whether the machine was frozen for the `confirm` time, from a load until its revert. See docs/nodes.md."""
        return any(fault.command == "pause" and fault.end - fault.start >= CONFIRM
                   and abs(fault.start - loaded) <= 1 and fault.end <= reverted + CLOCK_ERROR
                   for fault in self._possible(["node fault"], target=node.name))

    def _was_killed_in_trial_without_server(self, node, loaded, reverted):
        """Then the node cannot repeat the trial, and returns to its newest snapshot. See docs/nodes.md."""
        isolations = [fault for fault in self._possible(["node fault"], target=node.name) if fault.command == "isolate"]
        had_no_server = (self._may_not_count(node, loaded, reverted, ["revoke node"])
                         or any(fault.start <= reverted and loaded <= fault.end for fault in isolations))
        return had_no_server and self._kills(node, loaded, loaded + 1) > 0

    def _has_come_back(self, repository: str, tree: frozenset) -> bool:
        """Whether an undo or a fix has taken back a revision with this half of a tree, and a later one has it again."""
        history = self.histories[repository]
        numbers = [number for number, revision in history.items() if revision.markers == tree]
        for undo in range(numbers[0] + 1, numbers[-1] + 1) if numbers else ():
            subject = history[undo].subject
            undone = [number for named in self._selections(subject) for number in undos.selected(history, undo, named)]
            undone += [self.added[marker] for marker in history[undo - 1].markers - history[undo].markers]
            if any(min(undone, default=undo) <= number < undo for number in numbers):
                return True
        return False

    def _may_have_forgotten(self, node: MailNode, tree: frozenset, end: float) -> bool:
        """Whether a retry, or an undo of this very tree, may have cleared its failure."""
        retries = self.retries[node.subcluster] + self._possible(["retry on node"], target=node.name)
        if self.site.is_upgrade:
            # In the previous version, an undo clears all failures.
            retries += self.undos[node.subcluster]
        # The retry may have come between the assignment and the first load.
        since = min(self.change_of[marker].start if marker in self.change_of else 0 for marker in markers.bad(tree))
        edits = self.site.edits[node.name]
        halves = {name: markers.of_repository(tree, name) for name in (node.subcluster, GLOBAL)}
        return _any_between(retries, since, end) or any(
            self._has_come_back(name, half) or self._has_come_back(name, half - edits) for name, half in halves.items())

    def _allowed_trials(self, node: MailNode, start: float, end: float) -> int:
        """A trial is repeated once if it was interrupted, and once if the snapshots failed too. Edits make another tree."""
        frozen = [fault for fault in self._faults(node, "pause") if fault.end - fault.start >= CONFIRM]
        had_outage = _any_between(frozen + self._faults(node, "stop-service"), start, end)
        edits = sum(_any_between([edit], start - REPORT_TIME, end) for edit in self._edits(node))
        return 1 + bool(self._kills(node, start, end)) + had_outage + edits

    def _harmful_loads(self, node: MailNode) -> Iterator[tuple]:
        """Each time that the node gave a daemon files that it fails with, and whether it was certain to be healthy before."""
        active = frozenset()
        for previous, load in zip(self.loads[node], self.loads[node][1:]):
            active = active if previous.is_refused else previous.markers
            effects = {marker.effect for marker in markers.bad(load.markers)} - {TOXIC}
            is_service_down = self._was_service_down(node, load.time - CONFIRM, load.time + 1)
            is_same_trial = load.is_restart and load.markers == previous.markers
            # A tree that has passed its trial is a snapshot, which the node tries after any other failure.
            is_way_back = markers.can_pass(load.markers) and markers.bad(previous.markers)
            # These show only in the probe or the bake time, which a trial does not reach while the service is down.
            is_unnoticed = is_service_down and effects <= {*LATE, CLOSED, OPEN}
            if effects and not (load.is_by_hand or is_same_trial or is_way_back or is_unnoticed):
                yield "mail server", load, not markers.bad(active)
        for previous, load in zip(self.service_loads[node], self.service_loads[node][1:]):
            is_same_trial = load.is_restart and load.markers == previous.markers
            if markers.is_toxic(load.installed) and not (load.is_refused or load.is_by_hand or is_same_trial):
                # The node may not have seen a recent recovery yet.
                yield "service", load, not self._was_service_down(node, load.time - CONFIRM, load.time - 2 * CLOCK_ERROR)

    def failures_are_remembered(self):
        """A tree that has failed on a healthy daemon is not loaded there again, whatever has run in between."""
        for node in self.site.nodes:
            trials = collections.defaultdict(list)
            for daemon, load, was_healthy in self._harmful_loads(node):
                times = trials[daemon, load.markers]
                if load.time <= self.transcript.start or not (times or was_healthy):
                    continue
                self.checked["failed loads"] += 1
                times.append(load.time)
                is_too_often = len(times) > self._allowed_trials(node, times[0], load.time)
                if is_too_often and not self._may_have_forgotten(node, load.markers, load.time):
                    yield f"the {daemon} of {node.name} loaded {markers.bad(load.markers)} again at {load.time}"

    def reverts_need_no_server_and_no_space(self):
        nodes = {node.name: node for node in self.site.nodes}
        for fault in self.transcript.acknowledged("node fault"):
            if "not_reverted" not in fault.response:
                continue
            self.checked["reverts despite a fault"] += 1
            # A held node changes nothing, and one that is cut off may have missed the end of its hold.
            node = nodes[fault.target]
            if fault.response["not_reverted"] and not self._may_not_count(node, fault.start - 1, fault.end, ["hold"]):
                yield f"{node.name} kept {fault.response['not_reverted']} throughout {fault}"

    def stable_changes_stay(self):
        """A node leaves out a stable change only by returning to a tree that it has run, and only for a reason."""
        newest = frozenset().union(*(history[len(history)].markers for history in self.histories.values()))
        lasting = {marker for marker in newest if not self._has_returned(marker)}
        for node in self.site.nodes:
            edits = self.site.edits[node.name]
            statuses = [(status.end, self._stable(status) - edits) for status in self._statuses(node.subcluster)]
            first_run = {}
            running_since = 0
            for previous, load in zip(self.loads[node], self.loads[node][1:]):
                before, after = previous.markers - edits, load.markers - edits
                first_run.setdefault(before, previous.time)
                since, running_since = running_since, running_since if after == before else load.time
                lost = (before - after) & lasting
                if not lost or load.time <= self.transcript.start:
                    continue
                # The node knows of a stable release if it has fetched a change that was submitted later.
                fetched = max((self.change_of[marker].start for marker in before & self.change_of.keys()), default=0)
                if after not in first_run and any(time < fetched and lost & stable for time, stable in statuses):
                    yield f"{node.name} loaded a new tree without {set(lost)} at {load.time}"
                # Two interrupted trials reject a tree. While the service is down, the node tries all of its snapshots.
                is_excused = (self._kills(node, first_run[before], load.time) >= 2
                              or self._had_outage_in_trial(node, first_run[before], load.time)
                              or self._was_killed_in_trial_without_server(node, first_run[before], load.time)
                              or _any_between(self._faults(node, "stop-service"), first_run[before] - CONFIRM, load.time)
                              or self._was_service_down(node, load.time - CONFIRM, load.time)
                              or self._may_follow_ended_stop(node, lost, since, load.time))
                was_stable = any(time < load.time and stable == before for time, stable in statuses)
                if was_stable and before <= lasting and not is_excused:
                    yield f"{node.name} left a stable release that works at {load.time}, and lost {set(lost)}"

    def _may_follow_ended_stop(self, node: MailNode, lost: frozenset, loaded: float, left: float) -> bool:
        """Whether these changes were stopped and retried while the node ran them. It may act on the stop only afterward."""
        retries = [retry for retry in self.retries[node.subcluster] if _any_between([retry], loaded, left)]
        for status in self.stop_statuses:
            stop = status.response["stop"]
            stopped = self._release(stop["subcluster"], stop["release"]) - self._release(stop["subcluster"], stop["base"])
            if lost & stopped and _any_between(retries, status.start, left):
                return True
        return False

    # Services

    def services_load_revisions(self) -> Iterator[str]:
        """A service's files are installed one by one, so only a person's start can meet a mixture."""
        for node in self.site.nodes:
            revisions = {revision.markers & self.site.service_markers for revision in self.histories[node.subcluster].values()}
            self.checked["stopped services"] += len(self._faults(node, "stop-service"))
            for load in self.service_loads[node]:
                if load.time <= self.transcript.start or load.is_by_hand or load.is_refused:
                    continue
                self.checked["loads of a service"] += 1
                self.checked["killed services"] += markers.is_toxic(load.installed)
                if load.installed not in revisions:
                    yield f"the service of {node.name} loaded files at {load.time} that are no revision"
                if any(marker.effect == INVALID for marker in load.installed):
                    yield f"the service of {node.name} loaded files at {load.time} that the node's check rejects"

    def a_dead_daemon_admits_no_untested_files(self) -> Iterator[str]:
        """The other daemon may run a new release for one trial. Until that ends, the dead one is not started."""
        last = max(request.start for request in self.transcript.requests)
        for node in self.site.nodes:
            if not node.service:
                continue
            down = [phase for phase in self.phases[node] if phase.is_mail_down != phase.is_service_down]
            self.checked["changes while a daemon is down"] += sum(
                any(phase.start < change.end < phase.end for phase in down)
                for change in self.changes if change.is_ok and change.subcluster == node.subcluster)
            halts = self._faults(node, "kill", "pause")
            for period in daemons.untested_periods(self.phases[node]):
                start, end = period.start, min(period.end, last)
                halted = sum(max(0, min(end, halt.end) - max(start, halt.start)) for halt in halts)
                if (start > self.transcript.start and end - start - halted > TRIAL_TIME
                        and not self._may_not_count(node, start - 1, end, ["hold"])):
                    yield f"one daemon of {node.name} was down, and the other ran untested files from {start} to {end}"

    # Statuses

    def _rows(self, node: MailNode) -> Iterator[tuple[Request, dict, frozenset]]:
        """Each listing that shows a known release for the node, with its row and the markers of that release."""
        for listing in self.transcript.acknowledged("node status"):
            for row in listing.response:
                if row["node"] == node.name and row["revision"] and row[GLOBAL]["revision"]:
                    yield listing, row, self._release(node.subcluster, {"own": row, GLOBAL: row[GLOBAL]})

    def _may_seem_healthy(self, node: MailNode) -> dict[frozenset, list[daemons.Period]]:
        """When a node could report each tree as running. It learns of a failure only with its next check."""
        periods = collections.defaultdict(list)
        for phase, following in zip(self.phases[node], [*self.phases[node][1:], None]):
            if phase.can_pass:
                end = phase.end + CHECK_TIME * bool(following and following.is_service_stopped)
                if markers.bad(phase.mail):
                    end = min(end, phase.start + CHECK_TIME)
                periods[phase.mail].append(daemons.Period(phase.start, end))
        return periods

    def node_statuses_are_true(self):
        """What a row says must have been true when the node sent its report, whose age the row shows."""
        for listing in self.transcript.acknowledged("node status"):
            if len({row["node"] for row in listing.response}) < len(listing.response):
                yield f"{listing} has a node twice"
        for node in self.site.nodes:
            healthy = self._may_seem_healthy(node)
            delays = self.transcript.possible("server fault") + self._faults(node, "pause", "isolate")
            for listing, row, shown in self._rows(node):
                if not (row["running"] or row["state"] == "ok"):
                    continue
                self.checked["node statuses"] += 1
                periods = [period for period in healthy[shown - self.site.edits[node.name]] if period.start <= listing.end]
                what = f"{node.name} was shown running revision {row['revision']} with global {row[GLOBAL]['revision']}"
                if not periods:
                    yield f"{what} before its daemons were healthy with that"
                    continue
                sent = listing.start - row["age"] - REPORT_TIME
                if periods[-1].end >= sent:
                    continue
                # A report waits in the network or in a paused process until the fault ends.
                held_up = [fault.start - REPORT_TIME for fault in delays if _any_between([fault], sent, listing.end)]
                if (ended := max(period.end for period in periods)) < min([sent, *held_up]):
                    yield f"{what} by a report from long after {ended}, when that had ceased to be true"

    def waits_are_true(self):
        """When `eccfg rollout wait` succeeds, the nodes have loaded the change."""
        for wait in self.transcript.acknowledged("wait"):
            self.checked["successful waits"] += 1
            history = self.histories[wait.subcluster]
            [marker] = history[int(wait.target)].markers - history[int(wait.target) - 1].markers
            printed = wait.response["stderr"]
            nodes = self.site.nodes_of(wait.subcluster)
            late = [node for node in nodes if not self._has_loaded(node, marker, wait.end)]
            # It only warns about an unreachable member, and leaves the nodes that report there out of its count.
            if "warning: no response from" in printed:
                counted = int(re.search(r"is complete \((\d+) of", printed)[1])
                if counted <= len(nodes) - len(late):
                    continue
            for node in late:
                if not self._may_not_count(node, self.change_of[marker].start, wait.end):
                    yield f"{wait} succeeded before {node.name} had loaded {marker}: {printed}"

    def _has_loaded(self, node: MailNode, marker: Marker, time: float) -> bool:
        is_read_by_service = marker in self.site.service_markers
        return any(phase.start <= time and marker in phase.mail and (marker in phase.service or not is_read_by_service)
                   for phase in self.phases[node])

    def secrets_stay_secret(self):
        for request in self.transcript.requests:
            if PLAINTEXT in json.dumps(request.response):
                yield f"the response to {request} has a secret"
        for backup in self.transcript.acknowledged("backup"):
            if backup.response["has_plaintext"]:
                yield f"a repository in {backup} has a secret"
        for file in [*self.site.directory.glob("*.log"), *self.site.backups.values()]:
            if PLAINTEXT.encode() in file.read_bytes():
                yield f"{file.name} has a secret"


def _read(load: Union[Load, ServiceLoad]) -> frozenset:
    """The markers that a daemon has read."""
    return load.installed if isinstance(load, ServiceLoad) else load.markers


def _is_shared(stop: dict) -> bool:
    return stop["release"][GLOBAL] != stop["base"][GLOBAL]


def _due(change):
    """When a scheduled change is due, on the transcript's clock. None for any other change."""
    if "at" not in change.options:
        return None
    return datetime.datetime.fromisoformat(change.options["at"]).timestamp() - time.time() + now() - CLOCK_ERROR


def _is_same_stop(shown, stop):
    """`change` is left out, because it depends on the subcluster whose status shows the stop."""
    return shown is not None and all(shown[field] == stop[field] for field in ("subcluster", "release", "time"))


def _any_between(requests, start, end):
    """Whether one of the requests may have taken effect in this period."""
    return any(request.start <= end and request.end >= start for request in requests)


def _first_start(requests, since):
    """The earliest start of the requests that may have taken effect after `since`."""
    return min((request.start for request in requests if request.end >= since), default=math.inf)
