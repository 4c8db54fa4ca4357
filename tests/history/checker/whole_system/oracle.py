"""Checks the requests and responses against the history that git clones, and against what the mail servers loaded.

No rule depends on how fast anything is. A node may act on an old assignment at any time, so a rule that forbids
something from some moment on looks only at the changes that were submitted after that moment. A rule has an exemption
only where docs/rollouts.md or docs/nodes.md names a limit.
"""

import collections
import datetime
import json
import math
import re
import time
from collections.abc import Iterator

from history import REJECTED

from . import markers
from .mail_node import MailNode
from .markers import CLOSED, GLOBAL, GOOD, INVALID, LATE, OPEN, Marker
from .site import BAKE, CONFIRM, DIRECT, PLAINTEXT, SUBCLUSTERS, WITH_DEFAULT_PLAN, WITH_WAVES
from .transcript import Request, now

# Seconds by which two readings of the clocks can be off.
CLOCK_ERROR = 0.03
UNDO = ("undo", "fix")
# Seconds after which a rollout skips a watching node that has not fetched its release.
FETCH_TIME = 15


class Oracle:
    """Each rule yields its violations, and counts in `checked` the cases in which it could have found one."""

    def __init__(self, site):
        self.site = site
        self.transcript = site.transcript
        self.histories = site.histories()
        self.checked = collections.Counter()
        self.changes = [request for request in self.transcript.requests if request.markers]
        self.change_of = {marker: change for change in self.changes for marker in change.markers}
        self.loads = {node: node.loads() for node in site.nodes}
        # The revision that has added each marker.
        self.added = {}
        for history in self.histories.values():
            for number, revision in reversed(history.items()):
                self.added |= dict.fromkeys(revision.markers, number)
        # When each node first loaded each of the transcript's markers, except for its own edits.
        self.arrivals = {node: {} for node in site.nodes}
        for node, arrivals in self.arrivals.items():
            for load in reversed(self.loads[node]):
                arrivals |= dict.fromkeys((load.markers - site.edits[node.name]) & self.change_of.keys(), load.time)
        self.undos = {subcluster: self._undos(subcluster) for subcluster in SUBCLUSTERS}
        self.retries = {subcluster: self._retries(subcluster) for subcluster in SUBCLUSTERS}

    def problems(self):
        rules = [
            self.responses_are_true, self.commits_lose_nothing, self.waiting_changes_wait, self.revoked_tokens_do_nothing,
            self.backups_are_consistent, self.releases_are_whole_and_checked, self.a_mail_server_confirms,
            self.canaries_go_first, self.one_mail_server_goes_first, self.only_evidence_stops_a_change,
            self.only_a_person_ends_a_stop, self.barriers_hold, self.failures_are_remembered,
            self.reverts_need_no_server_and_no_space, self.stable_changes_stay,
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
                is_undo = subject.startswith(("Undo", "Roll back", "Remove the bad"))
                if not is_undo and any(subject != f"Change {marker.number}" for marker in difference):
                    yield f"revision {number} of {repository} ({subject}) changes {set(difference)}"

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
        revisions = {revision.commit: revision for history in self.histories.values() for revision in history.values()}
        for backup in self.transcript.acknowledged("backup"):
            heads = backup.response["heads"]
            if backup.response["skipped"]:
                continue
            self.checked["backups"] += 1
            if not set(heads.values()) <= revisions.keys():
                yield f"{backup} has {heads}, which are not all in the history"
                continue
            for subcluster, commit in heads.items():
                if torn := self._is_torn(revisions[commit].markers | revisions[heads[GLOBAL]].markers, subcluster):
                    yield f"{backup} has half of {torn}"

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
        return min((load.time for node in nodes for load in self.loads[node] if marker in load.markers), default=math.inf)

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

    def _may_seem_unhealthy(self, node, marker, end):
        """Whether another change, or an earlier attempt at this one, may have made the node drop out of the count."""
        start = self.change_of[marker].start
        is_retried = _any_between(self.retries[node.subcluster], start, end)
        # Its recovery is certain to have been reported only when it has fetched a change after that.
        fetched = [self.change_of[other].start for other, arrival in self.arrivals[node].items() if arrival < start]
        since = max(fetched, default=0)
        loads = [load for load in self.loads[node] if load.time <= end]
        for load, following in zip(loads, [*loads[1:], None]):
            causes = markers.bad(load.markers) - (set() if is_retried else {marker})
            if causes and (following is None or following.time >= since):
                return True
        return False

    def _may_have_skipped_stable(self, node, start, end):
        """A node cannot stop a rollout unless the stable release has worked on it."""
        statuses = self._statuses(node.subcluster)
        before = [status for status in statuses if status.end < start]
        after = [status for status in statuses if status.start > end]
        during = [status for status in statuses if status.end >= start and status.start <= end]
        edits = self.site.edits[node.name]
        loaded = {load.markers - edits for load in self.loads[node] if load.time < end}
        return any(self._stable(status) - edits not in loaded for status in before[-1:] + during + after[:1])

    def _may_prove_nothing(self, node: MailNode, marker: Marker, end: float) -> bool:
        start = self.change_of[marker].start
        return (self._may_not_count(node, start, end) or self._may_seem_unhealthy(node, marker, end)
                or self._may_have_skipped_stable(node, start, end))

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
                if all(load.markers - edits != release - edits for load in self.loads[nodes[failed["node"]]]):
                    yield f"{failed['node']} stopped {stop['release']} without loading it: {failed['reason']}"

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
            is_shared = stop["release"][GLOBAL] != stop["base"][GLOBAL]
            retries = [retry for retry in self.retries[name] if is_shared or retry.subcluster == name]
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
                # A pause ends with its rollout. After a stop, only these let a later change through.
                endings += self.undos[barrier.subcluster] + self.retries[barrier.subcluster]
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
                    # An administrator's pull needs no node key.
                    is_requested = barrier.kind == "revoke node" and _any_between(
                        self._possible(["pull", "pull now"], target=node.name), start, arrival)
                    if not is_requested and not (barrier.kind == "freeze" and self._was_hurried(marker, node, arrival)):
                        yield f"{node.name} loaded {marker} at {arrival} despite {barrier}"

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

    def failures_are_remembered(self):
        """A healthy mail server gets a bad tree once, or twice if the first trial was interrupted."""
        for node in self.site.nodes:
            on_node = self._possible(["retry on node"], target=node.name)
            retries = self.retries[node.subcluster] + self.undos[node.subcluster] + on_node
            loads = self._recent_loads(node)
            trials = collections.defaultdict(list)
            for previous, load in zip(loads, loads[1:]):
                causes = markers.bad(load.markers)
                if not causes or markers.bad(previous.markers) or load.is_by_hand:
                    continue
                self.checked["failed loads"] += 1
                times = trials[load.markers]
                times.append(load.time)
                # The retry may have come between the assignment and the first load.
                since = min(self.change_of[marker].start if marker in self.change_of else 0 for marker in causes)
                allowed = 2 if self._kills(node, times[0], load.time) else 1
                if len(times) > allowed and not _any_between(retries, since, load.time):
                    yield f"{node.name} loaded {causes} again at {load.time}"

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
            for previous, load in zip(self.loads[node], self.loads[node][1:]):
                before, after = previous.markers - edits, load.markers - edits
                first_run.setdefault(before, previous.time)
                lost = (before - after) & lasting
                if not lost or load.time <= self.transcript.start:
                    continue
                # The node knows of a stable release if it has fetched a change that was submitted later.
                fetched = max((self.change_of[marker].start for marker in before & self.change_of.keys()), default=0)
                if after not in first_run and any(time < fetched and lost & stable for time, stable in statuses):
                    yield f"{node.name} loaded a new tree without {set(lost)} at {load.time}"
                # Two interrupted trials reject a tree, and a retry shows that it may have been withdrawn.
                is_excused = (self._kills(node, first_run[before], load.time) >= 2
                              or self._had_outage_in_trial(node, first_run[before], load.time)
                              or self._was_killed_in_trial_without_server(node, first_run[before], load.time)
                              or _any_between(self.retries[node.subcluster], first_run[before], load.time))
                was_stable = any(time < load.time and stable == before for time, stable in statuses)
                if was_stable and before <= lasting and not is_excused:
                    yield f"{node.name} left a stable release that works at {load.time}, and lost {set(lost)}"

    # Statuses

    def node_statuses_are_true(self):
        """A report can be late, but what it says must have been true."""
        nodes = {node.name: node for node in self.site.nodes}
        healthy_since = {}
        for node in self.site.nodes:
            for load in reversed(self.loads[node]):
                if all(marker.effect in (GOOD, *LATE) for marker in load.markers):
                    healthy_since[node.name, load.markers - self.site.edits[node.name]] = load.time
        for listing in self.transcript.acknowledged("node status"):
            if len({row["node"] for row in listing.response}) < len(listing.response):
                yield f"{listing} has a node twice"
            for row in listing.response:
                is_known = row["revision"] and row[GLOBAL]["revision"]
                if not is_known or not (row["running"] or row["state"] == "ok"):
                    continue
                self.checked["node statuses"] += 1
                name = row["node"]
                shown = self._release(nodes[name].subcluster, {"own": row, GLOBAL: row[GLOBAL]})
                if healthy_since.get((name, shown - self.site.edits[name]), math.inf) > listing.end:
                    yield (f"{name} was shown running revision {row['revision']} with global {row[GLOBAL]['revision']} "
                           "before its mail server was healthy with that")

    def waits_are_true(self):
        """When `eccfg rollout wait` succeeds, the nodes have loaded the change."""
        for wait in self.transcript.acknowledged("wait"):
            self.checked["successful waits"] += 1
            history = self.histories[wait.subcluster]
            [marker] = history[int(wait.target)].markers - history[int(wait.target) - 1].markers
            printed = wait.response["stderr"]
            nodes = self.site.nodes_of(wait.subcluster)
            late = [node for node in nodes if self.arrivals[node].get(marker, math.inf) > wait.end]
            # It only warns about an unreachable member, and leaves the nodes that report there out of its count.
            if "warning: no response from" in printed:
                counted = int(re.search(r"is complete \((\d+) of", printed)[1])
                if counted <= len(nodes) - len(late):
                    continue
            for node in late:
                if not self._may_not_count(node, self.change_of[marker].start, wait.end):
                    yield f"{wait} succeeded before {node.name} had loaded {marker}: {printed}"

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
