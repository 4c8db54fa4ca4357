"""The benchmarks by name. Each returns rows for the table."""

from . import clones, commits, concurrent_fetches, fleet, notify, parallel, poll, replication, update, validated_push, watch

BENCHMARKS = {
    "poll": poll.measure,
    "clones": clones.measure,
    "concurrent": concurrent_fetches.measure,
    "commits": commits.measure,
    "validated-push": validated_push.measure,
    "notify": notify.measure,
    "watch": watch.measure,
    "reload": watch.measure_reloads,
    "update": update.measure,
    "fleet": fleet.measure,
    "replication": replication.measure,
    "failover": replication.measure_failover,
    "parallel": parallel.measure,
}
