"""A rolling upgrade, as in docs/upgrade.md, in place of the random faults."""

import math

from fleet import until
from history import OK

from .transcript import now

# Seconds for which the site runs after each step.
INTERVAL = 6


class RollingUpgrade:
    """Each `run` performs one stage, so that a checkpoint meets each mixture of versions."""

    def __init__(self, site, old, new, stopping, report):
        self.site = site
        self.stopping = stopping
        self.report = report
        site.safe_defaults_since = math.inf
        site.is_upgrade = True
        first, *middle, last = site.members
        early = site.nodes[::2]
        self.stages = [
            # New nodes with old servers, and a member that is downgraded again.
            [(early, new), ([first], new), ([first], old), ([first], new), (middle, new)],
            # Old nodes with new servers, and a node that is downgraded again.
            [([last], new), (early[:1], old)],
            [(site.nodes, new)],
        ]

    def run(self):
        for machines, binaries in self.stages.pop(0):
            self.stopping.wait(INTERVAL)
            self.report(f"installing {binaries} on {' '.join(machine.name for machine in machines)}")
            for machine in machines:
                if machine in self.site.members:
                    self._upgrade_member(machine, binaries)
                else:
                    machine.upgrade(binaries)
        until("the cluster has the newest format that all members support", self._has_common_format)
        if self.site.safe_defaults_since == math.inf:
            self._require_rejection_of_new_setting()

    def _require_rejection_of_new_setting(self) -> None:
        """The member that is still old would ignore the whole file."""
        member = self.site.members[0]

        def attempt() -> bool:
            head = self.site.get("read", member, "/subclusters/global?consistent")
            change = {"action": "write", "path": "ecconfigd.conf", "content": "probe { revert = no }\n"}
            body = {"expected_revision": head and head["revision"], "message": "Use a new setting", "changes": [change]}
            request = head and self.site.api(self.site.begin("settings"), member, "POST", "/subclusters/global/commits", body)
            if request and request.is_ok:
                raise RuntimeError(f"{request} was accepted before the format was raised")
            return bool(request) and "needs cluster format 2" in str(request.response)

        until("a new setting is rejected", attempt)

    def _has_common_format(self):
        listing = self.site.get("read", self.site.members[0], "/members")
        if not listing or not all(member["standing"] for member in listing["members"]):
            return False
        supported = [member["standing"]["newest_format"] for member in listing["members"]]
        if listing["format"] >= 2:
            self.site.safe_defaults_since = min(self.site.safe_defaults_since, now())
        return listing["format"] == min(supported)

    def _upgrade_member(self, member, binaries):
        request = self.site.begin("server fault", command=f"upgrade {member.name}")
        member.stop()
        member.binaries = binaries
        member.start()
        member.wait()
        self.site.cluster.wait_for_members()
        request.finish(OK, {})
