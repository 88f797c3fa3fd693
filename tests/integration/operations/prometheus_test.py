"""A real Prometheus, configured as docs/operating/monitoring.md says, with the alerts of packaging/prometheus."""

import json
import os
import re
import subprocess
import unittest
import urllib.error
import urllib.parse
import urllib.request

import pytest

from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, ROOT, ClusterTestCase, die_with_parent, patience, until

pytestmark = pytest.mark.long

RULES = os.path.join(ROOT, "packaging", "prometheus", "raftkv.rules.yml")
ONE_SHARD_METRIC = r"raftkv_(?!shard_)\w+"  # tests/integration/shards/monitoring_test.py looks for the others


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def documented_scrape():
    """The lines that operators copy from the document."""
    found = re.search(r"^scrape_configs:\n(?: .*\n)+", read(os.path.join(ROOT, "docs", "operating", "monitoring.md")), re.MULTILINE)
    return found.group(0)


class Prometheus(ClusterTestCase):
    NODES = 3
    PASSWORD = "open sesame"

    def setUp(self):
        super().setUp()
        self.home = os.path.join(self.cluster.home, "prometheus")
        os.makedirs(self.home)
        self.log = os.path.join(self.home, "log")
        self.secure()
        self.configure()
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                [
                    "prometheus",
                    f"--config.file={self.home}/prometheus.yml",
                    f"--storage.tsdb.path={self.home}/data",
                    f"--web.listen-address={HOST}:0",
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=die_with_parent,
            )
        self.addCleanup(self.end)
        self.address = until(self.listens, 60, "Prometheus listens")
        until(self.answers, 60, "Prometheus answers")

    def secure(self):
        """Gives the nodes TLS and the documented user. The test's own connections stay plain."""
        self.authority = Authority(self.home)
        pair = self.authority.issue("node")
        for node in self.cluster.nodes:
            node.flags += [*self.authority.server_flags(pair, "allow"), "--tls_auth_clients=no"]
            node.terminate()
        self.cluster.start()
        user = re.search(r"^ACL SETUSER monitoring .*", read(os.path.join(ROOT, "docs", "operating", "security.md")), re.MULTILINE)
        self.assertEqual(self.cluster.call(*user.group(0).replace("PASSWORD", "watcher").split()), "OK")
        write(os.path.join(self.home, "raftkv.password"), "watcher\n")

    def configure(self):
        """Uses the document's lines with this cluster's addresses, and the alerts with times divided by ten."""
        targets = json.dumps([f"{HOST}:{node.http_port}" for node in self.cluster.nodes])
        scrape = re.sub(r"targets: \[.*?\]", f"targets: {targets}", documented_scrape())
        scrape = scrape.replace("/etc/prometheus/raftkv-ca.crt", self.authority.cert).replace("/etc/prometheus", self.home)
        pace = "global: {scrape_interval: 500ms, evaluation_interval: 500ms}\nrule_files: [rules.yml]\n"
        write(os.path.join(self.home, "prometheus.yml"), pace + scrape)
        write(os.path.join(self.home, "rules.yml"), re.sub(r"for: (\d+)0s", r"for: \1s", read(RULES)))

    def end(self):
        self.process.terminate()
        self.process.wait(timeout=patience(20))

    def listens(self):
        """The address in Prometheus's log, because the kernel has chosen the port."""
        self.assertIsNone(self.process.poll(), f"Prometheus has ended: {read(self.log)}")
        found = re.search(r'"Listening on" address=(\S+)', read(self.log))
        return found and found.group(1)

    def answers(self):
        try:
            with urllib.request.urlopen(f"http://{self.address}/-/ready", timeout=patience(5)):
                return True
        except urllib.error.HTTPError:
            return False

    def ask(self, path, **parameters):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(url, timeout=patience(10)) as response:
            return json.load(response)["data"]

    def told(self, words):
        """Whether a firing alert contains these words."""
        alerts = self.ask("alerts")["alerts"]
        return any(words in alert["annotations"]["summary"] for alert in alerts if alert["state"] == "firing")

    def check_each_query_of_the_dashboard_has_a_result(self):
        panels = json.loads(read(os.path.join(ROOT, "packaging", "grafana", "raftkv.json")))["panels"]
        panels = [inner for panel in panels for inner in panel.get("panels", [panel])]
        job = until(lambda: self.ask("label/job/values"), 60, "a node is scraped")[0]

        def has_result(query):
            self.cluster.call("INCR", "n")
            self.cluster.call("NONSENSE")
            return self.ask("query", query=query.replace("$job", job).replace("$__rate_interval", "1m"))["result"]

        for query in (target["expr"] for panel in panels for target in panel["targets"]):
            until(lambda query=query: has_result(query), 30, query, pause=0.1)
            for metric in re.findall(ONE_SHARD_METRIC, query):
                self.assertTrue(has_result(metric), metric)

    def test_it_scrapes_all_nodes_and_alerts_when_they_fail(self):
        def scraped():
            return [target["health"] for target in self.ask("targets")["activeTargets"]] == ["up"] * 3

        until(scraped, 60, "all nodes are scraped")
        self.cluster.nodes[0].call("NONSENSE")  # errors have a metric once there was one
        self.assertEqual(self.cluster.call("RAFT.CHANGES", "SET", "changes"), "OK")  # and change streams while a rule exists
        named = set(re.findall(ONE_SHARD_METRIC, read(RULES)))
        self.assertGreater(len(named), 10)
        until(lambda: named <= set(self.ask("label/__name__/values")), 30, "the nodes have all metrics of the alerts")

        def judged():
            rules = [rule for group in self.ask("rules")["groups"] for rule in group["rules"]]
            self.assertEqual([rule["lastError"] for rule in rules if rule.get("lastError")], [])
            return all(rule["health"] == "ok" for rule in rules)

        until(judged, 60, "each alert was judged")
        self.check_each_query_of_the_dashboard_has_a_result()

        first, second = self.cluster.followers()
        without_first, without_leader = f"node {first.id} is not responding", "no reachable node has a leader"
        until(lambda: not self.told(without_first) and not self.told(without_leader), 60, "nothing is wrong")
        first.kill()
        until(lambda: self.told(without_first), 60, "an alert for the node that is down")
        second.kill()
        until(lambda: self.told(without_leader), 60, "an alert for the missing leader")
        first.start()
        second.start()
        until(lambda: not self.told(without_first) and not self.told(without_leader), 60, "the alerts end")


class Alerts(unittest.TestCase):
    def test_each_fires_when_there_is_a_reason_and_only_then(self):
        told = subprocess.run(["promtool", "test", "rules", RULES.replace(".yml", ".test.yml")], capture_output=True, text=True)
        self.assertEqual(told.returncode, 0, told.stderr)
