"""Finds out which node leads. One thread for each node asks as a client would."""

import threading
import time

from tests.chaos.chaos_cluster import ConnectionLost


class Monitor:
    PAUSE_S = 0.03

    def __init__(self, cluster):
        self.cluster = cluster
        self.lock = threading.Lock()
        self.leaders = {}  # by term: the port of its leader
        self.last_seen = None  # (term, port)
        self.reigns = []  # (nanoseconds, node): when each leader was first seen
        self.stopping = threading.Event()
        self.threads = []
        for node in cluster.nodes:
            self.watch(node)

    def watch(self, node):
        thread = threading.Thread(target=self._watch, args=(node,), daemon=True)
        thread.start()
        self.threads.append(thread)

    def _watch(self, node):
        connection = None
        while not self.stopping.wait(self.PAUSE_S):
            try:
                if connection is None:
                    connection = node.connect(timeout=0.5)
                reply = connection.call("CLUSTER", "LEADER")
            except (OSError, ConnectionLost):
                if connection is not None:
                    connection.close()
                connection = None
                continue
            if isinstance(reply, list):
                self._seen(int(reply[-1]), int(reply[1]))
        if connection is not None:
            connection.close()

    def _seen(self, term, port):
        with self.lock:
            self.leaders[term] = port
            if self.last_seen is None or term > self.last_seen[0]:
                leader = next((node for node in self.cluster.nodes if node.port == port), None)
                self.reigns.append((time.monotonic_ns(), leader))
            if self.last_seen is None or term >= self.last_seen[0]:
                self.last_seen = (term, port)

    def leader(self):
        """The leader of the latest term that any node has reported, or None."""
        with self.lock:
            seen = self.last_seen
        if seen is None:
            return None
        return next((node for node in self.cluster.serving if node.port == seen[1]), None)

    def term(self):
        with self.lock:
            return self.last_seen[0] if self.last_seen else 0

    def changes(self):
        with self.lock:
            return max(0, len(self.leaders) - 1)

    def wait_leader(self, seconds=5.0):
        """Like leader(), but the node must be running. If no leader is found in time, returns any node, if
        possible a running one."""
        end = time.monotonic() + seconds
        while True:
            node = self.leader()
            if node is not None and node.alive() and not node.paused:
                return node
            if time.monotonic() > end:
                members = self.cluster.serving
                return next((n for n in members if n.alive() and not n.paused), members[0])
            time.sleep(0.01)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join(timeout=5)
