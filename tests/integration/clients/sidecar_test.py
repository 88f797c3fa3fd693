"""The sidecar proxy as a process: its sockets, its search for the leader, its limits and its shutdown."""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import socket
import tempfile
import threading
import unittest

import pytest

from tests.harness.certificates import Authority
from tests.harness.cluster import ROOT, TIME_FACTOR, Cluster, ClusterTestCase, patience, until
from tests.harness.ports import HOST, free_port_base
from tests.harness.sidecar import Sidecar
from tests.harness.wire import ConnectionLost, encode


def wait_blocked(node, count):
    until(lambda: node.info("clients")["blocked_clients"] == str(count), 10, f"{count} clients are blocked")


class Failovers(unittest.TestCase):
    @pytest.mark.quick
    @pytest.mark.production_timeouts
    def test_clients_notice_no_transfer_crash_or_freeze(self):
        with Cluster(3, single=True) as cluster, contextlib.ExitStack() as stack:
            # Even a follower's standalone port is enough to discover the members.
            proxy = stack.enter_context(Sidecar(cluster, nodes=f"localhost:{cluster.followers()[0].single_port}"))
            writer, worker = (stack.enter_context(proxy.connect()) for _ in range(2))
            worker.send("BLPOP", "jobs", 0)
            self.assertEqual(writer.pipeline([("SELECT", 1), ("SET", "n", 0)]), ["OK", "OK"])
            count, stop = 0, threading.Event()

            def write():
                nonlocal count
                while not stop.is_set():
                    replies = writer.pipeline([("GET", "n"), ("INCR", "n"), ("MULTI",), ("INCR", "n"), ("EXEC",)])
                    self.assertEqual(replies, [b"%d" % count, count + 1, "OK", "QUEUED", [count + 2]])
                    count += 2

            def progress():
                goal = count + 20
                until(lambda: count >= goal or writing.done(), 30, "the writer continues")

            writing = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(write)
            stack.callback(stop.set)
            for fault, cure in (("kill", "start"), ("pause", "resume"), ("terminate", "start")):
                progress()
                leader = cluster.wait_leader()
                getattr(leader, fault)()
                progress()
                getattr(leader, cure)()
                cluster.wait_all()
            stop.set()
            writing.result()
            self.assertEqual(writer.pipeline([("SELECT", 0), ("RPUSH", "jobs", "job")]), ["OK", 1])
            self.assertEqual(worker.read(), [b"jobs", b"job"])
            self.assertGreaterEqual(proxy.metric("lost_links_total"), 3)

    def test_an_outage_gives_unknown_and_the_connection_stays_open(self):
        with Cluster(1) as cluster, Sidecar(cluster, "--outcome_timeout_ms", int(2500 * TIME_FACTOR)) as proxy, proxy.connect() as client:
            self.assertEqual(client.call("INCR", "n"), 1)
            cluster.nodes[0].pause()
            self.assertRegex(client.call("INCR", "n"), "^UNKNOWN")
            self.assertRegex(client.call("INCR", "n"), "^CLUSTERDOWN")
            self.assertEqual([proxy.get(path)[0] for path in ("/livez", "/readyz", "/other")], [200, 503, 404])
            self.assertEqual(proxy.metric("unknown_outcomes_total"), 1)
            with proxy.connect() as browser:
                browser.send_raw(b"POST / HTTP/1.1\r\n")
                self.assertRegex(browser.read(), "^CLUSTERDOWN")
                self.assertTrue(browser.closed_within(patience(10)))
            cluster.nodes[0].kill()
            cluster.nodes[0].start()
            until(lambda: proxy.get("/readyz")[0] == 200, 20, "the proxy is ready again")
            self.assertEqual(client.call("INCR", "n"), 2)


class OneNode(ClusterTestCase):
    NODES = 1

    def setUp(self):
        self.node = self.cluster.wait_leader()
        self.node.call("FLUSHALL")
        for session in self.sessions():
            self.node.call("RAFT.SESSION", "CLOSE", session)
        self.path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "socket")
        self.proxy = self.enterContext(Sidecar(self.cluster, "--max_memory", "32MiB", path=self.path))
        self.client = self.enterContext(self.proxy.connect())

    def sessions(self):
        return [fields[1] for fields in self.node.call("RAFT.SESSION", "LIST")]

    def test_a_long_pipeline_that_is_sent_before_any_reply_is_read(self):
        self.client.send_raw(encode("INCR", "n") * 100_000)
        self.client.socket.shutdown(socket.SHUT_WR)
        self.assertTrue(all(self.client.read() == n for n in range(1, 100_001)))

    def test_short_and_idle_connections_leave_nothing_on_the_nodes(self):
        empty = self.node.raft()["raft_session_bytes"]
        job = b"j" * 1_000_000
        self.assertEqual(self.client.pipeline([("RPUSH", "q", job), ("LPOP", "q")]), [1, job])
        for n in range(1, 101):
            with self.proxy.connect() as short:
                self.assertEqual(short.call("INCR", "n"), n)
        until(lambda: self.node.raft()["raft_session_bytes"] == empty, 10, "all receipts are dropped")

    def test_bad_input_is_treated_as_by_a_node(self):
        def answer(connection, data):
            with connection:
                connection.send_raw(b"PING\r\n" + data)
                return connection.socket.makefile("rb").read()

        for data in (b"*1\r\n$x\r\n", b"*x\r\n", b"*1\r\n+a\r\n", b'GET "a\r\n', b"\r\n*0\r\nGET\r\nNOSUCH 'a b'\r\nQUIT\r\nPING\r\n"):
            self.assertEqual(answer(self.proxy.connect(), data), answer(self.node.connect(), data))
        self.assertEqual(answer(self.proxy.connect(), b"POST / HTTP/1.1\r\nSET k v\r\n"), b"+PONG\r\n")
        self.assertEqual(self.client.call("DBSIZE"), 0)

    def test_a_blocked_client_that_has_left_takes_no_element(self):
        self.client.send("BLPOP", "q", 0)
        wait_blocked(self.node, 1)
        self.client.close()
        wait_blocked(self.node, 0)
        self.assertEqual([self.node.call("RPUSH", "q", "job"), self.node.call("LLEN", "q")], [1, 1])

    def test_the_memory_limit_closes_only_the_largest_connection(self):
        with self.proxy.connect() as greedy, self.assertRaises(ConnectionLost):
            for _ in range(200):
                greedy.send("ECHO", b"x" * 1_000_000)
        self.assertEqual(self.proxy.metric("evicted_connections_total"), 1)
        self.assertEqual(self.client.call("PING"), "PONG")

    def test_a_watch_is_not_forgotten_when_the_link_fails_during_a_script(self):
        link, _ = self.client.pipeline([("CLIENT", "ID"), ("WATCH", "k")])
        self.node.call("SET", "k", "theirs")
        self.client.send("EVAL", "local stop = os.clock() + ARGV[1] while os.clock() < stop do end return redis.call('INCR', 'n')", 0, 0.3 * TIME_FACTOR)
        until(lambda: b"cmd=eval" in self.node.call("CLIENT", "LIST", "ID", link), 10, "the script runs")
        self.node.call("CLIENT", "KILL", "ID", link)
        self.assertEqual(self.client.read(), 1)
        self.assertEqual(self.client.pipeline([("MULTI",), ("SET", "k", "mine"), ("EXEC",)]), ["OK", "QUEUED", None])

    def test_a_backup_with_receipts_and_messages_can_be_restored(self):
        archive, dump = self.path + ".archive", self.path + ".rdb"
        for key in ("in-snapshot", "in-log"):
            self.client.pipeline([("PUBLISH", "news", "hello"), ("INCR", key)])
            self.proxy.kill()
            done = self.cluster.run_cli("backup", "--to", archive)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.proxy.start()
            self.client = self.enterContext(self.proxy.connect())
        done = self.cluster.run_cli("restore", archive, "--out", dump)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn(b"in-log", pathlib.Path(dump).read_bytes())

    def test_an_idle_proxy_counts_as_an_obstacle_to_sharding(self):
        report = self.node.call("RAFT.SHARD", "STATE")
        self.assertGreaterEqual(report[report.index(b"plain_clients") + 1], 1)

    def test_a_closed_session_is_replaced(self):
        self.node.call("RAFT.SESSION", "CLOSE", *self.sessions())
        self.assertRegex(str(self.client.call("INCR", "a")), "^UNKNOWN|^1$")
        self.assertEqual(self.client.call("INCR", "b"), 1)

    def test_a_shutdown_lets_a_transaction_finish_and_closes_the_session(self):
        self.proxy.process.send_signal(signal.SIGHUP)  # ignored, as by Redis
        self.client.pipeline([("MULTI",), ("INCR", "n")])
        with self.proxy.connect() as worker:
            worker.send("BLPOP", "q", 0)
            wait_blocked(self.node, 1)
            self.proxy.process.terminate()
            self.assertTrue(worker.closed_within(5))
        self.assertEqual(self.proxy.get("/readyz")[0], 503)
        self.assertEqual(self.client.call("EXEC"), [1])
        self.assertEqual(self.proxy.process.wait(patience(20)), 0)
        self.assertEqual((self.sessions(), os.path.exists(self.path)), ([], False))

    def test_a_shutdown_lets_a_pipeline_finish(self):
        self.node.call("CLIENT", "PAUSE", 60_000, "WRITE")
        self.client.send_raw(encode("INCR", "n") * 2000)
        wait_blocked(self.node, 1)
        self.proxy.process.terminate()
        until(lambda: self.proxy.get("/readyz")[0] == 503, 10, "the proxy is shutting down")
        self.node.call("CLIENT", "UNPAUSE")
        self.assertEqual([self.client.read() for _ in range(2000)], list(range(1, 2001)))
        self.assertEqual(self.proxy.process.wait(patience(20)), 0)

    def test_only_the_socket_of_a_dead_proxy_is_replaced(self):
        self.assertIn("Address already in use", self.cluster.run_cli("proxy", "--listen", self.path).stderr)
        self.client.call("INCR", "n")
        self.proxy.kill()
        self.proxy.start()
        with self.proxy.connect() as client:
            self.assertEqual(client.call("INCR", "n"), 2)


class Limits(unittest.TestCase):
    def test_a_new_proxy_can_publish_and_delete_far_above_maxmemory(self):
        with Cluster(1) as cluster:
            cluster.call("SETRANGE", "large", 30_000_000, "x")
            self.assertEqual(cluster.call("CONFIG", "SET", "maxmemory", "16mb"), "OK")
            with Sidecar(cluster) as proxy, proxy.connect() as client:
                self.assertRegex(client.call("SET", "k", "v"), "^OOM")
                self.assertEqual(client.pipeline([("PUBLISH", "c", "m"), ("DEL", "large")]), [0, 1])

    def test_strangers_behind_a_proxy_do_not_lock_out_the_administrator(self):
        with Cluster(1, ["--maxclients=20"], password="secret") as cluster, Sidecar(cluster) as proxy:
            for _ in range(30):
                self.assertRegex(self.enterContext(proxy.connect()).call("PING"), "^NOAUTH")
            self.assertEqual(cluster.nodes[0].call("PING"), "PONG")


class Access(unittest.TestCase):
    def expect_refusal(self, cluster, reason, *flags, host=HOST):
        done = cluster.run_cli("proxy", "--listen", f"{host}:{free_port_base(1)}", *flags)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(reason, done.stderr)

    def test_a_public_address_and_an_old_cluster_are_refused(self):
        with Cluster(1, ["--max_cluster_version=2"]) as cluster:
            self.expect_refusal(cluster, "must be a loopback address", host="0.0.0.0")
            self.expect_refusal(cluster, "requires cluster version 3")

    def test_a_proxy_whose_password_was_revoked_is_not_ready(self):
        with Cluster(1, password="old") as cluster:
            cluster.call("ACL", "SETUSER", "sidecar", "on", ">old", "+raft.session")
            with Sidecar(cluster, "--user", "sidecar") as proxy, proxy.connect() as client:
                cluster.call("ACL", "SETUSER", "sidecar", "<old", ">new")
                client.send("AUTH", "old")
                until(lambda: proxy.get("/readyz")[0] == 503, 10, "the proxy is not ready")
                self.assertIn("WRONGPASS", proxy.output())
                cluster.call("ACL", "SETUSER", "sidecar", ">old")
                self.assertEqual(client.read(), "OK")
                until(lambda: proxy.get("/readyz")[0] == 200, 10, "the proxy is ready again")

    def test_the_documented_user_works_over_tls_and_clients_do_not_inherit_it(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = authority.issue("app")
        rule = re.search(r"^ACL SETUSER app .*", pathlib.Path(ROOT, "docs/operating/security.md").read_text(), re.MULTILINE)[0]
        with Cluster(1, authority.server_flags(pair), password="PASSWORD", tls=authority.context(pair)) as cluster:
            flags = [*authority.cli_flags(pair), "--user", "app"]
            self.expect_refusal(cluster, "WRONGPASS", *flags)
            cluster.call(*rule.split())
            with Sidecar(cluster, *flags) as proxy, proxy.connect() as client, proxy.connect() as stranger:
                self.assertRegex(stranger.call("GET", "app:k"), "^NOAUTH")
                self.assertIn("unauthenticated multibulk length", stranger.call("DEL", *range(20)))
                self.assertTrue(stranger.closed_within(5 * TIME_FACTOR))
                with proxy.connect() as greedy:
                    greedy.send_raw(b"*1\r\n$100000000\r\n")
                    self.assertIn("unauthenticated bulk length", greedy.read())
                self.assertIn(b"standalone", client.call("HELLO", 3, "AUTH", "app", "PASSWORD"))
                value = os.urandom(3_000_000)
                self.assertEqual(client.call("SET", "app:k", value), "OK")
                cluster.call("CLIENT", "KILL", "USER", "app")
                self.assertTrue(client.call("GETDEL", "app:k") == value)
                self.assertRegex(client.call("GET", "other"), "^NOPERM")
