"""Random options for git-clone(1) and git-fetch(1).

`--shallow-exclude` and `--deepen` are not compared once commits can be older than their parents. git's
own server implements them with `git rev-list`, which stops a few commits after the last one it selects
(`limit_list` in git's revision.c). It can therefore select commits that should be excluded, or treat a
shallow boundary as unreachable. ecconfigd follows all parents.
"""


def clone(random, source):
    options = random.choice([
        [], [], ["--bare"], ["--mirror"], ["--single-branch"], ["--single-branch"], ["--single-branch", "--no-tags"],
        ["--branch", _short(random.choice(source.branches()))],
        ["--single-branch", "--branch", _short(random.choice(source.branches() + source.tags()))]])
    if random.random() < 0.4:
        options = [*options, *random.choice([[], ["--no-single-branch"]]), _shallow_option(random, source)]
    return options


def fetch(random, source, is_shallow):
    options = random.choice([[], [], [], ["--tags"], ["--no-tags"], ["--prune"], ["--refetch"]])
    if random.random() < (0.6 if is_shallow else 0.2):
        deeper = [] if source.clocks_differ else [f"--deepen={random.randrange(1, 4)}"]
        options = [*options, random.choice([_shallow_option(random, source), *deeper])]
    elif is_shallow and random.random() < 0.3:
        options = [*options, "--unshallow"]
    wanted = random.choice([
        [], [], [], [random.choice(source.branches())], [source.commit()],
        [f"+{name}:refs/other/{_short(name)}" for name in random.choices(source.branches(), k=2)],
        [f"{name}:{name}" for name in random.choices(source.tags() or source.branches(), k=1)
         if name.startswith("refs/tags/")]])
    return [*options, "origin", *dict.fromkeys(wanted)]


def _shallow_option(random, source):
    choices = [f"--depth={random.choice((1, 1, 2, 3, 5, 50))}", f"--shallow-since={source.time()}"]
    if not source.clocks_differ:
        choices.append(f"--shallow-exclude={_short(random.choice(source.branches() + source.tags()))}")
    return random.choice(choices)


def _short(name):
    return name.split("/", 2)[2]
