"""Large values. Every reply must arrive, whatever its size. Replies that are read late or never, and snapshots,
must not slow down other clients."""

import time

from tests.harness.cluster import SANITIZED, ClusterTestCase, until
from tests.harness.wire import encode

MB = 1_000_000


class OneNode(ClusterTestCase):
    NODES = 1

    def setUp(self):
        super().setUp()
        self.node = self.cluster.wait_leader()
        self.node.call("FLUSHALL")

    def grow(self, key, size):
        """Makes a value of this size without sending its bytes."""
        with self.node.connect(30) as connection:
            self.assertEqual(connection.call("SETRANGE", key, size - 1, "x"), size)


class UnreadReplies(OneNode):
    def test_replies_that_nobody_reads_take_no_memory(self):
        self.grow("big", MB)
        before = self.node.resident_bytes()
        # Copies of the replies would take 200 MB. Resident memory also includes the shadow memory of a sanitizer.
        limit = (150 if SANITIZED else 60) * MB
        commands = {
            "reads": [("GET", "big")],
            "writes": [("GETEX", "big", "EX", "1000")],
            "transactions": [("MULTI",), ("GET", "big"), ("DUMP", "big"), ("EXEC",)],
            "parts": [("GETRANGE", "big", "1", "-2")],
        }
        for name, some in commands.items():
            with self.subTest(name), self.node.connect(30) as connection:
                connection.send_raw(b"".join(encode(*command) for command in some) * 200)
                time.sleep(0.3)
                self.assertEqual(self.node.call("STRLEN", "big"), MB)
                self.assertLess(self.node.resident_bytes() - before, limit)


class LargeValues(OneNode):
    def test_a_reply_above_the_limit_for_unread_output_is_delivered(self):
        """A client with more than 256 MiB of unread replies is disconnected only if it stops reading."""
        keys, size = [f"big:{at}" for at in range(5)], 60 * MB
        for key in keys:
            self.grow(key, size)
        missing = len(b"*5\r\n") + len(keys) * (len(b"$%d\r\n\r\n" % size) + size)
        with self.node.connect(30) as connection:
            connection.send_raw(encode("MGET", *keys))
            while missing > 0 and (received := connection.socket.recv(1 << 20)):
                missing -= len(received)
        self.assertEqual(missing, 0)

    def test_the_reply_of_a_write_that_removes_a_large_value_is_delivered(self):
        for at in range(40):
            self.grow(f"job:{at}", MB)
        with self.node.connect(30) as connection:
            replies = connection.pipeline([("GETDEL", f"job:{at}") for at in range(40)])
        self.assertEqual([len(reply) for reply in replies], [MB] * 40)
        self.grow("one", 60 * MB)
        with self.node.connect(30) as connection:
            self.assertEqual(len(connection.call("GETDEL", "one")), 60 * MB)
        self.assertEqual(self.node.call("DBSIZE"), 0)

    def test_a_client_may_send_its_whole_pipeline_before_it_reads(self):
        count = 300_000
        self.node.call("SET", "small", "v" * 100)
        reply = b"$100\r\n" + b"v" * 100 + b"\r\n"
        with self.node.connect(30) as connection:
            connection.send_raw(encode("GET", "small") * count)
            received = 0
            while received < count * len(reply) and (data := connection.socket.recv(1 << 20)):
                received += len(data)
        self.assertEqual(received, count * len(reply))

    def test_a_command_may_have_more_than_a_million_arguments(self):
        many = [b"k"] * (2**20 + 1)
        with self.node.connect(60) as connection:
            self.assertEqual(connection.call("RPUSH", "k", *many), len(many))
            self.assertEqual(connection.call("EXISTS", *many), len(many))
            self.assertEqual(connection.call("EVAL", "return #ARGV", 0, *many), len(many))
            self.assertEqual(connection.call("DEL", *many), 1)

    def test_idle_connections_give_their_memory_back(self):
        def used():
            return int(self.node.info("memory")["allocator_allocated"])

        self.grow("big", MB)
        # Each I/O thread keeps up to six buffers of 128 KiB for its batches, however many connections it has.
        allowed = 2 * MB + 6 * 2**17 * (int(self.node.call("CONFIG", "GET", "io-threads")[1]) - 1)
        before = used()
        connections = [self.node.connect(30) for _ in range(20)]
        try:
            for connection in connections:
                connection.pipeline([("MULTI",)] + [("PING",)] * 20_000 + [("DISCARD",)])
                self.assertEqual(len(connection.call("ECHO", "e" * MB)), MB)
            until(lambda: used() - before < allowed, 15, "idle connections are small again", pause=0.5)
        finally:
            for connection in connections:
                connection.close()


class SlowSnapshot(OneNode):
    FLAGS = ("--snapshot_write_bytes=64KiB",)

    def test_writes_to_large_values_do_not_wait_for_a_snapshot(self):
        """One value takes three minutes at this rate. A write that waits lifts the limit, so the snapshot would write
        the old value and release it."""
        count, size = 12, 12 * MB
        for at in range(count):
            self.grow(f"big:{at}", size)
        self.assertEqual(self.node.call("BGSAVE"), "Background saving started")
        # BGSAVE only schedules the snapshot, so the writes could arrive before it starts.
        until(lambda: int(self.node.info("persistence")["current_save_keys_total"]) == count, 10, "the snapshot starts")
        with self.node.connect(60) as connection:
            lengths = connection.pipeline([("APPEND", f"big:{at}", "y") for at in range(count)])
        self.assertEqual(lengths, [size + 1] * count)
        self.assertGreaterEqual(int(self.node.info("memory")["mem_retained_values"]), count * size)
