"""A steady load whose every write can be verified, and which does not grow the dataset."""

import contextlib
import threading
import time

from tests.harness.cluster import LeaderClient
from tests.harness.wire import ConnectionLost, ErrorReply

WRITERS = 4
INTERVAL_S = 0.025
HASHES_PER_WRITE = 10
WRITE_S_MAX = 120
# A writer's Nth write sets bit N of its key, so it can safely be repeated. It also changes some hashes and changes them
# back, which makes a running snapshot or digest preserve their old values. It must not create a hash even briefly,
# because INFO, from which the campaign takes the number of keys, is answered in the middle of a script.
SCRIPT = """
redis.call('SETBIT', KEYS[1], ARGV[1], 1)
for i = 2, #KEYS do
  if redis.call('EXISTS', KEYS[i]) == 1 then
    redis.call('HSET', KEYS[i], 'visited', 1)
    redis.call('HDEL', KEYS[i], 'visited')
  end
end
return 1"""


class Writer(threading.Thread):
    """A context manager. After a failure, the thread reports it and ends."""

    def __init__(self, number, addresses, choose_hash, report):
        super().__init__(name=f"writer:{number}", daemon=True)
        self.client = LeaderClient(addresses, WRITE_S_MAX)
        self.choose_hash, self.report = choose_hash, report
        self.acknowledged = 0  # the number of writes
        self.first_kept = 0  # earlier writes may have been flushed
        self.stopping = threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()

    def run(self):
        with contextlib.closing(self.client):
            due = time.monotonic()
            while not self.stopping.wait(due - time.monotonic()):
                due = time.monotonic() + INTERVAL_S
                with self.report.timed_write(f"write {self.acknowledged} of {self.name}"):
                    reply = self.write()
                if reply != 1:
                    self.report.fail(f"write {self.acknowledged} of {self.name} failed: {reply}")
                    return
                self.acknowledged += 1

    def write(self):
        """Retries as an application would during a failover, so the duration includes all attempts."""
        keys = [self.name, *(self.choose_hash() for _ in range(HASHES_PER_WRITE))]
        deadline = time.monotonic() + WRITE_S_MAX
        while True:
            try:
                reply = self.client.call("EVAL", SCRIPT, len(keys), *keys, self.acknowledged, seconds=5)
            except (OSError, ConnectionLost) as error:
                reply = ErrorReply(f"UNKNOWN {error}")
            unknown = isinstance(reply, ErrorReply) and reply.code == "UNKNOWN"
            if not unknown or self.stopping.is_set() or time.monotonic() > deadline:
                return reply

    def verify(self, server, acknowledged):
        """Checks that the server has this many writes, apart from those that were flushed."""
        expected = acknowledged - self.first_kept
        found = server.call("BITCOUNT", self.name, self.first_kept, acknowledged - 1, "BIT")
        assert found == expected, f"found {found} of the {expected} acknowledged writes of {self.name}"
