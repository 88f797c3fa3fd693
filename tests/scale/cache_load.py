"""The load of a cache: clients that write new keys, whose sizes drift, and read recent ones."""

import contextlib
import hashlib
import random
import threading
import time

from tests.harness.cluster import LeaderClient
from tests.harness.wire import ConnectionLost, ErrorReply

CALL_S_MAX = 120
INTERVAL_S = 0.02
KEYS_PER_SIZE = 50
# Each size lies in another of the allocator's size classes.
SIZES = (1100, 3500, 600, 9000, 40_000, 1750, 100_000, 13_000, 2500)
# A failover, and the script of a hostile client, may cause these errors.
EXPECTED_ERRORS = ("UNKNOWN", "BUSY")


class CacheClient(threading.Thread):
    """A context manager. After a failure, the thread reports it and ends."""

    def __init__(self, number, addresses, report):
        super().__init__(name=f"client:{number}", daemon=True)
        self.client, self.report = LeaderClient(addresses, CALL_S_MAX), report
        self.acknowledged = 0  # the number of writes
        self.stopping = threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()

    def key(self, number):
        return f"cache:{self.name}:{number}"

    def value(self, number):
        return hashlib.shake_128(self.key(number).encode()).digest(SIZES[number // KEYS_PER_SIZE % len(SIZES)])

    def run(self):
        with contextlib.closing(self.client):
            while not self.stopping.wait(INTERVAL_S):
                new, old = self.acknowledged, random.randint(max(0, self.acknowledged - 2000), self.acknowledged)
                with self.report.timed_write(f"write {new} of {self.name}"):
                    written = self.call("SET", self.key(new), self.value(new))
                read = self.call("GET", self.key(old))
                if self.stopping.is_set():
                    return
                if written != "OK" or read not in (None, self.value(old)):
                    self.report.fail(f"{self.name} got {written!r} for SET, and {str(read)[:200]} for GET")
                    return
                self.acknowledged += 1

    def call(self, *command):
        deadline = time.monotonic() + CALL_S_MAX
        while True:
            try:
                reply = self.client.call(*command, seconds=5)
            except (OSError, ConnectionLost) as error:
                reply = ErrorReply(f"UNKNOWN {error}")
            expected = isinstance(reply, ErrorReply) and reply.code in EXPECTED_ERRORS
            if not expected or self.stopping.wait(INTERVAL_S) or time.monotonic() > deadline:
                return reply
