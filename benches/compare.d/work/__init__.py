"""The benchmarks by name. Each returns rows for the table."""

from . import (
    big, branches, clones, commits, concurrent_fetches, console, contention, files, fleet, git_client, memory, notify,
    parallel, poll, pulls, pushes, replication, saves, sites, standalone, start, update, validated_push, versions, watch)

BENCHMARKS = {
    "poll": poll.measure,
    "files": files.measure,
    "update": update.measure,
    "clones": clones.measure,
    "concurrent": concurrent_fetches.measure,
    "commits": commits.measure,
    "git-client": git_client.measure,
    "validated-push": validated_push.measure,
    "notify": notify.measure,
    "watch": watch.measure,
    "pulls": pulls.measure,
    "memory": memory.measure,
    "standalone": standalone.measure,
    "start": start.measure,
    "pushes": pushes.measure,
    "branches": branches.measure,
    "branches-client": branches.client,
    "branches-interference": branches.interference,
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
    "versions-standalone": versions.standalone,
    "versions-cluster": versions.cluster,
}
