"""A publisher, a subscriber and a watcher behind the sidecar proxies of a chaos run."""

import concurrent.futures
import itertools
import threading

from tests.chaos import login
from tests.harness.wire import ConnectionLost, ErrorReply

CHANNEL, WATCHED = "sidecar:news", "sidecar:watched"
PAUSE_S = 0.02


class Subscribers:
    """The subscriber may be disconnected, and the watch may abort needlessly, because the faults exceed what a new leader
    can vouch for. Both are counted. Nothing may go wrong silently."""

    def __init__(self, proxies, timeout_s):
        self.proxies, self.timeout_s = proxies, timeout_s
        self.counts = dict.fromkeys(("messages", "disconnects", "transactions", "needless aborts"), 0)
        self.published = 0
        self.stopping = threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(3)
        self.tasks = []

    def start(self):
        """Requires cluster version 4."""
        self.tasks = [self.pool.submit(task) for task in (self.subscribe, self.publish, self.watch)]

    def finish(self):
        """Raises the first failure."""
        self.stopping.set()
        for task in concurrent.futures.as_completed(self.tasks):
            task.result()
        self.pool.shutdown()

    def connect(self, proxy):
        connection = self.proxies[proxy].connect(self.timeout_s)
        if login.redis_options():
            assert connection.call("AUTH", login.USER, login.PASSWORD) == "OK"
        return connection

    @staticmethod
    def refused(replies):
        errors = [reply for reply in replies if isinstance(reply, ErrorReply)]
        assert not errors or "MISCONF" in errors[0], errors
        return len(errors) != 0

    def publish(self):
        with self.connect(0) as client:
            while not self.stopping.wait(PAUSE_S):
                command = ("PUBLISH", CHANNEL, self.published + 1)
                forms = ([command], [("MULTI",), command, ("EXEC",)], [("EVAL", "return redis.call(unpack(ARGV))", 0, *command)])
                self.published += not self.refused(client.pipeline(forms[self.published % len(forms)]))

    def subscribe(self):
        while not self.stopping.is_set():
            with self.connect(1) as client:
                try:
                    self.receive(client)
                except ConnectionLost:
                    self.counts["disconnects"] += 1

    def receive(self, client):
        assert client.call("SUBSCRIBE", CHANNEL)[0] == b"subscribe"
        last, first_due = 0, self.published + 2  # one message may be in flight
        while not self.stopping.wait(PAUSE_S):
            client.send("PING")
            while (reply := client.read())[0] != b"pong":
                number = int(reply[2])
                assert last < number <= max(last + 1, first_due), f"the subscriber got message {number} after {last}"
                last = number
                self.counts["messages"] += 1

    def watch(self):
        with self.connect(0) as client, self.connect(1) as rival:
            for interferes in itertools.cycle((False, True)):
                assert client.call("WATCH", WATCHED) == "OK"
                changed = interferes and not self.refused([rival.call("SET", WATCHED, "the same value")])
                if self.stopping.wait(5 * PAUSE_S):
                    return
                result = client.pipeline([("MULTI",), ("EXISTS", WATCHED), ("EXEC",)])[-1]
                assert result is None or (isinstance(result, list) and not changed), f"EXEC returned {result}; changed: {changed}"
                self.counts["transactions"] += 1
                self.counts["needless aborts"] += result is None and not changed
