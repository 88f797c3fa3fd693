"""Blocks the peer connections between chosen shards. It relays them, so it needs no privileges."""

import contextlib
import glob
import os
import socket
import threading

from tests.harness.ports import HOST

INSIDE = "127.0.0.2"


def shut_down(*sockets):
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


def copy(source, sink):
    with contextlib.suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            sink.sendall(data)
    shut_down(source, sink)


def open_files(process):
    for path in glob.glob(f"/proc/{process.pid}/fd/*"):
        with contextlib.suppress(OSError):
            yield os.readlink(path)


class Firewall:
    """`owner` has addCleanup(), like a test. Pass `protect` to ShardedCluster as `prepare`."""

    def __init__(self, owner):
        self.owner = owner
        self.numbers = {}  # of the shard, by node
        self.listeners = {}  # by node; they accept connections even while it is down
        self.blocked = set()
        self.connections = {}  # their source ports and receiving shards, by socket
        self.detours = {}  # the node that a new connection reaches, by the node that was dialed

    def protect(self, shard):
        number = next(int(flag.split("=")[1]) for flag in shard.flags if flag.startswith("--shard="))
        for node in shard.nodes:
            self.numbers[node] = number
            node.flags.append(f"--peer_listen={INSIDE}:{node.peer_port}")
            listener = self.listeners[node] = socket.create_server((HOST, node.peer_port))
            self.owner.addCleanup(shut_down, listener)
            threading.Thread(target=self._accept, args=(listener, node), daemon=True).start()

    def block(self, *links):
        """Each link is (sending shard, receiving shard). All other links are opened."""
        self.blocked = set(links)
        shut_down(*(one for one, ends in list(self.connections.items()) if self._is_blocked(*ends)))

    def _is_blocked(self, port, receiver):
        """Identifies the sender only if it matters. On a busy machine, that can take longer than a node waits for a handshake."""
        senders = {source for source, target in self.blocked if target == receiver}
        return bool(senders) and self._shard_at(port) in {*senders, None}

    def _shard_at(self, port):
        with open("/proc/net/tcp") as table:
            names = {f"socket:[{row[9]}]" for row in map(str.split, table) if row[1].endswith(f":{port:04X}")}
        return next((number for node, number in list(self.numbers.items()) if node.process and names & set(open_files(node.process))), None)

    def _accept(self, listener, node):
        with listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._relay, args=(*listener.accept(), node), daemon=True).start()

    def _relay(self, near, address, node):
        ends = self.connections[near] = (address[1], self.numbers[node])
        with near, contextlib.suppress(OSError):
            if not self._is_blocked(*ends):
                with socket.create_connection((INSIDE, self.detours.get(node, node).peer_port)) as far:
                    threading.Thread(target=copy, args=(far, near), daemon=True).start()
                    copy(near, far)
        del self.connections[near]
