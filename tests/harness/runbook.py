"""An operator who recovers a sharded cluster, and deviates from the manual only as the tools advise."""

import copy
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.chaos.migration import Migrate
from tests.chaos.shards import slot_of
from tests.harness.cluster import BUILD_DIR, TIME_FACTOR, patience, until
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.wire import ErrorReply

KEYS = [f"key:{i}" for i in range(60)]
ADMIN = ("ACL", "SETUSER", "admin", "reset", "on", "~*", "&*", "+@all")


def keys_in(slots):
    ranges = [part.split("-") for part in slots.split(",")]
    return [key for key in KEYS if any(int(ends[0]) <= slot_of(key) <= int(ends[-1]) for ends in ranges)]


class RunbookTestCase(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(dir=os.environ.get("RAFTKV_TEST_DIR", BUILD_DIR)))
        self.groups = []  # all Raft groups, including former shards
        self.login = {}
        self.firewall = self.source = self.migration = None
        self.transcript = ""

    def start(self, shards, nodes=1, flags=()):
        def prepare(group):
            self.groups.append(group)
            if self.firewall:
                self.firewall.protect(group)

        self.sharded = self.enterContext(ShardedCluster(shards, nodes, ["--maxmemory=256MiB", *flags], prepare, spare=1))
        self.shards = self.sharded.shards
        self.seed = 1  # the shard that raftkv-cli connects to

    def cli(self, command, timeout_s=3):
        """Runs a shell command line, so that printed advice can be passed as it is. Returns the exit code and the output.
        The default timeout is short, because some commands wait that long for each stopped shard."""
        nodes = "" if "--nodes" in command else f" --nodes {self.shards[self.seed].node_list}"
        done = subprocess.run(
            ["bash", "-c", f"raftkv-cli {command}{nodes} --timeout_ms={1000 * timeout_s * TIME_FACTOR:.0f}"],
            cwd=self.folder,
            env={**os.environ, "PATH": f"{BUILD_DIR}:{os.environ['PATH']}", **self.login},
            capture_output=True,
            text=True,
            timeout=patience(90),
        )
        self.transcript += f"\n$ raftkv-cli {command}\n{done.stdout}{done.stderr}"
        return done.returncode, done.stdout + done.stderr

    def must(self, command, **options):
        code, output = self.cli(command, **options)
        self.assertEqual(code, 0, self.transcript)
        return output

    def refused(self, command, reason):
        code, output = self.cli(command)
        self.assertEqual(code, 1, output)
        self.assertIn(reason, output)

    def eventually(self, condition, what):
        try:
            return until(condition, 15, what, pause=0.3)
        except TimeoutError as error:
            self.fail(f"{error}\n{self.transcript[-3000:]}")

    # --- the data

    def on_all_keys(self, command, *args):
        """Returns the replies by key. Each key must be served by exactly one shard."""
        served = []
        for shard in self.shards.values():
            with shard.wait_leader().connect() as client:
                replies = client.pipeline([(command, key, *args) for key in KEYS])
            served += [(key, reply) for key, reply in zip(KEYS, replies) if not isinstance(reply, ErrorReply)]
        self.assertCountEqual([key for key, _ in served], KEYS, self.transcript)
        return dict(served)

    def read(self):
        return self.on_all_keys("GET")

    def write(self, value):
        self.expected = dict.fromkeys(KEYS, value)
        if self.source:
            for key in KEYS:
                self.source.server_of(key).call("SET", key, value)
            self.eventually(lambda: self.read() == self.expected, "the migration has caught up")
        else:
            self.on_all_keys("SET", value)

    def delete(self, keys):
        for key in keys:
            self.assertEqual((self.source.server_of(key) if self.source else self.sharded).call("DEL", key), 1)
            self.expected[key] = None
        self.eventually(lambda: self.read() == self.expected, "the keys are deleted")

    def back_up(self):
        self.must("backup --to archive", timeout_s=30)
        self.backed_up = dict(self.expected)
        self.cluster_id = self.shards[1].wait_leader().raft()["raft_cluster_id"]

    def most_grants(self):
        """Asks every running Raft group for the same locks. Returns how often one lock was granted at most."""
        name, replies = os.urandom(4).hex(), []
        for group in self.groups:
            if any(node.alive() for node in group.nodes):
                with group.wait_leader().connect() as client:
                    replies.append(client.pipeline([("SET", f"lock:{{{key}}}{name}", 1, "NX") for key in KEYS]))
        return max(of_lock.count("OK") for of_lock in zip(*replies))

    def assert_recovered(self):
        self.eventually(lambda: self.most_grants() == 1, "no lock is granted twice")
        self.assertEqual(self.read(), self.expected, self.transcript)
        self.must("backup --to archive", timeout_s=30)
        self.eventually(self.is_well, "all is well")
        self.eventually(lambda: self.cli("shards")[0] == 0, "each slot has one owner")
        self.assertEqual(len({shard_state(shard)["cluster_version"] for shard in self.shards.values()}), 1)
        self.assertEqual(len({tuple(shard.call("ACL", "LIST")) for shard in self.shards.values()}), 1)

    def is_well(self):
        code, output = self.cli("doctor")
        for command in re.findall(r"raftkv-cli (changes create .*)", output):
            self.must(command)
        return code == 0

    # --- the nodes

    def stop(self, number):
        for node in self.shards[number].nodes:
            node.kill()

    def start_afresh(self, number, *flags):
        self.stop(number)
        self.shards[number].flags += flags
        for node in self.shards[number].nodes:
            subprocess.run([*node.arguments(), "--set_data_aside"], check=True, capture_output=True)
        self.shards[number].start()

    def restore(self, number, flags=""):
        """Returns the server's flag for the restored file."""
        file = f"{self.folder}/{os.urandom(4).hex()}.rdb"
        command = f"restore archive --shard {number} {flags} --out {file}"
        code, output = self.cli(command)
        if code != 0:
            self.assertIn("different clusters", output)
            self.must(f"{command} --cluster_id {self.cluster_id}")
        return f"--import_rdb={file}"

    def force(self, number, survivor=None):
        shard = self.shards[number]
        survivor = survivor or shard.wait_leader()
        self.stop(number)
        # The new member list takes this address, which must not be the one behind the firewall.
        arguments = [*survivor.arguments(), f"--peer_listen={survivor.host}:{survivor.peer_port}"]
        report = subprocess.run([*arguments, "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True, text=True)
        shard.known_shard_id = re.search(r"new shard ID +(\w+)", report.stdout)[1]
        shard.nodes = [survivor]
        shard.start()

    def force_a_learner(self, number):
        """Adds a learner, and makes it a Raft group of its own. The voters keep running."""
        old = self.shards[number]
        node = old.new_node(9)
        self.addCleanup(node.kill)
        if self.firewall:
            self.firewall.numbers[node] = number
        self.eventually(node.answers, "the learner runs")
        self.assertEqual(old.call("RAFT.MEMBERS", "ADD", 9, f"{node.host}:{node.port}", f"{node.host}:{node.peer_port}", "NOPROMOTE"), "OK")
        old.wait_caught_up(node)
        old.nodes.remove(node)
        self.shards[number] = node.cluster = copy.copy(old)
        node.cluster.nodes = [node]
        self.groups.append(node.cluster)
        self.force(number, node)

    def copy_disks(self, number):
        self.stop(number)
        for node in self.shards[number].nodes:
            subprocess.run(["cp", "-a", "--sparse=always", node.data_dir, node.data_dir + ".copy"], check=True)
        self.shards[number].start()

    def swap_disks(self, number):
        self.stop(number)
        for node in self.shards[number].nodes:
            for old, new in (("", ".swap"), (".copy", ""), (".swap", ".copy")):
                shutil.move(node.data_dir + old, node.data_dir + new)
        self.shards[number].start()

    def await_detached(self, group):
        self.eventually(lambda: shard_state(group)["phase"] == "detached", "the outdated group stops serving")

    def unlock(self, node):
        """The steps of "Locked out" in docs/operating/security.md."""
        file, password = Path(node.data_dir, "operator_password"), os.urandom(32).hex()
        file.touch(0o600)
        file.write_text(password)
        node.process.send_signal(signal.SIGHUP)
        with node.connect() as client:
            self.eventually(lambda: client.call("AUTH", "operator", password) == "OK", "the operator logs in")
            self.assertEqual(client.call(*ADMIN, ">" + self.login["RAFTKV_PASSWORD"]), "OK")
        file.unlink()
        node.process.send_signal(signal.SIGHUP)

    # --- the commands

    def migrate(self):
        self.migration = Migrate(self, self.shards[1], "--from", self.source.address)
        self.migration.wait_for_text("now following the source", len(self.shards))

    def finish_migration(self):
        code, output = self.cli("migrate cutover --writers_stopped")
        if code != 0:
            self.migration.kill()
            if "migrate abort" in output:
                self.assertIn("INCOMPLETE", self.must("migrate abort"))
            for shard in self.shards.values():
                self.assertEqual(shard.call("FLUSHALL"), "OK")
            self.migrate()
            self.must("migrate cutover --writers_stopped")
        self.expected = {key: self.source.server_of(key).call("GET", key) for key in KEYS}
        self.source = None

    def replace(self, *numbers):
        self.change("replace --yes_i_accept_data_loss", *numbers)

    def change(self, verb, *numbers):
        """Follows the advice of the dry run until that passes. The command itself must then succeed, and lose only what
        the dry run has announced."""
        numbers, flags, afterwards = list(numbers), [], []
        for _ in range(8):
            command = " ".join(["shards", verb, *map(self.sharded.address_of, numbers), *flags])
            code, output = self.cli(command + " --dry_run --json")
            if not self.follow_advice(output, numbers, flags, afterwards):
                break
        self.assertEqual(code, 0, self.transcript)
        for fate in json.loads(output).get("slots", []):
            for key in keys_in(fate["slots"]):
                if fate["data"] == "none" or fate["time_ms"]:
                    self.expected[key] = self.backed_up[key] if fate["time_ms"] else None
        for step in (command, *afterwards):
            self.must(step)

    def follow_advice(self, text, numbers, flags, afterwards):
        """False if there is none."""
        if "peer ports" in text and self.firewall and self.firewall.blocked:
            self.firewall.block()
        elif found := re.search(r"the shard at [\d.]+:(\d+).*Locked out", text):
            self.unlock(next(node for node in self.sharded.nodes if node.port == int(found[1])))
        elif found := re.search(r"shard (\d+) .*replace both in one command", text):
            numbers.append(int(found[1]))
            self.force(numbers[-1])
        elif found := re.search(r"shard (\d+) \S+ is not serving", text):
            self.refused("doctor", "force-new-cluster")
            self.force(int(found[1]))
            self.replace(int(found[1]))
        elif found := re.search(r"shard (\d+) .*max_cluster_version = (\d+)", text):
            self.start_afresh(int(found[1]), f"--max_cluster_version={found[2]}")
        elif found := re.search(r"--shard (\d+) (--slots \S+).*--set_data_aside", text):
            self.start_afresh(int(found[1]), self.restore(*found.groups()))
        elif "upgrade finish --nodes ADDRESS" in text:
            for number in numbers:
                self.must(f"upgrade finish --nodes {self.sharded.address_of(number)}")
        elif "Name the old cluster with --predecessor" in text:
            flags.append(f"--predecessor {self.groups[0].node_list}")
        elif found := re.search(r"stop its nodes, or add (--predecessor [\w.:]+)", text):
            flags.append(found[1])
        elif "is in import mode; run" in text:
            self.finish_migration()
        elif "accept them with --force" in text:
            flags.append("--force")
            steps = re.findall(r"'raftkv-cli ((?:restore|export|import) .*?)'", text.replace("LOCATION", "archive").replace("FILE", "saved.rdb"))
            for step in steps:
                (afterwards.append if step.startswith("import") else self.must)(step)
        else:
            return False
        return True
