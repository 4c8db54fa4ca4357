"""The nodes of one subcluster, and a client that commits to it."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import hosts
import pack
from cluster import TIMEOUT
from connection import NoResponse
from node import Node

SUBCLUSTER = "fleet"


class Fleet:
    """A configuration is one file that names its revision, such as `revision 7`."""

    def __init__(self, cluster, count):
        self.cluster = cluster
        hosts.create_for_nodes(count, len(cluster.members))
        cluster.create_subcluster(SUBCLUSTER)
        self.commit()
        # A node gets its first files from one member, which may be a read replica that is behind.
        until("all members have the commit", lambda: all(map(self._has_file, cluster.members)))
        self.nodes = [Node(number, cluster) for number in range(count)]
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda node: node.bootstrap(SUBCLUSTER), self.nodes))
        for node in self.nodes:
            node.start()

    def _has_file(self, member):
        return self.cluster.request(member.number, "GET", f"/config/{SUBCLUSTER}/boot/{pack.FILE}")[0] == 200

    def get(self, path):
        """Returns the JSON from the first member that responds successfully."""
        response = self._request("GET", path)
        return response and json.loads(response)

    def _request(self, method, path, **options):
        for member in self.cluster.members:
            try:
                status, content = self.cluster.request(member.number, method, path, 5, **options)
                if status == 200:
                    return content
            except NoResponse:
                pass
        return None

    def _try_commit(self):
        """Returns the new configuration if the commit was acknowledged."""
        head = self.get(f"/subclusters/{SUBCLUSTER}?consistent")
        if not head or not head["commit"]:
            return None
        value = f"revision {head['revision'] + 1}"
        body = pack.push(head["commit"], *pack.commit(head["commit"], value, 1_700_000_000 + head["revision"]))
        response = self._request("POST", f"/config/{SUBCLUSTER}/git-receive-pack", body=body,
                                 headers={"Content-Type": "application/x-git-receive-pack-request"})
        return value if response and pack.reason(response) is None else None

    def commit(self):
        return until("a commit is accepted", self._try_commit)

    def wait_for(self, value):
        until(f"all nodes run {value}", lambda: all(node.runs(value) for node in self.nodes))


def until(condition, probe):
    """Polls `probe` and returns its first truthy result."""
    end = time.monotonic() + TIMEOUT
    while not (found := probe()):
        if time.monotonic() > end:
            raise RuntimeError(f"timed out after {TIMEOUT} s waiting until {condition}")
        time.sleep(0.1)
    return found
