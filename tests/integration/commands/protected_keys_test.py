"""The keys that maxmemory-evict-only and maxmemory-no-evict protect survive on every route (docs/using/cache.md)."""

import os
import shutil
import signal
import tempfile
import threading
import time
import unittest

import pytest

from tests.harness.cluster import HOST, TIME_FACTOR, Cluster, until
from tests.harness.in_folder import InFolder, call, setting
from tests.harness.wire import Connection, ErrorReply

CACHE = ["--maxmemory=8mb", "--maxmemory-policy=allkeys-lru"]
EVICT_ONLY = "1/* 0/cache:*"
LISTS = "maxmemory-evict-only", EVICT_ONLY, "maxmemory-no-evict", "*/cache:session:*"
PROTECTED = [f"{prefix}:{n}" for prefix in ("lock", "cache:session") for n in range(50)]
PAGE = "p" * 20_000


def add_protected_keys(client, value="owner"):
    assert set(client.pipeline([("SET", key, value, "EX", 3600) for key in PROTECTED])) == {"OK"}


def overflow(client, pages=800):
    """Returns the number of refused writes."""
    return sum(client.call("SET", f"cache:page:{n}", PAGE) != "OK" for n in range(pages))


def doctor(cluster):
    return " ".join(cluster.run_cli("doctor").stdout.split())


class InACluster(unittest.TestCase):
    @pytest.mark.quick
    def test_they_survive_a_failover_a_restart_and_a_lowered_limit(self):
        with Cluster(3, CACHE) as cluster:
            self.assertEqual(cluster.call("CONFIG", "SET", *LISTS), "OK")
            old = cluster.wait_leader()
            with old.connect() as client:
                add_protected_keys(client)
                self.assertEqual(overflow(client), 0)
                self.assertEqual(client.call("SAVE"), "OK")
            old.kill()
            with cluster.wait_leader(30, besides=old).connect() as client:
                self.assertEqual(overflow(client), 0)
            cluster.kill_all()
            cluster.flags.append("--maxmemory=1mb")
            cluster.start()
            until(lambda: cluster.call("DBSIZE") < 160, 30, "the cache has shrunk")
            self.assertEqual(cluster.call("EXISTS", *PROTECTED), len(PROTECTED))

    def test_a_node_whose_configured_list_was_never_stored_evicts_nothing(self):
        with Cluster(3, CACHE) as cluster:
            with cluster.wait_leader().connect() as client:
                until(lambda: client.call("CONFIG", "GET", "maxmemory-policy")[1] == b"allkeys-lru", 10, "the policy is stored")
                add_protected_keys(client)
            cluster.kill_all()
            cluster.flags.append(f"--maxmemory-evict-only={EVICT_ONLY}")
            cluster.start()
            with cluster.wait_leader(30).connect() as client:
                self.assertGreater(overflow(client), 0)
                self.assertEqual(client.call("EXISTS", *PROTECTED), len(PROTECTED))
                until(lambda: "CONFIG SET with the configured maxmemory-evict-only" in doctor(cluster), 20, "the doctor says what to do")
                # A list that was stored has precedence, even if it is empty.
                self.assertEqual(client.call("CONFIG", "SET", "maxmemory-evict-only", ""), "OK")
                self.assertEqual(overflow(client), 0)
                until(lambda: "differs from the cluster's maxmemory-evict-only" in doctor(cluster), 20, "the doctor notes the difference")

    def test_a_rolling_restart_with_a_new_list_and_a_lower_limit_evicts_nothing(self):
        with Cluster(3, CACHE) as cluster, cluster.wait_leader().connect() as client:
            until(lambda: client.call("CONFIG", "GET", "maxmemory-policy")[1] == b"allkeys-lru", 10, "the policy is stored")
            add_protected_keys(client, PAGE)
            overflow(client, 200)
            follower = cluster.followers()[0]
            follower.terminate()
            follower.flags += ["--maxmemory=3mb", f"--maxmemory-evict-only={EVICT_ONLY}", "--maxmemory-no-evict=*/cache:session:*"]
            follower.start()
            until(lambda: "configured maxmemory-evict-only and maxmemory-no-evict" in doctor(cluster), 20, "the doctor says what to do")
            self.assertEqual(client.call("DBSIZE"), 300)
            self.assertEqual(client.call("CONFIG", "SET", *LISTS), "OK")
            until(lambda: client.call("DBSIZE") < 160, 30, "the cache has shrunk")
            self.assertEqual(client.call("EXISTS", *PROTECTED), len(PROTECTED))

    def test_a_restored_snapshot_brings_its_lists(self):
        with tempfile.NamedTemporaryFile() as dump:
            with Cluster(1, CACHE) as cluster, cluster.wait_leader().connect() as client:
                self.assertEqual(client.call("CONFIG", "SET", *LISTS), "OK")
                add_protected_keys(client)
                overflow(client)
                self.assertEqual(client.call("SAVE"), "OK")
                folder = os.path.join(cluster.nodes[0].data_dir, "snapshots")
                shutil.copyfile(os.path.join(folder, max(os.listdir(folder))), dump.name)
            with Cluster(1, ["--maxmemory=1mb", f"--import_rdb={dump.name}"]) as cluster:
                until(lambda: cluster.call("DBSIZE") < 160, 30, "the cache has shrunk")
                self.assertEqual(cluster.call("EXISTS", *PROTECTED), len(PROTECTED))


class OnOneNode(unittest.TestCase):
    def test_a_list_applies_before_a_limit_that_is_lowered_at_the_same_restart(self):
        with Cluster(1, [*CACHE, "--maxmemory-no-evict=0/other"]) as cluster:
            with cluster.wait_leader().connect() as client:
                add_protected_keys(client, PAGE)
                overflow(client, 100)
            cluster.kill_all()
            cluster.flags[len(CACHE):] = ["--maxmemory=2500kb", "--maxmemory-no-evict=0/lock:* 0/cache:session:*"]
            cluster.start()
            until(lambda: cluster.call("DBSIZE") < 150, 30, "the cache has shrunk")
            self.assertEqual(cluster.call("EXISTS", *PROTECTED), len(PROTECTED))

    def test_a_refused_list_changes_nothing(self):
        cases = [
            ([], "lock:*", "expected DATABASE/PATTERN"),
            (["--max_cluster_version=4"], "0/lock:*", "upgrade finish"),
            (["--maxmemory-policy=volatile-lru"], "0/lock:*", "set the list first"),
        ]
        for flags, value, reason in cases:
            with self.subTest(reason), Cluster(1, ["--maxmemory=8mb", *flags]) as cluster:
                self.assertEqual(cluster.call("SET", "lock", "owner"), "OK")
                before = cluster.call("CONFIG", "GET", "maxmemory*")
                reply = cluster.call("CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "allkeys-lru", "maxmemory-no-evict", value)
                self.assertIsInstance(reply, ErrorReply)
                self.assertIn(reason, str(reply))
                self.assertEqual(cluster.call("CONFIG", "GET", "maxmemory*"), before)

    def test_the_doctor_warns_of_a_growing_queue_and_of_an_item_without_keys(self):
        with Cluster(1, [*CACHE, "--maxmemory-no-evict=0/queue 0/sesion:*"]) as cluster, cluster.wait_leader().connect() as client:
            client.call("SET", "session:1", "user")
            client.call("RPUSH", "queue", *[PAGE] * 100)
            self.assertEqual(overflow(client), 0)
            until(lambda: "match '0/sesion:*' in" in doctor(cluster), 20, "the misspelled item is reported")
            self.assertNotIn("cannot be evicted", doctor(cluster))
            for _ in range(25):
                client.call("RPUSH", "queue", *[PAGE] * 10)
            until(lambda: "Keys that cannot be evicted use about" in doctor(cluster), 20, "the queue is reported")
            self.assertEqual(overflow(client, 100), 0)
            self.assertGreater(int(cluster.nodes[0].info("memory")["used_memory_protected"]), 350 * len(PAGE))
            until(lambda: isinstance(client.call("RPUSH", "queue", *[PAGE] * 10), ErrorReply), 20, "the queue has filled the memory")
            until(lambda: "writes that need more memory are refused" in doctor(cluster), 20, "the doctor reports the refusals")

    @pytest.mark.timing
    def test_the_search_among_millions_of_protected_keys_stalls_nobody(self):
        with Cluster(1, ["--maxmemory-policy=allkeys-lru", "--maxmemory-evict-only=0/cache:*"]) as cluster:
            node = cluster.wait_leader()
            fill = "for i = 1, 20000 do redis.call('SET', ARGV[1] .. ':' .. i, 'v') end"
            for batch in range(100):
                self.assertIsNone(node.call("EVAL", fill, 0, batch))
            for page in range(200):
                node.call("SETRANGE", f"cache:{page}", 60_000, "x")
            node.call("CONFIG", "SET", "maxmemory", node.info("memory")["used_memory_dataset"])
            accepted = []

            def write_until_refused():
                with node.connect() as client:
                    while set(client.pipeline([("SET", f"job:{len(accepted)}:{n}", "j" * 300) for n in range(100)])) == {"OK"}:
                        accepted.append(100)

            writer = threading.Thread(target=write_until_refused)
            writer.start()
            waits = []
            with node.connect() as client:
                while writer.is_alive():
                    began = time.monotonic()
                    client.call("PING")
                    waits.append(time.monotonic() - began)
            self.assertLess(max(waits), 0.1 * TIME_FACTOR)
            self.assertLess(node.call("EXISTS", *[f"cache:{page}" for page in range(200)]), 50)


@pytest.mark.own_network
class WithAConfigurationFile(InFolder):
    def test_a_new_import_keeps_the_lists(self):
        self.write("redis.conf", "maxmemory 8mb", "maxmemory-policy allkeys-lru")
        with self.running("redis.conf"):
            self.assertEqual(call("CONFIG", "SET", *LISTS[:2]), "OK")
            self.assertEqual(call("SAVE"), "OK")  # so that one list is in a snapshot, and the other only in the log
        for _ in range(2):
            node = self.start("redis.conf")
            self.assertEqual(call("CONFIG", "SET", *LISTS[2:]), "OK")
            node.kill()
            node.wait()
            with self.redis("--save", "3600 1") as redis:
                add_protected_keys(redis)
            (self.home / "raftkv-data/.import-redis-files").touch()
            with self.running("redis.conf") as node, Connection((HOST, 6379)) as client:
                self.assertIn("replacing this node's data", node.log())
                self.assertEqual((setting(LISTS[0]), setting(LISTS[2])), LISTS[1::2])
                self.assertEqual(overflow(client), 0)
                self.assertEqual(client.call("EXISTS", *PROTECTED), len(PROTECTED))

    def test_a_second_list_is_refused_instead_of_replacing_the_first(self):
        self.write("redis.conf", "maxmemory-no-evict 0/lock:*", "maxmemory-no-evict 0/job:*")
        self.write("raftkv.conf", "maxmemory-no-evict = 0/lock:*", "maxmemory_no_evict = 0/job:*")
        for argument in "redis.conf", "--config=raftkv.conf":
            self.assertIn("maxmemory-no-evict is set twice", self.refusal(argument))

    def test_a_reload_does_not_lower_the_limit_ahead_of_a_list(self):
        self.write("raftkv.conf", "maxmemory = 8mb", "maxmemory-policy = allkeys-lru")
        with self.running("--config=raftkv.conf") as node:
            self.write("raftkv.conf", "maxmemory = 1mb", "maxmemory-policy = allkeys-lru", "maxmemory-no-evict = 0/lock:*")
            node.send_signal(signal.SIGHUP)
            until(lambda: "CONFIG SET maxmemory-no-evict" in node.log(), 10, "the reload is refused")
            self.assertEqual(setting("maxmemory"), str(8 << 20))
            self.assertEqual(call("CONFIG", "SET", "maxmemory-no-evict", "0/lock:*"), "OK")
            node.send_signal(signal.SIGHUP)
            until(lambda: setting("maxmemory") == str(1 << 20), 10, "the limit is lowered")

    def test_config_rewrite_keeps_a_list_that_could_not_be_stored(self):
        self.write("raftkv.conf", "max_cluster_version = 4", "data_dir = data", "maxmemory-no-evict = 0/lock:* 1/*")
        with self.running("--config=raftkv.conf", awaited="is not applied"):
            self.assertEqual(call("CONFIG", "REWRITE", port=7001), "OK")
            self.assertIn("0/lock:* 1/*", (self.home / "raftkv.conf").read_text())
