"""See benches/age."""

import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path

from history import MAIN_FILE, Site, changes, domain, domain_file, first_files
from server import Server

ROLLOUTS = 5000
PAGES = """
    / rollouts rollout?s=default rollout?s=default&r={previous} promote?s=default
    changes proposals proposal?s=default&name={proposal}
    history history?s=default history?{file} history?{unchanged_file} history?author=nobody history?until=2001-01-01
    revision?s=default&r={newest} revision?s=default&r=3 compare?s=default&from={previous}&r={newest}
    revert?s=default&r={newest} rollback?s=default&r={previous} cherry-pick?s=default&r={newest}&to=staging
    files?s=default&path=default/domains.d files?{file} blame?{file} search?q=d7.example
    edit?{file} create?s=default rename?{file} delete?{file} explore?s=default&domain=d1.example
    nodes node?name=mta1 remove-node?name=mta1 members notifications help
    account accounts revoke-token?id={token} audit audit?account=nobody
""".split()


class Measurement:
    """The times on one site, in milliseconds."""

    def __init__(self, server, rounds):
        self.server = server
        self.site = Site(server)
        self.rounds = range(rounds)
        self.samples = defaultdict(list)

    @contextmanager
    def sample(self, name, has_deferred_work=False):
        cpu = self.server.cpu()
        started = time.perf_counter()
        yield
        elapsed = (time.perf_counter() - started) * 1e3
        if has_deferred_work:
            self.server.wait_until_idle()
        self.samples[name].append((elapsed, self.server.cpu() - cpu))

    def starts(self):
        for _ in self.rounds:
            self.server.stop()
            elapsed = self.server.start()
            self.server.wait_until_idle()
            self.samples["start"].append((elapsed, self.server.cpu()))

    def commits(self, clone):
        server = self.server
        environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1", "GIT_SSL_CAINFO": server.certificate}

        def git(*arguments):
            command = ["git", "-c", "user.name=admin", "-c", "user.email=admin@localhost", *arguments]
            subprocess.run(command, cwd=clone, env=environment, check=True, capture_output=True)

        url = f"https://admin:{server.passwords['admin']}@localhost:{server.port}/config/default"
        git("clone", "--depth=1", url, ".")
        self.site.roll_out()
        for number in self.rounds:
            with open(clone / domain_file(1), "a") as file:
                file.write(f"# {number}\n")
            git("commit", "--all", "--message=Add a comment")
            with self.sample("commit with git push", has_deferred_work=True):
                git("push")
            with self.sample("its rollout", has_deferred_work=True):
                self.site.roll_out()
        for number in self.rounds:
            with self.sample("proposal and approval", has_deferred_work=True):
                self.site.approve(self.site.commit(domain(2, -1 - number), propose=True))

    def pages(self):
        """A rollout is in progress, and a proposal waits."""
        self.site.roll_out()
        newest = self.site.commit({"default/domains.d/new.conf": 'Domain "new.example" { }\n'})["revision"]
        names = {
            "newest": newest,
            "previous": newest - 1,
            "proposal": self.site.commit(domain(3, -1), propose=True)["proposal"],
            "token": self.server.post("/tokens", {"name": "ci", "expires_in": 86400})["id"],
            "file": f"s=default&path={domain_file(7)}",
            "unchanged_file": f"s=default&path={MAIN_FILE}",
        }
        self.server.wait_until_idle()
        for page in PAGES:
            for _ in self.rounds:
                with self.sample(page):
                    self.server.request("GET", "/console/" + page.format(**names).lstrip("/"))


def measure(server, rounds):
    """The median time and CPU time of each kind of work."""
    measurement = Measurement(server, rounds)
    measurement.starts()
    with tempfile.TemporaryDirectory(dir=server.root.parent) as clone:
        measurement.commits(Path(clone))
    measurement.pages()
    return {name: list(map(statistics.median, zip(*samples))) for name, samples in measurement.samples.items()}


def check_all_pages_are_listed():
    table = re.search(r"(?s)const PAGES.*?\n\];", Path("src/server/console/pages/mod.rs").read_text())[0]
    missing = set(re.findall(r'\(\s*"([a-z-]+)",', table)) - {page.partition("?")[0] for page in PAGES}
    if missing:
        sys.exit(f"add these console pages to {__file__}: {', '.join(missing)}")


def prepare_aged_site(server, rollouts):
    """Creates the site, or undoes what an earlier run has done to it."""
    saved = server.root.with_suffix(".saved")
    if saved.exists():
        # The files of the log are overwritten in place, so that the server does not see a copy.
        for directory in ["repo", "audit"]:
            shutil.rmtree(server.state / directory)
        shutil.copytree(saved, server.state, dirs_exist_ok=True)
        return
    shutil.rmtree(server.root, ignore_errors=True)
    with server:
        site = Site(server)
        site.create(first_files())
        site.age(rollouts)
        # Large repacks wait until the repository has been quiet for five seconds.
        time.sleep(5)
        server.wait_until_idle()
    shutil.copytree(server.state, saved)


def show(fresh, aged):
    print(f"{'':44}{'time, ms':>16}{'server CPU, ms':>16}\n{'':44}" + f"{'fresh':>8}{'aged':>8}" * 2)
    for name in fresh:
        pairs = list(zip(fresh[name], aged[name]))
        if name.startswith("blame"):
            verdict = "exempt"
        elif all(old <= 1.5 * new or old < 50 for new, old in pairs):
            verdict = "ok"
        else:
            verdict = "missed"
        print(f"{name:44}" + "".join(f"{new:8.1f}{old:8.1f}" for new, old in pairs), verdict)


def main():
    programs, directory = map(Path, sys.argv[1:3])
    rounds, divisor = map(int, sys.argv[3:])
    rollouts = ROLLOUTS // divisor
    check_all_pages_are_listed()
    directory.mkdir(exist_ok=True)
    aged_server = Server(programs, directory / f"{rollouts}-rollouts")
    prepare_aged_site(aged_server, rollouts)
    with aged_server:
        aged = measure(aged_server, rounds)
    files = first_files()
    for change in changes(rollouts):
        files |= change
    with tempfile.TemporaryDirectory(dir=directory) as scratch, Server(programs, Path(scratch, "fresh")) as server:
        Site(server).create(files)
        fresh = measure(server, rounds)
    print(f"{len(files)} files, {len(changes(rollouts)):,} changes, {rollouts:,} rollouts; median of {rounds}")
    show(fresh, aged)


main()
