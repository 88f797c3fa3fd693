"""Latency at steady request rates below saturation."""

import contextlib
import itertools
import json as json_format
import math
import statistics
from pathlib import Path

from scripts.bench.chart import draw_latencies
from scripts.bench.load import cli_bench
from scripts.bench.report import machine, print_header, print_row, progress
from scripts.bench.servers import Peer, RaftKV, cpu_s, fill_strings, slow_sync_environment, temporary_folder, wait_idle
from scripts.bench.table import read_saved

WARMUP_S = 1
LOAD = {"arrivals": "random", "zipf": 1, "read_share": 0.5, "value_size": 300, "clients": 200, "warmup_s": WARMUP_S}
FIGURES = {"GET": ("read_p50_ms", "read_p99_ms"), "SET": ("write_p50_ms", "write_p99_ms")}


def measure(server, rate, keys, seconds):
    pids, port = server.pids(), server.port()
    before = sum(map(cpu_s, pids))
    figures = cli_bench(port, rate=rate, keyspace=keys, duration_s=WARMUP_S + seconds, **LOAD)
    figures["cores"] = (sum(map(cpu_s, pids)) - before) / figures["elapsed_s"]
    wait_idle(pids)
    return figures


@contextlib.contextmanager
def started_servers(flags, nodes, peer, delay_ms):
    with temporary_folder() as folder:
        slow = slow_sync_environment(folder, delay_ms)
        with RaftKV(nodes, flags, environment=slow) as ours, Peer(peer, environment=slow) as durable, Peer(peer, flags=()) as volatile:
            yield {
                f"RaftKV, {nodes} node" + "s" * (nodes > 1): ours,
                f"{durable.name}, appendfsync always": durable,
                f"{volatile.name}, no persistence": volatile,
            }


def run(
    flags, rates="1000,2000,5000,10000,20000", delay_ms=1.0, rounds=3, seconds=2, nodes=3, keys=100_000, peer=None,
    json=None, chart=None, saved=None,
):  # fmt: skip
    """Latency at steady request rates, beside one Valkey with and one without persistence.

    Requests arrive at random times, and share a pool of 200 connections. Half are GETs, and half are SETs of 300 bytes.
    All keys exist, and follow Zipf's law. Latency counts from a request's arrival, so it includes any wait for a
    connection. The servers take turns, and figures are medians of the rounds. --seconds is rounded up to a whole number."""
    if saved:
        results = read_saved(saved, "servers")
    else:
        seconds = math.ceil(seconds)
        setup = " ".join([f"{machine()}; {rounds} rounds of {seconds} s", *flags])
        results = {"setup": setup, "delay_ms": delay_ms, "servers": {}}
        with started_servers(flags, nodes, peer, delay_ms) as servers:
            for server in servers.values():
                fill_strings(server, keys, "bench:", LOAD["value_size"])
                wait_idle(server.pids())
            for number, rate, name in itertools.product(range(rounds), sorted(rates), servers):
                progress(f"round {number + 1} of {rounds}: {rate:,}/s, {name}")
                runs = results["servers"].setdefault(name, {}).setdefault(str(rate), [])
                runs.append(measure(servers[name], rate, keys, seconds))
    if json:
        Path(json).write_text(json_format.dumps(results, indent=1) + "\n")
    show(results, chart)


def median(runs, figure):
    return statistics.median(one[figure] for one in runs)


def sustained(runs):
    """Above a server's capacity, latency only reflects the length of the run."""
    return median(runs, "unsent") <= (median(runs, "reads") + median(runs, "writes")) / 100


def show(results, chart):
    disk = f"each sync {results['delay_ms']:g} ms longer" if results["delay_ms"] else "local disk"
    print(f"{results['setup']}; {disk}.")
    print_header("server", "requests/s", *(f"{command} p50, p99 ms" for command in FIGURES), "cores, all nodes")
    panels = {command: {name: {} for name in results["servers"]} for command in FIGURES}
    for name, by_rate in results["servers"].items():
        for rate, runs in by_rate.items():
            cells = []
            for command, figures in FIGURES.items():
                point = [median(runs, figure) for figure in figures] if sustained(runs) else None
                panels[command][name][int(rate)] = point
                cells.append("{:.2f}, {:.2f}".format(*point) if point else "overload")
            print_row(name, f"{int(rate):,}", *cells, f"{median(runs, 'cores'):.2f}")
    if chart:
        Path(chart).write_text(draw_latencies(f"Latency at a steady request rate: half writes, {disk}", panels))
