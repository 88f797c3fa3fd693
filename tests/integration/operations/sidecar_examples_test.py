"""The examples for the sidecar proxy work as written: that of the tutorial, and the command lines and probes for systemd, Compose and
Kubernetes. debian.sh, containers.sh and kubernetes.sh run the latter on the real platforms."""

import concurrent.futures
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import pytest
import yaml

from tests.harness.certificates import Authority
from tests.harness.cluster import BUILD_DIR, HOST, ONE_LEADER, ROOT, Cluster, die_with_parent, free_port_base, patience, until
from tests.harness.pages import blocks_of, filled, section_of, steps_in
from tests.harness.sidecar import Sidecar, count_in

PAGE = "../using/sidecar.md"
ENVIRONMENT = {**os.environ, "PATH": f"{BUILD_DIR}:{os.environ['PATH']}"}


class Example(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def spawn(self, command, variables=None):
        """Returns a function that reads the standard output so far."""
        output = self.home / "output"
        with open(output, "w") as file:
            process = subprocess.Popen(command, cwd=self.home, env=ENVIRONMENT | (variables or {}), stdout=file, preexec_fn=die_with_parent)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return output.read_text


@pytest.mark.quick
class Tutorial(Example):
    def test_the_counter_is_exact_although_the_leader_is_killed(self):
        cluster = self.enterContext(Cluster(3, ONE_LEADER))
        leader = cluster.wait_leader()
        leader.expected_to_end = True
        (self.home / "build").symlink_to(BUILD_DIR)
        (self.home / "run/n1").mkdir(parents=True)
        (self.home / "run/n1/server.pid").write_text(str(leader.process.pid))

        (session,) = blocks_of("../getting-started.md", "A failover without errors")
        (start, ready), *steps = steps_in(filled(session, {"6400": free_port_base(1)}))
        printed = self.spawn(["bash", "-c", "exec " + start.removesuffix("&")], {"RAFTKV_NODES": cluster.node_list})
        self.assertEqual(until(printed, 20, "the proxy is ready"), ready)

        def replies_at_the_kill():
            leader.process.wait(patience(30))
            return count_in((self.home / "run/replies").read_text())

        killed_after = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(replies_at_the_kill)
        # On a busy machine, the first reply may take longer than the example sleeps before the kill.
        sleep = 'sleep() { command sleep "$1"; for _ in {1..300}; do [ -s run/replies ] || command sleep 0.1; done; }\n'
        for command, output in steps:
            done = subprocess.run(["bash", "-c", sleep + command], cwd=self.home, capture_output=True, text=True, timeout=patience(150))
            self.assertEqual((done.returncode, done.stdout, done.stderr), (0, output, ""), command)
        self.assertIn(killed_after.result(), range(1, 10_000), "the leader was not killed during the run")


class Deployments(Example):
    def start_cluster(self, secure):
        """With `secure`, the nodes require TLS and a login, and self.home stands for /etc/raftkv."""
        if secure:
            authority = Authority(self.home)
            flags = [*authority.server_flags(authority.issue("node")), "--tls_auth_clients=no"]
            self.cluster = self.enterContext(Cluster(3, flags, password="secret", tls=authority.context()))
            (users,) = blocks_of("security.md", "Recommended users")
            self.assertEqual(self.cluster.call(*re.search("ACL SETUSER app .*", users)[0].split()), "OK")
            for node in self.cluster.nodes:
                self.cluster.wait_caught_up(node)
            shutil.copy(authority.cert, self.home / "ca.crt")
        else:
            self.cluster = self.enterContext(Cluster(3))
        self.proxy = Sidecar(self.cluster)

    def read(self, path):
        """An example with the addresses and paths of this test."""
        places = {"6400": self.proxy.port, "8400": self.proxy.http_address.split(":")[1], "0.0.0.0": HOST, "$(POD_IP)": HOST}
        places |= {"/etc/raftkv": self.home, "/usr/bin": BUILD_DIR, "raftkv-cluster:7001": f"{HOST}:{self.cluster.wait_leader().port}"}
        places |= {f"{prefix}{node.id}:7001": f"{HOST}:{node.port}" for node in self.cluster.nodes for prefix in ("n", "10.0.0.")}
        places |= {"/data": self.home, "/run/raftkv": self.home, ",n4:7001,n5:7001": ""}
        return filled(Path(ROOT, path).read_text(), places)

    def start_proxy(self, command, variables):
        self.proxy.command, self.proxy.environment = command, ENVIRONMENT | variables
        self.enterContext(self.proxy)

    def count_across_a_crash(self, command, variables=None):
        printed = self.spawn(command, variables)
        until(lambda: count_in(printed()), 20, "the application counts")
        self.cluster.wait_leader().kill()
        goal = count_in(printed()) + 3
        until(lambda: count_in(printed()) >= goal, 20, "the application continues")

    def test_systemd(self):
        self.start_cluster(secure=True)
        (self.home / "proxy.password").write_text("PASSWORD\n")
        unit, variables = (dict(re.findall(r"^(\w+)=(.*)", self.read(f"packaging/{name}"), re.MULTILINE)) for name in ("raftkv-proxy.service", "proxy.env"))
        command = ["sh", "-c", "exec " + unit["ExecStart"]]
        self.start_proxy(command, variables)
        until(lambda: self.proxy.get("/readyz")[0] == 200, 20, "the proxy is ready")
        self.count_across_a_crash(f"redis-cli -p {self.proxy.port} --user app -r -1 -i 0.1 INCR app:n".split(), {"REDISCLI_AUTH": "PASSWORD"})
        self.assertEqual(self.proxy.terminate(), 0)
        mistyped = subprocess.run(command, env=ENVIRONMENT | variables | {"FLAGS": "--bogus"}, capture_output=True)
        self.assertEqual(mistyped.returncode, int(unit["RestartPreventExitStatus"]))

    def test_compose(self):
        self.start_cluster(secure=False)
        services = yaml.safe_load(self.read("docker/docker-compose.sidecar.yml"))["services"]

        def healthy():
            return subprocess.run(services["proxy"]["healthcheck"]["test"][1], shell=True, capture_output=True).returncode == 0

        self.start_proxy(services["proxy"]["command"], services["proxy"]["environment"])
        until(healthy, 20, "the proxy is healthy")
        self.count_across_a_crash(services["app"]["command"])
        self.cluster.wait_leader().kill()
        until(lambda: not healthy(), 20, "the health check notices the lost quorum")

    def test_kubernetes(self):
        self.start_cluster(secure=True)
        (self.home / "password").write_text("PASSWORD")
        pod = yaml.safe_load(self.read("packaging/kubernetes/sidecar.yaml"))["spec"]["template"]["spec"]
        (proxy,), (app,) = pod["initContainers"], pod["containers"]

        def probe(name):
            request = proxy[name]["httpGet"]
            self.assertEqual(f"{HOST}:{request['port']}", self.proxy.http_address)
            return self.proxy.get(request["path"])[0]

        self.start_proxy(proxy["command"], {entry["name"]: entry["value"] for entry in proxy["env"] if "value" in entry})
        until(lambda: probe("startupProbe") == 200, 20, "the proxy has started")
        self.count_across_a_crash(app["command"], {app["env"][0]["name"]: "PASSWORD"})
        self.cluster.wait_leader().kill()
        until(lambda: probe("startupProbe") == 503, 20, "the proxy notices the lost quorum")
        self.assertEqual(probe("livenessProbe"), 200)


class Manual(unittest.TestCase):
    def test_it_lists_exactly_the_metrics_of_the_proxy(self):
        with Cluster(1) as cluster, Sidecar(cluster) as proxy:
            served = re.findall(r"^raftkv_proxy_(\w+)", proxy.get("/metrics")[1], re.MULTILINE)
        first_cells = re.findall(r"^\|[^|]*", section_of(PAGE, "Health and metrics"), re.MULTILINE)
        self.assertCountEqual(re.findall(r"`(\w+)`", "".join(first_cells)), served)
