#!/usr/bin/python3 -B
"""Measures how long other clients wait beside long commands.

   scripts/bench/bench_waits.py [--parts keys,containers] [--times 10] [--scale 1.0] [--dir FOLDER]

   keys        five nodes: LCS, WATCH, packets of COPY and of SCAN, and KEYS over five million keys
   containers  three nodes: commands on a hash and on a set of ten million elements

The nodes have their default timeouts. Beside each command one client sends a SET every 10 ms. "SET, ms longer" is its
longest wait minus the time of the command or packet. Another client sends a PING every 2 ms, which each turn of the
loop answers. "turn, ms of CPU" is the most processor time that the leader's loop used between two such answers.

Build first (scripts/build.sh). Writes Markdown tables: the median of the repetitions, with the lowest and the highest.
"""

import argparse
import multiprocessing
import socket
import tempfile
import time

from bench import RaftkvSystem, machine, row_of, spread
from bench_types import IN_ONE_CALL, element, fill, large
from tests.harness.cluster import BUILD_DIR, until
from tests.harness.wire import encode

END = b"the last reply"


def loop_cpu_s(node):
    with open(f"/proc/{node.process.pid}/schedstat") as file:
        return int(file.read().split()[0]) / 1e9


class Asker(multiprocessing.Process):
    """Repeats a command. It is a process, because a thread would also wait for Python's lock."""

    def __init__(self, node, pause_s, *command):
        super().__init__()
        self.node, self.pause_s, self.command = node, pause_s, command
        self.ready, self.over = multiprocessing.Event(), multiprocessing.Event()
        self.wait_s, self.cpu_s = multiprocessing.Value("d"), multiprocessing.Value("d")

    def run(self):
        with self.node.connect(300) as connection:
            used = loop_cpu_s(self.node)
            while not self.over.wait(self.pause_s):
                began = time.monotonic()
                connection.call(*self.command)
                self.wait_s.value = max(self.wait_s.value, time.monotonic() - began)
                before, used = used, loop_cpu_s(self.node)
                self.cpu_s.value = max(self.cpu_s.value, used - before)
                self.ready.set()

    def __enter__(self):
        self.start()
        self.ready.wait(300)
        return self

    def __exit__(self, *_):
        self.over.set()
        self.join()


def packet(*commands):
    """Returns an action that sends the commands at once. It does not parse the replies, which would take longest."""
    request = b"".join(encode(*command) for command in [*commands, ("ECHO", END)])

    def send(node):
        with socket.create_connection(node.address, timeout=600) as connection:
            connection.sendall(request)
            tail = b"\r\n"
            while not tail.endswith(END + b"\r\n"):
                received = connection.recv(1 << 20)
                tail = tail[-64:] + received
                if not received or b"\r\n-" in tail[:4096]:
                    raise RuntimeError(f"{commands[0][0]} failed: {tail[:200]}")

    return send


def snapshot_beside_writes(elements):
    def take(node):
        before = node.raft()["raft_snapshot_index"]
        with node.connect(60) as connection:
            connection.call("BGSAVE")
            number = 0
            while node.raft()["raft_snapshot_index"] == before:
                for _ in range(20):
                    number = (number + 7919) % elements
                    connection.call("HSET", "hash", element(number), "w")

    return take


def row(system, title, times, action):
    leader = system.leader
    term = leader.raft()["raft_term"]
    runs = []
    for _ in range(times):
        for node in system.cluster.nodes:
            goal = int(leader.raft()["raft_applied_index"])
            until(lambda: int(node.raft()["raft_applied_index"]) >= goal, 120, f"{node} has caught up")
        with Asker(leader, 0.01, "SET", "beside", "1") as writer, Asker(leader, 0.002, "PING") as pinger:
            began = time.monotonic()
            action(leader)
            took = time.monotonic() - began
            time.sleep(0.3)  # what follows the reply counts too, such as freeing memory
        runs.append((took, writer.wait_s.value, max(0, writer.wait_s.value - took), pinger.cpu_s.value))
    figures = [spread(column, lambda seconds: f"{seconds * 1000:,.0f}") for column in zip(*runs)]
    return row_of([title, *figures, "stayed" if leader.raft()["raft_term"] == term else "CHANGED"])


def fill_keys(port, first, end):
    pairs = lambda start: (part for n in range(start, start + IN_ONE_CALL) for part in (element(n), "v"))  # noqa: E731
    fill(port, (["MSET", *pairs(start)] for start in range(first, end, IN_ONE_CALL)))


def measure_keys(system, times, million):
    port = system.target()
    # LCS refuses longer strings, as in Redis.
    fill(port, [("MSET", "a", "abcde" * 2300, "b", "badce" * 2300), ("SETRANGE", "large", 50 * million - 1, "x")])
    yield row(system, "LCS of twice 11.5 KB", times, packet(("LCS", "a", "b", "LEN")))
    yield row(system, "WATCH of 50,000 keys", times, packet(("WATCH", *map(element, range(50_000)))))
    yield row(system, "500 COPY of 50 MB", times, packet(*[("COPY", "large", "copy", "REPLACE")] * 500))
    fill_keys(port, 0, million)
    scan = ("SCAN", 0, "MATCH", "none*", "COUNT", million)
    yield row(system, f"100 SCAN of {million:,} keys", times, packet(*[scan] * 100))
    fill_keys(port, million, 5 * million)
    yield row(system, f"KEYS * of {5 * million:,}", times, packet(("KEYS", "*")))


def measure_containers(system, times, million):
    fill(system.target(), large("hash", "hash", 10 * million))
    yield row(system, "HGETALL", times, packet(("HGETALL", "hash")))
    yield row(system, "COPY", times, packet(("COPY", "hash", "copy", "REPLACE")))
    yield row(system, "a snapshot, with HSETs", 1, snapshot_beside_writes(10 * million))
    yield row(system, "DEL", 1, packet(("DEL", "hash", "copy")))
    fill(system.target(), [*large("set", "set", 10 * million), ("SADD", "other", "x")])
    yield row(system, "SUNIONSTORE", times, packet(("SUNIONSTORE", "union", "set", "other")))


PARTS = {"keys": (5, measure_keys), "containers": (3, measure_containers)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", default=",".join(PARTS))
    parser.add_argument("--times", type=int, default=10)
    parser.add_argument("--scale", type=float, default=1.0, help="0.1 makes the data ten times smaller")
    parser.add_argument("--dir", default=BUILD_DIR)
    arguments = parser.parse_args()
    if not set(arguments.parts.split(",")) <= set(PARTS):
        parser.error(f"--parts takes {' and '.join(PARTS)}")
    print(f"{machine()}.")
    for nodes, measure in (PARTS[part] for part in arguments.parts.split(",")):
        print("\n" + row_of([f"{nodes} nodes", "command, ms", "SET, ms", "SET, ms longer", "turn, ms of CPU", "term"]))
        print(row_of(["---"] * 6))
        with tempfile.TemporaryDirectory(dir=arguments.dir) as folder:
            system = RaftkvSystem(folder, nodes, [])
            try:
                for line in measure(system, arguments.times, int(1_000_000 * arguments.scale)):
                    print(line, flush=True)
            finally:
                system.close()


if __name__ == "__main__":
    main()
