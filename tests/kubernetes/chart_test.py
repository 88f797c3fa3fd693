"""The Helm chart on a real Kubernetes, with a writer running. scripts/dev/kubernetes.sh starts both."""

import base64
import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from tests.harness.certificates import Authority
from tests.harness.cluster import ROOT, until
from tests.harness.wire import Connection, ConnectionLost

CHART = os.path.join(ROOT, "packaging", "helm", "raftkv")
PODS = "raftkv-pods.default.svc.cluster.local"
VALUES = {
    "image": {"repository": "localhost/raftkv", "tag": "1"},
    "spreadOverMachines": "preferred",
    "resources": {"requests": {"cpu": "300m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}},
    "tls": {"mode": "require"},
    "backup": {"enabled": True},
    "monitoring": {"dashboard": True},
}
PATIENCE_S = 300


def run(*command, check=True, stdin=None):
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * PATIENCE_S)
    assert not check or done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout if check else done.stdout + done.stderr


def get(kind, name):
    return json.loads(run("kubectl", "get", kind, name, "-o", "json"))


def secret(name, key):
    return base64.b64decode(get("secret", name)["data"][key]).decode()


def set_secret(name, values):
    run("kubectl", "patch", "secret", name, "-p", json.dumps({"stringData": values}))


def upgrade(*values):
    run("helm", "upgrade", "raftkv", CHART, "--reuse-values", *(f"--set-json={value}" for value in values))


def cli(pod, *words):
    return run("kubectl", "exec", pod, "--", "raftkv-cli", *words, check=False)


def delete_with_volumes(*numbers):
    run("kubectl", "delete", "--wait=false", "pvc", *(f"data-raftkv-{number}" for number in numbers))
    run("kubectl", "delete", "pod", *(f"raftkv-{number}" for number in numbers))


class Writer(threading.Thread):
    """Adds numbers to a set through the Service, and remembers those that were acknowledged."""

    def __init__(self):
        super().__init__(daemon=True)
        self.address = get("service", "raftkv")["spec"]["clusterIP"], 6379
        self.password = secret("raftkv-auth", "password")
        self.tls = ssl.create_default_context(cadata=secret("raftkv-tls", "ca.crt"))
        self.tls.check_hostname = False  # the nodes' own calls check the names
        self.acknowledged, self.last, self.longest_pause_s = [], time.monotonic(), 0

    @contextlib.contextmanager
    def connect(self, address=None):
        with Connection(address or self.address, 2, self.tls) as connection:
            if (reply := connection.call("AUTH", self.password)) != "OK":
                raise ConnectionLost(reply)
            yield connection

    def call(self, *command, address=None):
        try:
            with self.connect(address) as connection:
                return connection.call(*command)
        except (OSError, ConnectionLost):
            return None

    def run(self):
        number = 0
        while True:
            try:
                with self.connect() as connection:
                    while connection.call("SADD", "written", number := number + 1) == 1:
                        self.acknowledged.append(number)
                        self.longest_pause_s = max(self.longest_pause_s, time.monotonic() - self.last)
                        self.last = time.monotonic()
                        time.sleep(0.02)  # leaves the processor to Kubernetes
            except (OSError, ConnectionLost):
                time.sleep(0.05)  # backoff while no pod is ready


class Chart(unittest.TestCase):
    def members(self):
        """Those that vote and answer, by name; None while there are others."""
        try:
            members = json.loads(cli("raftkv-0", "members", "list", "--json"))["members"]
        except (ValueError, KeyError):
            return None
        well = all(member["role"] == "voter" and (member["leader"] or member["active"]) for member in members)
        return {member["name"]: member for member in members} if well else None

    def wait_healed(self, replicas):
        def rolled_out():
            found = get("statefulset", "raftkv")
            status = found["status"]
            counts = [status.get(name) for name in ("replicas", "readyReplicas", "updatedReplicas")]
            return status["observedGeneration"] == found["metadata"]["generation"] and counts == [replicas] * 3

        names = {f"raftkv-{number}" for number in range(replicas)}
        until(lambda: rolled_out() and set(self.members() or ()) == names, PATIENCE_S, f"{replicas} nodes are well", pause=2)

    def check(self, step, replicas=3):
        """The cluster heals, and has each acknowledged write."""
        self.wait_healed(replicas)
        count = len(self.writer.acknowledged)
        until(lambda: len(self.writer.acknowledged) > count, PATIENCE_S, "writes go on", pause=0.1)
        stored = until(lambda: self.writer.call("SMEMBERS", "written"), PATIENCE_S, "the set is read", pause=0.1)
        self.assertEqual(set(self.writer.acknowledged[:count]) - set(map(int, stored)), set(), step)
        print(f"{step}: healed in {time.monotonic() - self.began:.0f} s; the longest pause was {self.writer.longest_pause_s:.1f} s", flush=True)
        self.writer.longest_pause_s, self.began = 0, time.monotonic()

    def test_the_life_of_a_cluster(self):
        self.addCleanup(lambda: print(run("kubectl", "get", "pods", check=False)))
        self.install()
        self.lose_pods()
        for replicas in (5, 3, 5, 3):
            upgrade(f"replicas={replicas}")
            self.check(f"{replicas} replicas", replicas)
        upgrade('image.tag="2"', 'settings={"maxclients": 5000}', "leaderPriorities=[10, 90]")
        self.check("a rolling upgrade")
        until(lambda: (self.members() or {}).get("raftkv-1", {}).get("leader"), PATIENCE_S, "the preferred pod leads", pause=2)
        self.rotate_secrets()
        self.lose_the_quorum_and_restore()

    def install(self):
        self.began = time.monotonic()
        run("helm", "install", "raftkv", CHART, "--values=-", stdin=json.dumps(VALUES))
        self.wait_healed(3)
        self.writer = Writer()
        self.writer.start()
        self.check("install")
        self.assertIn("All is well", run("helm", "test", "raftkv", "--logs"))
        self.assertLess(int(self.writer.call("CONFIG", "GET", "maxmemory")[1]), 2**30)
        sentinel = get("service", "raftkv-sentinel")["spec"]["clusterIP"], 26379
        host, port = self.writer.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster", address=sentinel)
        self.assertEqual(self.writer.call("PING", address=(host.decode(), int(port))), "PONG")
        cluster = get("service", "raftkv-cluster")["spec"]["clusterIP"], 7001
        self.assertRegex(self.writer.call("CLUSTER", "SLOTS", address=cluster)[0][2][0].decode(), rf"raftkv-\d\.{PODS}")

        # The image's own entry point, with the variables that the Service gives to each pod.
        bare = get("pod", "raftkv-0")["spec"]
        container = {"name": "bare", "image": "localhost/raftkv:1", "args": ["--data_dir=/tmp/data"]}
        container |= {"securityContext": bare["containers"][0]["securityContext"], "readinessProbe": {"tcpSocket": {"port": 7001}}}
        container |= {"volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}]}
        security = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
        spec = {"containers": [container], "securityContext": security, "volumes": [{"name": "tmp", "emptyDir": {}}]}
        run("kubectl", "create", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare"}, "spec": spec}))
        run("kubectl", "wait", "--for=condition=Ready", "pod/bare", f"--timeout={PATIENCE_S}s")
        run("kubectl", "delete", "pod", "bare")
        self.began = time.monotonic()

    def lose_pods(self):
        leader = next(name for name, member in until(self.members, PATIENCE_S, "members").items() if member["leader"])
        run("kubectl", "delete", "pod", leader)
        self.check("the leader's pod deleted")
        delete_with_volumes(0)
        self.check("a pod deleted with its volume")
        run("kubectl", "delete", "pod", "--selector=app.kubernetes.io/component=node")
        self.check("all pods deleted")

    def rotate_secrets(self):
        def shown_names():
            names = set()
            for number in range(3):
                with Connection((f"raftkv-{number}.{PODS}", 7001), 10, self.writer.tls) as connection:
                    names.add(connection.socket.getpeercert()["subject"][0][0][1])
            return names

        def all_accept(password):
            for number in range(3):
                with Connection((f"raftkv-{number}.{PODS}", 7001), 10, self.writer.tls) as connection:
                    if connection.call("AUTH", password) != "OK":
                        return False
            return True

        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        cert, key, ca = (pathlib.Path(path).read_text() for path in (*authority.issue("renewed", hosts=f"DNS:*.{PODS}"), authority.cert))
        self.writer.tls.load_verify_locations(cadata=ca)
        set_secret("raftkv-tls", {"tls.crt": cert, "tls.key": key, "ca.crt": ca + secret("raftkv-tls", "ca.crt")})
        until(lambda: shown_names() == {"renewed"}, PATIENCE_S, "all nodes show the new certificate", pause=1)
        old = self.writer.password
        set_secret("raftkv-auth", {"password": f"{old}\nrenewed"})
        until(lambda: all_accept("renewed"), PATIENCE_S, "all nodes accept the new password", pause=1)
        self.writer.password = "renewed"
        set_secret("raftkv-auth", {"password": "renewed"})
        until(lambda: not all_accept(old), PATIENCE_S, "the old password is refused", pause=1)
        self.check("a new certificate and a new password")

    def check_nobody_serves(self, pod, advice):
        until(lambda: re.search(advice, cli(pod, "doctor")), PATIENCE_S, f"the doctor says {advice}", pause=2)
        count = len(self.writer.acknowledged)
        time.sleep(15)  # a founding takes about a second
        self.assertEqual(len(self.writer.acknowledged), count)
        for number in range(3):
            self.assertNotEqual(self.writer.call("SET", "k", "v", address=(f"raftkv-{number}.{PODS}", 6379)), "OK")

    def lose_the_quorum_and_restore(self):
        before = list(self.writer.acknowledged)
        delete_with_volumes(0, 1)
        self.check_nobody_serves("raftkv-0", "force_new_cluster")
        delete_with_volumes(0, 1, 2)
        self.check_nobody_serves("raftkv-0", "bootstrap")

        page = pathlib.Path(ROOT, "docs", "operating", "kubernetes.md").read_text()
        steps = re.search(r"## Restore\n.*?```\n(.*?)```", page, re.DOTALL)[1].replace("./raftkv-*.tgz", CHART)
        with tempfile.TemporaryDirectory() as home:
            run("bash", "-ec", f"cd {home}\n{steps}")
        self.writer.acknowledged[:] = before
        self.check("all volumes lost, and the backup restored")
        until(lambda: "snapshot at" in run("kubectl", "logs", "deployment/raftkv-backup", check=False), PATIENCE_S, "a new backup", pause=2)


if __name__ == "__main__":
    unittest.main()
