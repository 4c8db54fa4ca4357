"""The metrics in a real Prometheus, and the Nagios checks."""

import json
import re
import subprocess
from unittest import TestCase
from urllib.parse import quote
from urllib.request import ProxyHandler, build_opener

import incident
from servers import PROJECT, Server, cluster, free_port, run, until

MONITORING = PROJECT / "packaging/monitoring"
DOCUMENTED = re.findall(r"^\| `(\w+)` \|.*\| (histogram)?.+ \|$", (PROJECT / "docs/monitoring.md").read_text(), re.M)


class Metrics(TestCase):
    def prometheus(self, servers):
        """Starts Prometheus and returns a function that evaluates an expression."""
        root, port = servers[0].root, free_port()
        jobs = [{"job_name": it.name, "scheme": "https", "tls_config": {"ca_file": str(it.certificate)},
                 "static_configs": [{"targets": [it.address], "labels": {"job": "ecconfigd"}}]} for it in servers]
        settings = {"global": {"scrape_interval": "3s", "evaluation_interval": "1s"}, "scrape_configs": jobs,
                    "rule_files": [str(MONITORING / "alerts.yml")]}
        (root / "prometheus.yml").write_text(json.dumps(settings))
        child = subprocess.Popen(["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
                                  f"--web.listen-address=127.0.0.1:{port}", "--log.level=error"], cwd=root)
        self.addCleanup(lambda: (child.kill(), child.wait()))

        def query(expression):
            with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/api/v1/query?query={quote(expression)}") as it:
                return sorted(float(series["value"][1]) for series in json.load(it)["data"]["result"])
        return query

    def test_alert_rules_pass_promtool(self):
        run("promtool", "check", "rules", MONITORING / "alerts.yml")
        run("promtool", "test", "rules", "alerts-test.yml")

    def test_metrics_match_the_documentation_and_the_cluster_state(self):
        leader, second, third = servers = cluster(self.addCleanup)
        incident.set_up(leader)
        leader.commit("default", {"a.conf": "Listener {"}, code=1)
        leader.configure('metrics { allow = ( "127.0.0.0/8" ) }')
        query = self.prometheus(servers)
        until("all members are scraped", lambda: query("up") == [1, 1, 1])
        served = set(re.findall(r"^\w+", leader.request("/metrics").text, re.M))
        self.assertEqual({re.sub("_(sum|count|bucket)$", "", name) for name in served}, {name for name, _ in DOCUMENTED})
        panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
        expressions = [name + "_count" * bool(histogram) for name, histogram in DOCUMENTED]
        for expression in expressions + [target["expr"] for panel in panels for target in panel["targets"]]:
            until(f"{expression} has a value", lambda: query(expression))  # noqa: B023 (called at once)
        for expression, values in {
            "ecconfigd_is_leader": [0, 0, 1],
            'ecconfigd_head_revision{subcluster="default"}': [3] * 3,
            'ecconfigd_nodes{subcluster="default",state="pending"}': [10] * 3,
            'ecconfigd_refusals_total{reason="invalid"}': [0, 0, 1],
            'ecconfigd_validation_total{severity="error"}': [0, 0, 1],
            'ALERTS{alertstate="firing",alertname=~".*(ReloadFailed|RolloutStopped)"}': [1, 1],
        }.items():
            until(f"{expression} is {values}", lambda: query(expression) == values)  # noqa: B023 (called at once)

        self.assertRegex(leader.ecconfigd("members", "--nagios"), r"^ECCONFIGD OK - 3 of 3 .* \| well=3;;;0;3 behind=")
        third.kill()
        self.assertIn(f"WARNING - 2 of 3 members are healthy; {third.name}", leader.ecconfigd("members", "--nagios", code=1))
        until("the member is reported as down", lambda: query(f'ecconfigd_member_up{{member="{third.name}"}}') == [0, 0])
        second.kill()
        until("the cluster has no leader", lambda: query("ecconfigd_has_leader + ecconfigd_is_leader + ecconfigd_ready") == [0])
        for command in ("ping", "members"):
            self.assertIn("no-leader", leader.ecconfigd(command, "--nagios", code=2))
            self.assertIn("CRITICAL - cannot reach", second.ecconfigd(command, "--nagios", code=2))

    def test_standalone_server_requires_a_login_from_unlisted_addresses(self):
        server = Server(self.addCleanup)
        server.configure('metrics { allow = ( "monitor" ) }', code=1)
        server.configure('metrics { allow = ( "192.0.2.0/24" ) }')
        self.assertEqual(server.request("/metrics", None).status, 401)
        text = server.request("/metrics", "ecuser").text
        self.assertIn("\necconfigd_has_leader 1\n", text)
        self.assertIn('{route="monitoring",code="401"} 1\n', text)
        for command in ("ping", "members"):
            self.assertIn("ECCONFIGD OK - ", server.ecconfigd(command, "--nagios"))
