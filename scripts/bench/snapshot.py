"""What a snapshot costs the clients."""

import contextlib
import math
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from scripts.bench.load import cli_bench
from scripts.bench.report import machine, print_header, print_row, progress, spread
from scripts.bench.servers import LOAD_S_MAX, Peer, RaftKV, fill_strings, info
from tests.harness.cluster import until
from tests.harness.wire import ConnectionLost, ErrorReply

VALUE_BYTES = 100
WARMUP_S = 1  # all connections open at once then, which often gives the longest latencies of a run
NO_OWN_SNAPSHOTS = ("--snapshot_log_bytes=0", "--snapshot_entries=0")
COLUMNS = {
    "rate": ("writes/s", ",.0f"),
    "calm_p99_ms": ("p99 ms without", ".1f"),
    "p99_ms": ("p99 ms with", ".1f"),
    "calm_max_ms": ("longest ms without", ".1f"),
    "max_ms": ("longest ms with", ".1f"),
    "snapshot_s": ("snapshot s", ".2f"),
    "memory": ("memory", ".2f"),
    "load_s": ("load s", ".2f"),
}


def write(port, keys, seconds, rate=0):
    timing = {"rate": rate, "warmup_s": WARMUP_S, "duration_s": max(math.ceil(seconds), WARMUP_S + 1)}
    return cli_bench(port, clients=50, pipeline=16, value_size=VALUE_BYTES, keyspace=keys, **timing)


def resident_kib(pid):
    """Of a process and its children, because Redis forks for a snapshot. Memory that they share counts once (Pss)."""
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    file, field = ("smaps_rollup", "Pss") if children else ("status", "VmRSS")
    total = 0
    for process in [pid, *children]:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the child has ended meanwhile
            total += sum(map(int, re.findall(rf"^{field}:\s+(\d+) kB", Path(f"/proc/{process}/{file}").read_text(), re.MULTILINE)))
    return total


def save(nodes, after_s=0):
    """Runs BGSAVE on all these nodes at once. Returns the seconds until the last one is done."""
    time.sleep(after_s)
    began = time.monotonic()
    for node in nodes:
        if isinstance(reply := node.call("BGSAVE"), ErrorReply):
            raise RuntimeError(f"BGSAVE: {reply}")
    for node in nodes:
        until(lambda: info(node, "persistence")["rdb_bgsave_in_progress"] == "0", LOAD_S_MAX, "the snapshot is written")
        if info(node, "persistence")["rdb_last_bgsave_status"] != "ok":
            raise RuntimeError("the snapshot failed")
    return time.monotonic() - began


def write_beside_snapshot(server, savers, keys, seconds, rate):
    pids = server.pids()
    samples = [list(map(resident_kib, pids))]
    with ThreadPoolExecutor() as pool:
        writing, saving = pool.submit(write, server.port(), keys, seconds, rate), pool.submit(save, savers, seconds / 5)
        while not (writing.done() and saving.done()):
            time.sleep(0.2)
            samples.append(list(map(resident_kib, pids)))
    growth = max(max(sizes) / sizes[0] for sizes in zip(*samples))
    return writing.result() | {"snapshot_s": saving.result(), "memory": growth}


def measure(server, savers_by_row, keys, seconds, rest_s):
    """Returns the figures of each row. `savers_by_row` has the nodes that take the snapshot."""
    fill_strings(server, keys, "bench:", VALUE_BYTES)
    # A long run, because the speed of a virtual machine changes from second to second.
    rate = int(write(server.port(), keys, 6 * seconds)["throughput_ops_per_s"] / 2)
    time.sleep(rest_s)
    calm = write(server.port(), keys, seconds, rate)
    rows = {}
    for name, savers in savers_by_row.items():
        time.sleep(rest_s)
        rows[name] = write_beside_snapshot(server, savers, keys, seconds, rate)
        rows[name] |= {"rate": rate, "calm_p99_ms": calm["p99_ms"], "calm_max_ms": calm["max_ms"]}
        progress(f"{name}: p99 {calm['p99_ms']} ms without a snapshot, {rows[name]['p99_ms']} ms with one")
    return rows


def load_s(node, start):
    """The time from the start of a process with a snapshot of all data until it serves clients."""

    def serves():
        with contextlib.suppress(OSError, ConnectionLost):
            return not isinstance(node.call("GET", "bench:000000000000"), ErrorReply)

    save([node])
    node.kill()
    began = time.monotonic()
    start()
    until(serves, 120, "the server has loaded its snapshot", pause=0.005)
    return time.monotonic() - began


def run(flags, rounds=3, seconds=10.0, keys=1_000_000, rest_s=45.0, peer=None):
    """How much a snapshot slows clients down, and how long it takes to load.

    A round starts the peer, one node and three nodes with new data. Each is written at half of its highest rate, once
    without a snapshot and once with BGSAVE, which begins after a fifth of the time. Latencies count from the time at which
    a write was due, and those of the first second are left out. "memory" is the largest resident size of a process,
    divided by its size before. A virtual machine stalls when its credit for syncs is used up, hence --rest_s."""
    settings, flags, results = (keys, seconds, rest_s), [*NO_OWN_SNAPSHOTS, *flags], {}
    for _ in range(rounds):
        with Peer(peer) as server:
            rows = measure(server, {server.name: [server]}, *settings)
            rows[server.name]["load_s"] = load_s(server, lambda: server.start(["--appendonly", "no"]))
        with RaftKV(1, flags) as cluster:
            rows |= measure(cluster, {"one node": cluster.nodes}, *settings)
            rows["one node"]["load_s"] = load_s(cluster.nodes[0], cluster.nodes[0].start)
        with RaftKV(3, flags) as cluster:
            # Nodes take their regular snapshots one after another, but BGSAVE can be sent to all of them.
            savers = {"three nodes, the leader's": [cluster.wait_leader()], "three nodes at once": cluster.nodes}
            rows |= measure(cluster, savers, *settings)
        for name, figures in rows.items():
            results.setdefault(name, []).append(figures)
    print(f"{machine()}; {rounds} rounds; {keys:,} keys.")
    print_header("", *(title for title, _ in COLUMNS.values()))
    for name, runs in results.items():
        print_row(name, *(spread([one[key] for one in runs], form) if key in runs[0] else "" for key, (_, form) in COLUMNS.items()))
