"""Redis 8, Valkey 9 and a cluster get the same commands. Where the two agree, the cluster must reply the same."""

import os
import shutil
import subprocess
import tempfile
import unittest

import pytest

from tests.harness.beside_redis import BesideRedis, rounds, seeds, start_redis
from tests.harness.cluster import BUILD_DIR, HOST, ONE_LEADER, patience, until
from tests.harness.wire import Connection

pytestmark = pytest.mark.long

INSTALL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../scripts/dev/newer_servers.sh")
REDIS, VALKEY = (os.path.join(BUILD_DIR, "newer_servers", name, "bin") for name in ("redis", "valkey"))


@unittest.skipUnless(os.path.isdir(VALKEY) or shutil.which("micromamba"), "micromamba is needed to install the servers")
class NewerReplies(BesideRedis):
    FLAGS = ONE_LEADER
    REDIS_PROGRAM = os.path.join(REDIS, "redis-server")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        subprocess.run([INSTALL], env={**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR}, check=True)

    def test_replies_are_those_of_redis_8_and_valkey_9(self):
        valkey_port = start_redis(self, program=os.path.join(VALKEY, "valkey-server"))
        leader = self.cluster.wait_leader(agreed=True)
        for seed in seeds():
            with self.subTest(seed=seed):
                self.compare("diff_redis", leader, "--valkey-port", valkey_port, "--seed", seed, "--rounds", rounds(30))

    def test_keyspace_notifications_are_those_of_redis_8(self):
        leader = self.cluster.wait_leader(agreed=True)
        self.addCleanup(leader.call, "CONFIG", "SET", "notify-keyspace-events", "")
        self.compare("diff_events", leader, "--newer", "--seed", seeds()[-1], "--rounds", rounds(2))

    def test_the_same_commands_are_refused_at_maxmemory(self):
        self.compare("diff_maxmemory", self.cluster.wait_leader(agreed=True))

    def test_both_read_an_export_or_it_warns(self):
        leader = self.cluster.wait_leader(agreed=True)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        leader.call("FLUSHALL")
        leader.call("FUNCTION", "FLUSH")  # the library of valkey-benchmark uses `server`, which Redis does not know
        # Redis 7 and its successors pack a text of this size differently.
        elements = [b"a", b"x" * 16378, b"b", b"y" * 2097146]
        leader.call("RPUSH", "list", *elements)
        entry_id = leader.call("XADD", "stream", "IDMP", "p", "m", "*", "f", "v")
        for form, program in (("redis", self.REDIS_PROGRAM), ("valkey", os.path.join(VALKEY, "valkey-server"))):
            result = self.cluster.run_cli("export", "--out", os.path.join(folder, form), "--format", form)
            self.assertNotIn("warning", result.stderr)
            port = start_redis(self, ["--dir", folder, "--dbfilename", form], program=program)
            with Connection((HOST, port)) as theirs:
                until(lambda: theirs.call("EXISTS", "list") == 1, 20, "the file is loaded")
                self.assertEqual(theirs.call("RPOP", "list", 9), elements[::-1])
                self.assertEqual(theirs.call("XRANGE", "stream", "-", "+"), [[entry_id, [b"f", b"v"]]])
        leader.call("XADD", "stream", "*", "f", elements[1])
        self.assertRegex(self.cluster.run_cli("export", "--out", os.path.join(folder, "x")).stderr, "warning: .*'stream'")

    def test_users_are_those_of_redis_8(self):
        self.cluster.call("FLUSHALL")
        self.compare("diff_acl", self.cluster.wait_leader(agreed=True), "--seed", seeds()[-1], "--rounds", rounds(50))
        self.assertEqual(self.cluster.call("ACL", "DELUSER", "drawn"), 1)

    def test_each_command_has_the_acl_categories_of_redis_8_or_valkey_9(self):
        def categories(port):
            with Connection((HOST, port)) as connection:
                return {row[0]: set(row[6]) for command in connection.call("COMMAND") for row in (command, *command[9])}

        stock = [categories(start_redis(self, program=program)) for program in (self.REDIS_PROGRAM, os.path.join(VALKEY, "valkey-server"))]
        for name, own in categories(self.cluster.wait_leader().port).items():
            theirs = [table[name] for table in stock if name in table]
            if theirs:
                self.assertIn(own, theirs, name)
            elif name.startswith((b"bf.", b"json.")):  # the packages of both servers lack these modules
                self.assertIn("@bloom" if name.startswith(b"bf.") else "@json", own, name)
            elif not name.startswith(b"raft."):  # users_test has those
                self.assertEqual((name, own), (b"cluster|leader", {"@slow"}))

    def test_all_tests_of_valkey_benchmark_run(self):
        leader = self.cluster.wait_leader(agreed=True)
        command = [os.path.join(VALKEY, "valkey-benchmark"), "-p", str(leader.port), "-n", "200", "-c", "4", "-q"]
        result = subprocess.run(command, capture_output=True, text=True, timeout=patience(200))
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("FCALL", result.stdout)
