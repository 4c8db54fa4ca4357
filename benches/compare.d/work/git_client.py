"""Isolates the git client's share of a push and a clone by removing parts of the work."""

import base64
import shutil
import statistics

from table import Line
from turns import in_turns


def measure(bench):
    clients, url, place, bundle = bench.clients, bench.ours.clone_url(), bench.new_place(), bench.new_place()
    clients.git("clone", "--quiet", url, place)
    clients.git("bundle", "create", "--quiet", bundle, "--all", within=place)
    login = "http.extraHeader=Authorization: Basic " + base64.b64encode(bench.ours.account.encode()).decode()
    ways = {"with default options": [], "over HTTP/1.1": ["-c", "http.version=HTTP/1.1"], "without the first 401": ["-c", login]}

    def push(*settings):
        with open(next(place.glob("node*/*/*.conf")), "a") as file:
            file.write("# changed\n")
        clients.git("commit", "--quiet", "--all", "--message=Change a file", within=place)
        return clients.git(*settings, "push", "--quiet", within=place)

    def clone(source, *settings):
        target = bench.new_place()
        took = clients.git(*settings, "clone", "--quiet", source, target)
        shutil.rmtree(target)
        return took

    clones = {f"git clone {way}": lambda settings=settings: clone(url, *settings) for way, settings in ways.items()}
    clones["git clone of a bundle, without a server"] = lambda: clone(bundle)
    pushes = {f"git push {way}": lambda settings=settings: push(*settings) for way, settings in ways.items()}
    pushes["git push with no changes"] = lambda: clients.git("push", "--quiet", within=place)
    results = in_turns(bench.scale.commits, clones) | in_turns(3 * bench.scale.commits, pushes)
    return [Line(work, "ms", statistics.median(times) * 1e3) for work, times in results.items()]
