"""Backups under load, and the procedures of docs/backup.md."""

import re
import shlex
import tarfile
import tempfile

from . import markers
from .markers import GLOBAL
from .site import PLAINTEXT, SUBCLUSTERS, git, require, server_arguments


def create(site, member):
    """Adds what the repositories in the backup contain to the response, for the oracle."""
    file = site.directory / f"backup{next(site.numbers)}.tar"
    request = site.on_server(site.begin("backup"), member, "ecconfigd", "backup", file)
    if not request.is_ok:
        return
    heads = {}
    has_plaintext = False
    with tarfile.open(file) as archive, tempfile.TemporaryDirectory(dir=site.directory) as directory:
        archive.extractall(directory)
        for name in [*SUBCLUSTERS, GLOBAL]:
            repository = f"--git-dir={directory}/ecconfigd/repo/{name}"
            if history := markers.parse_log(git(repository, *markers.LOG_ARGUMENTS).stdout):
                head = history[len(history)]
                heads[name] = {"commit": head.commit, "markers": " ".join(map(str, head.markers))}
            has_plaintext |= PLAINTEXT in git(repository, "cat-file", "--batch-all-objects", "--batch").stdout
    request.response["has_plaintext"] = has_plaintext
    request.response["heads"] = heads
    if not request.response["skipped"]:
        site.backups[member] = file


def restore_member(site, member):
    """Replaces the disk of one member of a working cluster."""
    site.cluster.wait_for_members()
    member.kill()
    member.erase()
    require(site.on_server(site.begin("restore member"), member, "ecconfigd", "restore", "--member", site.backups[member]))
    member.start()
    site.cluster.wait_for_members()


def restore_cluster(site, first):
    """Destroys all members, and builds a new cluster from the backup of `first`."""
    for member in site.members:
        member.kill()
        member.erase()
    require(site.on_server(site.begin("restore"), first, "ecconfigd", "restore", "--force-new-cluster", site.backups[first]))
    site.backups.clear()
    site.cluster.heal()
    for member in site.members:
        member.wait()
    for member in site.members:
        if member is not first:
            _join(site, member, first)
    site.cluster.wait_for_members()
    site.log_in()
    for node in site.nodes:
        require(site.on_node(site.begin("setup"), node, "relocate", *server_arguments(first)))
        # Its key may be newer than the backup.
        require(site.on_node(site.begin("register", node.subcluster, node.name), node, "register", "--replace"))


def _join(site, member, first):
    """Approvals are required, so root has to admit the member with the command that the first attempt prints."""
    join = ["eccfg", *site.admin, "join", *server_arguments(first)]
    refusal = site.on_server(site.begin("setup"), member, *join).response["stderr"]
    admit = shlex.split(re.search(r"members admit [^`\n]*", refusal)[0])
    require(site.on_server(site.begin("setup"), first, "ecconfigd", *admit))
    require(site.on_server(site.begin("setup"), member, *join))
    member.stop()
    member.start()
    member.wait()
