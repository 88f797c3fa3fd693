"""How long other clients wait beside long commands."""

import multiprocessing
import socket
import time

from scripts.bench.containers import IN_ONE_CALL, element, large
from scripts.bench.load import chosen
from scripts.bench.report import machine, print_header, print_row, spread
from scripts.bench.servers import RaftKV, fill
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


def measure(cluster, title, rounds, action):
    leader = cluster.wait_leader()
    term = leader.raft()["raft_term"]
    runs = []
    for _ in range(rounds):
        for node in cluster.nodes:
            cluster.wait_caught_up(node, 120)
        with Asker(leader, 0.01, "SET", "beside", "1") as writer, Asker(leader, 0.002, "PING") as pinger:
            began = time.monotonic()
            action(leader)
            took = time.monotonic() - began
            time.sleep(0.3)  # what follows the reply counts too, such as freeing memory
        runs.append((took, writer.wait_s.value, max(0, writer.wait_s.value - took), pinger.cpu_s.value))
    figures = [spread([seconds * 1000 for seconds in column]) for column in zip(*runs)]
    print_row(title, *figures, "stayed" if leader.raft()["raft_term"] == term else "CHANGED")


def fill_keys(cluster, first, end):
    pairs = lambda start: (part for n in range(start, start + IN_ONE_CALL) for part in (element(n), "v"))  # noqa: E731
    fill(cluster, (["MSET", *pairs(start)] for start in range(first, end, IN_ONE_CALL)))


def measure_keys(cluster, rounds, million):
    # LCS refuses longer strings, as in Redis.
    fill(cluster, [("MSET", "a", "abcde" * 2300, "b", "badce" * 2300), ("SETRANGE", "large", 50 * million - 1, "x")])
    measure(cluster, "LCS of twice 11.5 KB", rounds, packet(("LCS", "a", "b", "LEN")))
    measure(cluster, "WATCH of 50,000 keys", rounds, packet(("WATCH", *map(element, range(50_000)))))
    measure(cluster, "500 COPY of 50 MB", rounds, packet(*[("COPY", "large", "copy", "REPLACE")] * 500))
    fill_keys(cluster, 0, million)
    scan = ("SCAN", 0, "MATCH", "none*", "COUNT", million)
    measure(cluster, f"100 SCAN of {million:,} keys", rounds, packet(*[scan] * 100))
    fill_keys(cluster, million, 5 * million)
    measure(cluster, f"KEYS * of {5 * million:,}", rounds, packet(("KEYS", "*")))


def measure_containers(cluster, rounds, million):
    fill(cluster, large("hash", "hash", 10 * million))
    measure(cluster, "HGETALL", rounds, packet(("HGETALL", "hash")))
    measure(cluster, "COPY", rounds, packet(("COPY", "hash", "copy", "REPLACE")))
    measure(cluster, "a snapshot, with HSETs", 1, snapshot_beside_writes(10 * million))
    measure(cluster, "DEL", 1, packet(("DEL", "hash", "copy")))
    fill(cluster, [*large("set", "set", 10 * million), ("SADD", "other", "x")])
    measure(cluster, "SUNIONSTORE", rounds, packet(("SUNIONSTORE", "union", "set", "other")))


PARTS = {"keys": (5, measure_keys), "containers": (3, measure_containers)}


def run(flags, loads="", rounds=5, scale=1.0):
    """How long other clients wait beside long commands.

    --loads chooses between two tables:
      keys        five nodes: LCS, WATCH, packets of COPY and of SCAN, and KEYS over five million keys
      containers  three nodes: commands on a hash and on a set of ten million elements

    Beside each command one client sends a SET every 10 ms. "SET, ms longer" is its longest wait minus the time of the
    command or packet. Another client sends a PING every 2 ms, which each turn of the loop answers. "turn, ms of CPU" is
    the most processor time that the leader's loop used between two such answers."""
    print(f"{machine()}; {rounds} rounds.")
    for nodes, measure_part in chosen(PARTS, loads).values():
        print_header(f"{nodes} nodes", "command, ms", "SET, ms", "SET, ms longer", "turn, ms of CPU", "term")
        with RaftKV(nodes, flags) as cluster:
            measure_part(cluster, rounds, int(1_000_000 * scale))
