"""What the sidecar proxy costs, and how long its clients wait after a crash."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import resource
import signal
import tempfile
import threading
import time
from pathlib import Path

from scripts.bench.features import LOADS
from scripts.bench.load import KEYS, Target, chosen, column, in_turns, ratios
from scripts.bench.report import machine, print_header, print_row, spread
from scripts.bench.servers import RaftKV, check_replies, fill_strings
from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, until
from tests.harness.sidecar import Sidecar
from tests.harness.wire import Connection

IDLE_CONNECTIONS = 1000
SHARED_CALLS = 50
SHARED_VALUE_BYTES = 2000
REST_S = 1.0  # before each kill; a node that has just started does not vote for one election timeout
THROTTLE_PERIOD_S = 0.1  # that of a container's CPU limit
BYSTANDERS = (("SET", "key", "value"), ("EVAL", "return redis.call('INCR', 'counter')", 0))


def raise_file_limit():
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))


def stall_ms(cluster, proxy):
    """Kills the leader while one client writes, and returns the longest time between two replies from then on."""
    times, stop = [], threading.Event()

    def write():
        with proxy.connect() as client:
            first = client.call("INCR", "counter")
            while not stop.is_set():
                reply = client.call("INCR", "counter")
                times.append(time.monotonic())
                assert reply == first + len(times), f"INCR returned {reply} instead of {first + len(times)}"

    def await_replies():
        goal = len(times) + 20
        until(lambda: len(times) >= goal or writing.done(), 30, "the client gets replies")

    leader = cluster.wait_all()
    time.sleep(REST_S)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            await_replies()
            killed = leader.kill()
            await_replies()
        finally:
            stop.set()
        writing.result()
    cluster.wait_caught_up(leader.start())
    return 1000 * max(later - earlier for earlier, later in itertools.pairwise(times) if later > killed)


def throttle(process, share, stop):
    """Lets the process run for only this share of the time, until `stop` is set."""
    while share < 1 and not stop.wait(THROTTLE_PERIOD_S * share):
        process.send_signal(signal.SIGSTOP)
        time.sleep(THROTTLE_PERIOD_S * (1 - share))
        process.send_signal(signal.SIGCONT)


def longest_wait_s(client, command, stop):
    longest = 0
    while not stop.is_set():
        began = time.monotonic()
        check_replies([client.call(*command)], 1)
        longest = max(longest, time.monotonic() - began)
    return longest


def transfer(cluster):
    assert cluster.wait_leader().call("RAFT.TRANSFER", cluster.followers()[0].id) == "OK"


def crash(cluster):
    cluster.wait_leader().kill()


class Crowd:
    """Three nodes with TLS, and one proxy with idle subscribers and the BYSTANDERS, who send their command repeatedly."""

    def __init__(self, stack, flags, subscribers):
        raise_file_limit()
        authority = Authority(stack.enter_context(tempfile.TemporaryDirectory()))
        tls = [*authority.server_flags(authority.issue("node"), "allow"), "--tls_auth_clients=no"]
        self.cluster = stack.enter_context(RaftKV(3, [*tls, *flags]))
        self.proxy = stack.enter_context(Sidecar(self.cluster, *authority.cli_flags()))
        for _ in range(subscribers):
            check_replies([stack.enter_context(self.proxy.connect()).call("SUBSCRIBE", "room")], 1)
        self.publisher, *self.bystanders = (stack.enter_context(self.proxy.connect()) for _ in range(1 + len(BYSTANDERS)))

    def change_leader(self, event, share):
        """Returns how many subscribers are left, the seconds until PUBLISH has reached them, and each bystander's longest wait.
        `share`: of a core, for the proxy."""
        self.cluster.wait_all()
        time.sleep(REST_S)
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(throttle, self.proxy.process, share, stop)
            waits = [pool.submit(longest_wait_s, *pair, stop) for pair in zip(self.bystanders, BYSTANDERS, strict=True)]
            try:
                began = time.monotonic()
                event(self.cluster)
                kept = self.publisher.call("PUBLISH", "room", "news")
                publish_s = time.monotonic() - began
            finally:
                stop.set()
        for node in self.cluster.nodes:
            if not node.alive():
                self.cluster.wait_caught_up(node.start())
        return kept, publish_s, *(wait.result() for wait in waits)


def print_crowds(flags, subscribers, events):
    print_header("idle subscribers with TLS", "event", "subscribers kept", "PUBLISH, s", "longest SET, s", "longest script, s")
    for count, share, title in ((subscribers, 1, "a whole core"), (subscribers * 2 // 5, 1 / 3, "a third of a core")):
        with contextlib.ExitStack() as stack:
            crowd = Crowd(stack, flags, count)
            for event in (transfer, crash):
                kept, *seconds = zip(*(crowd.change_leader(event, share) for _ in range(events)), strict=True)
                print_row(f"{count:,}, on {title}", event.__name__, f"{min(kept):,}", *(spread(one, ".2f") for one in seconds))


def idle_megabytes(proxy):
    """Each connection writes once, because an unused one has no link to the leader."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(proxy.connect()) for _ in range(IDLE_CONNECTIONS)]
        for client in clients:
            client.send("INCR", "counter")
        check_replies([client.read() for client in clients], len(clients))
        return int(Path(f"/proc/{proxy.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def shared_connection(cluster, port, seconds):
    """One connection with concurrent calls, as in ioredis: 90% GET, and 10% INCR of another key. Returns the calls per second, and
    the bytes that a follower writes to its log for each."""
    follower, choices = cluster.followers()[-1], random.Random(0)

    def written():
        cluster.wait_caught_up(follower)
        # Other threads write zeros to reserve space.
        writer = next(task for task in Path(f"/proc/{follower.process.pid}/task").iterdir() if (task / "comm").read_text() == "log-writer\n")
        return int(dict(line.split(": ") for line in (writer / "io").read_text().splitlines())["wchar"])

    with Connection((HOST, port), 60) as client:
        client.call("SET", "shared", os.urandom(SHARED_VALUE_BYTES))
        calls, before, began = 0, written(), time.monotonic()
        while calls == 0 or time.monotonic() < began + seconds:
            commands = choices.choices([("GET", "shared"), ("INCR", "counter")], (9, 1), k=SHARED_CALLS)
            check_replies(client.pipeline(commands), SHARED_CALLS)
            calls += SHARED_CALLS
        return calls / (time.monotonic() - began), (written() - before) / calls


def run(flags, loads="", rounds=3, seconds=2.0, keys=KEYS, kills=11, subscribers=5000):
    """The sidecar proxy: its stall after kill -9 of the leader, its memory, and its throughput.

    The throughput is compared with that of a follower's standalone port. The subscribers go through up to five transfers
    and five crashes."""
    rows = chosen(LOADS, loads)
    raise_file_limit()
    print(f"{machine()}; {rounds} rounds; {kills} kills.")
    print_crowds(flags, subscribers, min(kills, 5))
    with RaftKV(3, flags, single=True) as cluster, Sidecar(cluster) as proxy:
        print_header("figure", "value")
        print_row("stall after kill -9, ms", spread([stall_ms(cluster, proxy) for _ in range(kills)]))
        print_row(f"resident memory with {IDLE_CONNECTIONS:,} idle connections, MB", f"{idle_megabytes(proxy):.0f}")
        fill_strings(cluster, keys)
        ports = {"follower": cluster.followers()[0].single_port, "sidecar": proxy.port}
        print_header("reads and writes on one connection", "calls/s", "a follower's log, bytes/call")
        for name, port in ports.items():
            rates, sizes = zip(*(shared_connection(cluster, port, seconds) for _ in range(rounds)), strict=True)
            print_row(f"through the {name}", spread(rates), spread(sizes))
        targets = {name: Target(cluster, keys, port=port) for name, port in ports.items()}
        print_header("load", "follower/s", "sidecar/s", "ratio")
        for name, load in rows.items():
            follower, sidecar = in_turns(name, load, targets, rounds, seconds).values()
            print_row(name, spread(column(follower)), spread(column(sidecar)), spread(ratios(sidecar, follower), ".2f"))
