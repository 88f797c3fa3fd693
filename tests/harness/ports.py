"""Ports for the servers of a test. Each test process has a range of its own, so tests can run side by side."""

import functools
import itertools
import socket
import threading
import time

HOST = "127.0.0.1"
# A node's other ports, relative to its client port.
HTTP_OFFSET = 1000
SINGLE_OFFSET = 2500
SENTINEL_OFFSET = 4000
PEER_OFFSET = 10000

# With each offset these stay below the kernel's range for outgoing connections, which could otherwise take the port of
# a node that is down.
CLIENT_PORTS = range(20200, 20200 + HTTP_OFFSET)
PORTS_PER_PROCESS = 50

_handed_out = 0
_reserved = set()
_lock = threading.Lock()  # some tests start clusters in several threads


def port_is_free(port):
    if port in _reserved:
        return False
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, port))
            return True
        except OSError:
            return False


@functools.cache
def _claim_range():
    """Returns the first port of this process. Waits while all ranges are taken. The lock is the name of
    an abstract socket: it belongs to the network namespace, like the ports, and ends with the process."""
    lock = socket.socket(socket.AF_UNIX)
    for first in itertools.cycle(CLIENT_PORTS[::PORTS_PER_PROCESS]):
        try:
            lock.bind(f"\0raftkv-test-ports-{first}")
            lock.detach()
            return first
        except OSError:
            time.sleep(0.01)


def free_port_base(count):
    """The first of `count` consecutive client ports that are free, as are their other ports. Ports are handed out
    round-robin, so that a node that is down for a while finds its port unused."""
    global _handed_out
    with _lock:
        first = _claim_range()
        for _ in range(2 * PORTS_PER_PROCESS):
            start = _handed_out % PORTS_PER_PROCESS
            ports = range(first + start, first + start + count)
            offsets = (0, HTTP_OFFSET, SINGLE_OFFSET, SENTINEL_OFFSET, PEER_OFFSET)
            if start + count <= PORTS_PER_PROCESS and all(port_is_free(p + offset) for p in ports for offset in offsets):
                _handed_out += count
                return ports[0]
            _handed_out += 1
    raise RuntimeError(f"no {count} free ports from {first} to {first + PORTS_PER_PROCESS - 1}")


def reserve_ports(count):
    """Like free_port_base(), but these ports are never handed out again."""
    base = free_port_base(count)
    _reserved.update(range(base, base + count))
    return base
