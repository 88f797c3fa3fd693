"""What a node answers over HTTP: health, metrics and events. HTTP clients must not disturb other clients.

To measure for longer what HTTP clients cost:  RAFTKV_WATCHED_S=30 scripts/test.sh --timing operations/http -- -s
"""

import base64
import http.client
import json
import os
import re
import socket
import statistics
import subprocess
import sys
import time
import unittest

import pytest

from tests.harness.cluster import HOST, TIME_FACTOR, Cluster, ClusterTestCase, patience, until
from prometheus_client.parser import text_string_to_metric_families

WATCHED_S = int(os.environ.get("RAFTKV_WATCHED_S", 5))


def get(node, path, method="GET", **headers):
    """Returns the status and the body."""
    connection = http.client.HTTPConnection(HOST, node.http_port, timeout=patience(10))
    try:
        connection.request(method, path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def metrics(node):
    """By name and labels: the value of each sample."""
    status, text = get(node, "/metrics")
    assert status == 200, text
    return {
        (sample.name, *sample.labels.values()): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def cluster_status(node):
    return json.loads(get(node, "/api/status")[1])


def sentence(node):
    return cluster_status(node)["findings"][0]["what"]


def cpu_ms(node):
    """The processor time of all threads of the process so far. It is the first number in schedstat, in
    nanoseconds."""
    total = 0
    for thread in os.listdir(f"/proc/{node.process.pid}/task"):
        with open(f"/proc/{node.process.pid}/task/{thread}/schedstat") as stat:
            total += int(stat.read().split()[0])
    return total / 1e6


def raw(node, request, seconds=10):
    """Returns all bytes that arrive until the node closes the connection."""
    with socket.create_connection((HOST, node.http_port), seconds * TIME_FACTOR) as connection:
        connection.sendall(request)
        answer = b""
        while True:
            try:
                part = connection.recv(65536)
            except ConnectionResetError:
                return answer
            if not part:
                return answer
            answer += part


class Page:
    """Sends the same requests as the page in a browser: on one connection, for the newest data only."""

    def __init__(self, node):
        self.connection = http.client.HTTPConnection(HOST, node.http_port, timeout=patience(10))
        self.last = 0

    def ask(self):
        try:
            samples = self.samples()
        except ConnectionError:  # the node has closed the connection, which was idle for too long
            self.connection.close()
            samples = self.samples()
        self.last = samples[-1][0] if samples else self.last

    def samples(self):
        self.connection.request("GET", f"/api/status?since={self.last}")
        return json.load(self.connection.getresponse())["samples"]


class Http(ClusterTestCase):
    NODES = 3

    def setUp(self):
        for node in self.cluster.nodes:
            if not node.alive():
                node.start()
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.follower = self.cluster.followers()[0]

    def test_one_node_is_the_leader_and_all_are_ready(self):
        for node in self.cluster.nodes:
            self.assertEqual(get(node, "/livez"), (200, "ok\n"))
            until(lambda node=node: get(node, "/readyz") == (200, "ok\n"), 10, f"{node} is ready")
            self.assertEqual(get(node, "/leader")[0], 200 if node is self.leader else 503)
            self.assertEqual(get(node, "/leader", method="HEAD")[1], "")
        self.assertIn("[+] caught up\n", get(self.leader, "/readyz?verbose")[1])
        self.assertEqual(get(self.leader, "/nothing")[0], 404)

    def test_metrics_count_what_is_done(self):
        before = metrics(self.leader)
        with self.leader.connect() as client:
            for i in range(10):
                client.call("SET", f"counted{i}", "x")
                client.call("GET", f"counted{i}")

        def grown(*name):
            return metrics(self.leader)[name] - before.get(name, 0)

        until(lambda: grown("raftkv_request_duration_seconds_count") >= 20, 5, "the replies are counted")
        self.assertEqual(grown("raftkv_commands_total", "set"), 10)
        self.assertGreater(grown("raftkv_request_duration_seconds_sum"), 0)
        self.assertGreater(grown("raftkv_raft_sync_duration_seconds_sum"), 0)
        after = metrics(self.leader)
        self.assertEqual(after["raftkv_raft_is_leader",], 1)
        self.assertEqual(metrics(self.follower)["raftkv_raft_is_leader",], 0)
        self.assertGreater(after["raftkv_disk_free_bytes",], 0)

    @pytest.mark.quick
    def test_a_killed_leader_is_reported_and_appears_in_the_events(self):
        for node in self.cluster.nodes:
            until(lambda node=node: "3 of 3 nodes are reachable" in sentence(node), 10, f"{node}: all is well")
        killed = self.leader
        killed.kill()
        others = [node for node in self.cluster.nodes if node is not killed]
        for node in others:
            until(lambda node=node: f"n{killed.id} has not responded" in sentence(node), 10, f"{node} says who is missing")
        leader = self.cluster.wait_leader(agreed=True)

        def events(since):
            return json.loads(get(others[0], f"/api/events?since={since}")[1])["events"]

        until(lambda: any(f"n{leader.id}" in one["text"] and "is the leader in term" in one["text"] for one in events(0)), 10, "the event")
        last = events(0)[-1]["time_us"]
        # A slow sync may add an event at any time.
        self.assertEqual([one for one in events(last) if one["time_us"] <= last], [])

        told = self.cluster.run_cli("events")
        self.assertEqual(told.returncode, 1, "one of the nodes does not answer")
        self.assertRegex(told.stderr, rf"could not query n{killed.id} \([0-9.:]+\): ")
        self.assertIn("is the leader in term", told.stdout)
        killed.start()
        until(lambda: "3 of 3 nodes are reachable" in sentence(others[0]), 20, "all is well again")

    def test_a_setting_that_keeps_its_value_is_no_event(self):
        def changes():
            events = json.loads(get(self.leader, "/api/events")[1])["events"]
            return [event["text"] for event in events if event["text"].startswith("slowlog-max-len")]

        for value in (77, 77, "0" * 1000 + "78"):
            self.assertEqual(self.leader.call("CONFIG", "SET", "slowlog-max-len", value), "OK")
        self.assertEqual(changes(), [f"slowlog-max-len was set to {value}" for value in (77, 78)])

    def test_without_a_quorum_a_node_is_live_but_not_ready(self):
        for node in self.cluster.followers():
            node.kill()
        until(lambda: get(self.leader, "/readyz")[0] == 503, 10, "the node is not ready")
        self.assertEqual(get(self.leader, "/livez")[0], 200)
        until(lambda: sentence(self.leader).startswith("No quorum"), 5, "the sentence tells it")
        self.assertIn("[-] leader: no leader is known", get(self.leader, "/readyz?verbose")[1])

    def test_the_http_port_is_read_only(self):
        self.assertEqual(get(self.leader, "/", method="POST")[0], 405)
        self.assertIn(b" 413 ", raw(self.leader, b"GET / HTTP/1.1\r\nContent-Length: 9\r\n\r\n"))
        self.assertIn(b" 431 ", raw(self.leader, b"GET / HTTP/1.1\r\nX: " + b"x" * 9000))
        self.assertIn(b" 400 ", raw(self.leader, b"*1\r\n$4\r\nPING\r\n"))
        # The name of another site that leads to this node. A page of that site could otherwise read the answer.
        self.assertEqual(get(self.leader, "/metrics", Host="rebind.example")[0], 403)

    def test_health_checks_are_answered_while_other_clients_take_all_connections(self):
        """Without an answer, a supervisor would end a healthy node."""
        address = (HOST, self.leader.http_port)
        page = http.client.HTTPConnection(*address, timeout=patience(10))
        self.addCleanup(page.close)
        page.connect()
        kept = page.sock
        # One client is silent, one is slow, one sends no second request, and one does not read.
        for request in (b"", b"GET /live", b"GET /livez HTTP/1.1\r\n\r\n", 1000 * b"GET /livez HTTP/1.1\r\n\r\n"):
            for _ in range(100):
                stranger = socket.create_connection(address, 10 * TIME_FACTOR, source_address=("127.0.0.2", 0))
                self.addCleanup(stranger.close)
                stranger.sendall(request)
            self.assertEqual(get(self.leader, "/livez"), (200, "ok\n"), request[:20])
            page.request("GET", "/livez")
            self.assertEqual(page.getresponse().read(), b"ok\n")
            self.assertIs(page.sock, kept, "who takes one place keeps it")

    @pytest.mark.timing
    def test_a_stalled_connection_times_out(self):
        with socket.create_connection((HOST, self.leader.http_port), 20 * TIME_FACTOR) as slow:
            slow.sendall(b"GET /live")
            began = time.monotonic()
            self.assertEqual(slow.recv(1), b"")
            self.assertLess(time.monotonic() - began, 8 * TIME_FACTOR)

    @pytest.mark.timing
    def test_watching_costs_little(self):
        """With one scrape and ten open pages, a node takes less than three times the processor time of an idle one.
        Both consist mostly of wake-ups, whose cost differs severalfold between machines."""
        pages = {node: [Page(node) for _ in range(10)] for node in self.cluster.nodes}
        for page in [page for ten in pages.values() for page in ten]:
            self.addCleanup(page.connection.close)

        def watch():
            for node in self.cluster.nodes:
                get(node, "/metrics")
                for page in pages[node]:
                    page.ask()

        # Seconds with and without load alternate, because other programs may run on this machine.
        idle, watched = [], []
        for _ in range(WATCHED_S):
            idle.append(self.cpu_ms_in_a_second(lambda: None))
            watched.append(self.cpu_ms_in_a_second(watch))
        for i, node in enumerate(self.cluster.nodes):
            without, cost = (statistics.median(second[i] for second in seconds) for seconds in (idle, watched))
            role = "leader" if node is self.leader else "follower"
            print(f"{role}: {without:.1f} ms of the processor a second, watched {cost:.1f} ms", file=sys.stderr)
            self.assertLess(cost, 3 * without * TIME_FACTOR)

    def cpu_ms_in_a_second(self, work):
        """The processor time that each node uses in a second that begins with `work`."""
        began = time.monotonic()
        before = [cpu_ms(node) for node in self.cluster.nodes]
        work()
        time.sleep(max(0, began + 1 - time.monotonic()))
        return [cpu_ms(node) - used for node, used in zip(self.cluster.nodes, before)]

    def test_requests_in_one_packet_are_answered_in_order(self):
        answer = raw(
            self.leader,
            b"GET /livez HTTP/1.1\r\n\r\nHEAD /metrics HTTP/1.1\r\n\r\nGET /nothing HTTP/1.1\r\nConnection: close\r\n\r\n",
        )
        self.assertEqual(re.findall(rb"HTTP/1.1 (\d+)", answer), [b"200", b"200", b"404"])


class Password(ClusterTestCase):
    NODES = 1
    PASSWORD = "open sesame"

    def test_http_requires_the_client_password(self):
        node = self.cluster.nodes[0]
        right = {"Authorization": "Basic " + base64.b64encode(b"default:open sesame").decode()}
        wrong = {"Authorization": "Basic " + base64.b64encode(b"default:sesame").decode()}
        until(lambda: get(node, "/readyz")[0] == 200, 10, "the node is ready")
        for path in ("/", "/metrics", "/api/status", "/api/events", "/readyz?verbose", "/nothing"):
            self.assertEqual(get(node, path)[0], 401, path)
            self.assertEqual(get(node, path, **wrong)[0], 401, path)
            self.assertIn(get(node, path, **right)[0], (200, 404), path)
        for path in ("/livez", "/readyz", "/leader"):
            self.assertEqual(get(node, path)[0], 200, path)


class Port(unittest.TestCase):
    def test_an_occupied_port_is_a_reason_to_fail_only_if_it_was_asked_for(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        with socket.create_server((HOST, node.http_port)):
            with cluster:
                self.assertIn("Continuing without HTTP", node.log_tail(100))
                self.assertEqual(node.call("CONFIG", "GET", "http_port"), [b"http_port", b"0"])
            cluster = Cluster(1, flags=[f"--http_listen={HOST}:{node.http_port}"])
            process = subprocess.run(cluster.nodes[0].arguments(), capture_output=True, text=True, timeout=patience(20))
            cluster.close()
            self.assertEqual(process.returncode, 1)
            self.assertIn("choose another port with --http_listen", process.stderr)

    def test_it_can_be_off(self):
        with Cluster(1, flags=["--http_listen=off"]) as cluster:
            with self.assertRaises(ConnectionRefusedError):
                get(cluster.nodes[0], "/livez")


class BinaryText(unittest.TestCase):
    def test_bytes_that_are_not_utf_8_break_no_report(self):
        with Cluster(1) as cluster:
            (node,) = cluster.nodes
            self.assertEqual(node.call("RAFT.BACKUP", "EXPECT", b"/backup\xc4", 10), "OK")
            node.call("EVAL", "return {err = ARGV[1]}", 0, b"CODE\xc4 text")
            self.assertRegex(node.raft()["raft_backup0"], "location=/backup\ufffd$")
            self.assertEqual(metrics(node)["raftkv_errors_total", "CODE_"], 1)
            until(lambda: "/backup\ufffd" in str(cluster_status(node)), 30, "the status names the backup")
            self.assertIn("/backup\ufffd", str(json.loads(cluster.run_cli("doctor", "--json").stdout)))
