"""A site's files, and what its administrators and nodes do."""

import random
import time

from server import TIMEOUT

CHANGES_PER_ROLLOUT = 4
DOMAINS = 200
NODES = [f"mta{number}" for number in range(12)]
MAIN_FILE = "default/ecelerity.conf"
"""It never changes."""
SETTINGS = 'group "canary" { nodes = ( "mta0" ) }\nrollout {\n  waves = ( "canary" "50%" "100%" )\n  bake = 0s\n}\n'


def domain_file(number):
    return f"default/domains.d/d{number}.conf"


def domain(number, version):
    text = f'Domain "d{number}.example" {{\n  Max_Outbound_Connections = 5\n  Retry_Interval = {600 + version}\n}}\n'
    return {domain_file(number): text}


def first_files():
    files = {MAIN_FILE: 'ESMTP_Listener { Listen ":25" { } }\ninclude "domains.d"\ninclude "node.conf"\n'}
    for number in range(DOMAINS):
        files |= domain(number, 0)
    for node in NODES:
        files[f"{node}/node.conf"] = f'Hostname = "{node}.example.com"\n'
    return files


def changes(rollouts):
    """The files that each change writes. They are the same in every run."""
    chooser = random.Random(1)
    return [domain(chooser.randrange(DOMAINS), version + 1) for version in range(rollouts * CHANGES_PER_ROLLOUT)]


class Site:
    def __init__(self, server):
        self.server = server
        self.assignments = {}

    def create(self, files):
        self.server.add_approver()
        self.server.request("PUT", "/subclusters/staging")
        self.commit(files, "staging")
        self.commit(files)
        self.roll_out()
        self.configure(SETTINGS)

    def configure(self, settings):
        self.commit({"ecconfigd.conf": settings}, "global")
        self.roll_out()

    def age(self, rollouts):
        # Validation stores nothing, and would take most of the time.
        self.configure(SETTINGS + "validation { errors = off warnings = off refuse_risks = () }\n")
        for number, files in enumerate(changes(rollouts), 1):
            if number % 10 == 0:
                self.approve(self.commit(files, propose=True))
            else:
                self.commit(files)
            if number % CHANGES_PER_ROLLOUT == 0:
                self.roll_out()
            if number % 1000 == 0:
                print(f"created {number:,} changes", flush=True)
        self.configure(SETTINGS)

    def revision(self, subcluster="default"):
        return self.server.get(f"/subclusters/{subcluster}")["revision"]

    def commit(self, files, subcluster="default", propose=False):
        return self.server.post(f"/subclusters/{subcluster}/commits", {
            "expected_revision": self.revision(subcluster),
            "message": f"Change {next(iter(files))}",
            "changes": [{"action": "write", "path": path, "content": text} for path, text in files.items()],
            "propose": propose,
        })

    def approve(self, proposed):
        path = f"/subclusters/default/proposals/{proposed['proposal']}"
        if not self.server.post(path, {"commit": proposed["commit"]}, "netops").get("revision"):
            raise RuntimeError(f"proposal {proposed['proposal']} was not committed")

    def roll_out(self):
        """The nodes poll until the newest revision is stable."""
        revision = self.revision()
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            for node in NODES:
                while self.poll(node):
                    pass
            if all(assigned["stable"]["own"]["revision"] == revision for assigned in self.assignments.values()):
                return
            # The response comes after the planner's next step, so the nodes do not spin.
            status = self.server.get("/subclusters/default/rollout")
        raise RuntimeError(f"the rollout of revision {revision} did not complete: {status}")

    def poll(self, node):
        """Reports that the node is healthy with its last assignment. Returns whether it has a new one."""
        last = self.assignments.get(node)
        path = f"/subclusters?name=default&name=global&rollouts={node}"
        heads = self.server.post(path, report(node, last) if last else {}, "ecuser")
        assigned = next(head["assignment"] for head in heads if "assignment" in head)
        self.assignments[node] = assigned
        # One fetch of each release fills the server's segment cache as twelve would.
        if last and node == NODES[0] and assigned["release"]["own"] != last["release"]["own"]:
            self.fetch(assigned["release"]["own"]["commit"], last["release"]["own"]["commit"])
        return assigned != last

    def fetch(self, want, have):
        body = f"0032want {want}\n00000032have {have}\n0009done\n".encode()
        content_type = "application/x-git-upload-pack-request"
        if b"PACK" not in self.server.request("POST", "/config/default/git-upload-pack", body, "ecuser", content_type):
            raise RuntimeError(f"cannot fetch {want}")


def report(node, assignment):
    release = {name: half["commit"] for name, half in assignment["release"].items()}
    agent = {
        "handled": {"epoch": assignment["epoch"], "generation": assignment["generation"],
                    "retries": assignment.get("retries", 0), "release": release},
        "checked_out": release,
        "loaded": release,
        "health": "healthy",
        "has_mail_server": True,
        "updates": "watch",
    }
    return {"node": node, "subcluster": "default", "instance": 1, "version": "1", "agent": agent, "health_age": 0}
