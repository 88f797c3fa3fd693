"""The Helm chart on a real Kubernetes, hardened, and with a writer running. scripts/dev/kubernetes.sh starts both."""

import base64
import contextlib
import datetime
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
from tests.harness.pages import blocks_of, filled
from tests.harness.s3 import S3Server
from tests.harness.sidecar import count_in
from tests.harness.wire import Connection, ConnectionLost, moved_to

CHART = os.path.join(ROOT, "packaging", "helm", "raftkv")
PODS = "raftkv-pods.default.svc.cluster.local"
VALUES = {
    "image": {"repository": "localhost/raftkv", "tag": "1"},
    "spreadOverMachines": "preferred",
    "resources": {"requests": {"cpu": "100m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}},
    "auth": {"user": "admin"},
    "tls": {"mode": "require", "clientCertificates": "yes"},
    "settings": {"election_timeout_ms": 1500},  # Kubernetes itself keeps the machine busy
    "backup": {"enabled": True},
    "monitoring": {"dashboard": True},
}
PATIENCE_S = 300
NODES = "app.kubernetes.io/component=node"
BACKUP = "app.kubernetes.io/component=backup"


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


def upgrade(*values, check=True):
    return run("helm", "upgrade", "raftkv", CHART, "--reuse-values", *(f"--set-json={value}" for value in values), check=check)


def cli(pod, *words):
    return run("kubectl", "exec", pod, "--", "raftkv-cli", *words, check=False)


def delete_pods(*arguments):
    """Waits until the pods are gone. kubectl's own wait may never end if a StatefulSet has replaced one of them."""

    def identities():
        pods = json.loads(run("kubectl", "get", "pods", "-o", "json"))["items"]
        return {(f"pod/{pod['metadata']['name']}", pod["metadata"]["uid"]) for pod in pods}

    before = identities()
    names = run("kubectl", "delete", "pod", "--wait=false", "-o", "name", *arguments).split()
    deleted = {(name, uid) for name, uid in before if name in names}
    assert deleted, f"no pod matches {arguments}"
    until(lambda: not deleted & identities(), 2 * PATIENCE_S, f"{names} are deleted", pause=0.5)


def delete_with_volumes(*numbers):
    """As if their machines were lost: the pods get no time to wait for each other."""
    run("kubectl", "delete", "--wait=false", "pvc", *(f"data-raftkv-{number}" for number in numbers))
    delete_pods("--grace-period=1", *(f"raftkv-{number}" for number in numbers))


def keep_down(pod):
    """Until the pod is deleted."""
    run("kubectl", "exec", pod, "--", "sh", "-c", ": >/tmp/sync-failed; kill 1", check=False)


def uninstall():
    run("helm", "uninstall", "raftkv", "--ignore-not-found")
    run("kubectl", "wait", "--for=delete", "pod", "--selector", NODES, f"--timeout={PATIENCE_S}s")


def delete_everything():
    uninstall()
    run("kubectl", "delete", "jobs,pods,pvc,secrets", "--selector=app.kubernetes.io/instance=raftkv")


def node_pods():
    """What changes if a pod is replaced or restarted."""
    each = "{range .items[*]}{.metadata.uid}/{..restartCount} {end}"
    return set(run("kubectl", "get", "pods", "--selector", NODES, "-o", f"jsonpath={each}").split())


def shard_names():
    return run("kubectl", "get", "statefulsets", "-o", "jsonpath={.items[*].metadata.name}").split()


class Writer(threading.Thread):
    """Adds numbers to a set through the Service, as the user `app`, and remembers those that were acknowledged."""

    PASSWORD = "the password of the application"

    def __init__(self, home):
        super().__init__(daemon=True)
        self.home = home
        self.acknowledged = []  # pairs of a number and a time
        self.last, self.longest_pause_s = time.monotonic(), 0
        self.wanted, self.writing, self.ended = threading.Event(), threading.Lock(), False

    def find_release(self):
        self.address = get("service", "raftkv")["spec"]["clusterIP"], 6379
        self.admin_password = secret("raftkv-auth", "password")
        pair = pathlib.Path(self.home, "client.pem")
        pair.write_text(secret("raftkv-client-tls", "tls.crt") + secret("raftkv-client-tls", "tls.key"))
        tls = ssl.create_default_context(cadata=secret("raftkv-tls", "ca.crt"))
        tls.check_hostname = False  # the nodes' own calls check the names
        tls.load_cert_chain(pair)
        self.tls = tls

    @contextlib.contextmanager
    def connect(self, user, password, address=None):
        with Connection(address or self.address, 10, self.tls) as connection:
            if (reply := connection.call("AUTH", user, password)) != "OK":
                raise ConnectionLost(reply)
            yield connection

    def call(self, *command, address=None, login=None):
        """As the user `admin`, unless `login` has another user and password. None if there is no reply."""
        try:
            with self.connect(*(login or ("admin", self.admin_password)), address) as connection:
                return connection.call(*command)
        except (OSError, ConnectionLost):
            return None

    def acknowledge(self, number):
        self.acknowledged.append((number, time.monotonic()))
        self.longest_pause_s = max(self.longest_pause_s, time.monotonic() - self.last)
        self.last = time.monotonic()

    def pause(self):
        """Until `wanted` is set again."""
        self.wanted.clear()
        with self.writing:
            pass

    def run(self):
        number = 0
        while self.wanted.wait() and not self.ended:
            try:
                with self.writing, self.connect("app", self.PASSWORD) as connection:
                    while self.wanted.is_set() and connection.call("SADD", "written", number := number + 1) == 1:
                        self.acknowledge(number)
                        time.sleep(0.05)  # leaves the processor to Kubernetes
            except (OSError, ConnectionLost):
                pass
            time.sleep(0.2)  # backoff while no pod is ready

    def end(self):
        self.pause()
        self.ended = True
        self.wanted.set()


class ClusterWriter(Writer):
    """The same with many sets, which are in all shards. It follows redirects."""

    SETS = 24

    def call(self, *command, address=None, login=None):
        reply = super().call(*command, address=address, login=login)
        target = moved_to(reply)
        return super().call(*command, address=target, login=login) if target else reply

    def run(self):
        number = 0
        while self.wanted.wait() and not self.ended:
            number += 1
            with self.writing:
                if self.wanted.is_set() and self.call("SADD", f"written{number % self.SETS}", number, login=("app", self.PASSWORD)) == 1:
                    self.acknowledge(number)
            time.sleep(0.1)  # leaves the processor to Kubernetes


class ChartTest(unittest.TestCase):
    """Each test begins with a new release."""

    VALUES, WRITER = VALUES, Writer

    def setUp(self):
        self.home = self.enterContext(tempfile.TemporaryDirectory())
        self.values = pathlib.Path(self.home, "values.yaml")
        self.values.write_text(json.dumps(self.VALUES))
        self.began = time.monotonic()
        delete_everything()
        self.addCleanup(lambda: print(run("kubectl", "get", "pods", check=False)))
        run("helm", "install", "raftkv", CHART, "--values", self.values)
        self.wait_healed(3)
        self.writer = self.WRITER(self.home)
        self.writer.find_release()
        for rules in (["app", "on", f">{Writer.PASSWORD}", "~written*", "+sadd"], ["default", "off"]):
            until(lambda rules=rules: self.writer.call("ACL", "SETUSER", *rules) == "OK", PATIENCE_S, "the user is set", pause=1)
        self.writer.start()
        self.addCleanup(self.writer.end)
        self.check("install")

    def follow_page(self, heading, replacements=None, check=True):
        (commands,) = blocks_of("kubernetes.md", heading)
        commands = filled(commands, {"./raftkv-*.tgz": CHART, "--timeout 24h": f"--timeout {PATIENCE_S}s", **(replacements or {})})
        return run("bash", "-eo", "pipefail", "-c", f"cd {self.home}\n{commands}", check=check)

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
            return status.get("observedGeneration") == found["metadata"]["generation"] and counts == [replicas] * 3

        names = {f"raftkv-{number}" for number in range(replicas)}
        until(lambda: rolled_out() and set(self.members() or ()) == names, PATIENCE_S, f"{replicas} nodes are well", pause=2)

    def check(self, step, replicas=3):
        """The cluster heals, and has each acknowledged write."""
        self.wait_healed(replicas)
        self.writer.find_release()
        self.writer.wanted.set()
        count = len(self.writer.acknowledged) + 50
        until(lambda: len(self.writer.acknowledged) >= count, PATIENCE_S, "writes go on", pause=0.1)
        self.assertEqual({number for number, _ in self.writer.acknowledged[:count]} - self.stored(), set(), step)
        took_s, pause_s = time.monotonic() - self.began, self.writer.longest_pause_s
        print(f"{step}: all {count} writes are there after {took_s:.0f} s; the longest pause was {pause_s:.1f} s", flush=True)
        self.writer.longest_pause_s, self.began = 0, time.monotonic()

    def stored(self, key="written"):
        def read():
            reply = self.writer.call("SMEMBERS", key)
            return isinstance(reply, list) and [reply]

        return set(map(int, until(read, PATIENCE_S, "the set is read", pause=0.5)[0]))

    def info(self, number, shard="raftkv"):
        text = self.writer.call("INFO", "raft", address=(f"{shard}-{number}.{PODS}", 7001))
        return dict(re.findall(r"(\w+):(.*)\r", text.decode())) if isinstance(text, bytes) else {}

    def backed_up_until(self):
        """By the ages that the shards report, their archives have all writes before this time. 0 if one has no age."""
        asked = time.monotonic()
        ages = [int(self.info(0, shard).get("raft_backup_age_seconds", -1)) for shard in shard_names()]
        return asked - max(ages) - 1 if min(ages) >= 0 else 0  # an age is rounded down

    def wait_backed_up(self):
        now = time.monotonic()
        until(lambda: self.backed_up_until() > now, PATIENCE_S, "the backup has all writes so far", pause=1)

    def pause_until_backed_up(self):
        self.writer.pause()
        self.wait_backed_up()

    def pause_until_replicated(self, shard="raftkv"):
        self.writer.pause()
        end = max(int(self.info(number, shard)["raft_last_index"]) for number in range(3))
        until(lambda: int(self.info(2, shard).get("raft_durable_index", 0)) >= end, PATIENCE_S, "the survivor has all writes", pause=1)

    def verify_backup(self):
        self.pause_until_backed_up()
        run("kubectl", "create", "job", "verify", "--from=cronjob/raftkv-verify")
        until(lambda: get("job", "verify")["status"].get("conditions"), PATIENCE_S, "the job ends", pause=2)
        self.assertEqual(get("job", "verify")["status"].get("succeeded"), 1, run("kubectl", "logs", "job/verify", check=False))
        run("kubectl", "delete", "job", "verify")

    def pass_helm_test(self):
        passed = re.compile("Succeeded.*All is well", re.DOTALL)
        output = ""

        def passes():
            nonlocal output
            output = run("helm", "test", "raftkv", "--logs", check=False)
            return passed.search(output)

        try:
            until(passes, PATIENCE_S, "helm test passes", pause=2)
        except TimeoutError:
            self.fail(output)


class Operation(ChartTest):
    def test_clients_and_the_charts_users_get_what_they_need(self):
        self.pass_helm_test()
        self.assertLess(int(self.writer.call("CONFIG", "GET", "maxmemory")[1]), 2**30)
        sentinel = get("service", "raftkv-sentinel")["spec"]["clusterIP"], 26379
        host, port = self.writer.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster", address=sentinel)
        self.assertEqual(self.writer.call("PING", address=(host.decode(), int(port))), "PONG")
        cluster = get("service", "raftkv-cluster")["spec"]["clusterIP"], 7001
        self.assertRegex(self.writer.call("CLUSTER", "SLOTS", address=cluster)[0][2][0].decode(), rf"raftkv-\d\.{PODS}")
        for user in ("monitoring", "backup"):
            login = user, secret("raftkv-auth", f"{user}-password")
            self.assertIn(b"raft_role", self.writer.call("INFO", "raft", login=login))
            self.assertEqual(self.writer.call("DEL", "written", login=login).code, "NOPERM")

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

    def test_the_sidecar_example_hides_the_loss_of_each_pod(self):
        self.assertEqual(self.writer.call("ACL", "SETUSER", "app", "~app:*", "+incr", "+raft.session|open", "+raft.session|close"), "OK")
        example = pathlib.Path(ROOT, "packaging/kubernetes/sidecar.yaml").read_text()
        files = {name: secret("raftkv-client-tls", name) for name in ("tls.crt", "tls.key")}
        files |= {"password": Writer.PASSWORD, "sidecar.yaml": filled(example, {"REGISTRY/raftkv:VERSION": "localhost/raftkv:1", "# - ": "- "})}
        for name, text in files.items():
            pathlib.Path(self.home, name).write_text(text)
        (commands,) = blocks_of("../using/sidecar.md", "On Kubernetes")
        self.addCleanup(run, "kubectl", "delete", "deployment/app", "secret/app-raftkv")
        self.addCleanup(lambda: print(run("kubectl", "logs", "deployment/app", "--container=raftkv-proxy", "--tail=10", check=False)))
        run("bash", "-eo", "pipefail", "-c", f"cd {self.home}\n" + commands.replace("=ca.crt", "=ca.crt,tls.crt,tls.key"))
        run("kubectl", "rollout", "status", "deployment/app", f"--timeout={PATIENCE_S}s")

        def counted():
            return count_in(run("kubectl", "logs", "deployment/app", "--container=app"))

        until(counted, PATIENCE_S, "the application counts", pause=1)
        for number in range(3):
            delete_pods(f"raftkv-{number}")
            self.check(f"raftkv-{number} deleted")
        goal = counted() + 3
        until(lambda: counted() >= goal, PATIENCE_S, "the application continues", pause=1)

    def test_lost_pods_and_scaling(self):
        leader = next(name for name, member in until(self.members, PATIENCE_S, "members").items() if member["leader"])
        delete_pods(leader)
        self.check("the leader's pod deleted")
        delete_with_volumes(0)
        self.check("a pod deleted with its volume")
        delete_pods("--selector", NODES)
        self.check("all pods deleted")
        for replicas in (5, 3, 5, 3):
            upgrade(f"replicas={replicas}")
            self.check(f"{replicas} replicas", replicas)

    def test_upgrades(self):
        before = node_pods(), get("statefulset", "raftkv")["spec"]
        self.assertIn("did you mean maxclients", upgrade("settings.maxclient=5000", check=False))
        self.assertIn("Grow the volumes", upgrade('persistence.size="20Gi"', check=False))
        self.assertEqual((node_pods(), get("statefulset", "raftkv")["spec"]), before)

        self.follow_page("Grow the volumes")
        self.check("larger volumes")
        self.assertEqual(node_pods(), before[0])
        for number in range(3):
            self.assertEqual(get("pvc", f"data-raftkv-{number}")["spec"]["resources"]["requests"]["storage"], "20Gi")

        keep_down("raftkv-0")
        until(lambda: not self.info(0), PATIENCE_S, "a pod is down", pause=1)
        upgrade('image.tag="2"', "settings.maxclients=5000", "leaderPriorities=[10, 90]")
        until(lambda: run("kubectl", "logs", "raftkv-2").count("is needed for the quorum") >= 3, PATIENCE_S, "the pod waits", pause=2)
        self.assertEqual(self.writer.call("SET", "still", "served"), "OK")
        delete_pods("raftkv-0")
        self.check("a rolling upgrade that began with a pod down")
        until(lambda: (self.members() or {}).get("raftkv-1", {}).get("leader"), PATIENCE_S, "the preferred pod leads", pause=2)

    def test_a_new_install_goes_on_with_the_old_volumes_and_secrets(self):
        secrets = [get("secret", name)["data"] for name in ("raftkv-auth", "raftkv-tls", "raftkv-client-tls")]
        uninstall()
        refusal = run("helm", "install", "raftkv", CHART, "--values", self.values, "--set=restore.claim=raftkv-backup", check=False)
        self.assertIn("does not replace existing data", refusal)
        run("helm", "install", "raftkv", CHART, "--values", self.values)
        self.check("uninstalled and installed")
        self.assertEqual([get("secret", name)["data"] for name in ("raftkv-auth", "raftkv-tls", "raftkv-client-tls")], secrets)

    def test_secrets_change_without_a_restart(self):
        def shown_names():
            names = set()
            for number in range(3):
                with Connection((f"raftkv-{number}.{PODS}", 7001), 10, self.writer.tls) as connection:
                    names.add(connection.socket.getpeercert()["subject"][0][0][1])
            return names

        def all_accept(password):
            for number in range(3):
                with Connection((f"raftkv-{number}.{PODS}", 7001), 10, self.writer.tls) as connection:
                    if connection.call("AUTH", "admin", password) != "OK":
                        return False
            return True

        authority = Authority(self.home)
        cert, key, ca = (pathlib.Path(path).read_text() for path in (*authority.issue("renewed", hosts=f"DNS:*.{PODS}"), authority.cert))
        self.writer.tls.load_verify_locations(cadata=ca)
        set_secret("raftkv-tls", {"tls.crt": cert, "tls.key": key, "ca.crt": ca + secret("raftkv-tls", "ca.crt")})
        until(lambda: shown_names() == {"renewed"}, PATIENCE_S, "all nodes show the new certificate", pause=1)
        old = self.writer.admin_password
        set_secret("raftkv-auth", {"password": f"{old}\nrenewed"})
        until(lambda: all_accept("renewed"), PATIENCE_S, "all nodes accept the new password", pause=1)
        self.writer.admin_password = "renewed"
        set_secret("raftkv-auth", {"password": "renewed"})
        until(lambda: not all_accept(old), PATIENCE_S, "the old password is refused", pause=1)
        set_secret("raftkv-auth", {"password": "replaced at once"})
        until(lambda: all_accept("replaced at once"), PATIENCE_S, "the nodes get in without the old password", pause=1)
        self.check("a new certificate and new passwords")


class Recovery(ChartTest):
    def check_nobody_serves(self, advice):
        until(lambda: advice in cli("raftkv-0", "doctor"), PATIENCE_S, f"the doctor says {advice}", pause=2)
        for number in range(3):
            self.assertNotEqual(self.writer.call("SET", "k", "v", address=(f"raftkv-{number}.{PODS}", 6379)), "OK")

    def test_a_lost_quorum_keeps_every_entry_of_the_survivor(self):
        self.assertIn("does not need recovery", self.follow_page("Recover from one node", check=False))
        self.assertIn("shard ID could not be read", self.follow_page("Recover from one node", {"--set ": "--set auth.user=nobody,"}, check=False))
        self.pause_until_replicated()
        delete_with_volumes(0, 1)
        delete_pods("raftkv-2", "--grace-period=1")  # it forgets which of its entries are committed
        self.check_nobody_serves("force_new_cluster")
        until(lambda: self.info(2), PATIENCE_S, "the survivor answers", pause=1)
        wrong_pod = self.follow_page("Recover from one node", {"survivor=raftkv-2": "survivor=raftkv-0"}, check=False)
        self.assertIn("raftkv-0 does not hold data", wrong_pod)
        self.follow_page("Recover from one node")
        self.check("a lost quorum")

        recovered = self.info(2)["raft_shard_id"]
        delete_pods("raftkv-2")
        self.check("the survivor restarted with the same values")
        self.assertEqual(self.info(2)["raft_shard_id"], recovered)
        self.verify_backup()

    def test_volumes_that_come_back_after_a_recovery_do_not_revive_the_old_cluster(self):
        self.pause_until_replicated()
        old = self.info(2)["raft_shard_id"]
        keep_down("raftkv-0")
        keep_down("raftkv-1")
        until(lambda: self.info(2).get("raft_leader_id") == "0", PATIENCE_S, "the quorum is lost", pause=1)
        self.follow_page("Recover from one node", {" --wait": ""})
        until(lambda: self.info(2).get("raft_shard_id", old) != old, PATIENCE_S, "the survivor is a new cluster", pause=1)
        self.writer.wanted.set()
        delete_pods("raftkv-0", "raftkv-1")
        self.check("a quorum of old volumes came back")
        for pod in ("raftkv-0", "raftkv-1"):
            self.assertIn(old, run("kubectl", "exec", pod, "--", "grep", "-am1", "shard_id", "/data/raftkv/removed-1/IDENTITY"))

    def test_going_back_in_time_keeps_the_old_data(self):
        self.pause_until_backed_up()  # a time before the first snapshot can't be restored
        moment = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%d %H:%M:%S.%fZ")
        until(lambda: self.writer.call("DEL", "written") == 1, PATIENCE_S, "the mistake is made", pause=1)
        self.pause_until_backed_up()
        self.follow_page("Roll back to a point in time", {"2027-01-31 12:00:00Z": moment})
        self.check("back in time")
        for number in range(3):
            self.assertIn("IDENTITY", run("kubectl", "exec", f"raftkv-{number}", "--", "ls", "/data/raftkv/removed-1"))
        delete_with_volumes(1)
        self.check("a volume lost after the restore")
        self.verify_backup()

    def test_a_file_is_restored_at_the_second_attempt(self):
        self.writer.pause()
        run("kubectl", "exec", "deployment/raftkv-backup", "--", "raftkv-cli", "export", "--out", "/backup/dump.rdb")
        uninstall()
        run("kubectl", "delete", "pvc", "--selector", NODES)
        source = "restore.claim=raftkv-backup,backup.enabled=false,restore.from="
        self.follow_page("Restore", {"restore.from=s3://bucket/raftkv": source + "wrong.rdb", " --wait --wait-for-jobs": ""})
        run("kubectl", "wait", "--for=condition=Failed", "job", "--selector=app.kubernetes.io/component=restore", f"--timeout={PATIENCE_S}s")
        self.check_nobody_serves("bootstrap")
        uninstall()
        self.follow_page("Restore", {"restore.from=s3://bucket/raftkv": source + "dump.rdb,recovery.oldCluster=none"})
        self.check("a file restored")

    def test_a_lost_site_is_restored_from_object_storage(self):
        store = self.enterContext(S3Server(os.path.join(self.home, "s3"), os.environ["MACHINE_HOST"]))
        key_id, key, url = (store.environment["AWS_" + name] for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "ENDPOINT_URL"))
        self.follow_page("Backups", {"=KEY_ID": f"={key_id}", "=KEY ": f"={key} ", "https://s3.example.net": url, "bucket": "backups"})
        self.addCleanup(run, "kubectl", "delete", "secret", "raftkv-s3")
        run("kubectl", "rollout", "status", "deployment/raftkv-backup")
        self.check("the backup goes to object storage")

        def locations():
            return [line.split("location=")[1] for line in self.info(0).values() if "location=" in line]

        until(lambda: locations() == ["s3://backups/raftkv"], PATIENCE_S, "the cluster expects only the new backup", pause=1)
        self.verify_backup()
        self.values.write_text(run("helm", "get", "values", "raftkv", "-o", "yaml"))
        delete_with_volumes(0, 1, 2)
        self.check_nobody_serves("bootstrap")
        delete_everything()
        self.follow_page("Restore", {"bucket": "backups"})
        self.check("a lost site")
        self.assertEqual(self.writer.call("PING", login=("default", self.writer.admin_password)), None)
        self.verify_backup()


class ShardedChartTest(ChartTest):
    WRITER = ClusterWriter

    def wait_healed(self, replicas):
        """All pods are ready, and each shard has its share of the slots."""

        def healed():
            sets = json.loads(run("kubectl", "get", "statefulsets", "-o", "json"))["items"]
            if any(each["status"].get("readyReplicas") != replicas for each in sets):
                return False
            slots = [shard["slot_count"] for shard in self.shards()]
            return len(slots) == len(sets) and min(slots) == 16384 // len(sets)

        until(healed, PATIENCE_S, "all shards are well", pause=2)

    def shards(self):
        with contextlib.suppress(ValueError, KeyError):
            return json.loads(cli("raftkv-0", "shards", "--json"))["shards"]
        return []

    def stored(self):
        return set().union(*(ChartTest.stored(self, f"written{number}") for number in range(ClusterWriter.SETS)))


class Shards(ShardedChartTest):
    VALUES = VALUES | {"shards": 2}

    def lose_all_but_the_archive(self):
        """While the writer runs. It forgets the writes that are newer than the archive's age."""
        self.values.write_text(run("helm", "get", "values", "raftkv", "-o", "yaml"))
        self.wait_backed_up()
        # The archivers get no chance to write what they have in memory.
        for container in run("kubectl", "get", "pods", "--selector", BACKUP, "-o", "jsonpath={..containerStatuses[*].containerID}").split():
            run("ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=STOP", container.removeprefix("containerd://"))
        promised = until(self.backed_up_until, PATIENCE_S, "all shards report an age", pause=1)
        uninstall()
        run("kubectl", "delete", "--grace-period=1", "pod", "--selector", BACKUP)
        run("kubectl", "delete", "pvc,secrets", "--selector", NODES)
        self.writer.pause()
        self.writer.acknowledged = [(number, moment) for number, moment in self.writer.acknowledged if moment < promised]

    def test_shards_are_added_healed_restored_and_removed(self):
        grow, shrink = (filled(block, {"./raftkv-*.tgz": CHART, "24h": f"{PATIENCE_S}s"}) for block in blocks_of("kubernetes.md", "Shards"))
        before = node_pods()
        run("bash", "-ec", grow)
        self.check("three shards")
        self.assertLess(before, node_pods())
        self.assertEqual([shard["keys"] > 0 for shard in self.shards()], [True] * 3)

        delete_with_volumes("s2-1")
        self.check("a pod deleted with its volume")

        self.lose_all_but_the_archive()
        self.follow_page("Restore", {"restore.from=s3://bucket/raftkv": "restore.claim=raftkv-backup"})
        self.check("all shards lost and restored")

        self.assertIn("shards remove 3", upgrade("shards=2", check=False))
        run("bash", "-ec", shrink)
        run("kubectl", "wait", "--for=delete", "pod", "--selector=raftkv/shard=3", f"--timeout={PATIENCE_S}s")
        self.check("two shards")
        self.verify_backup()
        self.pass_helm_test()


class SecondShard(ShardedChartTest):
    def test_one_shard_grows_and_the_new_one_recovers_its_quorum(self):
        # A client at the standalone port would keep the second shard from joining.
        self.writer.address = get("service", "raftkv-cluster")["spec"]["clusterIP"], 7001
        before = node_pods()
        upgrade("shards=2")
        self.check("a second shard")
        self.assertLess(before, node_pods())

        self.pause_until_replicated("raftkv-s2")
        delete_with_volumes("s2-0", "s2-1")
        until(lambda: self.info(2, "raftkv-s2").get("raft_leader_id") == "0", PATIENCE_S, "the quorum is lost", pause=1)
        self.follow_page("Recover from one node", {"raftkv-2": "raftkv-s2-2"})
        self.check("a lost quorum of one shard")
        self.verify_backup()
        self.pass_helm_test()


if __name__ == "__main__":
    unittest.main()
