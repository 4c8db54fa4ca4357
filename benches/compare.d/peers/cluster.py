"""A cluster of ecconfigd servers."""

import json
import os
import subprocess
import time

from peers.ecconfigd import Ecconfigd

TIMEOUT_S = 60


class Cluster:
    """The first member has the repository before the others join."""

    def __init__(self, bench, programs, count):
        self.bench = bench
        self.programs = programs
        self.members = [bench.add(self._member(number)) for number in range(count)]
        first = self.members[0]
        self.clients = bench.clients_of(first)
        self._list_members()
        for member in self.members[1:]:
            self._join(member, first)
        if count > 1:
            self.wait_for_voters(count)

    def _member(self, number):
        directory = self.bench.new_server_directory()
        boot = directory / "ecconfigd/opt/msys/ecelerity/etc/cluster.boot"
        boot.parent.mkdir(parents=True)
        boot.write_text(f"cluster_name=default\nnode_name=m{number}\n")
        return Ecconfigd(directory, self.programs, None if number else self.bench.history)

    def wait_until_idle(self):
        for member in self.members:
            member.process.wait_until_idle(0.2)

    def _list_members(self):
        lines = "".join(f'm{number} = "127.0.0.1:{member.port}"\n' for number, member in enumerate(self.members))
        self.commit_global("msgc_server.conf", f"msgc_server {{ peers = [\n{lines}] }}\n")

    def commit_global(self, name, content):
        first, clone = self.members[0], self.bench.new_directory()
        url = first.clone_url().replace("/default", "/global")
        self.clients.git("clone", "--quiet", url, clone)
        (clone / name).write_text(content)
        self.clients.git("add", ".", cwd=clone)
        self.clients.git("commit", "--quiet", "--message", f"Change {name}", cwd=clone)
        self.clients.git("push", "--quiet", cwd=clone)

    def _join(self, member, first):
        subprocess.run(
            [self.programs / "eccfg", "--root", member.root, "--username", "admin", "join",
             "--fingerprint", first.fingerprint(), f"127.0.0.1:{first.port}"],
            env={**os.environ, "ECCFG_PASSWORD": first.passwords["admin"]}, check=True,
            stdin=subprocess.DEVNULL, capture_output=True)
        member.process.stop()
        member.start()
        member.account = first.account

    def member_list(self, member):
        """The member list as this member sees it."""
        done = subprocess.run(
            ["curl", "--silent", "--cacert", member.certificates / "server.crt", "--user", member.account,
             f"https://localhost:{member.port}/members"], capture_output=True, text=True)
        return json.loads(done.stdout)["members"] if done.stdout.startswith("{") else []

    def wait_for_voters(self, count):
        end = time.monotonic() + TIMEOUT_S
        while sum(member["role"] in ("leader", "follower") for member in self.member_list(self.members[0])) < count:
            if time.monotonic() > end:
                raise RuntimeError(f"the cluster did not reach {count} voters")
            time.sleep(0.1)

    def leader(self):
        for member in self.members:
            for entry in self.member_list(member):
                if entry["role"] == "leader":
                    return next(m for m in self.members if entry["address"].endswith(f":{m.port}"))
        return None
