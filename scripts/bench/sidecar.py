"""What the sidecar proxy costs, and how long its clients wait after a crash."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import resource
import threading
import time
from pathlib import Path

from scripts.bench.features import LOADS
from scripts.bench.load import KEYS, Target, chosen, column, in_turns, ratios
from scripts.bench.report import machine, print_header, print_row, spread
from scripts.bench.servers import RaftKV, check_replies, fill_strings
from tests.harness.cluster import HOST, until
from tests.harness.sidecar import Sidecar
from tests.harness.wire import Connection

IDLE_CONNECTIONS = 1000
SHARED_CALLS = 50
SHARED_VALUE_BYTES = 2000
REST_S = 1.0  # before each kill; a node that has just started does not vote for one election timeout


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


def run(flags, loads="", rounds=3, seconds=2.0, keys=KEYS, kills=11):
    """The sidecar proxy: its stall after kill -9 of the leader, its memory, and its throughput.

    The throughput is compared with that of a follower's standalone port."""
    rows = chosen(LOADS, loads)
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print(f"{machine()}; {rounds} rounds; {kills} kills.")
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
