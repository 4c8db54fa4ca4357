"""Runs the history checker inside the namespaces that `tests/history/run` has created."""

import argparse
import collections
import random
import shlex
import signal
import sys
import time
import traceback
from pathlib import Path

import check
import disk_faults
import liveness
import plan
import remote_sites
import whole_system
from administration import Administrator
from client import Client
from cluster import Cluster
from connection import NoResponse
from history import OK, PUSH, READ, REJECTED, UNKNOWN, History
from nemesis import Nemesis
from parallel import Pusher

REGISTERS = ["east", "west"]
ALL_REGISTERS = [*REGISTERS, liveness.REGISTER]
CLIENTS = 8
# Seconds after the last fault within which commits must be accepted again.
RECOVERY_TIMEOUT = 30
# Seconds to wait for a client's last request to finish.
FINISH_TIMEOUT = 60


def main():
    parser = argparse.ArgumentParser(prog="tests/history/run")
    parser.add_argument("--members", type=int, choices=(1, 3, 5), default=3)
    parser.add_argument("--seconds", type=int, default=180)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--round-trip", type=int, default=0)
    parser.add_argument("--loss", type=float, default=0)
    parser.add_argument("--pushers", type=int, default=0)
    parser.add_argument("--impaired-leader", action="store_true")
    parser.add_argument("--disks", action="store_true")
    parser.add_argument("--whole-system", action="store_true")
    parser.add_argument("--upgrade-from", type=Path)
    parser.add_argument("--remote-sites", action="store_true")
    parser.add_argument("--binaries", type=Path, required=True)
    parser.add_argument("--output-dir", type=Path, required=True, help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.members == (5 if args.disks else 1):
        parser.error("--members must be 1 or 3 with --disks, and otherwise 3 or 5")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    command = _command(parser, args)
    print(command, flush=True)
    history = History()
    try:
        if args.whole_system:
            problems = whole_system.run(args)
        elif args.disks:
            problems = disk_faults.run(args)
        elif args.remote_sites:
            problems = remote_sites.run(args)
        else:
            problems = _run(args, history)
    except Exception:
        problems = [traceback.format_exc()]
    history.write(args.output_dir / "history.jsonl")
    for problem in problems[:20]:
        print(f"FAIL: {problem}")
    if problems:
        print(f"{len(problems)} problems; the logs and the history are in {args.output_dir}")
        print(f"to repeat the run: {command}")
    return bool(problems)


def _command(parser, args):
    """The command line that repeats this run."""
    words = [parser.prog, "--seed", str(args.seed)]
    for name, value in vars(args).items():
        if name not in ("seed", "output_dir") and value != parser.get_default(name):
            option = "--" + name.replace("_", "-")
            words += [option] if value is True else [option, str(value)]
    return shlex.join(words)


def _run(args, history):
    baseline = (args.loss / 100, args.round_trip / 2000, 0)
    cluster = Cluster(args.members, args.binaries.resolve(), args.output_dir, args.seed, baseline)
    cluster.create(ALL_REGISTERS)
    clients = [
        Client(number, args.seed, args.members, REGISTERS, cluster.password, history) for number in range(CLIENTS)]
    pushers = [Pusher(CLIENTS + number, args.seed, cluster, REGISTERS[0]) for number in range(args.pushers)]
    administrator = Administrator(CLIENTS + args.pushers, args.seed, cluster, REGISTERS[1])
    probe = liveness.Probe(administrator.number + 1, args.seed, cluster, history, args.round_trip / 1000)
    clients += [*pushers, administrator, probe]
    started = time.monotonic()

    def report(text):
        print(f"{time.monotonic() - started:7.1f} s  {text}", flush=True)

    report(f"started {args.members} members")
    for client in clients:
        client.start()
    if args.impaired_leader:
        steps = plan.impaired_leader(args.seed, args.members)
    else:
        steps = plan.plan(args.seed, args.members, args.seconds)
    nemesis = Nemesis(cluster, report)
    problems = cluster.problems
    try:
        nemesis.run(steps, probe, args.seconds)
    except RuntimeError as error:
        problems.append(str(error))
    cluster.heal()
    healed = time.monotonic()
    report("removed all faults")
    problems += _recovered(cluster, history, probe, healed, report)
    for client in clients:
        client.stopping.set()
    for client in clients:
        client.join(FINISH_TIMEOUT)
        if client.is_alive():
            problems.append(f"client {client.number} received no response for {FINISH_TIMEOUT} s")
    records = []
    try:
        cluster.wait_for_members()
        problems += _caught_up(cluster)
        records = administrator.audit_log(0)
        problems += administrator.problems(records)
    except (RuntimeError, NoResponse) as error:
        problems.append(str(error))
    for member in cluster.members:
        member.stop()
    report(_summary(history, started))
    report(f"{administrator.summary()}; {len(records)} audit records")
    for line in probe.summary():
        report(line)
    if pushers:
        report(f"{sum(len(pusher.acknowledged) for pusher in pushers)} commits to {len(pushers)} other branches acknowledged")
    problems += [problem for pusher in pushers for problem in pusher.problems()]
    histories, broken = check.final_histories(cluster.members, [*ALL_REGISTERS, "global"])
    problems += broken + check.logs(cluster.members) + check.monotonic(history) + check.reads(history, histories)
    problems += check.audited(records, histories, ALL_REGISTERS)
    problems += check.contents(history, cluster.members[0], ALL_REGISTERS)
    problems += check.commits(history, histories) + check.linearizable(history, histories)
    problems += probe.problems
    if problems:
        for member in cluster.members:
            member.save_state(args.output_dir)
    return problems


def _recovered(cluster, history, probe, healed, report):
    """Waits until a commit through each member has been accepted."""
    waiting = {member.number for member in cluster.members}
    while waiting and time.monotonic() < healed + RECOVERY_TIMEOUT:
        # Over slow links, the other clients of a follower can lose every race against those of the leader.
        probe.majority = sorted(waiting)
        time.sleep(0.2)
        accepted = [op for op in history.of(PUSH, OK) if op.start > healed]
        waiting -= {op.member for op in accepted}
    ends = [op.end for op in history.of(PUSH, OK) if op.start > healed]
    if ends:
        report(f"the next commit was accepted after {min(ends) - healed:.1f} s")
    return [f"no commit was accepted through m{number} within {RECOVERY_TIMEOUT} s of the last fault" for number in waiting]


def _caught_up(cluster):
    """Makes sure that each member has applied every acknowledged commit before its files are inspected."""
    problems = []
    for member in cluster.members:
        status, content = cluster.request(member.number, "GET", "/subclusters?consistent")
        if status != 200:
            problems.append(f"{member.name} did not catch up: {status} {content!r}")
    return problems


def _summary(history, started):
    counts = collections.Counter((op.kind, op.outcome) for op in history.operations)
    consistent = sum(op.consistent for op in history.of(READ, OK))
    ends = [started, *sorted(op.end for op in history.of(PUSH, OK))]
    longest = max((b - a for a, b in zip(ends, ends[1:])), default=0)
    return (f"{len(history.operations)} operations: commits {counts[PUSH, OK]} acknowledged, "
            f"{counts[PUSH, REJECTED]} rejected, {counts[PUSH, UNKNOWN]} unknown; reads {counts[READ, OK]} "
            f"succeeded ({consistent} consistent), {counts[READ, REJECTED] + counts[READ, UNKNOWN]} failed; "
            f"longest time without a commit {longest:.1f} s")


sys.exit(main())
