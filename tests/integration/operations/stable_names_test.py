"""No name that docs/reference/stability.md freezes may disappear.

Each test collects names from the real programs, and requires all those in its file under tests/fixtures/interfaces.
With RAFTKV_FREEZE=1, it also adds new names to that file; see docs/internals/formats.md.
"""

import json
import os
import re
import subprocess
import unittest
import urllib.request
from pathlib import Path

from tests.chaos.migration import Migrate, Source
from tests.harness.cluster import CLI, HOST, ONE_LEADER, ROOT, SERVER, TIME_FACTOR, Cluster, patience, until
from tests.harness.shards import ShardedCluster
from tests.harness.sidecar import Sidecar

FREEZE = os.environ.get("RAFTKV_FREEZE") == "1"
FLAG = re.compile(r"^  (--[\w-]+)", re.MULTILINE)
INTERNAL_FLAGS = "--print_"


def printed(*command):
    return subprocess.run(command, check=True, capture_output=True, encoding="utf-8", timeout=patience(60)).stdout


def json_paths(value, path=""):
    """Yields the path of each field, such as .nodes[].id."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield f"{path}.{name}"
            yield from json_paths(member, f"{path}.{name}")
    elif isinstance(value, list):
        for element in value:
            yield from json_paths(element, f"{path}[]")


def info_names(node):
    """Yields the fields of INFO and their parts. A series of lines has one name, such as dbN or cmdstat_N."""
    for field, value in node.info("everything").items():
        parts = re.findall(r"(?:^|,)([\w.]+)=", value)
        name = re.sub(r"(?<=stat_).*|(?<=_usec_).*|\d+$", "N", field, count=1) if parts else field
        yield name
        yield from (f"{name}.{part}" for part in parts)


def metrics(node):
    with urllib.request.urlopen(f"http://{HOST}:{node.http_port}/metrics", timeout=patience(10)) as response:
        return response.read().decode()


def series(text):
    return re.findall(r"^(raftkv_\w+)(\{.*\})? ", text, re.MULTILINE)


class NamesTestCase(unittest.TestCase):
    def setUp(self):
        self.names = set()

    def expect_frozen(self, fixture):
        path = Path(ROOT, "tests/fixtures/interfaces", fixture)
        frozen = set(path.read_text(encoding="utf-8").splitlines())
        if missing := sorted(frozen - self.names):
            self.fail("these stable names have disappeared:\n" + "\n".join(missing))
        if FREEZE:
            path.write_text("".join(f"{name}\n" for name in sorted(self.names)), encoding="utf-8")

    def collect_json(self, cluster, command, *flags, exit_codes=(0,)):
        """`command` includes the flags that change the form of the output."""
        done = cluster.run_cli(*command.split(), *map(str, flags), "--json")
        self.assertIn(done.returncode, exit_codes, f"{command}: {done.stdout}{done.stderr}")
        for text in done.stdout.splitlines() if command in ("events", "changes follow") else [done.stdout]:
            self.names.update(f"json {command} {path}" for path in json_paths(json.loads(text)))

    def collect_monitoring(self, node):
        node.call("NO-SUCH-COMMAND")  # the error statistics exist only after an error
        self.names.update(f"info {name}" for name in info_names(node))
        self.collect_metrics(metrics(node))

    def collect_metrics(self, text):
        self.names.update(f"metric {name} {kind}" for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", text, re.MULTILINE))
        for name, labels in series(text):
            self.names.update(f"label {name} {label}" for label in re.findall(r'(\w+)="', labels))

    def collect_backup(self, cluster, home):
        archive = f"{home}/archive"
        self.collect_json(cluster, "backup expect", "--to", archive, "--max_age=1h")
        for _ in range(2):  # after one run, the shards' archives may not overlap in time
            self.collect_json(cluster, "backup", "--to", archive)
        self.collect_json(cluster, "backup --dry_run", "--to", archive, "--keep=7d")
        self.collect_json(cluster, "backup list", "--from", archive)
        self.collect_json(cluster, "backup verify", "--from", archive)
        self.collect_json(cluster, "restore --plan", "--from", archive)
        self.collect_json(cluster, "restore", "--from", archive, "--out", f"{home}/restored.rdb")
        self.collect_json(cluster, "restore", "--from", f"{home}/missing", "--out", f"{home}/none.rdb", exit_codes=(1,))
        self.collect_json(cluster, "export", "--out", f"{home}/exported.rdb")
        return archive

    def expect_documented_info(self):
        manual = "".join(Path(ROOT, "docs/reference", page).read_text(encoding="utf-8") for page in ("info.md", "metrics.md"))
        fields = {name.split()[1].split(".")[0] for name in self.names if name.startswith("info raft_")}
        self.assertEqual({field for field in fields if f"`{field}`" not in manual}, set(), "add them to docs/reference/info.md")


class StableNames(NamesTestCase):
    def test_commands_flags_and_settings(self):
        flags = FLAG.findall(printed(SERVER, "--help"))
        self.names.update(f"raftkv-server {flag}" for flag in flags if not flag.startswith(INTERNAL_FLAGS))
        overview = printed(CLI, "--help")
        self.names.update(f"environment {name}" for name in re.findall(r"\b(?:RAFTKV|REDISCLI)_\w+", overview))
        for command in re.findall(r"^  ([a-z]+(?: [a-z]+)?)  ", overview, re.MULTILINE):
            self.names.update(f"raftkv-cli {command} {flag}" for flag in FLAG.findall(printed(CLI, "help", *command.split())))
        with Cluster(1) as cluster:
            self.names.update(f"config {name.decode()}" for name in cluster.call("CONFIG", "GET", "*")[::2])
        self.expect_frozen("flags.txt")

    def test_finding_rules_and_error_codes(self):
        """Each of these names appears only after a particular fault, so they are read from the tables in the source."""
        rules = Path(ROOT, "base/finding_rule.h").read_text(encoding="utf-8")
        self.names.update(f"rule {name}" for name in re.findall(r'\{Rule::k\w+, "(.+?)"', rules))
        errors = Path(ROOT, "client/cli/commands/command.cc").read_text(encoding="utf-8")
        self.names.update(f"error {name}" for name in re.findall(r'return \{\s*"(\w+)"', errors))
        self.expect_frozen("codes.txt")

    def test_data_and_monitoring(self):
        with Cluster(2, ONE_LEADER) as cluster:
            self.collect_json(cluster, "changes create", "changes", "--prefix=k", "--values=100")
            cluster.call("SET", b"k\xff", "v")  # this event has the field "escaped"
            self.collect_json(cluster, "put", "k", "v")
            self.collect_json(cluster, "get", "k")
            self.collect_json(cluster, "get", "changes", exit_codes=(1,))
            self.collect_json(cluster, "changes follow", "changes", "--after=0", "--count=2")
            self.collect_json(cluster, "bench", "--n=10", "--clients=1")
            for command in ("status", "events", "changes list", "upgrade status", "upgrade finish --dry_run", "upgrade finish"):
                self.collect_json(cluster, command)
            archive = self.collect_backup(cluster, cluster.home)
            for node in cluster.nodes:
                self.collect_monitoring(node)
            self.collect_json(cluster, "backup end", "--to", archive)
            for command in ("changes delete --dry_run", "changes delete", "changes create --dry_run"):
                self.collect_json(cluster, command, "changes")
            for command in ("import --dry_run", "import"):
                self.collect_json(cluster, command, "--file", f"{cluster.home}/exported.rdb", "--replace")
            cluster.call("FLUSHALL")
            self.collect_json(cluster, "backup list", "--from", cluster.wait_leader().data_dir)
        self.expect_frozen("cluster.txt")
        self.expect_documented_info()

    def test_sidecar_proxy(self):
        with Cluster(1) as cluster, Sidecar(cluster) as sidecar:
            self.collect_metrics(sidecar.get("/metrics")[1])
        self.expect_frozen("sidecar.txt")

    def test_members(self):
        def addresses(node):
            return f"--client={HOST}:{node.port}", f"--peer={HOST}:{node.peer_port}"

        with Cluster(1, ONE_LEADER, spare=2) as cluster:
            second = cluster.new_node(2)
            until(second.raft_if_up, 20, "n2 has started")
            self.collect_json(cluster, "members add", "--id=2", *addresses(second), "--no_promote")
            self.collect_json(cluster, "members update", "--id=2", *addresses(second))
            self.collect_json(cluster, "members promote", "--id=2")
            third = cluster.new_node(3)
            until(third.raft_if_up, 20, "n3 has started")
            for command in ("members replace --dry_run", "members replace"):
                self.collect_json(cluster, command, "--id=2", "--new_id=3", *addresses(third))
            self.collect_json(cluster, "transfer", "--to=3")
            for command in ("members remove --dry_run", "members remove"):
                self.collect_json(cluster, command, "--id=1", "--force")
            self.collect_json(cluster, "members list")
            second.kill()
            for command in ("status", "doctor"):
                self.collect_json(cluster, command, exit_codes=(0, 1))
        self.expect_frozen("members.txt")

    def test_shards(self):
        with ShardedCluster(1, nodes=1, flags=ONE_LEADER) as cluster:
            first = cluster.shards[1]
            cluster.start_shard(2)
            for command in ("shards create --dry_run", "shards create"):
                self.collect_json(cluster, command, cluster.address_of(1), cluster.address_of(2))
            for command in ("shards move --dry_run", "shards move"):
                self.collect_json(cluster, command, "--slots=0-999", "--to=2", "--spool_dir", first.home)
            self.collect_json(cluster, "shards rebalance --dry_run")
            self.collect_json(cluster, "shards remove --dry_run", "--shard=2")
            self.collect_json(cluster, "changes create", "{k}changes", "--prefix={k}")
            for command in ("shards", "shards abort --dry_run", "shards abort", "status", "events", "members list", "upgrade status", "changes list"):
                self.collect_json(cluster, command)
            archive = self.collect_backup(cluster, first.home)
            self.collect_json(cluster, "restore --slots=0", "--shard=2", "--from", archive, "--out", f"{first.home}/slot.rdb")
            self.collect_monitoring(first.nodes[0])
            self.collect_json(cluster.start_shard(3), "status", exit_codes=(1,))
            self.collect_json(cluster, "shards add --dry_run", cluster.address_of(3), "--force")
            cluster.shards[2].nodes[0].kill()
            for command in ("shards", "doctor"):
                self.collect_json(cluster, command, "--timeout_ms", round(3000 * TIME_FACTOR), exit_codes=(1,))
            cluster.start_shard(2)
            for command in ("shards replace --dry_run", "shards replace"):
                self.collect_json(cluster, command, cluster.address_of(2), "--yes_i_accept_data_loss")
            self.collect_json(cluster, "shards add", cluster.address_of(3), "--force")
            self.collect_json(cluster, "shards rebalance", "--spool_dir", first.home)
            self.collect_json(cluster, "shards remove", "--shard=3", "--spool_dir", first.home)
        self.expect_frozen("shards.txt")
        self.expect_documented_info()

    def test_migration(self):
        source = Source(self)
        source.servers[0].call("SET", "k", "v")
        with Cluster(1, ONE_LEADER) as cluster:
            migrate = Migrate(self, cluster, "--from", source.address).wait_following()
            self.collect_json(cluster, "migrate status", exit_codes=(0, 1))  # 1 if a heartbeat is late
            self.collect_json(cluster, "migrate abort --dry_run")
            for command in ("migrate cutover --dry_run", "compare"):
                self.collect_json(cluster, command, "--from", source.address)
            migrate.kill()
            self.collect_json(cluster, "migrate --dry_run", "--from", source.address)
            self.collect_json(cluster, "migrate abort")
            for command in ("migrate", "migrate cutover"):  # the cluster is not empty, and no migration is in progress
                self.collect_json(cluster, command, "--from", source.address, exit_codes=(1, 2))
            self.collect_json(cluster, "migrate abort", exit_codes=(1,))
        with Cluster(1, ONE_LEADER) as cluster:
            Migrate(self, cluster, "--from", source.address).wait_following()
            self.collect_json(cluster, "migrate cutover", "--from", source.address)
        self.expect_frozen("migration.txt")


class Metrics(unittest.TestCase):
    def test_no_series_is_repeated_with_several_databases(self):
        with Cluster(1) as cluster, cluster.wait_leader().connect() as client:
            client.pipeline([("SET", "k", "v"), ("SELECT", "1"), ("SET", "k", "v")])
            found = series(metrics(cluster.nodes[0]))
        self.assertIn(("raftkv_db_keys", '{db="db1"}'), found)
        self.assertCountEqual(found, set(found))
