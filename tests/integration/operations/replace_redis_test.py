"""raftkv-server in the place of redis-server: arguments, redis.conf, ports and data (docs/operating/replacing-redis.md)."""

import glob
import os
import resource
import shutil
import signal
import socket
import subprocess
import time
import unittest
from pathlib import Path

import pytest

from tests.harness.beside_redis import start_redis
from tests.harness.certificates import Authority
from tests.harness.cluster import BUILD_DIR, CLI, HOST, PROBE_TIMEOUT, ROOT, SERVER, TIME_FACTOR, Cluster, until
from tests.harness.in_folder import READY, SECONDS, InFolder, call, setting
from tests.harness.own_network import OUTSIDE_ADDRESS
from tests.harness.shards import ShardedCluster
from tests.harness.wire import Connection, ConnectionLost

pytestmark = pytest.mark.own_network


def listening_ports():
    rows = [line.split() for table in glob.glob("/proc/self/net/tcp*") for line in Path(table).read_text().splitlines()]
    return {int(row[1].split(":")[1], 16) for row in rows if row[3] == "0A"}


class Directives(InFolder):
    @pytest.mark.quick
    def test_files_and_arguments_are_read_as_by_redis(self):
        self.write("state/10.conf", "MaxClients 70", "timeout 5", "client-output-buffer-limit pubsub 1mb 0 0")
        conf = self.write(
            "redis.conf", "# it's a comment", "dir state", "include *.conf", "timeout 6", 'requirepass "open \\x73esame #"', "hz 20",
            "user reader on '>two words' ~* +get", "client-output-buffer-limit normal 2mb 0 0", "lua-time-limit 7", "read_mode lease",
        )
        node = self.start(conf, "--save", "--maxclients", "80", "--maxmemory 100mb", "--slowlog-log-slower-than", "-5")
        login = {"login": ["open sesame #"]}
        expected = {"maxclients": "80", "timeout": "6", "maxmemory": str(100 << 20), "busy-reply-threshold": "7", "read_mode": "lease"}
        self.assertEqual({name: setting(name, **login) for name in expected}, expected)
        self.assertRegex(setting("client-output-buffer-limit", **login), "normal 2097152 .* pubsub 1048576 ")
        self.assertIn("NOPERM", call("SET", "x", 1, login=["reader", "two words"]))
        for port in 6379, 7001:
            self.assertIn("NOAUTH", call("GET", "x", port=port))
        self.assertIn("does not rewrite", call("CONFIG", "REWRITE", **login))
        self.assertTrue((self.home / "state/raftkv-data").is_dir())
        self.assertIn("are ignored: hz\n", node.log())
        self.assertNotRegex(node.log(), "sesame|two words")

    def test_all_errors_are_reported_together_and_without_passwords(self):
        lines = [
            "rename-command CONFIG hunter2", "requirepass hunter2 hunter2", 'requirepass "hunter2', "requirepass=hunter2", "hunter2",
            "requirpass hunter2", "user x hunter2", "tls-key-file-pass hunter2", "port 65536", "maxclients 0", "maxmemory-policy x",
            "replicaof a 1", "loadmodule a.so", "cluster-enabled yes", "include redis.conf", "include none", "dir none", "bind a,b",
        ]
        said = self.refusal(self.write("redis.conf", *lines), "--requirpass", "hunter2", "--requirpass hunter2", "--sentinel")
        for number in range(1, len(lines) + 1):
            self.assertIn(f"redis.conf:{number}: ", said)
        self.assertEqual(len(said.splitlines()), len(lines) + 3, said)
        self.assertNotIn("hunter2", said)
        self.assertEqual(os.listdir(self.home), ["redis.conf"])

    def test_every_directive_of_a_stock_server_is_accepted_with_its_default(self):
        for program in None, *glob.glob(BUILD_DIR + "/newer_servers/*/bin/redis-server"):
            with self.subTest(program):
                words = [word.decode() for word in call("CONFIG", "GET", "*", port=start_redis(self, program=program))]
                text = "".join(f'{name} "{value}"\n' for name, value in zip(words[::2], words[1::2]))
                done = self.run_to_end("--check_config", "-", input=text)
                self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_disabled_command_is_unknown_to_clients_but_is_still_replayed(self):
        with self.running("--save", ""):
            self.assertEqual(call("INCR", "x"), 1)
        self.start(self.write("redis.conf", 'rename-command INCR ""', 'rename-command config ""'))
        session = call("RAFT.SESSION", "OPEN")
        for words in ["incr", "x"], ["CONFIG", "GET", "port"], ["CONFIG", "NONE"], ["RAFT.ONCE", session, 1, "INCR", "x"]:
            self.assertIn("unknown command", call(*words))
        self.assertIn("Unknown Redis command", call("EVAL", "return redis.call('incr', 'x')", 0))
        self.assertEqual(call("GET", "x"), b"1")
        self.assertIn(f"config_file:{self.home}/redis.conf", str(call("INFO", "server")))

    def test_the_version_begins_like_that_of_the_replaced_server(self):
        for name in "redis", "valkey":
            self.program = [f"{name}-server"]
            self.assertRegex(self.run_to_end("--version", executable=SERVER).stdout, rf"^{name.title()} server v=7\.\d+\.\d+ ")

    def test_a_password_is_hidden_from_ps(self):
        node = self.start("--requirepass", "--hunter2")
        self.assertEqual(call("SET", "x", 1, login=["--hunter2"]), "OK")
        self.assertNotIn("hunter2", Path(f"/proc/{node.pid}/cmdline").read_text() + node.log())

    def test_a_daemon_has_a_pidfile_and_a_logfile_that_can_be_rotated(self):
        conf = self.write("redis.conf", "bind 127.0.0.1 -::1", "port 6379", "daemonize yes", "pidfile pid", "logfile log")
        self.assertEqual(self.run_to_end(conf).returncode, 0)
        pidfile, log = self.home / "pid", self.home / "log"
        pid = int(pidfile.read_text())
        self.addCleanup(lambda: pidfile.exists() and os.kill(pid, signal.SIGKILL))
        self.assertEqual(os.getsid(pid), pid)
        until(lambda: READY in log.read_text(), 30, READY)
        self.assertIn("see log", self.refusal(conf))
        self.assertEqual(int(pidfile.read_text()), pid)
        log.rename(self.home / "log.1")
        until(lambda: os.readlink(f"/proc/{pid}/fd/2") == str(log), 30, "the log is reopened")
        with self.assertRaises(ConnectionLost):
            call("SHUTDOWN")
        until(lambda: not pidfile.exists() and "is exiting" in log.read_text(), 30, "a clean exit")

    def test_a_stalled_logfile_does_not_block_the_exit(self):
        log = self.home / self.write("log")
        with self.running("--logfile", "log", awaited=""):
            until(lambda: READY in log.read_text(), 30, READY)
            os.mkfifo(self.home / "fifo")  # opening it blocks, as on a stalled disk
            os.rename(self.home / "fifo", log)
            time.sleep(2 * TIME_FACTOR)  # the log is reopened once a second
            self.assertEqual(call("SET", "x", 1), "OK")

    def test_a_daemon_starts_with_closed_standard_streams(self):
        conf = self.write("redis.conf", "port 6379", "daemonize yes", "pidfile pid", "logfile log")
        self.assertEqual(self.run_to_end(conf, preexec_fn=lambda: os.closerange(0, 3)).returncode, 0)
        pidfile, log = self.home / "pid", self.home / "log"
        self.addCleanup(lambda: pidfile.exists() and os.kill(int(pidfile.read_text()), signal.SIGKILL))
        until(lambda: READY in log.read_text(), 30, READY)
        self.assertEqual(call("SET", "x", 1), "OK")
        os.kill(int(pidfile.read_text()), signal.SIGTERM)
        until(lambda: not pidfile.exists(), 30, "a clean exit")


class DeclaredUsers(InFolder):
    def test_requirepass_replaces_a_password_that_was_set_at_runtime(self):
        with self.running("--requirepass", "first"):
            self.assertEqual(call("CONFIG", "SET", "requirepass", "leaked", login=["first"]), "OK")
        self.start("--requirepass", "second", awaited="")
        # These logins span the replay of the log and the commit of the change.
        until(lambda: 6379 in listening_ports(), 30, "the port is open", pause=0)
        with Connection((HOST, 6379), SECONDS) as client:
            self.assertEqual({client.call("AUTH", "second") for _ in range(200)}, {"OK"})
        self.assertEqual(call("SET", "x", 1, login=["second"]), "OK")
        self.assertIn("WRONGPASS", call("AUTH", "leaked"))
        self.assertIn("NOAUTH", call("GET", "x"))
        self.assertEqual(call("CONFIG", "SET", "requirepass", "third", login=["second"]), "OK")
        self.assertIn("WRONGPASS", call("AUTH", "second"))

    def check_edits(self, *flag, keeps_others):
        def valid_logins():
            self.assertEqual(call("SET", "x", 1, login=["admin"]), "OK")
            return [login for login in ("app old", "app new", "gone x", "added x", "runtime x") if call("AUTH", *login.split()) == "OK"]

        with self.running(*flag, self.write("users", "user app on >old", "user gone on >x")):
            self.assertEqual([call("ACL", "SETUSER", "runtime", "on", ">x"), call("CONFIG", "SET", "requirepass", "admin")], ["OK", "OK"])
        with self.running(*flag, self.write("users", "user app on >new", "user added on >x")):
            self.assertEqual(valid_logins(), ["app new", "added x"] + ["runtime x"] * keeps_others)
            self.assertEqual(call("ACL", "SETUSER", "gone", "on", ">x", login=["admin"]), "OK")
        self.refusal(*flag, self.write("users", "user app of"))
        self.start(*flag, self.write("users"))
        self.assertEqual(valid_logins(), ["gone x", "runtime x"] * keeps_others)

    def test_edited_and_deleted_directives_apply_and_other_users_stay(self):
        self.check_edits(keeps_others=True)

    def test_an_aclfile_is_the_complete_list_of_users(self):
        self.check_edits("--aclfile", keeps_others=False)

    def test_the_default_user_is_reset_when_its_line_is_deleted(self):
        with self.running(self.write("redis.conf", "user default on nopass ~* +@all -get")):
            self.assertEqual(call("SET", "x", 1), "OK")
            self.assertIn("NOPERM", call("GET", "x"))
        self.start(self.write("redis.conf", "requirepass admin"))
        self.assertIn("NOAUTH", call("GET", "x"))
        self.assertEqual(call("GET", "x", login=["admin"]), b"1")

    def test_a_settings_file_of_raftkv_still_yields_to_the_stored_password(self):
        flag = "--config=" + self.write("raftkv.conf", "requirepass = old", "data_dir = own", f"standalone_listen = {HOST}:6379")
        with self.running(flag):
            self.assertEqual(call("CONFIG", "SET", "requirepass", "new", login=["old"]), "OK")
        self.start(flag, "--port", "6380", awaited="requirepass has no effect")
        self.assertEqual(call("SET", "x", 1, login=["new"]), "OK")


class Ports(InFolder):
    def test_without_arguments_it_is_a_protected_standalone_server(self):
        node = self.start()
        self.assertEqual(listening_ports(), {6379, 7001, 8001, 17001})
        self.assertEqual(setting("cluster-enabled"), "no")
        with Connection((OUTSIDE_ADDRESS, 6379)) as stranger:
            self.assertIn("DENIED", stranger.read())
        with self.assertRaises(ConnectionLost):
            call("SHUTDOWN")
        self.assertEqual(node.wait(SECONDS), 0)

    def test_it_reports_the_port_of_the_connection_and_its_public_addresses(self):
        self.start("--unixsocket", "socket")
        for port, reported in (6379, 6379), (7001, 7001), (str(self.home / "socket"), 7001):
            self.assertEqual(setting("port", port=port), str(reported))
            self.assertIn(f"tcp_port:{reported}", str(call("INFO", "server", port=port)))
        self.assertIn("0.0.0.0", setting("bind").split())

    def test_every_setting_accepts_the_value_that_the_connection_reports(self):
        self.start("--unixsocket", "socket")
        for port in 6379, 7001, str(self.home / "socket"):
            reported = call("CONFIG", "GET", "*", port=port)
            for name, value in zip(reported[::2], reported[1::2]):
                with self.subTest(port=port, name=name):
                    self.assertEqual(call("CONFIG", "SET", name, value, port=port), "OK")
        # With a cluster-wide setting, the command takes another path.
        self.assertEqual(call("CONFIG", "SET", "port", 6379, "maxmemory-samples", 7), "OK")
        self.assertIn("immutable", call("CONFIG", "SET", "port", 6380))

    def test_instances_differ_only_in_port_and_dir(self):
        ports = {6379, 7001, 65535}
        for port in ports:
            (self.home / str(port)).mkdir()
            self.start("--port", str(port), "--dir", str(port))
            self.assertEqual(call("INCR", "x", port=port), 1)
        self.assertEqual(listening_ports(), ports)

    def test_raftkv_cli_finds_a_node_whose_port_has_changed(self):
        with self.running("--port", "6380"):
            call("SET", "x", 1, port=6380)
        self.start("--port", "6381")
        for words in ["status"], ["get", "x"], ["export", "--out", "out.rdb"]:
            done = subprocess.run([CLI, *words, "--nodes", f"{HOST}:6381"], cwd=self.home, capture_output=True, timeout=SECONDS)
            self.assertEqual(done.returncode, 0, done)

    def test_no_listener_bypasses_bind_or_port_0(self):
        with self.running("--bind", "127.0.0.2", "-192.0.2.77", "127.0.0.3"):
            self.assertEqual(listening_ports(), {6379})
            self.assertEqual([call("INCR", "x", host=f"127.0.0.{i}") for i in (2, 3)], [1, 2])
            self.assertRaises(ConnectionRefusedError, call, "PING")
        with self.running("--port", "0", "--unixsocket", "socket"):
            self.assertEqual(listening_ports(), set())
            self.assertEqual(call("GET", "x", port=str(self.home / "socket")), b"2")
        self.assertIn("would not listen anywhere", self.refusal("--port", "0"))
        self.assertIn("add --listen", self.refusal("--port", "6379", "--cluster_secret_file=secret"))

    def test_only_port_accepts_plaintext_beside_a_tls_port(self):
        authority = Authority(self.home)
        pair = authority.issue("node")
        files = ["--tls-cert-file", pair.cert, "--tls-key-file", pair.key, "--tls-ca-cert-file", authority.cert]
        self.start("--tls-port", "6380", *files, f"--listen={HOST}:7001")
        self.assertEqual(call("SET", "x", 1), "OK")
        self.assertEqual(call("GET", "x", port=6380, tls=authority.context(pair)), b"1")
        self.assertRaises((OSError, ConnectionLost), call, "PING", port=6380, tls=authority.context())
        for port in 6380, 7001:
            self.assertIn("NOTLS", call("PING", port=port))

    def test_a_busy_port_is_fatal_only_if_it_was_given(self):
        with socket.create_server((HOST, 6379)):
            self.assertIn("address already in use", self.refusal("--port", "6379"))
            self.assertEqual(os.listdir(self.home), [], "a running Redis has yet to write its last dump")
            with self.running(awaited="Continuing without this port") as node:
                until(lambda: call("SET", "x", 1, port=7001) == "OK", 30, "the client port serves")
            self.assertNotIn(READY, node.log())
        self.assertLessEqual({".redis-style", ".redis-files"}, set(os.listdir(self.home / "raftkv-data")), "other releases look for these names")

    def test_a_busy_port_of_raftkv_does_not_stop_a_redis_configuration(self):
        with socket.create_server((HOST, 7001)):
            self.start("--save", "", "--loglevel", "warning")
        self.assertEqual(listening_ports(), {6379})

    def test_flags_that_used_to_mean_loopback_do_not_open_the_node_to_the_network(self):
        users = self.write("users", "user default on nopass ~* +@all")
        for words in ["--protected_mode=false", "--logfile", ""], ["--log_format=json"], ["--protected-mode", "no"], ["--aclfile", users]:
            with self.running(*words) as node:
                self.assertEqual([setting("bind"), listening_ports()], [HOST, {6379, 7001, 8001, 17001}])
            self.assertIn("add '--port 6379'", node.log())
        self.assertFalse((self.home / "raftkv-data/.redis-style").exists(), "release 1.3 would listen on all interfaces")
        self.start("--port", "6379")
        self.assertIn("0.0.0.0", setting("bind"))

    def test_a_directory_of_another_kind_of_start_gets_no_new_port_unless_asked(self):
        for words in ["--data_dir=raftkv-data", "--pidfile", "pid"], []:
            with self.running(*words, awaited="is running release"):
                self.assertEqual(listening_ports(), {7001, 8001, 17001})
        self.start("--port", "6379")
        self.assertEqual(listening_ports(), {6379, 7001, 8001, 17001})


class Sentinel(InFolder):
    def check_report(self, demote):
        node = self.start("--port", "6379")
        with Connection((HOST, 6379), SECONDS) as client:
            self.assertIn("REPLICAOF not allowed", str(demote(client)))
        until(lambda: "SENTINEL REMOVE" in node.log(), 30, "the log has the advice")
        doctor = subprocess.run([CLI, "doctor", "--nodes", f"{HOST}:6379", *PROBE_TIMEOUT], capture_output=True, text=True, timeout=SECONDS)
        self.assertRegex(doctor.stdout, r"(?s)REPLICAOF.*SENTINEL\s+REMOVE\s+<master-name>.*clears")

    def test_a_rejected_replicaof_is_reported(self):
        self.check_report(lambda client: client.call("REPLICAOF", HOST, 6380))

    def test_the_transaction_of_a_sentinel_is_reported(self):
        lines = "MULTI", f"SLAVEOF {HOST} 6380", "CONFIG REWRITE", "CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub", "EXEC"
        self.check_report(lambda client: client.pipeline([line.split() for line in lines]))


class ClusterWideSettings(InFolder):
    def test_a_single_node_applies_them_at_each_start(self):
        with self.running("--maxmemory-policy", "allkeys-lru", "--notify-keyspace-events", "Ex"):
            self.assertEqual([setting("maxmemory-policy"), setting("notify-keyspace-events")], ["allkeys-lru", "xE"])
            self.assertEqual(call("CONFIG", "SET", "lfu-log-factor", 3), "OK")
        flag = "--config=" + self.write("raftkv.conf", "maxmemory_policy = volatile-ttl")
        with self.running(flag):
            self.assertEqual([setting("maxmemory-policy"), setting("lfu-log-factor")], ["volatile-ttl", "3"])
            self.assertEqual(setting("notify-keyspace-events"), "", "a setting that is no longer declared returns to its default")
            self.assertEqual(call("CONFIG", "SET", "notify-keyspace-events", "Kg"), "OK")
            self.assertEqual([call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu"), call("CONFIG", "REWRITE")], ["OK", "OK"])
        self.start(flag)
        self.assertEqual([setting("maxmemory-policy"), setting("notify-keyspace-events")], ["allkeys-lfu", "gK"])

    def test_a_policy_of_a_newer_cluster_version_does_not_block_the_others(self):
        node = self.start("--port", "6379", "--max_cluster_version=2", "--maxmemory-policy", "allkeys-lrm", "--lfu-log-factor", "3")
        self.assertEqual([setting("maxmemory-policy"), setting("lfu-log-factor")], ["noeviction", "3"])
        self.assertIn("'allkeys-lrm' is not applied", node.log())

    def test_in_a_cluster_they_are_only_the_initial_values(self):
        with Cluster(3, ["--maxmemory-policy=allkeys-lru"]) as cluster:
            self.assertEqual(setting("maxmemory-policy", port=cluster.wait_leader().port), "allkeys-lru")
            self.assertEqual(cluster.call("CONFIG", "SET", "maxmemory-policy", "noeviction"), "OK")
            for node in cluster.nodes:
                until(lambda: "but the cluster uses 'noeviction'" in node.log_tail(), 30, "each node reports the difference")
            for from_snapshot in False, True:
                for node in cluster.nodes if from_snapshot else ():
                    cluster.wait_caught_up(node)
                    self.assertEqual(node.call("SAVE"), "OK")
                cluster.kill_all()
                cluster.start()
                self.assertEqual(setting("maxmemory-policy", port=cluster.wait_leader().port), "noeviction")

    def test_all_shards_get_the_initial_values(self):
        with ShardedCluster(2, nodes=1, flags=["--maxmemory-policy=allkeys-lru"]) as cluster:
            for shard in cluster.shards.values():
                until(lambda: setting("maxmemory-policy", port=shard.nodes[0].port) == "allkeys-lru", 30, "the shard has the policy")


class ExistingData(InFolder):
    @pytest.mark.quick
    def test_a_dump_is_imported_once_and_the_original_is_kept(self):
        dump = self.leave_redis_data()
        before = dump.read_bytes()
        for length in 3, 4:
            with self.running() as node:
                self.assertEqual(call("RPUSH", "jobs", "c"), length)
            self.assertNotIn("is not loaded", node.log())
        self.assertEqual((self.home / "dump.rdb.original").read_bytes(), before)
        shutil.rmtree(self.home / "raftkv-data")
        self.assertIn("delete dump.rdb.imported", self.refusal())
        (self.home / "dump.rdb.imported").unlink()
        self.start()
        self.assertEqual(call("LLEN", "jobs"), 4)

    def test_a_node_that_started_beside_redis_does_not_take_its_port_with_outdated_data(self):
        with socket.create_server((HOST, 6379)):
            with self.running(awaited="is running release"):
                self.leave_redis_data()
                until(lambda: call("DBSIZE", port=7001) == 0, 30, "the client port serves")
        self.start()
        self.assertEqual(call("LLEN", "jobs"), 2)

    def test_a_failed_or_interrupted_import_is_repeated(self):
        dump = self.leave_redis_data()
        whole = dump.read_bytes()
        dump.write_bytes(whole[:-20])
        self.assertIn("dump.rdb", self.refusal())
        dump.write_bytes(whole)
        self.refusal(preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (90_000, 90_000)))
        self.assertIn("import pending", (self.home / "raftkv-data/IDENTITY").read_text())
        dump.rename(self.home / "other.rdb")
        self.assertIn("dump.rdb", self.refusal())
        (self.home / "other.rdb").rename(dump)
        self.start()
        self.assertEqual(call("LLEN", "jobs"), 2)

    def test_a_logging_flag_changes_neither_the_data_nor_the_ports(self):
        self.leave_redis_data()
        self.start("--maxmemory", "100mb", "--log_format=json")
        self.assertEqual([call("LLEN", "jobs"), listening_ports()], [2, {6379, 7001, 8001, 17001}])

    def test_a_directory_of_another_kind_of_start_imports_nothing_later(self):
        self.leave_redis_data()
        for flag in "--data_dir=raftkv-data", "--log_format=json":
            with self.running(flag, awaited="is running release") as node:
                until(lambda: call("DBSIZE", port=7001) == 0, 30, "the client port serves")
        self.assertRegex(node.log(), "(?s)port 6379 is not opened.*dump.rdb is not loaded")

    @pytest.mark.long
    @unittest.skipUnless("RAFTKV_OLD_SERVER" in os.environ, "needs the previous release in RAFTKV_OLD_SERVER")
    def test_an_upgrade_and_a_rollback_keep_the_data_and_the_ports(self):
        lines = ["", "--log_format=json", "--protected-mode no --log_format=json", f"--listen={HOST}:7001", "--appendonly yes"]
        for line in *lines, "--dbfilename shop.rdb", "--data_dir=own --save 1 1":
            subprocess.run(["find", self.home, "-mindepth", "1", "-delete"], check=True)
            self.leave_redis_data()
            seen = []
            for count, program in enumerate([os.environ["RAFTKV_OLD_SERVER"], SERVER] * 2, start=1):
                self.program = [program]
                with self.running(*line.split(), awaited="is running release"):
                    until(lambda: call("GET", "none", port=7001) is None, 30, "the client port serves")
                    self.assertEqual(call("INCR", "x", port=7001), count, line)
                    seen.append((call("LLEN", "jobs", port=7001), listening_ports(), call("CONFIG", "GET", "bind", port=7001)))
            self.assertEqual(seen, seen[:1] * 4, line)

    def test_a_node_with_its_own_data_dir_imports_nothing(self):
        self.leave_redis_data()
        for _ in range(2):
            with self.running("--data_dir=own", "--save", "") as node:
                self.assertEqual(call("DBSIZE"), 0)
            self.assertIn("dump.rdb is not loaded", node.log())

    def test_the_entrypoint_of_the_image_adopts_a_volume(self):
        self.leave_redis_data()
        script = self.write("entrypoint", Path(ROOT, "docker/entrypoint.sh").read_text().replace("/data", str(self.home)))
        self.program = ["env", f"PATH={os.path.dirname(SERVER)}:{os.environ['PATH']}", "sh", script]
        with self.running("--log_format=json"):
            self.assertEqual([call("RPUSH", "jobs", "c"), setting("protected-mode")], [3, "no"])
        # The image's flags override this file, so its line must not open the image's public address.
        flag = "--config=" + self.write("raftkv.conf", f"listen = {HOST}:7001")
        self.start("valkey-server", self.write("redis.conf", "dir ./", "protected-mode yes", "bind 127.0.0.1"), flag)
        self.assertEqual([call("LLEN", "jobs"), setting("protected-mode")], [3, "yes"])
        self.assertEqual(listening_ports(), {6379})

    def test_the_image_prefers_its_volume_to_a_working_directory_in_the_container(self):
        volume = self.home / "data"
        volume.mkdir()
        if self.home.stat().st_dev != os.stat("/").st_dev or subprocess.run(["mount", "-t", "tmpfs", "tmpfs", volume], capture_output=True).returncode:
            self.skipTest("needs a folder on the root file system, and the right to mount a tmpfs")
        self.addCleanup(subprocess.run, ["umount", "--lazy", volume])
        self.program = ["env", f"RAFTKV_IMAGE_FLAGS=--data_dir={volume}/raftkv", SERVER]
        with self.running():
            self.assertEqual(os.listdir(volume), ["raftkv"])

    def test_the_image_keeps_its_data_in_the_working_directory(self):
        for count in 1, 2:  # each container has a new /data
            script = self.write("entrypoint", Path(ROOT, "docker/entrypoint.sh").read_text().replace("/data", f"{self.home}/data{count}"))
            self.program = ["env", f"PATH={os.path.dirname(SERVER)}:{os.environ['PATH']}", "sh", script]
            (self.home / f"data{count}").mkdir()
            with self.running():
                self.assertEqual(call("INCR", "x"), count)
