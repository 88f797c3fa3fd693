"""What can be told about the Helm chart without Kubernetes: from helm template, as Argo CD runs it, and from its scripts."""

import datetime
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml

from tests.harness.cluster import BUILD_DIR, ROOT
from tests.harness.downloads import install_from_conda_forge
from tests.harness.pages import blocks_of

CHART = Path(ROOT, "packaging/helm/raftkv")
HELM = shutil.which("helm", path=f"{BUILD_DIR}/kubernetes/bin:{BUILD_DIR}/helm/bin:{os.environ['PATH']}") or f"{BUILD_DIR}/helm/bin/helm"
DECLARED = {"bootstrap": False, "auth.existingSecret": "auth", "tls.existingSecret": "nodes", "tls.existingClientSecret": "client"}
EVERYTHING = {"tls.mode": "require", "tls.clientCertificates": "yes", "backup.enabled": True, "monitoring.serviceMonitor": True}


def setUpModule():
    if HELM.startswith(f"{BUILD_DIR}/helm/"):
        install_from_conda_forge(f"{BUILD_DIR}/helm", "helm", "kubernetes-helm")


def in_hours(hours):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")


def template(values, release="raftkv"):
    flags = [f"--set-json={name}={json.dumps(value)}" for name, value in values.items()]
    return subprocess.run([HELM, "template", release, CHART, *flags], capture_output=True, text=True)


def render(values, release="raftkv"):
    """The objects by kind and name."""
    done = template(DECLARED | values, release)
    assert done.returncode == 0, done.stderr
    return {(each["kind"], each["metadata"]["name"]): each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each}


def pods(objects):
    """The spec of each kind of pod, by its component."""
    found = {}
    for each in objects.values():
        pod = each if each["kind"] == "Pod" else each.get("spec", {}).get("jobTemplate", each).get("spec", {}).get("template")
        if pod:
            found[pod["metadata"]["labels"]["app.kubernetes.io/component"]] = pod["spec"]
    return found


def secret_keys(pod):
    sources = [source for volume in pod["volumes"] for source in volume.get("projected", {}).get("sources", [])]
    return {f"{source['secret']['name']}/{item['key']}" for source in sources if "secret" in source for item in source["secret"]["items"]}


def cluster_file(objects):
    return dict(line.split("=", 1) for line in objects["ConfigMap", "raftkv"]["data"]["cluster.env"].splitlines())


class Template(unittest.TestCase):
    def test_cluster_wide_settings_can_be_declared(self):
        done = template(DECLARED | {"settings": {"maxmemory-policy": "allkeys-lru", "lfu_log_factor": 5}})
        self.assertIn("maxmemory-policy = allkeys-lru", done.stdout, done.stderr)
        self.assertIn("lfu_log_factor = 5", done.stdout)

    def test_the_chart_passes_helm_lint(self):
        done = subprocess.run([HELM, "lint", "--strict", CHART], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_what_would_differ_at_each_rendering_is_refused(self):
        self.assertRegex(template({"tls.mode": "require"}).stderr, r"values: bootstrap \(false.*; auth.existingSecret; tls.existingSecret")
        self.assertIn("Set the following values: bootstrap", template(DECLARED | {"bootstrap": True}).stderr)
        values = EVERYTHING | {"bootstrap": in_hours(1), "restore.from": "s3://bucket/path"}
        self.assertEqual(render(values), render(values))

    def test_mistakes_are_refused_with_the_name_of_the_value(self):
        for values, message in (
            ({"bootstrap": in_hours(25)}, "at most one day in the future"),
            ({"recovery.survivor": "raftkv-3"}, "recovery.survivor must be one of raftkv-0"),
            ({"recovery.survivor": "raftkv-2"}, "requires the old shard ID"),
            ({"restore.until": "2027-01-31 12:00:00Z"}, "require an archive"),
            ({"restore.from": "dump.rdb", "restore.beforeIndex": 5}, "require an archive"),
            ({"bootstrap": in_hours(1), "restore.claim": "c", "recovery": {"survivor": "raftkv-0", "oldCluster": "a" * 40}}, "cannot be used together"),
            (EVERYTHING | {"tls.existingClientSecret": ""}, "Set tls.existingClientSecret"),
            ({"shards": 2, "recovery": {"survivor": "raftkv-0 raftkv-s2-1", "oldCluster": "a" * 40}}, "requires the old shard ID"),
            ({"recovery": {"survivor": "raftkv-0 raftkv-1", "oldCluster": f"{'a' * 40} {'b' * 40}"}}, "two pods from the same shard"),
            ({"shards": 2, "bootstrap": in_hours(1), "restore.from": "dump.rdb"}, "only one shard"),
            ({"settings.shard": 2}, "set the shards value"),
            ({"auth.user": "backup"}, "/auth/user|auth.user"),
            ({"backup.to": "/a/directory/in/the/pod"}, "/backup/to|backup.to"),
        ):
            self.assertRegex(template(DECLARED | values).stderr, message)

    def test_a_restore_never_founds_an_empty_cluster_and_ends_with_the_founding(self):
        self.assertNotEqual(cluster_file(render({"bootstrap": in_hours(1)}))["BOOTSTRAP"], "")
        for bootstrap, runs in ((in_hours(1), True), (in_hours(-1), False), (False, False)):
            objects = render({"bootstrap": bootstrap, "restore.claim": "old", "restore.beforeIndex": 12000000})
            self.assertEqual(cluster_file(objects)["BOOTSTRAP"], "")
            self.assertEqual((bool(cluster_file(objects)["RESTORE"]), "restore" in pods(objects)), (runs, runs))
            if runs:
                (container,) = pods(objects)["restore"]["containers"]
                self.assertEqual(container["args"], ["--before_index", "12000000"])
                self.assertIn({"name": "backup", "mountPath": "/backup", "readOnly": True}, container["volumeMounts"])

    def test_each_pod_gets_only_the_secrets_that_it_needs(self):
        objects = render(EVERYTHING | {"bootstrap": in_hours(1), "restore.from": "s3://bucket/path"})
        keys = {component: secret_keys(pod) for component, pod in pods(objects).items()}
        self.assertLessEqual({"nodes/tls.key", "auth/cluster-secret"}, keys.pop("node"))
        client = {"nodes/ca.crt", "client/tls.crt", "client/tls.key"}
        expected = {component: client | {"auth/password"} for component in ("check", "shrink", "test", "restore")}
        self.assertEqual(keys, expected | {component: client | {"auth/backup-password"} for component in ("backup", "verify")})
        (endpoint,) = objects["ServiceMonitor", "raftkv"]["spec"]["endpoints"]
        self.assertEqual(endpoint["basicAuth"]["password"]["key"], "monitoring-password")
        self.assertEqual(endpoint["tlsConfig"]["keySecret"]["name"], "client")

    def test_the_charts_users_are_the_ready_users(self):
        (ready,) = blocks_of("security.md", "Recommended users")
        rules = re.findall(r"^ACL SETUSER (monitoring|backup) on >PASSWORD (.*)", ready, re.MULTILINE)
        self.assertEqual((CHART / "files/users").read_text().splitlines(), [" ".join(rule) for rule in rules])

    def test_only_the_nodes_reach_the_peer_port(self):
        app = {"podSelector": {"matchLabels": {"app": "shop"}}}
        objects = render({"networkPolicy.clients": [app]})
        rules = objects["NetworkPolicy", "raftkv"]["spec"]["ingress"]
        allowed = {port["port"]: rule.get("from") for rule in rules for port in rule["ports"]}
        self.assertEqual(allowed[17001], [{"podSelector": {"matchLabels": objects["Service", "raftkv-pods"]["spec"]["selector"]}}])
        self.assertEqual(allowed[6379][0], app)
        self.assertEqual(set(allowed), {port["containerPort"] for port in pods(objects)["node"]["containers"][0]["ports"]})

    def test_settings_reach_a_pod_only_by_a_rolling_update_and_scaling_restarts_none(self):
        before, scaled, changed = render({}), render({"replicas": 5, "bootstrap": in_hours(1)}), render({"settings.maxclients": 5000000})
        pod = lambda objects: objects["StatefulSet", "raftkv"]["spec"]["template"]  # noqa: E731
        self.assertEqual(pod(scaled), pod(before))
        self.assertEqual(changed["ConfigMap", "raftkv"], before["ConfigMap", "raftkv"])
        self.assertIn("maxclients = 5000000\n", pod(changed)["metadata"]["annotations"]["raftkv/raftkv.conf"])

    def test_each_shard_has_its_own_objects_and_more_shards_restart_no_node(self):
        before, objects = render(EVERYTHING), render(EVERYTHING | {"shards": 3})
        for kind in ("StatefulSet", "PodDisruptionBudget"):
            self.assertEqual(objects[kind, "raftkv"], before[kind, "raftkv"])
        self.assertEqual(cluster_file(objects), cluster_file(before) | {"SHARDS": "3"})
        self.assertNotIn("join", pods(before))
        self.assertIn("join", pods(objects))
        names = ["raftkv", "raftkv-s2", "raftkv-s3"]
        templates = {name: objects["StatefulSet", name]["spec"]["template"] for name in names}

        def selected(selector):
            return [name for name in names if selector.items() <= templates[name]["metadata"]["labels"].items()]

        for name in names:
            (apart,) = templates[name]["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
            for selector in (apart["labelSelector"], *(objects[kind, name]["spec"]["selector"] for kind in ("StatefulSet", "PodDisruptionBudget"))):
                self.assertEqual(selected(selector["matchLabels"]), [name])
            self.assertIn(f"PEERS={name}-0.raftkv-pods.", objects["ConfigMap", name]["data"]["cluster.env"])
        self.assertIn("\nshard = 3\n", templates["raftkv-s3"]["metadata"]["annotations"]["raftkv/raftkv.conf"])
        settings = [templates[name]["metadata"]["annotations"]["raftkv/raftkv.conf"] for name in names]
        self.assertEqual(len({line for each in settings for line in each.splitlines() if line.startswith("cluster_name = ")}), 1)
        for service in ("raftkv", "raftkv-cluster", "raftkv-pods"):
            self.assertEqual(selected(objects["Service", service]["spec"]["selector"]), names)
        self.assertEqual([each["args"] for each in pods(objects)["backup"]["containers"]], [["--shard=1"], ["--shard=2"], ["--shard=3"]])

    def test_a_wrong_setting_fails_the_hook_that_runs_before_the_rollout(self):
        for settings, code, message in (({"maxclients": 5000}, 0, "valid"), ({"maxclient": 5000}, 78, "did you mean maxclients")):
            job = render(EVERYTHING | {"settings": settings})["Job", "raftkv-check"]
            self.assertEqual(job["metadata"]["annotations"]["helm.sh/hook"], "pre-install,pre-upgrade")
            (container,) = job["spec"]["template"]["spec"]["containers"]
            with tempfile.TemporaryDirectory() as home:
                expand = lambda text: text.replace("$$", "$").replace("/tmp", home)  # noqa: B023, E731
                environment = {each["name"]: expand(each["value"]) for each in container["env"]}
                environment["PATH"] = f"{BUILD_DIR}:{os.environ['PATH']}"
                done = subprocess.run([*map(expand, container["command"])], env=environment, capture_output=True, text=True)
            self.assertEqual(done.returncode, code, done.stderr)
            self.assertIn(message, done.stdout + done.stderr)

    def test_a_survivor_that_has_crashed_half_way_forces_its_cluster_again(self):
        old, new = "0" * 40, "1" * 40
        functions = (CHART / "files/common.sh").read_text() + (CHART / "files/run.sh").read_text().partition("\numask ")[0]
        with tempfile.TemporaryDirectory() as home:
            data = Path(home, "raftkv")
            data.mkdir()
            (data / "IDENTITY").write_text(f"shard_id {old}\n")

            def forces_at_start(exit_code):
                server = f'exec_server() {{ echo "$@"; echo shard_id {new} >"$data/IDENTITY"; exit {exit_code}; }}'
                script = "\n".join([functions.replace("/data/raftkv", str(data)), server, "leave_old_cluster"])
                environment = os.environ | {"RELEASE": "raftkv", "POD_NAME": "raftkv-2", "SURVIVOR": "raftkv-2", "OLD_CLUSTER": old}
                done = subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True, timeout=60)
                self.assertEqual(done.returncode, exit_code, done.stderr)
                return "--force_new_cluster" in done.stdout

            self.assertEqual([forces_at_start(code) for code in (137, 137, 0, 0)], [True, True, True, False])

    def test_only_a_volume_that_started_empty_among_several_shards_waits_to_join(self):
        functions = (CHART / "files/run.sh").read_text().partition("\numask ")[0]
        with tempfile.TemporaryDirectory() as home:
            def waits(shards, settings="--wait_to_join=false"):
                script = functions.replace("/data/raftkv", f"{home}/raftkv") + f"\nSHARDS={shards}; waits_to_join"
                script = script.replace("raftkv-server --help", f"echo {settings}")
                return subprocess.run(["sh", "-c", script]).returncode == 0

            self.assertEqual([waits(1), waits(2)], [False, True])
            self.assertFalse(waits(2, settings="--shard=1"), "an image that lacks the setting")
            Path(home, "raftkv").mkdir()
            Path(home, "raftkv/IDENTITY").write_text(f"shard_id {'0' * 40}\n")
            self.assertEqual([waits(2), waits(1), waits(2)], [True, False, False])

    def run_join_job(self, supersede, info, predecessor=""):
        """Returns the commands and messages of the job's first attempt."""
        (container,) = pods(render({"shards": 2, "recovery.supersede": supersede, "recovery.predecessor": predecessor}))["join"]["containers"]
        stubs = f'leader() {{ echo "$NAME-0"; }}; info_of() {{ echo "raft_shard_phase:{info}"; }}; sleep() {{ exit 0; }}\n'
        script = (CHART / "files/common.sh").read_text() + stubs + (CHART / "files/join.sh").read_text().replace("raftkv-cli", "echo")
        environment = os.environ | {each["name"]: each.get("value", "") for each in container["env"]}
        return subprocess.check_output(["sh", "-c", script], env=environment, text=True, timeout=60)

    def test_the_join_job_does_not_revive_a_superseded_cluster(self):
        self.assertRegex(self.run_join_job(False, "detached\nraft_shard_outdated:1"), r"^Shard 2 was superseded.*\n$")

    def test_the_join_job_supersedes_only_on_request_and_after_a_restore(self):
        for supersede, info, expected in ((True, "detached", "--supersede raftkv"), (False, "detached", "raftkv"), (True, "waiting", "raftkv"),
                                          (False, "waiting\ndb0:keys=1", r"\S+\nshards add raftkv-s2"),
                                          (True, "waiting\ndb0:keys=1", "--supersede raftkv")):
            self.assertRegex(self.run_join_job(supersede, info), "^shards create " + expected)

    def test_the_join_job_names_the_predecessors(self):
        self.assertRegex(self.run_join_job(True, "detached", "a:1 b:2"), "^shards create --supersede --predecessor a:1 --predecessor b:2 raftkv")

    def test_the_join_job_repeats_a_supersession_that_failed_after_the_join(self):
        stubs = """SHARDS=2 SUPERSEDE=true phase=detached
            use_shard() { :; }; pods() { :; }; leader() { echo pod; }; sleep() { phase=serving; }
            info_of() { echo "raft_shard_phase:$phase"; }; cli() { echo "$@"; [ $phase = serving ]; }
        """
        script = stubs + (CHART / "files/join.sh").read_text().replace("raftkv-cli", "cli")
        for predecessor, attempts in (("old:1", 2), ("", 1)):
            output = subprocess.check_output(["sh", "-c", f"PREDECESSOR={predecessor}\n{script}"], text=True, timeout=60)
            self.assertEqual(output.count("shards create --supersede"), attempts, output)

    def test_the_restore_job_gets_the_cluster_id(self):
        (container,) = pods(render({"bootstrap": in_hours(1), "restore.claim": "old", "restore.clusterId": "a" * 40}))["restore"]["containers"]
        self.assertIn({"name": "CLUSTER_ID", "value": "a" * 40}, container["env"])

    def test_the_longest_release_name_fits_all_objects(self):
        for kind, name in render(EVERYTHING | {"bootstrap": in_hours(1), "restore.claim": "old", "shards": 10}, "r" * 53):
            self.assertLessEqual(len(name), 52 if kind in ("CronJob", "StatefulSet") else 63, name)
