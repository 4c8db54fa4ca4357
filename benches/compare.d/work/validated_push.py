"""What validation adds to a git push that changes one value in one file, and how that compares with a server that checks
nothing."""

import itertools

import large_site
from clone import Clone
from peers.cluster import Cluster
from rounds import compare

GOAL = 1 / 1.25
"""Validation adds at most 25 %."""
UNVALIDATED = "not validated"


def measure(bench):
    return [*_lines(bench, "none included", _separate_files), *_lines(bench, "all included", _included_files)]


def _lines(bench, title, push_site):
    """`push_site` fills a clone and its server, and returns a function from a value to the changed files."""
    def workload(server, is_validated):
        clone = Clone(bench.clients_of(server), server, bench.new_directory())
        change = push_site(bench.scale, clone, is_validated)
        server.process.wait_until_idle(0.2)
        values = itertools.count(6)

        def run_round():
            clone.commit(change(next(values)))
            return {"time": clone.push() * 1e3}

        return run_round

    def prepare(programs, is_validated=True):
        cluster = Cluster(bench, programs, 1)
        settings = "" if is_validated else "errors = off warnings = off refuse_risks = ()"
        cluster.commit_global("ecconfigd.conf", f"validation {{ {settings} }}\n")
        return workload(cluster.members[0], is_validated)

    backend = bench.start_http_backend()
    peers = {UNVALIDATED: prepare(bench.programs, is_validated=False), backend.name: workload(backend, is_validated=False)}
    results = compare(bench, bench.scale.long_rounds * bench.scale.commits, prepare, peers)
    bench.stop_all()
    work = f"validated push of one file, {title}"
    return [
        results.line(work, "ms", "time", UNVALIDATED, at_least=GOAL),
        results.line(work, "ms", "time", backend.name, at_least=1),
    ]


def _included_files(scale, clone, is_validated):
    clone.git("rm", "--quiet", "-r", ".")
    clone.commit(dict(large_site.files(scale.site_divisor)))
    clone.push()
    if is_validated:
        large_site.check_is_validated(clone)
    return large_site.change


def _separate_files(scale, clone, _is_validated):
    clone.commit(_bindings(range(scale.directories * scale.subdirectories * scale.files), 1))
    clone.push()
    return lambda value: _bindings([value], value)


def _bindings(numbers, value):
    """Files that no main file includes, so each is only checked by itself."""
    return {
        f"node{number // 50}/{number}.conf": "".join(
            f'Binding "b{number}-{index}" {{\n  Max_Outbound_Connections = {value}\n}}\n' for index in range(8))
        for number in numbers
    }
