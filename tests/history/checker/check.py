"""The invariants. Each check returns a list of violations."""

import collections

from history import OK, PUSH, READ, REJECTED


def final_histories(members, registers):
    """Returns {register: the commits of `boot`, oldest first} and the problems found in the repositories."""
    problems, histories = [], {}
    for register in registers:
        refs = collections.defaultdict(list)
        for member in members:
            refs[member.git(register, "for-each-ref")].append(member.name)
            try:
                member.fsck_between_repacks(register)
            except RuntimeError as error:
                problems.append(str(error))
        if len(refs) > 1:
            problems.append(f"members differ in {register}: {dict(refs)}")
        for member in members:
            commits = member.git(register, "rev-list", "--first-parent", "--reverse", "boot").split()
            if histories.setdefault(register, commits) != commits:
                problems.append(f"the history of {register} differs on {member.name}")
    return histories, problems


def logs(members):
    """No member has panicked."""
    problems = []
    for member in members:
        lines = member.log.read_text(errors="replace").splitlines()
        problems += [f"{member.name} logged: {line}" for line in lines if "panicked at" in line]
    return problems


def audited(records, histories, registers):
    """The audit log has exactly the commits of the history, in order. The first comes with the subcluster."""
    problems = []
    for register in registers:
        own = [record for record in records if (record["action"], record["subcluster"]) == ("commit", register)]
        if [record["what"].split()[1] for record in own] != histories[register][1:]:
            problems.append(f"{register}: the {len(own)} audited commits are not those of its history")
    return problems


def commits(history, histories):
    """Every acknowledged commit is in the history exactly once, and no rejected commit is."""
    problems = []
    for register, final in histories.items():
        if len(set(final)) != len(final):
            problems.append(f"{register}: a commit appears twice")
    for push in history.of(PUSH):
        is_present = push.commit in histories[push.register]
        if push.outcome == OK and not is_present:
            problems.append(f"LOST: {describe(push)}")
        if push.outcome == REJECTED and is_present:
            problems.append(f"rejected but committed: {describe(push)}")
    return problems


def reads(history, histories):
    """Every read matches the final history, so no client saw an uncommitted revision."""
    problems = []
    for read in history.of(READ, OK):
        final = histories[read.register]
        if not 1 <= read.revision <= len(final) or final[read.revision - 1] != read.commit:
            problems.append(f"a read returned a revision that was never committed: {describe(read)}")
    return problems


def contents(history, member, registers):
    """Every served file matches its commit. The commit message repeats the file's content."""
    texts = {}
    for register in registers:
        for line in member.git(register, "log", "--format=%H %s", "boot").splitlines():
            commit, _, texts[commit] = line.partition(" ")
    served = [read for read in history.of(READ, OK) if read.text]
    return [f"wrong bytes were served: {describe(read)}" for read in served if read.text != texts.get(read.commit)]


def monotonic(history):
    """Reads on one connection are monotonic."""
    problems, newest = [], {}
    for read in sorted(history.of(READ, OK), key=lambda op: op.start):
        key = read.connection, read.register
        before = newest.get(key)
        if before and read.revision < before.revision:
            problems.append(f"a read returned an older revision: {describe(read)} after {describe(before)}")
        newest[key] = read
    return problems


def linearizable(history, histories):
    """Commits and ?consistent reads are linearizable. Revision numbers define the order, so an operation that
    starts after another has finished must not have an earlier revision."""
    problems = []
    for register, final in histories.items():
        revision_of = {commit: number for number, commit in enumerate(final, 1)}
        ops = [op for op in history.operations if op.register == register and op.outcome == OK]
        ops = [op for op in ops if op.kind == PUSH or op.consistent]
        for op in ops:
            op.revision = revision_of.get(op.commit, op.revision)
        ended, newest = collections.deque(sorted(ops, key=lambda op: op.end)), None
        for op in sorted(ops, key=lambda op: op.start):
            while ended and ended[0].end < op.start:
                finished = ended.popleft()
                newest = finished if newest is None or finished.revision > newest.revision else newest
            if newest and op.revision < newest.revision + (op.kind == PUSH):
                problems.append(f"not linearizable: {describe(op)} started after {describe(newest)} had finished")
    return problems


def describe(op):
    kind = f"{op.kind}{' consistent' * op.consistent}"
    return (f"{kind} of {op.register} at m{op.member} by client {op.client} on connection {op.connection}, "
            f"{op.start:.3f} to {op.end:.3f}: {op.outcome}, revision {op.revision}, {op.commit[:10]} {op.text}")
