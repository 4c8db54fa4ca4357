"""Creates the cluster, queries it and waits for it."""

import json
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import hosts
from connection import Connection, NoResponse
from member import PORT, Member

TIMEOUT = 120


class Cluster:
    """The members and the network between them."""

    def __init__(self, count, binaries, directory, seed, baseline):
        self.network = hosts.create(count, seed, baseline)
        self.members = [Member(number, binaries, directory) for number in range(count)]
        self.directory = directory
        self.password = ""
        # Problems that no client could observe.
        self.problems = []

    def create(self, registers):
        """Starts the servers, joins them into a cluster and creates the subclusters."""
        for member in self.members:
            member.start()
        for member in self.members:
            member.wait()
        first = self.members[0]
        self.password = first.password()
        self._list_members()
        for member in self.members[1:]:
            member.join(first, self.password)
            member.stop()
            member.start()
            member.wait()
        self.wait_for_members()
        for register in registers:
            self.create_subcluster(register)

    def create_subcluster(self, name):
        """It has no templates, because each commit replaces all files, and deleting ecelerity.conf is an error."""
        self.request(0, "PUT", f"/subclusters/{name}/without-templates")

    def _list_members(self):
        """Lists the members in global/msgc_server.conf."""
        lines = "".join(f'{m.name} = "{hosts.address(m.number)}:{PORT}"\n' for m in self.members)
        self.commit_global("msgc_server.conf", f"msgc_server {{\npeers = [\n{lines}]\n}}\n")

    def commit_global(self, name, content):
        """Commits a file to global through the first member."""
        clone = Path(tempfile.mkdtemp(dir=self.directory))

        def git(*args):
            options = ["-c", "http.sslVerify=false", "-c", "user.name=history", "-c", "user.email=history@localhost"]
            subprocess.run(["git", *options, *args], check=True, capture_output=True, stdin=subprocess.DEVNULL)

        git("clone", "--quiet", "--branch", "boot", self.url(0, "global"), clone)
        (clone / name).write_text(content)
        git("-C", clone, "add", "--all")
        git("-C", clone, "commit", "--quiet", "-m", f"Change {name}")
        git("-C", clone, "push", "--quiet", "origin", "HEAD:boot")

    def url(self, number, repository):
        return f"https://admin:{self.password}@{hosts.client_address(number)}:{PORT}/config/{repository}"

    def request(self, number, method, path, timeout=20, body=None, headers=()):
        """Sends one request on a new connection."""
        connection = Connection(hosts.client_address(number), PORT, self.password, 3)
        try:
            status, _, content = connection.request(method, path, body, headers, timeout)
            return status, content
        finally:
            connection.close()

    def roles(self, number):
        """Returns {name: role} as seen by this member, or {} if the request fails."""
        try:
            status, content = self.request(number, "GET", "/members", 3)
        except NoResponse:
            return {}
        if status != 200:
            return {}
        return {member["name"]: member["role"] for member in json.loads(content)["members"]}

    def wait_for_members(self, timeout=TIMEOUT):
        """Waits until every member sees all members and one leader, and all except the read replicas can vote."""
        if len(self.members) == 1:
            return
        end = time.monotonic() + timeout
        seen = {}
        while time.monotonic() < end:
            seen = {member.name: self.roles(member.number) for member in self.members}
            caught_up = not any(member.is_catching_up() for member in self.members)
            if caught_up and all(self._is_complete(roles) for roles in seen.values()):
                return
            time.sleep(0.5)
        raise RuntimeError(f"the cluster did not recover within {timeout} s: {seen}")

    def _is_complete(self, roles):
        role_names = list(roles.values())
        return set(roles) == {member.name for member in self.members} \
            and role_names.count("leader") == 1 and all((roles[m.name] == "learner") == m.is_read_replica for m in self.members)

    def leader(self):
        """The number of the member that most members consider the leader."""
        running = [m.number for m in self.members if m.runs() and not m.paused]
        with ThreadPoolExecutor() as pool:
            votes = [[n for n, role in roles.items() if role == "leader"] for roles in pool.map(self.roles, running)]
        names = [name for leaders in votes for name in leaders]
        return int(max(names, key=names.count)[1:]) if names else None

    def heal(self):
        """Removes all faults."""
        self.network.set({})
        for member in self.members:
            member.resume()
            had_hog = member.disk.has_hog
            member.disk.free()
            # Recovery from a crash has to write, and a hog takes even the reserve. systemd retries until there is space.
            if member.has_exited() and not (had_hog and member.lacked_space_to_start()):
                self.problems.append(f"{member.name} exited unexpectedly: {member.log_tail()}")
            if not member.runs():
                member.start()
