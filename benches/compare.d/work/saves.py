"""Nodes save their running configuration like `eccfg put running`: a new connection, a conditional HEAD request,
and an upload if the file differs."""

import base64
import hashlib
import http.client
import ssl
import time
from concurrent.futures import ThreadPoolExecutor

import profiles
from peers.cluster import Cluster
from table import Line

PERIOD_S = 300
OPTIONS = "".join(f"option_{number} = {number * 7919}\n" for number in range(1000))


def measure(bench):
    cluster, count = Cluster(bench, bench.directory / "saves", 3), bench.scale.fleet
    for member in cluster.members:
        bench.add(member)
    server, sample = cluster.leader(), count // 10
    tls = ssl.create_default_context(cafile=server.certificates / "server.crt")
    login = {"Authorization": "Basic " + base64.b64encode(f"ecuser:{cluster.members[0].passwords['ecuser']}".encode()).decode()}

    def run_round(nodes, version, concurrency, pause=0):
        """Returns the seconds, and the server's CPU load in percent if every node saves once in five minutes."""
        server.process.wait_until_idle()
        started, before = time.monotonic(), server.process.cpu()
        with profiles.recorded(f"saves-{version}", [server], nodes), ThreadPoolExecutor(concurrency) as pool:
            arrivals = (time.sleep(pause) or node for node in range(nodes))
            list(pool.map(lambda node: _save(server.port, tls, login, node, version), arrivals))
        return time.monotonic() - started, (server.process.cpu() - before) / nodes * count / PERIOD_S * 100

    burst, _ = run_round(sample, 2, sample)
    run_round(count, 0, 200)
    lines = [Line(f"{count:,} put running in five minutes, unchanged", "%", run_round(count, 0, 1)[1], at_most=2),
             Line("the same with all files changed, ten per second", "%", run_round(2 * sample, 1, 100, 0.1)[1], at_most=2),
             Line(f"{sample} concurrent put running, without retries", "s", burst, at_most=2)]
    for member in cluster.members:
        bench.stop(member)
    return lines


def _save(port, tls, login, node, version):
    content, path = f"# {node} {version}\n{OPTIONS}".encode(), f"/config/default/running/mta{node}/running.conf"
    tag = hashlib.sha1(b"blob %d\0%s" % (len(content), content)).hexdigest()
    connection = http.client.HTTPSConnection("localhost", port, context=tls, timeout=60)

    def send(method, body, headers):
        connection.request(method, path, body, login | headers)
        with connection.getresponse() as response:
            response.read()
            return response.status

    if send("HEAD", None, {"If-None-Match": f'"{tag}"'}) != 304 and (status := send("PUT", content, {})) != 200:
        raise RuntimeError(f"{path} returned {status}")
    connection.close()
