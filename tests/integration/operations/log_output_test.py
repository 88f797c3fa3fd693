"""A node keeps serving, and still exits, while its log output is blocked."""

import contextlib
import os
import re
import signal
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import pytest

from tests.harness.cluster import Cluster, Node, patience, until


class NodeWithPipe(Node):
    """Its stderr is a pipe that is full until the test reads it."""

    def start(self):
        self.reader, self.writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(self.writer, b"\n" * 4096)
        os.set_blocking(self.reader, True)
        os.set_blocking(self.writer, True)
        super().start()
        os.close(self.writer)
        return self

    def at_birth(self):
        super().at_birth()
        os.dup2(self.writer, 2)

    def read_to_end(self):
        with open(self.reader) as pipe:
            return pipe.read()


def cluster_with_pipes(nodes):
    cluster = Cluster(nodes)
    cluster.nodes = [NodeWithPipe(cluster, node.id, node.port, node.home) for node in cluster.nodes]
    return cluster


def log(node, text):
    node.call("EVAL", "redis.log(redis.LOG_WARNING, ARGV[1])", 0, text)


class BlockedOutput(unittest.TestCase):
    def test_the_cluster_fails_over_and_the_doctor_reports_the_blockage(self):
        with cluster_with_pipes(3) as cluster:
            self.assertEqual(cluster.wait_leader().terminate(), 0)
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            until(lambda: cluster.run_cli("doctor").stdout.count("The log output of") == 2, 20, "both findings", pause=0.5)

    @pytest.mark.timing  # the node waits only 1 s for the reader
    def test_a_reader_that_resumes_gets_the_last_lines_of_an_exit_or_a_crash(self):
        for number in signal.SIGTERM, signal.SIGABRT:
            with self.subTest(number), cluster_with_pipes(1) as cluster:
                (node,) = cluster.nodes
                log(node, "the last words")
                node.expected_to_end = True
                node.process.send_signal(number)
                self.assertIn("the last words", node.read_to_end())

    def test_a_crash_ends_the_process(self):
        with cluster_with_pipes(1) as cluster:
            (node,) = cluster.nodes
            node.expected_to_end = True
            node.process.send_signal(signal.SIGABRT)
            self.assertEqual(node.process.wait(patience(10)), -signal.SIGABRT)

    @mock.patch.dict(os.environ, GLOG_timestamp_in_logfile_name="0")
    def test_a_stalled_log_file_neither_blocks_writes_nor_the_exit(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with Cluster(1, ["--logtostderr=false", f"--log_dir={folder}"]) as cluster:
            (node,) = cluster.nodes
            log(node, "two\nlines")
            self.assertEqual(node.terminate(), 0)
            file = (folder / "raftkv-server.INFO").resolve()
            self.assertIn("script: two\\x0alines\n", file.read_text())
            file.unlink()
            os.mkfifo(file)  # opening it blocks, as on a stalled disk
            cluster.start()

            def reports_a_loss():
                for _ in range(50):
                    log(node, "\n" * 1000)
                return re.search(r"[1-9]\d*\s+lines\s+dropped", cluster.run_cli("doctor").stdout)

            until(reports_a_loss, 20, "the doctor reports dropped lines", pause=0.5)
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            self.assertEqual(node.terminate(), 0)
