"""The health check of the container image (docker/Dockerfile). A node that fails it is started again."""

import os
import re
import socket
import subprocess
import threading
import unittest

from tests.harness.cluster import HOST, ROOT, ClusterTestCase, patience, until

DOCKERFILE = os.path.join(ROOT, "docker", "Dockerfile")


def health_check():
    """The command, and the seconds that it may take."""
    with open(DOCKERFILE, encoding="utf-8") as file:
        found = re.search(r"^HEALTHCHECK .*--timeout=(\d+)s.*\\\n +CMD ((?:.*\\\n)*.*)$", file.read(), re.MULTILINE)
    return found.group(2), int(found.group(1))


def healthy(port, patient=True):
    """A caller that expects the check to time out is not `patient`, because it would wait for the whole extended limit."""
    command, seconds = health_check()
    limit = patience(seconds) if patient else seconds
    environment = {**os.environ, "RAFTKV_PORT": str(port)}
    try:
        done = subprocess.run(["sh", "-c", command], env=environment, capture_output=True, timeout=limit)
    except subprocess.TimeoutExpired:
        return False
    return done.returncode == 0


class Health(ClusterTestCase):
    NODES = 3
    PASSWORD = "open sesame"

    def test_a_node_is_healthy_while_it_answers(self):
        leader = self.cluster.wait_leader(agreed=True)
        first, second = self.cluster.followers()
        until(lambda: healthy(leader.port), 20, "a node is healthy for a check that has no password")
        first.pause()
        self.assertFalse(healthy(first.port, patient=False), "it stands still")
        first.kill()
        self.assertFalse(healthy(first.port), "it is down")
        second.kill()
        until(lambda: leader.raft()["raft_role"] != "leader", 20, "the last node leads nobody")
        until(lambda: healthy(leader.port), 20, "a node that is cut off is healthy")


class Loading(unittest.TestCase):
    def test_a_node_that_loads_its_data_is_healthy(self):
        """The test sends the node's reply itself, because no node takes long enough to load the data of a test."""
        with socket.create_server((HOST, 0)) as node:

            def answer():
                client, _ = node.accept()
                with client:
                    client.recv(1000)
                    client.sendall(b"-LOADING Redis is loading the dataset in memory\r\n")

            threading.Thread(target=answer, daemon=True).start()
            self.assertTrue(healthy(node.getsockname()[1]))
