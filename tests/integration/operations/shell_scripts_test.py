"""The scripts that new users run first, and the command line client."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import pytest

from tests.harness.cluster import BUILD_DIR, CLI, HOST, SCRIPTS, SENTINEL_OFFSET, SERVER, SINGLE_OFFSET, patience
from tests.harness.cluster import Cluster, die_with_parent, free_port_base, timeout_flags, until
from tests.harness.wire import Connection

# A server whose main thread exits first. The last thread of a real server needs this time to free a large dataset.
SLOWLY_EXITING_SERVER = """
import ctypes, os, pathlib, signal, sys, threading
pathlib.Path("/proc/self/comm").write_text("raftkv-server")
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.write(os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY), b"%d\\n" % os.getpid())
print("ready", flush=True)
signal.sigwait([signal.SIGTERM])
threading.Timer(1, os._exit, [0]).start()
ctypes.CDLL(None).pthread_exit(None)
"""


class Scripts(unittest.TestCase):
    def setUp(self):
        root = os.path.join(BUILD_DIR, "integration")
        os.makedirs(root, exist_ok=True)
        self.folder = tempfile.TemporaryDirectory(prefix="scripts-", dir=root)
        self.addCleanup(self.folder.cleanup)
        self.dir = os.path.join(self.folder.name, "run")
        self.port = free_port_base(5)

    def script(self, name, *args, seconds=60, user=None, **variables):
        if name == "start_cluster.sh":  # another run of the tests may take the default ports at any moment
            args = ("--standalone", self.port + SINGLE_OFFSET, "--sentinel", self.port + SENTINEL_OFFSET, *args)
        result = subprocess.run(
            [os.path.join(SCRIPTS, name), *map(str, args)],
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            timeout=patience(seconds),
            env={**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR, "RAFTKV_START_TIMEOUT": str(round(patience(30))), **variables},
            user=user,
        )
        return result.returncode, result.stdout, result.stderr

    def start(self, *args):
        self.addCleanup(self.script, "stop_cluster.sh", "--dir", self.dir)
        return self.script("start_cluster.sh", "--port", self.port, "--dir", self.dir, *args)

    def stop(self):
        return self.script("stop_cluster.sh", "--dir", self.dir)

    def pids(self):
        pids = []
        for i in range(1, 10):
            path = os.path.join(self.dir, f"n{i}", "server.pid")
            if os.path.exists(path):
                with open(path) as file:
                    pids.append(int(file.read()))
        return pids

    @staticmethod
    def runs(pid):
        """Whether the process runs. If it has ended, process 1 may not have noticed that yet."""
        try:
            with open(f"/proc/{pid}/stat") as stat:
                fields = stat.read().rsplit(")", 1)[1].split()
            # The main thread is a zombie before the other threads have exited, and the last of them closes the ports.
            return fields[0] != "Z" or fields[17] != "1"
        except FileNotFoundError:
            return False

    def test_its_sentinel_ports_announce_the_standalone_ports(self):
        single, sentinel = self.port + SINGLE_OFFSET, self.port + SENTINEL_OFFSET
        code, out, err = self.start("--nodes", 1, "--standalone", single, "--sentinel", sentinel)
        self.assertEqual((code, err), (0, ""), out)
        with Connection((HOST, sentinel)) as client:
            self.assertEqual(int(client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1]), single)

    def test_a_cluster_starts_serves_stops_and_keeps_its_data(self):
        code, out, err = self.start("--", *timeout_flags())
        self.assertEqual((code, err), (0, ""), out)
        for i in range(5):
            self.assertIn(f"{HOST}:{self.port + i}", out)
        rows = [line for line in out.splitlines() if f"{HOST}:" in line and " term" not in line]
        self.assertEqual(sum(" leader " in line for line in rows), 1, out)
        self.assertEqual(sum(" follower " in line for line in rows), 4, out)
        self.assertEqual(len(self.pids()), 5)
        with Connection((HOST, self.port)) as first:
            self.assertEqual(first.call("SET", "x", 42), "OK")

        code, out, err = self.start()
        self.assertEqual(code, 1)
        self.assertIn("is already running", err)
        code, out, err = self.script(
            "start_cluster.sh", "--port", self.port, "--dir", os.path.join(self.folder.name, "other")
        )
        self.assertEqual(code, 1)
        self.assertIn(f"already in use by raftkv-server (pid {self.pids()[0]})", err)

        pids = self.pids()
        code, out, err = self.stop()
        self.assertEqual((code, err), (0, ""), out)
        self.assertIn("Stopped 5 nodes", out)
        for pid in pids:
            self.assertFalse(self.runs(pid))
        self.assertEqual(self.pids(), [])

        code, out, err = self.start("--", *timeout_flags())
        self.assertEqual((code, err), (0, ""), out)
        with Connection((HOST, self.port)) as first:
            self.assertEqual(first.call("GET", "x"), b"42")
        self.assertEqual(self.stop()[0], 0)
        self.assertIn("No cluster is running", self.stop()[1])

    def test_each_node_has_a_standalone_port_unless_it_is_in_use(self):
        single = self.port + SINGLE_OFFSET
        with socket.create_server((HOST, single + 1)):
            code, out, err = self.start("--nodes", 3, "--standalone", single, "--", *timeout_flags())
        self.assertEqual((code, err), (0, ""), out)
        self.assertIn(f"Port {single + 1} is in use; starting node 2 without it", out)
        self.assertIn(f"Connect with redis-cli -p {single}\n", out)
        for port in (single, single + 2):
            with Connection((HOST, port)) as client:
                self.assertEqual(client.call("INCR", "one"), 1 if port == single else 2)
        last = self.pids()[-1]
        os.kill(last, signal.SIGKILL)
        until(lambda: not self.runs(last), 10, "node 3 has ended")
        self.assertIn(f"Connect with redis-cli -p {single}\n", self.start("--standalone", single)[1])

    def test_shards_start_grow_and_keep_their_data(self):
        def cli(*words):
            command = [CLI, *words, "--nodes", f"{HOST}:{self.port}", "--cacert", f"{self.dir}/tls/ca.crt"]
            return subprocess.run(command, capture_output=True, text=True, timeout=patience(60)).stdout

        def shards():
            return [(shard["slot_count"], shard["leader"]) for shard in json.loads(cli("shards", "--json"))["shards"]]

        self.port = free_port_base(23)
        code, out, err = self.start("--shards", 2, "--nodes", 2, "--standalone", 0, "--tls")
        self.assertEqual((code, err), (0, ""), out)
        self.assertIn(f"redis-cli -c -p {self.port} --tls", out)
        spread = [(8192, f"{HOST}:{self.port}"), (8192, f"{HOST}:{self.port + 11}")]
        until(lambda: shards() == spread, 60, "shard k is led by its node k", pause=0.2)
        with open(os.path.join(self.dir, "addresses")) as addresses:
            self.assertIn(f"{HOST}:{self.port},", addresses.read())
        self.assertIn("several shards", self.script("demo.sh", "--dir", self.dir)[2])
        self.assertIn("is already running", self.start()[2])
        self.assertIn("shards remove", self.start("--shards", 1)[2])
        code, out, err = self.start("--shards", 3, "--standalone", 0)
        self.assertEqual((code, err), (0, ""), out)
        self.assertEqual(self.stop()[1].count("Stopped 2 nodes"), 3)
        code, out, err = self.start("--standalone", 0, "--tls")
        self.assertEqual((code, err), (0, ""), out)
        self.assertEqual([slots for slots, _ in shards()], [8192, 8192, 0])

    def test_server_flags_are_passed_on(self):
        code, out, err = self.start("--nodes", 1, "--", "--maxclients=123")
        self.assertEqual((code, err), (0, ""), out)
        with Connection((HOST, self.port)) as connection:
            self.assertEqual(connection.call("CONFIG", "GET", "maxclients"), [b"maxclients", b"123"])
        self.assertEqual(self.stop()[0], 0)

    def test_they_know_the_password_of_their_cluster(self):
        file = os.path.join(self.folder.name, "password")
        with open(file, "w") as out:
            out.write('back\\slash "and quote"\r\n')
        code, out, err = self.start("--nodes", 3, "--", *timeout_flags(), f"--requirepass_file={file}")
        self.assertEqual((code, err), (0, ""), out)
        self.assertEqual(sum(" follower " in line for line in out.splitlines()), 2, out)
        with Connection((HOST, self.port)) as stranger:
            self.assertEqual(stranger.call("PING"), "NOAUTH Authentication required.")
        code, out, err = self.script("rolling_restart.sh", "--dir", self.dir)
        self.assertEqual((code, err), (0, ""), out)
        self.assertEqual(self.stop()[0], 0)

    def test_they_find_the_password_in_a_file_of_settings(self):
        password, config = (os.path.join(self.folder.name, name) for name in ("password", "conf"))
        with open(password, "w") as out:
            out.write("sesame\n")
        for line in ("requirepass = open#sesame  # a comment", f" requirepass_file={password}"):
            with open(config, "w") as out:
                out.write(f"# requirepass = old\n{line}\n")
            code, out, err = self.start("--nodes", 1, "--", f"--config={config}")
            self.assertEqual((code, err), (0, ""), out)
            self.assertEqual(self.stop()[0], 0)

    @pytest.mark.long
    @pytest.mark.timing
    def test_a_load_may_outlast_the_timeout(self):
        self.assertEqual(self.start("--nodes", 1)[0], 0)
        with Connection((HOST, self.port)) as client:
            for first in range(0, 100_000, 1000):
                self.assertEqual(set(client.pipeline([("SET", first + i, os.urandom(50)) for i in range(1000)])), {"OK"})
            self.assertEqual(client.call("SAVE"), "OK")
        (snapshot,) = Path(self.dir, "n1/data/snapshots").glob("*.rdb")
        slow = Path(self.folder.name, "raftkv-server")
        slow.write_text(f'#!/bin/sh\nexec strace -D -f -o /dev/null -P "{snapshot}" -e inject=read,pread64:delay_enter=400ms "{SERVER}" "$@"')
        slow.chmod(0o755)
        slow.with_name("raftkv-cli").symlink_to(CLI)
        for command in (("rolling_restart.sh", "--timeout", 4), ("start_cluster.sh",)):
            began = time.monotonic()
            code, out, err = self.script(*command, "--dir", self.dir, RAFTKV_BUILD_DIR=self.folder.name, RAFTKV_START_TIMEOUT="4")
            self.assertEqual((code, err), (0, ""), out)
            self.assertGreater(time.monotonic() - began, 6)
            with Connection((HOST, self.port)) as client:
                self.assertEqual(client.call("DBSIZE"), 100_000)
            self.assertEqual(self.stop()[0], 0)

    def test_the_writes_of_clients_do_not_extend_the_timeout(self):
        self.assertEqual(self.start("--nodes", 1)[0], 0)
        with Connection((HOST, self.port)) as client:
            self.assertEqual(client.call("ACL", "SETUSER", "default", "-cluster"), "OK")  # the script cannot find the leader
        writer = subprocess.Popen(f"redis-cli -p {self.port} -r -1 -i 0.1 INCR n".split(), stdout=subprocess.DEVNULL, preexec_fn=die_with_parent)
        self.addCleanup(self.enterContext(writer).kill)
        code, _, err = self.script("rolling_restart.sh", "--dir", self.dir, "--timeout", 2)
        self.assertEqual(code, 1)
        self.assertIn("not all nodes are serving clients", err)

    @pytest.mark.timing
    def test_hung_nodes_share_the_timeout_of_a_stop(self):
        self.assertEqual(self.start("--nodes", 3)[0], 0)
        # The nodes hang only after the script has asked them for their members.
        hang = {"BASH_FUNC_kill%%": '() { builtin kill "${@/-TERM/-STOP}"; }'}
        began = time.monotonic()
        code, out, _ = self.script("stop_cluster.sh", "--dir", self.dir, "--timeout", 3, **hang)
        self.assertLess(time.monotonic() - began, 9)
        self.assertEqual((code, out.count("was killed"), self.pids()), (1, 3, []))

    def test_the_flags_of_a_rolling_restart_are_not_lost_in_silence(self):
        self.assertEqual(self.start("--nodes", 3, "--", *timeout_flags())[0], 0)
        code, out, err = self.script("rolling_restart.sh", "--dir", self.dir, "--", "--maxclients=123")
        self.assertEqual((code, err), (0, ""), out)
        first = self.pids()[0]
        os.kill(first, signal.SIGKILL)
        until(lambda: not self.runs(first), 10, "the node has ended")
        until(lambda: self.start()[0] == 0, 30, "the node is started again")
        with Connection((HOST, self.port)) as connection:
            self.assertEqual(connection.call("CONFIG", "GET", "maxclients"), [b"maxclients", b"123"])
        self.assertEqual(self.stop()[0], 0)
        self.assertIn("no longer set: --maxclients=123", self.start("--", *timeout_flags())[1])

    def test_the_log_of_a_node_that_exits_at_start_is_shown(self):
        code, out, err = self.start("--nodes", 3, "--", "--no_such_flag")
        self.assertEqual(code, 1)
        self.assertIn("no_such_flag", err)
        self.assertIn("exited during startup", err)
        self.assertFalse([name for name in os.listdir(self.dir) if name.startswith("n")], "nodes that never were")

    def test_wrong_arguments_are_refused_before_anything_happens(self):
        for arguments in (["--nodes", "x"], ["--nodes", "0"], ["--port", "99999"], ["--nope"], ["--nodes"]):
            code, out, err = self.script("start_cluster.sh", "--dir", self.dir, *arguments)
            self.assertEqual((code, out), (1, ""), arguments)
            self.assertEqual(len(err.splitlines()), 1, err)
        self.assertFalse(os.path.exists(self.dir))

    def test_stop_signals_the_node_and_no_other_process_whatever_the_pid_file_says(self):
        self.assertEqual(self.start("--nodes", 1)[0], 0)
        own = self.pids()[0]
        with subprocess.Popen(["sleep", "60"]) as stranger:
            with open(os.path.join(self.dir, "n1", "server.pid"), "w") as file:
                file.write(f"{stranger.pid}\n")
            code, out, err = self.stop()
            self.assertEqual((code, err), (0, ""), out)
            self.assertIn("Stopped 1 node in", out)
            self.assertIsNone(stranger.poll(), "a process that is no raftkv-server was ended")
            stranger.kill()
        self.assertFalse(self.runs(own))

    def test_stop_waits_for_the_last_thread(self):
        os.makedirs(f"{self.dir}/n1/data")
        command = [sys.executable, "-c", SLOWLY_EXITING_SERVER, f"{self.dir}/n1/data/LOCK", f"--listen={HOST}:{self.port}"]
        server = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.addCleanup(server.kill)
        self.assertEqual(server.stdout.readline(), b"ready\n")
        self.assertIn("Stopped 1 node in", self.stop()[1])
        self.assertEqual(server.poll(), 0)

    @unittest.skipIf(os.geteuid() != 0, "only root can become another user")
    def test_stop_says_who_can_stop_the_nodes_of_another_user(self):
        self.assertEqual(self.start("--nodes", 1)[0], 0)
        os.chmod(self.folder.name, 0o755)
        code, out, err = self.script("stop_cluster.sh", "--dir", self.dir, user="nobody")
        self.assertEqual(code, 1, err)
        self.assertIn(f"Could not stop n1 (pid {self.pids()[0]}): the process belongs to user root.", out)
        self.assertTrue(self.runs(self.pids()[0]))

    def test_peers_do_not_use_ephemeral_ports(self):
        self.port = 25_301  # outside the ranges of ports.py; 10000 above it, Linux takes ports for outgoing connections
        self.assertEqual(self.start("--nodes", 1)[0], 0)
        with open(os.path.join(self.dir, "cluster")) as cluster:
            self.assertEqual(cluster.read(), f"1@{HOST}:25301@{HOST}:15301\n")

    def test_equivalent_paths_name_the_same_folder(self):
        self.dir = os.path.join(self.folder.name, "a [b] c")
        self.assertEqual(self.start("--nodes", 1, "--dir", self.dir + "/")[0], 0)
        own = self.pids()[0]
        code, out, err = self.script("start_cluster.sh", "--nodes", 2, "--port", self.port + 2, "--dir", self.dir)
        self.assertEqual((code, out), (1, ""))
        self.assertIn("contains a different cluster (1 node,", err)
        link = os.path.join(self.folder.name, "link")
        os.symlink(self.dir, link)
        self.assertIn("Stopped 1 node in", self.script("stop_cluster.sh", "--dir", link)[1])
        self.assertFalse(self.runs(own))

    def test_start_restarts_only_the_nodes_that_are_down(self):
        self.assertEqual(self.start("--nodes", 3, "--", *timeout_flags(), "--maxclients=77")[0], 0)
        one, two, three = self.pids()
        os.kill(two, signal.SIGKILL)
        until(lambda: not self.runs(two), 10, "node 2 has ended")
        code, out, err = self.script("start_cluster.sh", "--dir", self.dir)
        self.assertEqual((code, err), (0, ""), out)
        self.assertIn("Starting 1 node in", out)
        self.assertIn("3 of 3 members up", out)
        self.assertTrue(self.runs(one) and self.runs(three))
        with Connection((HOST, self.port + 1)) as connection:
            self.assertEqual(connection.call("CONFIG", "GET", "maxclients"), [b"maxclients", b"77"])

    def test_start_follows_the_current_membership(self):
        self.assertEqual(self.start("--nodes", 3, "--", *timeout_flags())[0], 0)
        nodes = f"{HOST}:{self.port}"
        with Connection((HOST, self.port)) as connection:
            info = connection.call("INFO", "raft").decode()
        shard_id = re.search(r"raft_shard_id:(\w+)", info)[1]
        # Adds a node by hand, with relative paths.
        home = os.path.join(self.dir, "n6")
        os.mkdir(home)
        by_hand = subprocess.Popen(
            [SERVER, "--join", "--node_id", "6", "--listen", f"{HOST}:{self.port + 4}", "--shard_id", shard_id,
             "--cluster_secret_file", "../cluster.secret", "--data_dir", "data", *timeout_flags()],
            cwd=home, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent,
        )  # fmt: skip
        self.addCleanup(by_hand.kill)
        replace = subprocess.run(
            [CLI, "members", "replace", "--nodes", nodes, "--id", "3", "--new_id", "6",
             "--client", f"{HOST}:{self.port + 4}", "--peer", f"{HOST}:{self.port + 10004}"],
            capture_output=True, text=True, timeout=patience(60),
        )  # fmt: skip
        self.assertEqual(replace.returncode, 0, replace)
        code, out, err = self.stop()
        self.assertIn("Stopped 4 nodes", out, err)
        self.assertEqual(by_hand.wait(timeout=patience(10)), 0)
        for known in (True, False):
            if not known:  # as after a power failure
                self.assertEqual(self.stop()[0], 0)
                os.remove(os.path.join(self.dir, "members"))
            code, out, err = self.script("start_cluster.sh", "--dir", self.dir, "--", *timeout_flags())
            self.assertEqual((code, err), (0, ""), out)
            self.assertIn("3 of 3 members up", out)
            self.assertIn(f"n6    {HOST}:{self.port + 4}", out)
            self.assertEqual("Node 3 is no longer a cluster member" in out, not known, out)
            self.assertEqual(len(self.pids()), 3)

    def assert_compacted(self, out, kept):
        rows = [line.split() for line in out.partition("log after\n")[2].splitlines()[:5]]
        self.assertEqual([row[:2] for row in rows], [["n1", "leader"], *([f"n{i}", "follower"] for i in range(2, 6))], out)
        for *_, before, snapshot, after in rows:
            self.assertEqual([int(log.split("-")[0]) for log in (before, after)], [1, int(snapshot) - kept + 1], out)

    def test_the_demo_shows_a_cluster_and_cleans_up(self):
        code, out, err = self.script("demo.sh", "--port", self.port, "--dir", self.dir, "--", *timeout_flags())
        self.assertEqual((code, err), (0, ""), out)
        self.assertIn("active", out)
        self.assertIn("writes=", out)
        self.assert_compacted(out, kept=10)
        self.assertEqual(self.pids(), [])

    def test_the_demo_passes_flags_on(self):
        code, out, err = self.script("demo.sh", "--port", self.port, "--dir", self.dir, "--", *timeout_flags(), "--log_tail_entries=3")
        self.assertEqual((code, err), (0, ""), out)
        self.assert_compacted(out, kept=3)
        self.assertEqual(self.pids(), [])

    def test_the_demo_of_a_cluster_that_runs_takes_no_flags(self):
        self.assertEqual(self.start("--nodes", 1)[0], 0)
        code, out, err = self.script("demo.sh", "--dir", self.dir, "--", "--snapshot_entries=30")
        self.assertEqual(code, 1)
        self.assertIn("cannot apply server flags", err)
        self.assertEqual(self.stop()[0], 0)

    def test_the_demo_uses_a_cluster_that_runs(self):
        self.assertEqual(self.start("--", *timeout_flags())[0], 0)
        code, out, err = self.script("demo.sh", "--dir", self.dir)
        self.assertEqual((code, err), (0, ""), out)
        self.assert_compacted(out, kept=10)
        self.assertEqual(len(self.pids()), 5)
        self.assertEqual(self.stop()[0], 0)

    def test_each_script_explains_itself(self):
        for name in sorted(os.listdir(SCRIPTS)):
            if name.endswith(".sh") and name != "lib.sh":
                code, out, err = self.script(name, "--help")
                self.assertEqual((code, err), (0, ""), name)
                self.assertIn(f"scripts/{name}", out)


class CommandLineClient(unittest.TestCase):
    def test_it_writes_and_reads_through_any_node(self):
        with Cluster(3) as cluster:
            put = cluster.run_cli("put", "--key", "user:1", "--value", "active")
            self.assertEqual(put.returncode, 0, put)
            self.assertEqual(cluster.run_cli("get", "--key", "user:1").stdout.strip(), "active")
            self.assertEqual(cluster.call("DEL", "user:1"), 1)
            self.assertEqual(cluster.run_cli("get", "--key", "user:1").stdout, "(nil)\n")

    def test_its_status_is_a_table_and_json(self):
        with Cluster(3) as cluster:
            table = cluster.run_cli("status")
            self.assertEqual(table.returncode, 0, table)
            for node in cluster.nodes:
                self.assertIn(f"{HOST}:{node.port}", table.stdout)
            status = json.loads(cluster.run_cli("status", "--json").stdout)
            leader = cluster.wait_leader()
            self.assertEqual(status["leader_address"], f"{HOST}:{leader.port}")
            self.assertEqual(sorted(n["role"] for n in status["nodes"]), ["follower", "follower", "leader"])
            cluster.followers()[0].kill()
            with_a_dead_node = json.loads(cluster.run_cli("status", "--json").stdout)
            self.assertEqual(sorted(n["state"] for n in with_a_dead_node["nodes"]), ["unreachable", "up", "up"])

    def test_it_survives_a_leader_change_and_exits_by_its_deadline(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_leader()
            leader.kill()
            put = cluster.run_cli("put", "--key", "after", "--value", "kill", "--timeout_ms", f"{1000 * patience(20):.0f}")
            self.assertEqual(put.returncode, 0, put)
            self.assertEqual(cluster.call("GET", "after"), b"kill")
            cluster.wait_leader().kill()
            lonely = cluster.run_cli("put", "--key", "alone", "--value", "x", seconds=60)
            self.assertNotEqual(lonely.returncode, 0)
            self.assertTrue(lonely.stderr.strip())

    def test_its_bench_prints_one_line_of_figures(self):
        with Cluster(3) as cluster:
            bench = cluster.run_cli("bench", "--n", "50")
            self.assertEqual(bench.returncode, 0, bench)
            self.assertRegex(bench.stdout, r"writes=50 throughput=[0-9.]+ops/sec p50=[0-9.]+ms p99=[0-9.]+ms")
            until(lambda: cluster.wait_leader().answers(), 5, "the leader answers")
