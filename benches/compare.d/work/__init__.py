"""What is measured, by name. Each returns the lines of the table."""

from . import (
    alone, at_once, big, branches, checked_push, clones, commits, console, contention, files, fleet, git_client,
    memory, parallel, pulls, pushes, question, replication, saves, sites, start, told, update, versions, watch)

WORKS = {
    "question": question.measure,
    "files": files.measure,
    "update": update.measure,
    "clones": clones.measure,
    "at-once": at_once.measure,
    "commits": commits.measure,
    "git-client": git_client.measure,
    "checked-push": checked_push.measure,
    "told": told.measure,
    "watch": watch.measure,
    "pulls": pulls.measure,
    "memory": memory.measure,
    "alone": alone.measure,
    "start": start.measure,
    "pushes": pushes.measure,
    "branches": branches.measure,
    "branches-client": branches.client,
    "branches-beside": branches.beside,
    "parallel": parallel.measure,
    "big-tree": big.files,
    "big-history": big.revisions,
    "big-push": big.push,
    "big-cluster": big.subclusters,
    "contention": contention.measure,
    "saves": saves.measure,
    "fleet": fleet.measure,
    "sites": sites.measure,
    "console": console.measure,
    "replication": replication.measure,
    "versions-alone": versions.alone,
    "versions-cluster": versions.cluster,
}
