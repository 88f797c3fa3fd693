"""The costs that grow with the size of the dataset."""

import contextlib
import os
import re
import statistics
import subprocess
import time
from pathlib import Path

from scripts.bench.disk import allocated_mib
from scripts.bench.report import machine, print_header, print_row, progress
from scripts.bench.servers import LOAD_S_MAX, Peer, RaftKV, RedisReplacement, connect, info, key_count, wait_idle
from scripts.bench.snapshot import NO_OWN_SNAPSHOTS, save
from tests.harness.cluster import CLI, HOST, until
from tests.harness.large_data import Mixed, Strings, blocks_in
from tests.harness.wire import ConnectionLost

GB = 1e9
ROWS = {
    "restart": "restart, s",
    "import": "first start with a dump, s",
    "snapshot": "snapshot of an idle node, s",
    "catch_up": "catch-up of a new node, s",
    "restore": "restore and start, s",
    "memory": "`used_memory`, GB",
    "restart_peak": "peak memory of a restart, GB",
    "import_peak": "peak memory of a first start, GB",
    "file": "snapshot file, GB",
    "disk": "data directory, GB",
}


@contextlib.contextmanager
def timed(figures, row):
    began = time.monotonic()
    yield
    figures[row] = time.monotonic() - began


def peak_gb(server):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())[1]) * 1024 / GB


def wait_for(server, condition):
    def holds():
        assert server.process.poll() is None, f"a server has exited with code {server.process.returncode}"
        with contextlib.suppress(OSError, ConnectionLost):
            return condition()

    until(holds, LOAD_S_MAX, "the server has loaded its data", pause=0.01)


def wait_serving(server, keys):
    wait_for(server, lambda: server.call("EXISTS", "no such key") == 0)
    assert key_count(server) == keys, f"the server has {key_count(server)} of {keys} keys"


def wait_loaded(server, keys):
    def is_loaded():
        return info(server, "persistence")["loading"] == "0"

    # A starting node cannot count its keys, and a load may begin between two requests.
    wait_for(server, lambda: is_loaded() and key_count(server) == keys and is_loaded())


def cli(*words):
    result = subprocess.run([CLI, *map(str, words)], capture_output=True, text=True, timeout=LOAD_S_MAX)
    assert result.returncode == 0, f"raftkv-cli {words[0]}: {result.stdout}{result.stderr}"


def measure_alone(server, start, folder, dump, keys):
    """The steps that are the same for both servers. `server` is not running yet."""
    figures, own_dump = {}, Path(folder, "dump.rdb")
    os.link(dump, own_dump)
    with timed(figures, "import"):
        start()
        wait_serving(server, keys)
    wait_idle([server.process.pid])
    figures["import_peak"] = peak_gb(server)
    # RaftKV would skip a snapshot if nothing had been written.
    assert (server.call("SET", "changed", 1), server.call("DEL", "changed")) == ("OK", 1)
    figures["snapshot"] = save([server])
    assert not own_dump.samefile(dump), "BGSAVE has not written dump.rdb"
    server.kill()
    with timed(figures, "restart"):
        start()
        wait_serving(server, keys)
    wait_idle([server.process.pid])
    memory = int(info(server, "memory")["used_memory"])
    return figures | {"restart_peak": peak_gb(server), "memory": memory / GB, "file": own_dump.stat().st_size / GB}


def measure_peer(program, dump, keys):
    with Peer(program, ("--repl-diskless-sync-delay", "0")) as server:
        server.kill()
        figures = measure_alone(server, lambda: server.start(server.flags), server.folder.name, dump, keys)
        with Peer(program, ()) as replica, timed(figures, "catch_up"):
            assert replica.call("REPLICAOF", *server.address) == "OK"
            wait_loaded(replica, keys)
    return figures


def measure_raftkv(flags, dump, keys):
    with RedisReplacement([*NO_OWN_SNAPSHOTS, *flags], spare=1).unstarted() as cluster:
        node, archive, restored = cluster.nodes[0], Path(cluster.home, "archive"), Path(cluster.home, "restored.rdb")
        figures = measure_alone(node, node.start, node.home, dump, keys)
        figures["disk"] = allocated_mib(node.data_dir) * 2**20 / GB
        nodes = f"--nodes={cluster.node_list}"
        new = cluster.new_node(2)
        wait_loaded(new, keys=0)
        with timed(figures, "catch_up"):
            cli("members", "add", nodes, "--id=2", f"--client={HOST}:{new.port}", f"--peer={HOST}:{new.peer_port}")
            wait_loaded(new, keys)
        cli("backup", nodes, "--to", archive)
        cluster.kill_all()
        with RaftKV(1, [*flags, f"--import_rdb={restored}"]).unstarted() as successor, timed(figures, "restore"):
            cli("restore", archive, "--out", restored)
            wait_serving(successor.nodes[0].start(), keys)
    return figures


def measure(flags, data, blocks, rounds, program):
    """Returns the peer's name, and for each round the figures of RaftKV and of the peer."""
    runs, keys = [], blocks * data.keys_per_block
    with Peer(program, ()) as source:
        with connect(source) as connection:
            for block in range(blocks):
                data.writes.run(connection, block)
        save([source])
        source.kill()
        dump = Path(source.folder.name, "dump.rdb")
        for _ in range(rounds):
            runs.append((measure_raftkv(flags, dump, keys), measure_peer(program, dump, keys)))
            for name, figures in zip((RaftKV.name, source.name), runs[-1]):
                progress(f"  {name}: " + ", ".join(f"{row} {value:.3f}" for row, value in figures.items()))
    return source.name, runs


def beside_peer(runs, row):
    if row not in runs[0][1]:
        return f"{statistics.median(ours[row] for ours, _ in runs):.2f}"
    triples = [(ours[row], theirs[row], ours[row] / theirs[row]) for ours, theirs in runs]
    return "{:.2f} / {:.2f} (**{:.2f}**)".format(*map(statistics.median, zip(*triples)))


def per_gigabyte(runs, row):
    return f"{statistics.median(ours[row] / ours['memory'] for ours, _ in runs):.2f}"


def run(flags, gigabytes="0.25,1", rounds=3, peer=None):
    """The time, memory and disk space for a restart, an import, a snapshot, a catch-up and a restore.

    One node that has replaced Redis is compared with the peer, for strings and for mixed data of each size. Both start from
    the peer's dump, and both write dump.rdb for a snapshot. Times are elapsed times, so the machine must be idle. It needs
    three times the largest size in memory, and eight times in --dir. docs/reference/sizing.md explains the rows."""
    columns = {}
    for data in Strings(), Mixed():
        for size in gigabytes:
            title = f"{data.name}, {blocks_in(size) * data.keys_per_block:,} keys"
            progress(title)
            peer_name, columns[title] = measure(flags, data, blocks_in(size), rounds, peer)
    print(f"{machine()}; medians of {rounds} rounds.")
    print_header(f"RaftKV / {peer_name} (ratio)", *columns)
    for row, title in ROWS.items():
        print_row(title, *(beside_peer(runs, row) for runs in columns.values()))
    print_header("RaftKV, per GB of `used_memory`", *columns)
    for row, title in ROWS.items():
        if row != "memory":
            print_row(title, *(per_gigabyte(runs, row) for runs in columns.values()))
