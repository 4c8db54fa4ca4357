"""Runs the history checker inside the namespaces that `tests/history/run` has created."""

import argparse
import collections
import random
import signal
import sys
import time
import traceback
from pathlib import Path

import check
import far_sites
import plan
import scenario_nodes
import scenario_waves
from client import Client
from cluster import Cluster
from connection import Unanswered
from fleet import Fleet
from history import OK, PUSH, READ, REFUSED, UNKNOWN, History
from nemesis import Nemesis
from parallel import Pusher
from rollouts import Rollouts

REGISTERS = ["default", "west"]
CLIENTS = 8
SCENARIO_NODES = 8
# Seconds after the last fault within which commits must be accepted again.
RECOVERY = 30
# Seconds to wait for a client's last request to finish.
ENDING = 60


def main():
    parser = argparse.ArgumentParser(prog="tests/history/run")
    parser.add_argument("--members", type=int, choices=(3, 5), default=3)
    parser.add_argument("--seconds", type=int, default=180)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--round-trip", type=int, default=0)
    parser.add_argument("--loss", type=float, default=0)
    parser.add_argument("--nodes", type=int, default=0)
    parser.add_argument("--pushers", type=int, default=0)
    parser.add_argument("--scenario", action="store_true")
    parser.add_argument("--remote-sites", action="store_true")
    parser.add_argument("--binaries", type=Path, required=True)
    parser.add_argument("--output-dir", type=Path, required=True, help=argparse.SUPPRESS)
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    links = f" --round-trip {args.round_trip} --loss {args.loss}" if args.round_trip or args.loss else ""
    form = f"--members {args.members} --seconds {args.seconds} --seed {args.seed}{links}" + f" --pushers {args.pushers}" * bool(args.pushers)
    form = ("--scenario" if args.scenario else form) + f" --nodes {args.nodes}" * bool(args.nodes)
    form = "--remote-sites" if args.far_sites else form
    print(f"tests/history/run {form}", flush=True)
    history = History()
    try:
        wrong = far_sites.run(args) if args.far_sites else _scenario(args) if args.scenario else _run(args, history)
    except Exception:
        wrong = [traceback.format_exc()]
    history.write(args.kept / "history.jsonl")
    for sentence in wrong[:20]:
        print(f"FAIL: {sentence}")
    if wrong:
        print(f"{len(wrong)} problems (seed {args.seed}, {args.members} members); the logs and the history are in {args.kept}")
    return bool(wrong)


def _scenario(args):
    cluster = Cluster(args.members, args.binaries.resolve(), args.kept, args.seed, (0, 0, 0))
    cluster.make([])
    fleet = Fleet(cluster, args.nodes or SCENARIO_NODES)
    for step in [*scenario_nodes.STEPS, *scenario_waves.STEPS]:
        began = time.monotonic()
        result = step(fleet) or "ok"
        print(f"{time.monotonic() - began:7.1f} s  {step.__name__.replace('_', ' ')}: {result}", flush=True)
    return cluster.wrong + check.logs(cluster.members)


def _run(args, history):
    usual = (args.loss / 100, args.round_trip / 2000, 0)
    cluster = Cluster(args.members, args.binaries.resolve(), args.kept, args.seed, usual)
    cluster.make(REGISTERS)
    rollouts = Rollouts(cluster, args.nodes, args.seed) if args.nodes else None
    clients = [
        Client(number, args.seed, args.members, REGISTERS, cluster.password, history) for number in range(CLIENTS)]
    pushers = [Pusher(CLIENTS + number, args.seed, cluster, REGISTERS[0]) for number in range(args.pushers)]
    clients += pushers
    began = time.monotonic()

    def tell(text):
        print(f"{time.monotonic() - began:7.1f} s  {text}", flush=True)

    tell(f"started {args.members} members")
    for client in clients:
        client.start()
    if rollouts:
        rollouts.start()
    nemesis = Nemesis(cluster, plan.plan(args.seed, args.members, args.seconds), tell)
    wrong = cluster.wrong
    try:
        nemesis.run(args.seconds)
    except RuntimeError as error:
        wrong.append(str(error))
    cluster.heal()
    healed = time.monotonic()
    tell("removed all faults")
    wrong += _recovered(cluster, history, healed, tell)
    for client in clients:
        client.over.set()
    for client in clients:
        client.join(ENDING)
        if client.is_alive():
            wrong.append(f"client {client.number} received no response for {ENDING} s")
    try:
        cluster.wait_for_members()
        wrong += rollouts.finish(tell) if rollouts else []
        wrong += _caught_up(cluster)
    except (RuntimeError, Unanswered) as error:
        wrong.append(str(error))
    for member in cluster.members:
        member.stop()
    tell(_summary(history, began))
    if pushers:
        tell(f"{sum(len(pusher.acknowledged) for pusher in pushers)} commits to {len(pushers)} other branches acknowledged")
    wrong += [sentence for pusher in pushers for sentence in pusher.wrong()]
    histories, broken = check.final_histories(cluster.members, [*REGISTERS, "global"])
    wrong += broken + check.logs(cluster.members) + check.monotonic(history) + check.reads(history, histories)
    wrong += check.contents(history, cluster.members[0], REGISTERS)
    wrong += check.commits(history, histories) + check.linearizable(history, histories)
    if wrong:
        for member in cluster.members:
            member.keep(args.kept)
    return wrong


def _recovered(cluster, history, healed, tell):
    """Waits until a commit through each member has been accepted."""
    waiting = {member.number for member in cluster.members}
    while waiting and time.monotonic() < healed + RECOVERY:
        time.sleep(0.2)
        taken = [op for op in history.of(PUSH, OK) if op.start > healed]
        waiting -= {op.member for op in taken}
    ends = [op.end for op in history.of(PUSH, OK) if op.start > healed]
    if ends:
        tell(f"the next commit was accepted after {min(ends) - healed:.1f} s")
    return [f"no commit was accepted through m{number} within {RECOVERY} s of the last fault" for number in waiting]


def _caught_up(cluster):
    """Makes sure that each member has applied every acknowledged commit before its files are inspected."""
    wrong = []
    for member in cluster.members:
        status, content = cluster.ask(member.number, "GET", "/subclusters?consistent")
        if status != 200:
            wrong.append(f"{member.name} did not catch up: {status} {content!r}")
    return wrong


def _summary(history, began):
    counts = collections.Counter((op.kind, op.outcome) for op in history.operations)
    consistent = sum(op.consistent for op in history.of(READ, OK))
    ends = [began, *sorted(op.end for op in history.of(PUSH, OK))]
    longest = max((b - a for a, b in zip(ends, ends[1:])), default=0)
    return (f"{len(history.operations)} operations: commits {counts[PUSH, OK]} acknowledged, "
            f"{counts[PUSH, REFUSED]} rejected, {counts[PUSH, UNKNOWN]} unknown; reads {counts[READ, OK]} "
            f"succeeded ({consistent} consistent), {counts[READ, REFUSED] + counts[READ, UNKNOWN]} failed; "
            f"longest time without a commit {longest:.1f} s")


sys.exit(main())
