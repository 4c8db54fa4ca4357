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
# Seconds that a mail server is given to become healthy.
CONFIRM = 4


class Fleet:
    """A configuration is a revision number and a word, such as `7 good` or `8 unhealthy`. mta0 is the canary."""

    def __init__(self, cluster, count):
        self.cluster = cluster
        hosts.create_for_nodes(count, len(cluster.members))
        cluster.create_subcluster(SUBCLUSTER)
        self.commit("good")
        self.nodes = [Node(number, cluster) for number in range(count)]
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda node: node.bootstrap(SUBCLUSTER), self.nodes))
        self.start()

    def start(self):
        for node in self.nodes:
            node.start()

    def configure(self, rollout="", nodes=""):
        """Commits settings and waits until all nodes have the file."""
        self.commit_settings(rollout, nodes)
        until("all nodes have the settings", lambda: self.all_have_reported("global"))

    def commit_settings(self, rollout="", nodes=""):
        """The settings take effect at once. During a rollout, the file reaches the nodes only with the next release."""
        self.cluster.commit_global("ecconfigd.conf", f"""nodes {{ confirm = {CONFIRM} {nodes} }}
group "canary" {{ nodes = ( "mta0" ) }}
rollout "{SUBCLUSTER}" {{ {rollout} }}
""")

    def all_have_reported(self, subcluster=SUBCLUSTER):
        rows = self.get(f"/nodes?subcluster={subcluster}&consistent") or []
        current = (row for row in rows if not (row["global"] if subcluster == "global" else row)["is_behind"])
        return {row["node"] for row in current} == {node.name for node in self.nodes}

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

    def try_commit(self, word, keeps=None, retry=None):
        """Returns the new configuration if the commit was acknowledged.

        If `keeps` is the newest configuration, it stays unchanged, and the commit changes another file.
        `retry` is the ID of a stopped change, whose stop the commit ends.
        """
        head = self.get(f"/subclusters/{SUBCLUSTER}?consistent")
        if not head or not head["commit"]:
            return None
        value = f"{head['revision'] + 1} {word}"
        content, padding = (keeps, value.encode()) if keeps else (value, b"")
        commit = pack.commit(head["commit"], content, 1_700_000_000 + head["revision"], padding)
        body = pack.push(head["commit"], *commit, option=retry and f"retry={retry}")
        response = self._request("POST", f"/config/{SUBCLUSTER}/git-receive-pack", body=body,
                                 headers={"Content-Type": "application/x-git-receive-pack-request"})
        return value if response and pack.reason(response) is None else None

    def commit(self, word, keeps=None, retry=None):
        return until("a commit is accepted", lambda: self.try_commit(word, keeps, retry))

    def stopped_change(self):
        return (self.rollout("stop") or {}).get("change")

    def wait_for_stop(self):
        """Returns the ID of the stopped change."""
        return until("the rollout stops", self.stopped_change)

    def rollout(self, field):
        return (self.get(f"/subclusters/{SUBCLUSTER}/rollout?consistent") or {}).get(field)

    def command(self, command, release):
        """Sends a rollout command for a release from the status. Returns the status code of the response."""
        body = json.dumps({"command": command, "release": {part: release[part]["commit"] for part in ("own", "global")}})
        return self.cluster.request(0, "POST", f"/subclusters/{SUBCLUSTER}/rollout", body=body,
                                    headers={"Content-Type": "application/json"})[0]

    def outcomes(self):
        """The revision and outcome of the last rollouts, newest first."""
        history = self.get(f"/subclusters/{SUBCLUSTER}/rollout/history?consistent") or []
        return [(record["release"]["own"]["revision"], record["outcome"]) for record in history]

    def have_seen(self, value):
        return [node for node in self.nodes if node.has_seen(value)]

    def wait_for(self, value):
        until(f"all nodes run {value}", lambda: all(node.runs(value) for node in self.nodes))


def revision(value):
    return int(value.split()[0])


def until(condition, probe):
    """Polls `probe` and returns its first truthy result."""
    end = time.monotonic() + TIMEOUT
    while not (found := probe()):
        if time.monotonic() > end:
            raise RuntimeError(f"timed out after {TIMEOUT} s waiting until {condition}")
        time.sleep(0.1)
    return found
