"""The main table: a cluster beside one Valkey or Redis."""

import contextlib
import json as json_format
import os
import statistics
from pathlib import Path

from scripts.bench.chart import draw
from scripts.bench.load import GET, KEYS, SET, Load, Target, chosen, column, generating, generator_of, in_turns, ratios, result_of
from scripts.bench.report import machine, print_header, print_row, progress, spread
from scripts.bench.servers import Peer, RaftKV, fill_strings, info, preload_environment, slow_sync_environment, temporary_folder
from tests.harness.cluster import SERVER, until

RATE_LIMITER = "local count = redis.call('INCR', KEYS[1]) if count == 1 then redis.call('EXPIRE', KEYS[1], 600) end return count"
EVAL = ("EVAL", RATE_LIMITER, 1, "limit:__rand_int__")
WRITERS = 20


@contextlib.contextmanager
def beside_writers(target, _):
    with generating(target, Load(SET, WRITERS), 2_000_000_000) as writers:

        def connected():
            return writers.poll() is not None or int(info(target.server, "clients")["connected_clients"]) > WRITERS

        until(connected, 20, "the writers are connected", pause=0.005)
        yield
        if writers.poll() is not None:
            result_of(writers)  # raises their error


LOADS = {
    "SET c1": Load(SET, 1),
    "SET c10": Load(SET, 10),
    "SET c50": Load(SET),
    "SET c500": Load(SET, 500),
    "SET c50 P16": Load(SET, pipeline=16),
    "EVAL c50": Load(EVAL),
    "EVAL c50 P16": Load(EVAL, pipeline=16),
    "GET c50": Load(GET),
    "GET c50 P16": Load(GET, pipeline=16),
    "GET c1": Load(GET, 1),
    "GET c1 with read_mode=lease": Load(GET, 1, server_flags=("--read_mode=lease",)),
    "GET c50 beside SET": Load(GET, around=beside_writers),
}


def compare(loads, flags, nodes, peer, baseline, rounds, seconds, keys=KEYS, prefill=False, environment=None):
    """Returns the name of the peer, and for each load the runs of "raftkv", "peer" and perhaps "baseline". Loads with
    the same server flags share their servers."""
    rows = dict.fromkeys(loads)
    for own_flags in dict.fromkeys(load.server_flags for load in loads.values()):
        with contextlib.ExitStack() as stack:
            # In this order, the runs of each pair that is compared follow each other.
            servers = {
                key: stack.enter_context(RaftKV(nodes, [*flags, *own_flags], program, environment))
                for key, program in (("baseline", baseline), ("raftkv", SERVER))
                if program
            }
            servers["peer"] = stack.enter_context(Peer(peer, environment=environment))
            for server in servers.values() if prefill else ():
                fill_strings(server, keys)
            targets = {key: Target(server, keys, generator_of(servers["peer"])) for key, server in servers.items()}
            for name, load in loads.items():
                if load.server_flags == own_flags:
                    rows[name] = in_turns(name, load, targets, rounds, seconds)
    return servers["peer"].name, rows


def cells_of(load, row, peer):
    """The cells of one row, by the titles of their columns."""
    ours, theirs = row["raftkv"], row["peer"]
    # With a pipeline, the generator measures only until the first reply of a batch.
    latencies = ("p50_ms", "p99_ms") if load.pipeline == 1 else ()
    # The processor time of the writers can't be told from that of the readers.
    alone = load.around is not beside_writers

    def medians(runs, figures, form):
        return ", ".join(f"{statistics.median(column(runs, figure)):{form}}" for figure in figures)

    cells = {
        "RaftKV/s": medians(ours, ["rate"], ",.0f"),
        f"{peer}/s": medians(theirs, ["rate"], ",.0f"),
        "ratio": spread(ratios(ours, theirs), ".2f"),
        "p50, p99 ms": medians(ours, latencies, ".2f"),
        "peer's p50, p99": medians(theirs, latencies, ".2f"),
        "CPU us: all nodes, leader": medians(ours, ["cpu_us", "leader_cpu_us"], ".1f") if alone else "",
        "peer's CPU us": medians(theirs, ["cpu_us"], ".1f") if alone else "",
    }
    if baseline := row.get("baseline"):
        cells["rate to baseline"] = spread(ratios(ours, baseline), ".2f")
        cells["CPU to baseline"] = spread(ratios(ours, baseline, "cpu_us"), ".2f") if alone else ""
    return cells


def print_comparison(title, loads, rows, peer):
    table = {name: cells_of(loads[name], row, peer) for name, row in rows.items()}
    titles = [one for one in next(iter(table.values())) if any(cells[one] for cells in table.values())]
    print_header(title, *titles)
    for name, cells in table.items():
        print_row(name, *(cells[one] for one in titles))


def run(
    flags, loads="", delays_ms="1,0", rounds=3, seconds=2.0, nodes=3, keys=100_000, peer=None, baseline=None,
    json=None, chart=None, saved=None,
):  # fmt: skip
    """Compares a cluster with one Valkey or Redis that syncs each write.

    The servers get the same load in turns; c is the number of clients, P the pipeline. All keys exist, with values of 64
    bytes. EVAL is a rate limiter. "beside SET": 20 other clients write meanwhile. Figures are medians of the rounds, with
    the lowest and the highest in brackets. Ratios are taken round by round. CPU is the processor time for one command.

    Valkey is looked for on the PATH, and where scripts/dev/newer_servers.sh puts it. The programs of build/ are built
    first, unless RAFTKV_SKIP_BUILD=1 is set, or RAFTKV_BUILD_DIR names another build."""
    if saved:
        results = read_saved(saved, "disks")
    else:
        selected = chosen(LOADS, loads)
        results = {"machine": machine(), "nodes": nodes, "flags": flags, "rounds": rounds, "seconds": seconds, "disks": {}}
        for delay_ms in delays_ms:
            disk = f"each sync {delay_ms:g} ms longer" if delay_ms else "local disk"
            progress(f"--- {disk}")
            with temporary_folder() as folder:
                results["peer"], results["disks"][disk] = compare(
                    selected, flags, nodes, peer, baseline, rounds, seconds, keys, True, slow_sync_environment(folder, delay_ms)
                )
    if json:
        Path(json).write_text(json_format.dumps(results, indent=1) + "\n")
    show(results, chart)


def own_core(flags, loads="^SET c(1|10|50)$|^GET c(1|50)$", delay_ms=0.2, rounds=5, seconds=1.0, keys=100_000, peer=None):
    """Approximates a machine for each node: the leader and Valkey get their own core.

    One follower shares another core with the load generator, and the third node is stopped. A sleep of --delay_ms
    replaces each sync, as if each server had its own disk. The network has no latency."""
    cores, selected = sorted(os.sched_getaffinity(0)), chosen(LOADS, loads)
    if len(cores) < 2 or any(load.server_flags for load in selected.values()):
        raise SystemExit("own_core needs two cores, and takes server flags only after '--'")
    os.sched_setaffinity(0, cores[1:2])
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(temporary_folder())
        environment = preload_environment(folder, "slow_sync", DELAY_US=round(delay_ms * 1000), EMULATED=1)
        cluster = stack.enter_context(RaftKV(3, flags, environment=environment))
        cluster.followers()[0].kill()
        servers = {"raftkv": cluster, "peer": stack.enter_context(Peer(peer, environment=environment))}
        for server in servers.values():
            fill_strings(server, keys)
            for thread in os.listdir(f"/proc/{server.pids()[0]}/task"):
                os.sched_setaffinity(int(thread), cores[:1])
        targets = {key: Target(server, keys, generator_of(servers["peer"])) for key, server in servers.items()}
        rows = {name: in_turns(name, load, targets, rounds, seconds) for name, load in selected.items()}
    print_comparison("own core and disk", selected, rows, servers["peer"].name)


def read_saved(path, required_key):
    try:
        results = json_format.loads(Path(path).read_text())
    except (OSError, ValueError) as error:
        raise SystemExit(f"'{path}' can't be read: {error}")
    if not isinstance(results, dict) or required_key not in results:
        raise SystemExit(f"'{path}' was not written by --json of this command")
    return results


def show(results, chart):
    cluster = " ".join([f"{results['nodes']} node" + "s" * (results["nodes"] > 1), *results["flags"]])
    print(f"{results['machine']}; {cluster}; {results['rounds']} rounds of {results['seconds']:g} s.")
    medians = {}  # by load and disk
    for disk, rows in results["disks"].items():
        print_comparison(disk, LOADS, rows, results["peer"])
        for name, row in rows.items():
            medians.setdefault(name, {})[disk] = statistics.median(ratios(row["raftkv"], row["peer"]))
    if len(results["disks"]) > 1:
        print_header(f"ratio to {results['peer']}", *results["disks"])
        for name, by_disk in medians.items():
            print_row(name, *(f"{ratio:.2f}" for ratio in by_disk.values()))
    if chart:
        title = f"Throughput of {cluster}, as a ratio to one {results['peer']} with appendfsync always"
        Path(chart).write_text(draw(title, medians))
