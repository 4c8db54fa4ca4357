"""Isolates the git client's share of a push and a clone by removing parts of the work."""

import base64
import shutil
import statistics

from rounds import interleave
from table import Line


def measure(bench):
    clients, url, directory, bundle = bench.clients, bench.ours.clone_url(), bench.new_directory(), bench.new_directory()
    clients.git("clone", "--quiet", url, directory)
    clients.git("bundle", "create", "--quiet", bundle, "--all", cwd=directory)
    login = "http.extraHeader=Authorization: Basic " + base64.b64encode(bench.ours.account.encode()).decode()
    variants = {"with default options": [], "over HTTP/1.1": ["-c", "http.version=HTTP/1.1"], "without the first 401": ["-c", login]}

    def push(*settings):
        with open(next(directory.glob("node*/*/*.conf")), "a") as file:
            file.write("# changed\n")
        clients.git("commit", "--quiet", "--all", "--message=Change a file", cwd=directory)
        return clients.git(*settings, "push", "--quiet", cwd=directory)

    def clone(source, *settings):
        target = bench.new_directory()
        elapsed = clients.git(*settings, "clone", "--quiet", source, target)
        shutil.rmtree(target)
        return elapsed

    clones = {f"git clone {variant}": lambda settings=settings: clone(url, *settings) for variant, settings in variants.items()}
    clones["git clone of a bundle, without a server"] = lambda: clone(bundle)
    pushes = {f"git push {variant}": lambda settings=settings: push(*settings) for variant, settings in variants.items()}
    pushes["git push with no changes"] = lambda: clients.git("push", "--quiet", cwd=directory)
    results = interleave(bench.scale.commits, clones) | interleave(3 * bench.scale.commits, pushes)
    return [Line(work, "ms", statistics.median(times) * 1e3) for work, times in results.items()]
