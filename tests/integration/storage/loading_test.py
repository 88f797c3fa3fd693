"""What clients, probes and systemd see while a node loads its data. A preloaded library blocks a read to hold each phase."""

import contextlib
import os
import signal
import socket
import sys
import time
import urllib.request
from pathlib import Path
from unittest import mock

import pytest

from tests.chaos.chaos_cluster import preloading
from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, SANITIZED, Cluster, patience, until
from tests.harness.in_folder import READY, InFolder, call
from tests.harness.recover import run_recover
from tests.harness.shards import ShardedCluster
from tests.harness.wire import Connection, ConnectionLost, encode
from tests.integration.operations.health_test import healthy

LOADING = "LOADING Redis is loading the dataset in memory"
KEYS = 4000
MIDWAY = 2_000_000  # an offset within any file that has these keys
FILL = [("SET", f"key:{i}", os.urandom(1000)) for i in range(KEYS)]
EXPIRY_MS = 4_000_000_000_000
CONTAINERS = [
    *((command, command, *range(2000)) for command in ("HSET", "RPUSH", "SADD", "ZADD")),
    ("XADD", "stream", "1-1", "field", "value"),
    ("PEXPIREAT", "stream", EXPIRY_MS),
]


def persistence(**where):
    with contextlib.suppress(ConnectionRefusedError, FileNotFoundError):
        return dict(line.split(":", 1) for line in call("INFO", "persistence", **where).decode().splitlines() if ":" in line)
    return {}


def run_id():
    (line,) = (line for line in call("INFO", "server").splitlines() if line.startswith(b"run_id:"))
    return line


@pytest.mark.own_network
class Loading(InFolder):
    def setUp(self):
        super().setUp()
        self.rule = self.home / "blocked"
        self.enterContext(mock.patch.dict(os.environ, preloading("chaos_read"), CHAOS_READ_FILE=str(self.rule)))

    def block(self, path, offset=MIDWAY):
        self.rule.write_text(f"{path} {offset}")
        os.environ.pop("RAFTKV_TEST_LOADING_DELAY_MS", None)

    def fill(self, port=6379):
        with Connection((HOST, port), patience(30)) as client:
            for first in range(0, KEYS, 200):
                self.assertEqual(set(client.pipeline(FILL[first : first + 200])), {"OK"})

    def leave_dump(self, *more):
        with self.redis("--save", "3600 1") as redis:
            redis.pipeline([*FILL, *more])

    def start_under_systemd(self, *words):
        self.systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.systemd.bind(str(self.home / "notify"))
        self.systemd.settimeout(patience(30))
        with mock.patch.dict(os.environ, NOTIFY_SOCKET=self.systemd.getsockname()):
            return self.start(*words, awaited="")

    def hear(self, wanted):
        """Returns the messages that precede the wanted one."""
        return list(iter(lambda: self.systemd.recv(4096).decode().partition("=")[0], wanted))

    def start_and_check_loading(self, *words):
        path = str(self.home / "socket")
        node = self.start_under_systemd("--unixsocket", path, *words)
        self.assertNotIn("READY", self.hear("EXTEND_TIMEOUT_USEC"))
        for port in 6379, 7001, path:
            self.assertEqual([call("PING", port=port), call("SET", "key:0", "lost", port=port)], [LOADING] * 2)
            self.assertEqual(persistence(port=port)["loading"], "1")
        self.assertTrue(healthy(7001))
        self.assertEqual(urllib.request.urlopen(f"http://{HOST}:8001/livez", timeout=patience(30)).status, 200)
        self.assertNotIn(READY, node.log())
        return node

    def wait_until_midway(self):
        def is_midway():
            fields = persistence()
            return 0 < int(fields["loading_loaded_bytes"]) < int(fields["loading_total_bytes"])

        until(is_midway, 30, "INFO shows the progress")

    def finish(self):
        self.rule.unlink(missing_ok=True)
        self.hear("READY")
        self.assertEqual([call("PING"), call("DBSIZE"), call("GET", "key:0")], ["PONG", KEYS, FILL[0][2]])

    def check_import(self, file, *words):
        def contents():
            with Connection((HOST, 6379), patience(30)) as client:
                keys = sorted(client.call("KEYS", "*"))
                self.assertEqual(len(keys), KEYS + 5)
                return client.pipeline([(*words, key) for key in keys for words in (["DUMP"], ["PEXPIRETIME"], ["OBJECT", "ENCODING"])])

        self.block(file)
        node = self.start_and_check_loading(*words)
        self.wait_until_midway()
        early = run_id()
        self.block("/snapshots/")  # the node must not need to read its own snapshot
        self.hear("READY")
        self.assertEqual(run_id(), early, "the Helm chart counts restarts by this field")
        imported = contents()
        self.assertIn(EXPIRY_MS, imported)
        node.kill()
        node.wait()
        self.rule.unlink()
        self.start(*words)
        self.assertTrue(contents() == imported, "the snapshot differs from the imported data")

    def test_an_import_of_a_dump(self):
        self.leave_dump(*CONTAINERS)
        self.check_import("dump.rdb")

    def test_an_import_of_an_append_only_file(self):
        (self.home / "appendonly.aof").write_bytes(b"".join(encode(*command) for command in FILL + CONTAINERS))
        self.check_import("appendonly.aof", "--appendonly", "yes")

    def test_a_signal_ends_the_first_import_while_a_dump_without_a_checksum_is_examined(self):
        self.leave_dump()
        dump = self.home / "dump.rdb"
        dump.write_bytes(dump.read_bytes()[:-8] + bytes(8))
        self.block("dump.rdb")
        node = self.start_and_check_loading()
        node.terminate()
        self.assertEqual(node.wait(patience(30)), 0)
        self.rule.unlink()
        self.start()
        self.assertEqual(call("DBSIZE"), KEYS)

    def test_shutdown_ends_the_first_import(self):
        self.leave_dump()
        for port, *options in (6379,), (7001, "NOSAVE", "NOW"):
            self.block("dump.rdb")
            node = self.start("--requirepass", "sesame", awaited="")
            until(lambda: persistence(login=["sesame"]), 30, "the node answers")
            self.assertEqual(call("SHUTDOWN", port=port), LOADING)
            for invalid in ["ABORT"], ["SAVE", "NOSAVE"]:
                self.assertEqual(call("SHUTDOWN", *invalid, port=port, login=["sesame"]), LOADING)
            with socket.create_connection((HOST, port), patience(30)) as browser:
                browser.sendall(b"POST / HTTP/1.1\r\n\r\nAUTH sesame\r\nSHUTDOWN\r\n")
                self.assertEqual(browser.recv(100), b"")
            self.assertEqual(call("PING", port=port), LOADING)
            with self.assertRaises(ConnectionLost):
                call("SHUTDOWN", *options, port=port, login=["sesame"])
            self.assertEqual(node.wait(patience(30)), 0)
        self.rule.unlink()
        self.start()
        self.assertEqual(call("DBSIZE"), KEYS)

    def test_an_interrupted_import_starts_again_as_a_first_import(self):
        self.leave_dump()
        crash = ["strace", "-f", "-o", os.devnull, "-P", self.home / "raftkv-data/log/LOCK", "-e", "inject=openat:signal=KILL"]
        with mock.patch.object(self, "program", crash + self.program):
            self.assertEqual(self.run_to_end("--dir", self.home).returncode, -signal.SIGKILL)
        self.block("dump.rdb")
        node = self.start("--requirepass", "sesame", awaited="")
        until(lambda: persistence(login=["sesame"]), 30, "the password is accepted")
        node.terminate()
        self.assertEqual(node.wait(patience(30)), 0)

    def test_a_stop_at_the_end_of_the_first_import_leaves_files_that_redis_can_load(self):
        aof = self.home / "appendonly.aof"
        size = aof.write_bytes(b"".join(encode(*command) for command in FILL))
        (delay := self.home / "delay").write_bytes((100_000).to_bytes(8, sys.byteorder))
        os.environ.update(preloading("chaos_disk"), CHAOS_SYNC_FILE=str(delay), RAFTKV_TEST_LOADING_DELAY_MS="0")
        node = self.start("--appendonly", "yes", awaited="")

        def is_replaced():
            with contextlib.suppress(FileNotFoundError):
                return aof.stat().st_size != size
            return True

        until(is_replaced, 60, "the node takes over the append-only file", pause=0.005)
        node.terminate()
        self.assertEqual(node.wait(patience(60)), 0)
        with self.redis("--appendonly", "yes") as redis:
            self.assertEqual(redis.call("DBSIZE"), KEYS)

    def test_the_check_of_the_log(self):
        with self.running("--save", ""):
            self.fill()
        self.block("/log/", 0)
        self.start_and_check_loading("--save", "")
        self.assertEqual(call("SHUTDOWN"), LOADING, "Redis's files may be outdated")
        early = run_id()
        self.finish()
        self.assertEqual(run_id(), early)

    def test_a_client_stays_connected_from_the_load_of_a_snapshot_to_its_first_write(self):
        with self.running():
            self.fill()
        self.block("/snapshots/")
        node = self.start_under_systemd()
        until(lambda: "loading the snapshot: " in node.log(), 30, "the log shows the progress")
        self.assertNotIn("READY", self.hear("EXTEND_TIMEOUT_USEC"))
        self.wait_until_midway()
        self.assertEqual([call("PING", port=port) for port in (6379, 7001)], [LOADING] * 2)
        with Connection((HOST, 6379), patience(30)) as client:
            self.assertEqual(client.pipeline([FILL[0], ("BGSAVE",)]), [LOADING] * 2)
            self.rule.unlink()
            while (reply := client.call(*FILL[0])) == LOADING:
                pass
            self.assertEqual(reply, "OK")
        self.finish()

    def test_the_progress_needs_tls_and_the_password(self):
        authority = Authority(self.home)
        pair = authority.issue("node")
        self.leave_dump()
        self.block("dump.rdb")
        ports = "--standalone_listen=127.0.0.1:6379 --sentinel_listen=127.0.0.1:26379 --import_rdb=dump.rdb --requirepass sesame".split()
        self.start_under_systemd(*ports, *authority.server_flags(pair))
        self.hear("EXTEND_TIMEOUT_USEC")
        for port in 6379, 26379:
            self.assertRegex(call("PING", port=port), "^NOTLS")
            with Connection((HOST, port), patience(30), authority.context(pair)) as client:
                for command in ("PING",), ("INFO",), ("AUTH", "wrong"), ("HELLO", 2), ("INFO",):
                    self.assertEqual(client.call(*command), LOADING)
                self.assertIn(b"proto", client.call("HELLO", 2, "AUTH", "default", "sesame"))
                self.assertIn(b"loading:1", client.call("INFO"))
            self.assertEqual(persistence(port=port, login=["sesame"], tls=authority.context(pair))["loading"], "1")

    def test_requests_and_connections_are_limited_during_an_import(self):
        self.leave_dump()
        self.block("dump.rdb")
        self.start_and_check_loading()
        self.assertEqual(call("SET", "large", "x" * 1_000_000), LOADING)
        clients = [self.enterContext(Connection((HOST, 6379), patience(30))) for _ in range(600)]
        self.assertEqual(clients[-1].pipeline([("PING",)] * 1000), [LOADING] * 1000)
        self.assertTrue(clients[0].closed_within(patience(30)))
        self.finish()

    def test_a_stop_extends_its_timeout_while_it_writes_the_dump(self):
        node = self.start_under_systemd()
        self.hear("READY")
        self.fill()
        self.block("/snapshots/", 3_000_000)
        node.terminate()
        self.hear("STOPPING")
        self.hear("EXTEND_TIMEOUT_USEC")
        self.rule.unlink()
        self.assertEqual(node.wait(patience(30)), 0)

    def test_a_loading_follower_passes_on_the_entries_that_only_it_has(self):
        with Cluster(3) as cluster:
            leader, (loading, ready) = cluster.wait_leader(), cluster.followers()
            self.fill(leader.port)
            cluster.wait_caught_up(loading)
            self.assertEqual(loading.call("SAVE"), "OK")
            loading.kill()
            self.block(Path(loading.data_dir, "snapshots").resolve())
            loading.start()
            until(lambda: loading.raft_if_up().get("raft_leader_id", "0") != "0", 30, "the loading node follows the leader")
            ready.kill()
            self.assertEqual(leader.call("SET", "last", "write"), "OK")
            leader.kill()
            ready.start()
            until(lambda: ready.answers() and ready.call("GET", "last") == b"write", 60, "the ready node serves the last write")
            self.assertEqual(loading.call("PING"), LOADING)
            self.rule.unlink()

    def elect_a_loading_leader(self, cluster, key):
        """Restarts both nodes of the cluster, and holds their loads. Returns the leader."""
        leader, (follower,) = cluster.wait_leader(), cluster.followers()
        self.assertEqual(leader.call("SET", key, os.urandom(2 * MIDWAY)), "OK")
        cluster.wait_caught_up(follower)
        self.assertEqual([node.call("SAVE") for node in cluster.nodes], ["OK"] * 2)
        follower.kill()
        self.block("/snapshots/")
        follower.start()
        until(lambda: follower.raft_if_up().get("raft_leader_id", "0") != "0", 30, "the loading node follows the leader")
        self.assertEqual(leader.call("DEL", key), 1)
        leader.kill()
        leader.start()
        until(lambda: "has not loaded its data yet" in str(follower.call("RAFT.FINDINGS")), 60, "a loading node leads")
        return follower if follower.raft()["raft_role"] == "leader" else leader

    def test_a_loading_leader_does_not_claim_that_its_shard_has_never_joined(self):
        with ShardedCluster(2, nodes=2) as sharded:
            key = sharded.key_of(2)
            leader = self.elect_a_loading_leader(sharded.shards[2], key)
            self.assertEqual([leader.call("GET", key), leader.call("CLUSTER", "SLOTS")], [LOADING] * 2)
            self.rule.unlink()

    def test_a_loading_node_does_not_claim_all_slots_or_delay_a_watch(self):
        with Cluster(2) as cluster:
            leader = self.elect_a_loading_leader(cluster, "key")
            self.assertEqual(leader.call("WATCH", "key"), "OK")
            name = leader.call("CLUSTER", "MYID").decode()
            topology = [f"CLUSTER {words}" for words in ("INFO", "SLOTS", "SHARDS", "NODES", f"REPLICAS {name}", f"SLAVES {name}")]
            for node in cluster.nodes:
                for command in *topology, "SPUBLISH channel message", "SSUBSCRIBE channel":
                    self.assertEqual(node.call(*command.split()), LOADING, command)
                    with node.connect() as client:
                        _, queued, executed = client.pipeline([("MULTI",), command.split(), ("EXEC",)])
                    self.assertEqual(queued, LOADING, command)
                    self.assertRegex(executed, "^EXECABORT")
                self.assertEqual(node.call("SUBSCRIBE", "channel"), [b"subscribe", b"channel", 1])
            self.rule.unlink()

    def test_a_follower_answers_while_it_discards_an_outdated_load(self):
        with Cluster(3, ["--log_tail_bytes=0", "--log_tail_entries=0", "--snapshot_log_bytes=1MiB"]) as cluster:
            leader, follower = cluster.wait_leader(), cluster.followers()[0]
            self.fill(leader.port)
            cluster.wait_caught_up(follower)
            self.assertEqual(follower.call("SAVE"), "OK")
            last = int(leader.raft()["raft_applied_index"])
            follower.kill()
            for _ in range(3):  # more than the leader retains for a follower
                self.fill(leader.port)
            self.assertEqual(leader.call("SAVE"), "OK")
            until(lambda: not 0 < int(leader.raft()["raft_first_index"]) <= last + 1, 30, "the log is compacted")
            newest = max(Path(follower.data_dir, "snapshots").resolve().glob("*.rdb"), key=os.path.getmtime)
            self.rule.write_text(f"{newest} {MIDWAY}")
            earlier = len(follower.log_text())
            follower.start()
            until(lambda: "installed the snapshot" in follower.log_text()[earlier:], 30, "a newer snapshot arrives")
            self.assertEqual(follower.call("PING"), LOADING)
            self.rule.unlink()
            cluster.wait_caught_up(follower)

    def test_a_loading_member_without_a_leader_answers_on_its_standalone_port(self):
        with Cluster(2, single=True) as cluster:
            node = cluster.wait_leader()
            self.fill(node.port)
            self.assertEqual(node.call("SAVE"), "OK")
            for each in cluster.nodes:
                each.kill()
            self.block("/snapshots/")
            node.start()
            until(lambda: "loading the snapshot: " in node.log_text(), 30, "the node is loading")
            self.assertEqual(call("GET", "key:0", port=node.single_port), LOADING)

    def test_a_loading_majority_cannot_be_forced_into_a_new_cluster(self):
        with Cluster(1) as cluster:
            node = cluster.wait_leader()
            self.fill(node.port)
            self.assertEqual(node.call("SAVE"), "OK")
            node.kill()
            self.block("/snapshots/")
            node.start()
            until(lambda: "loading the snapshot: " in node.log_text(), 30, "the node is loading")
            done = run_recover(self.home, {1: cluster}, "force-new-cluster", "--yes_i_accept_data_loss")
            self.assertIn("once they have loaded their data", done.stderr)
            self.rule.unlink()

    @pytest.mark.timing
    def test_every_probe_is_answered_within_a_second_until_the_replay_has_ended(self):
        node = self.start("--save", "")
        # A script is atomic, so a probe waits for it. A sanitizer makes this one up to 100 times slower.
        rounds = 2 if SANITIZED else 100
        script = f"for i = 1, {rounds} do redis.call('BITOP', 'NOT', 'b', 'a') redis.call('SETRANGE', 'a', 1e6, i) end"
        # The replay takes as long as the writes, on any machine. A much longer log would trigger a snapshot.
        end = time.monotonic() + 3
        while time.monotonic() < end:
            call("EVAL", script, 0)
        node.kill()  # a clean shutdown may take a snapshot too
        node.wait()
        self.start("--save", "", awaited="")
        progress = set()

        def has_loaded():
            began = time.monotonic()
            fields = persistence()
            self.assertLess(time.monotonic() - began, 1)
            progress.add(fields.get("loading_loaded_bytes"))
            return fields.get("loading") == "0"

        until(has_loaded, 60, "the replay has ended")
        self.assertGreater(len(progress - {None}), 1)
