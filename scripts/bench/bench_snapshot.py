#!/usr/bin/python3 -B
"""Measures how much a snapshot slows clients down, compared with BGSAVE of a stock Redis, and how long its file takes
to load.

   scripts/bench/bench_snapshot.py [--nodes 1,3] [--keys 1000000] [--value-size 100] [--seconds 10]
                             [--clients 50] [--rounds 3] [--rest 45] [--dir FOLDER] [--json]

A round starts each system with new data and writes --keys keys. It measures for a minute how many writes per second
the system can do. Then it writes at half of that rate, once without a snapshot and once with one, which begins after
a fifth of the time. The snapshot is made by BGSAVE. In a cluster of several nodes, it is measured on the leader alone
and on all nodes at once.

Latencies count from the time at which each write was due, so they include the time that writes wait during a stall.
Latencies of the first second are not counted, because all connections open then.

A virtual machine often has a credit for syncs. When the credit is used up, the machine stops for some ms of each
100 ms. So the script does nothing for --rest seconds before each measurement.

The columns:
- "Stood still" (only as root): how long a thread of the highest priority had to wait for its core, the longest time
  and the sum. This time was lost to the machine and its kernel.
- "Longest sync": a page of another file on the same disk is written and synced every 20 ms. If this takes long, the
  disk was slow for all.
- "Memory": the largest resident size of any node, divided by its size before the snapshot.
- "Load": at the end Redis and the node of a cluster of one are started again with the file that they wrote. This is
  the time until they serve clients.

The load for both systems is raftkv-cli bench --rate. Build first (scripts/build.sh). Writes a Markdown table.
"""

import argparse
import json
import multiprocessing
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from bench import RaftkvSystem, RedisSystem, machine, process_facts, row_of
from tests.harness.cluster import CLI, HOST, until
from tests.harness.wire import Connection, ConnectionLost, ErrorReply

PIPELINE = 16
FILL_BATCH = 1000
WARMUP_S = 1  # all connections open at once then, which often gives the longest latencies of a run
MOST_S = 60  # long, because the speed of a virtual machine changes from second to second
# No node takes a snapshot by itself during a measurement.
QUIET_FLAGS = ["--snapshot_log_bytes=0", "--snapshot_entries=0"]


def raftkv_bench(port, arguments, **more):
    command = [CLI, "bench", "--nodes", f"{HOST}:{port}", "--json"]
    command += ["--clients", str(arguments.clients)]
    command += ["--pipeline", str(PIPELINE), "--value_size", str(arguments.value_size)]
    command += ["--keyspace", str(arguments.keys)]
    for name, value in more.items():
        command += [f"--{name}", str(value)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=600)
    figures = json.loads(result.stdout)
    if figures["errors"] or figures["unknown"]:
        raise RuntimeError(f"{' '.join(command)}: {figures['first_error']}")
    return figures


def fill(port, arguments):
    """Writes every key of the bench's keyspace once."""
    value = b"v" * arguments.value_size
    with Connection((HOST, port), timeout=60) as connection:
        for first in range(0, arguments.keys, FILL_BATCH):
            last = min(first + FILL_BATCH, arguments.keys)
            for reply in connection.pipeline([("SET", f"bench:{key:012d}", value) for key in range(first, last)]):
                if reply != "OK":
                    raise RuntimeError(f"SET was answered with {reply}")


class Watcher:
    """A context manager that calls look() every PERIOD_S seconds in another thread."""

    def __init__(self):
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.watch)

    def watch(self):
        while not self.over.wait(self.PERIOD_S):
            self.look()

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()


class Memory(Watcher):
    """Remembers the largest resident size of each process."""

    PERIOD_S = 0.2

    def __init__(self, pids):
        super().__init__()
        self.pids = pids
        self.before = [resident(pid) for pid in pids]
        self.largest = list(self.before)

    def look(self):
        self.largest = [max(old, resident(pid)) for old, pid in zip(self.largest, self.pids)]

    def growth(self):
        return max(after / before for before, after in zip(self.before, self.largest))


def resident(pid):
    """The resident size of a process and its children, because Redis forks for a snapshot. Memory that they share
    counts once (Pss)."""
    with open(f"/proc/{pid}/task/{pid}/children") as file:
        children = file.read().split()
    if not children:
        return process_facts(pid)["rss"]
    total = 0
    for process in [pid, *children]:
        try:
            with open(f"/proc/{process}/smaps_rollup") as file:
                total += int(re.search(r"^Pss:\s+(\d+) kB", file.read(), re.MULTILINE).group(1)) * 1024
        except (FileNotFoundError, ProcessLookupError, AttributeError):
            pass  # the child has ended meanwhile
    return total


class DiskWitness(Watcher):
    """Writes and syncs one page of a file in this folder again and again, and remembers the longest time."""

    PERIOD_S = 0.02

    def __init__(self, folder):
        super().__init__()
        self.file = tempfile.TemporaryFile(dir=folder)
        self.write()  # gives the file its block; this write does not count
        self.longest = 0

    def write(self):
        os.pwrite(self.file.fileno(), b"w" * 4096, 0)
        os.fdatasync(self.file.fileno())

    def look(self):
        began = time.monotonic()
        self.write()
        self.longest = max(self.longest, time.monotonic() - began)

    def __exit__(self, *_):
        super().__exit__()
        self.file.close()

    def figures(self, before=""):
        return {before + "sync_ms": 1000 * self.longest}


class Standstill:
    """Measures how long a thread of the highest priority has to wait for its core. The figures are those of the worst
    core: the longest time in ms, and the sum as a share of the whole time. Without root there are no figures."""

    PERIOD_S = 0.002
    USUAL_S = 0.001  # shorter delays are normal and are not added to the sum

    def __init__(self):
        self.fork = multiprocessing.get_context("fork")
        self.over = self.fork.Event()
        self.watchers = []

    def watch(self, core, late):
        os.sched_setaffinity(0, {core})
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(90))
        while not self.over.is_set():
            due = time.monotonic() + self.PERIOD_S
            time.sleep(self.PERIOD_S)
            lateness = time.monotonic() - due
            late[0] = max(late[0], lateness)
            late[1] += lateness if lateness > self.USUAL_S else 0

    def __enter__(self):
        cores = sorted(os.sched_getaffinity(0)) if os.geteuid() == 0 else []
        self.late = [self.fork.Array("d", 2, lock=False) for _ in cores]
        for core, late in zip(cores, self.late):
            self.watchers.append(self.fork.Process(target=self.watch, args=(core, late), daemon=True))
            self.watchers[-1].start()
        self.began = time.monotonic()
        return self

    def __exit__(self, *_):
        self.over.set()
        for watcher in self.watchers:
            watcher.join()
        self.took = time.monotonic() - self.began

    def figures(self, before=""):
        if not self.late:
            return {}
        longest = max(late[0] for late in self.late)
        return {
            before + "still_ms": 1000 * longest,
            before + "still_share": max(late[1] for late in self.late) / self.took,
        }


def persistence(port):
    with Connection((HOST, port), timeout=10) as connection:
        text = connection.call("INFO", "persistence").decode()
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


def save(ports):
    """Runs BGSAVE on all these nodes at once. Returns the seconds until the last one is done."""
    started = time.monotonic()
    for port in ports:
        with Connection((HOST, port), timeout=10) as connection:
            reply = connection.call("BGSAVE")
            if isinstance(reply, ErrorReply):
                raise RuntimeError(f"BGSAVE was answered with {reply}")
    for port in ports:
        until(lambda port=port: persistence(port)["rdb_bgsave_in_progress"] == "0", 300, "the snapshot is written")
        if persistence(port)["rdb_last_bgsave_status"] != "ok":
            raise RuntimeError("the snapshot failed")
    return time.monotonic() - started


def whose_snapshots(system):
    """For each row of the table, the ports of the nodes that take a snapshot. Nodes take their regular snapshots one
    after another ("the leader's"), but BGSAVE can be sent to all of them at once."""
    if not isinstance(system, RaftkvSystem):
        return {"": [system.port]}
    nodes = system.cluster.nodes
    if len(nodes) == 1:
        return {"": [nodes[0].port]}
    return {", the leader's": [system.leader.port], ", all at once": [node.port for node in nodes]}


def measure_saving(system, ports, rate, arguments):
    took = []
    time.sleep(arguments.rest)
    disk = DiskWitness(arguments.dir)
    with Standstill() as standstill, disk, Memory(list(system.pids().values())) as memory:
        saver = threading.Timer(arguments.seconds / 5, lambda: took.append(save(ports)))
        saver.start()
        saving = raftkv_bench(
            system.target(), arguments, duration_s=arguments.seconds, warmup_s=WARMUP_S, rate=rate
        )
        saver.join()
    if not took:
        raise RuntimeError("the snapshot could not be taken")
    figures = {"p99_ms": saving["p99_ms"], "max_ms": saving["max_ms"], "snapshot_s": took[0]}
    return figures | {"memory": memory.growth()} | standstill.figures() | disk.figures()


def measure(system, arguments):
    """Returns the figures for each row of the table, by its name."""
    port = system.target()
    fill(port, arguments)
    most = raftkv_bench(port, arguments, duration_s=MOST_S)["throughput_ops_per_s"]
    rate = int(most / 2)
    time.sleep(arguments.rest)
    with Standstill() as standstill, DiskWitness(arguments.dir) as disk:
        calm = raftkv_bench(port, arguments, duration_s=arguments.seconds, warmup_s=WARMUP_S, rate=rate)
    without = {"rate": rate, "calm_p99_ms": calm["p99_ms"], "calm_max_ms": calm["max_ms"]}
    without |= standstill.figures("calm_") | disk.figures("calm_")
    rows = {
        system.name + whose: without | measure_saving(system, ports, rate, arguments)
        for whose, ports in whose_snapshots(system).items()
    }
    system.target()
    return rows


class SnapshotRedis(RedisSystem):
    """A Redis that does not rewrite its append-only file: a rewrite would run instead of the snapshot."""

    def __init__(self, folder):
        super().__init__(folder)
        with Connection((HOST, self.port), timeout=10) as connection:
            connection.call("CONFIG", "SET", "auto-aof-rewrite-percentage", "0")


def serves(port):
    try:
        with Connection((HOST, port), timeout=5) as connection:
            return not isinstance(connection.call("GET", "bench:000000000000"), ErrorReply)
    except (OSError, ConnectionLost):
        return False


def load_redis(system):
    """Starts Redis again with the file that BGSAVE wrote, without its append-only file. Returns the seconds."""
    system.process.kill()
    system.process.wait()
    started = time.monotonic()
    system.start(["--appendonly", "no"])
    until(lambda: serves(system.port), 120, "Redis serves", pause=0.005)
    return time.monotonic() - started


def load_raftkv(system):
    """Kills the only node of a cluster and starts it again. It loads its snapshot and the log after that. Returns the
    seconds."""
    node = system.leader
    node.kill()
    started = time.monotonic()
    node.start()
    until(lambda: serves(node.port), 120, "the node serves", pause=0.005)
    return time.monotonic() - started


def run(open_system, load, arguments):
    system = open_system()
    try:
        rows = measure(system, arguments)
        if load:
            # Take another snapshot, without writes at the same time, so that the file has all data.
            save(next(iter(whose_snapshots(system).values())))
            for figures in rows.values():
                figures["load_s"] = load(system)
        for name, figures in rows.items():
            print(f"{name}: {figures}", file=sys.stderr, flush=True)
        return rows
    finally:
        system.close()


def median(rounds, name, form="{:.2f}"):
    values = [figures[name] for figures in rounds if name in figures]
    if not values:
        return ""
    return f"{form.format(statistics.median(values))} ({form.format(min(values))} - {form.format(max(values))})"


def main():
    parser = argparse.ArgumentParser(
        prog="bench_snapshot.py", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--nodes", default="1,3", type=lambda text: [int(n) for n in text.split(",")])
    parser.add_argument("--keys", default=1_000_000, type=int)
    parser.add_argument("--value-size", default=100, type=int)
    parser.add_argument("--seconds", default=10, type=int)
    parser.add_argument("--clients", default=50, type=int)
    parser.add_argument("--rounds", default=3, type=int)
    parser.add_argument("--rest", default=45, type=int, help="seconds of idleness before each measurement")
    parser.add_argument("--dir", default=None, help="where the data goes: on a real disk")
    parser.add_argument("--json", action="store_true")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended by SIGTERM"))  # the servers end with it
    folder = arguments.dir or tempfile.gettempdir()
    results = {}
    systems = [(lambda: SnapshotRedis(folder), load_redis)]
    for nodes in arguments.nodes:
        systems.append(
            (lambda nodes=nodes: RaftkvSystem(folder, nodes, QUIET_FLAGS), load_raftkv if nodes == 1 else None)
        )
    for _ in range(arguments.rounds):
        for open_system, load in systems:
            for name, figures in run(open_system, load, arguments).items():
                results.setdefault(name, []).append(figures)
    if arguments.json:
        print(json.dumps({"machine": machine(), "results": results}, indent=1))
        return
    print(f"{machine()}; {arguments.rounds} rounds, median (least - most); {arguments.keys:,} keys.\n")
    names = ["rate", "calm_p99_ms", "p99_ms", "calm_max_ms", "max_ms", "calm_still_ms", "still_ms"]
    names += ["calm_still_share", "still_share", "calm_sync_ms", "sync_ms", "snapshot_s", "memory", "load_s"]
    titles = ["", "writes/s", "p99 ms without", "p99 ms with", "longest ms without", "longest ms with"]
    titles += ["stood still ms without", "stood still ms with", "stood still, share without", "share with"]
    titles += ["longest sync ms without", "longest sync ms with", "snapshot s", "memory, times", "load s"]
    print(row_of(titles))
    print(row_of(["---"] * len(titles)))
    for system, rounds in results.items():
        print(row_of([system, *(median(rounds, name, "{:,.0f}" if name == "rate" else "{:.2f}") for name in names)]))


if __name__ == "__main__":
    main()
