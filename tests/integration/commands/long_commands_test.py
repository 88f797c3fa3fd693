"""Commands that take seconds. The leader must stay the leader, and other clients must wait no longer than one
command takes.

With RAFTKV_LONG_ELEMENTS=5000000 they take as long as in a large dataset. That is for runs by hand: it takes minutes."""

import os
import threading
import time

import pytest

from tests.harness.cluster import TIME_FACTOR, ClusterTestCase
from tests.harness.wire import encode

# A server with a sanitizer takes as long for less data.
ELEMENTS = int(os.environ.get("RAFTKV_LONG_ELEMENTS", 600_000 // TIME_FACTOR))
BIG_BYTES = int(50_000_000 // TIME_FACTOR)
IN_ONE_CALL = 1_000
# How long the machine may stand still.
PAUSE = 1.0 * TIME_FACTOR


class Asker(threading.Thread):
    """Sends the command every 10 ms until it is stopped, at least once, and remembers the longest wait."""

    def __init__(self, node, *command):
        super().__init__()
        self.connection = node.connect(120)
        self.command = command
        self.stopped = threading.Event()
        self.longest = 0
        self.replies = []

    def run(self):
        while not self.stopped.wait(0.01) or not self.replies:
            began = time.monotonic()
            self.replies.append(self.connection.call(*self.command))
            self.longest = max(self.longest, time.monotonic() - began)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.join()
        self.connection.close()


@pytest.mark.timing
class LongCommands(ClusterTestCase):
    NODES = 5

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader()
        self.leader.call("FLUSHALL")

    def fill(self, *command):
        """Sends `command` with `ELEMENTS` numbers as arguments, divided into several calls."""
        with self.leader.connect(60) as connection:
            for first in range(0, ELEMENTS, IN_ONE_CALL):
                numbers = [str(number) for number in range(first, first + IN_ONE_CALL)]
                self.assertEqual(connection.call(*command, *numbers), IN_ONE_CALL)

    def run_beside_others(self, *commands):
        """Sends all commands in one packet. Returns how long they took, and the last reply."""
        term = self.leader.raft()["raft_term"]
        with self.leader.connect(300) as connection:
            with Asker(self.leader, "SET", "beside", "1") as writer:
                began = time.monotonic()
                connection.send_raw(b"".join(encode(*command) for command in commands))
                replies = [connection.read() for _ in commands]
                took = time.monotonic() - began
        self.assertEqual(set(writer.replies), {"OK"})
        self.assertEqual(self.leader.raft()["raft_term"], term, "the leader was deposed")
        print(f"{commands[0][0]}: {took:.2f} s, SET beside it {writer.longest:.2f} s")
        # A transaction runs without interruption.
        parts = 1 if commands[0] == ("MULTI",) else len(commands)
        # The write waits for the command that runs, and its commit for one or two more.
        self.assertLess(writer.longest, 3 * took / parts + PAUSE)
        return replies[-1]

    def test_writes_that_all_nodes_apply(self):
        self.fill("SADD", "numbers")
        stored = self.run_beside_others(("SUNIONSTORE", "copy", "numbers", "numbers"))
        self.assertEqual(stored, ELEMENTS)
        self.assertEqual(self.run_beside_others(("SORT", "numbers", "BY", "nosort", "STORE", "list")), ELEMENTS)

    def test_reads(self):
        self.fill("SADD", "numbers")
        self.assertEqual(len(self.run_beside_others(("SORT", "numbers", "ALPHA", "LIMIT", "0", "10"))), 10)
        transaction = [("MULTI",), *[("SINTERCARD", "2", "numbers", "numbers")] * 20, ("EXEC",)]
        self.assertEqual(self.run_beside_others(*transaction), [ELEMENTS] * 20)
        self.run_beside_others(*[("SSCAN", "numbers", "0", "COUNT", "1000000")] * 20)

    def test_short_but_expensive_requests_do_not_block_the_event_loop(self):
        self.assertEqual(self.leader.call("MSET", "a", "ab" * 5_780, "b", "ba" * 5_780), "OK")
        self.assertEqual(self.run_beside_others(("LCS", "a", "b", "LEN")), 11_559)
        self.assertEqual(self.leader.call("SETRANGE", "big", BIG_BYTES, "x"), BIG_BYTES + 1)
        self.assertEqual(self.run_beside_others(*[("COPY", "big", "copy", "REPLACE")] * 500), 1)
