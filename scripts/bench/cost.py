"""The processor time of the leader's main thread for one command."""

import contextlib
import dataclasses
import statistics

from scripts.bench.load import GET, SET, Load, Target, chosen, column, generator_of, in_turns, ratios
from scripts.bench.report import machine, print_header, print_row, spread
from scripts.bench.servers import Peer, RaftKV, fill_strings
from scripts.bench.table import EVAL
from tests.harness.cluster import LONG_TIMEOUTS


@dataclasses.dataclass(frozen=True)
class Row:
    load: Load
    proxied: bool = False  # RaftKV's clients use the standalone port of a follower
    client_flags: tuple = ()
    keys: int | None = None  # None: --keys


RECONNECT = ("-k", "0")
ROWS = {
    "GET c1": Row(Load(GET, clients=1)),
    "GET c50": Row(Load(GET)),
    "GET c50 P16": Row(Load(GET, pipeline=16)),
    "SET c50": Row(Load(SET)),
    "SET c50 P16": Row(Load(SET, pipeline=16)),
    "EVAL c50 P16": Row(Load(EVAL, pipeline=16)),
    "SET c10 100 KB": Row(Load(("SET", "large:__rand_int__", "v" * 100_000), clients=10), keys=200),
    "connect, GET, close c10": Row(Load(GET, clients=10), client_flags=RECONNECT),
}
ROWS |= {
    f"{name}, proxied": dataclasses.replace(ROWS[name], proxied=True)
    for name in ("GET c50", "GET c50 P16", "SET c50", "connect, GET, close c10")
}


def run(flags, loads="", rounds=5, seconds=1.0, keys=100_000, peer=None, baseline=None):
    """The processor time of the leader's main thread for a command, beside that of the peer.

    Where each node has its own cores, this time bounds the throughput. It does not count waits for a core or a disk, so
    it can be measured on a small machine. Ratios below 1 are better than the peer. To measure with I/O threads, add
    `-- --io_threads=2`. The peer has none, because its threads spin while they wait."""
    rows = chosen(ROWS, loads)
    with contextlib.ExitStack() as stack:
        stock = stack.enter_context(Peer(peer))
        common = [*LONG_TIMEOUTS, "--snapshot_log_bytes=0"]
        clusters = {"RaftKV": stack.enter_context(RaftKV(3, [*common, *flags], single=True))}
        if baseline:
            clusters["baseline"] = stack.enter_context(RaftKV(3, common, program=baseline, single=True))
        for server in (stock, *clusters.values()):
            fill_strings(server, keys)
        compared = {f"to {stock.name}": (stock.name, "main_us")}
        if baseline:
            compared |= {"to baseline": ("baseline", "main_us"), "all threads to baseline": ("baseline", "leader_cpu_us")}
        print(f"{machine()}; {rounds} rounds; microseconds for a command.")
        print_header("", "main thread", "all threads", stock.name, *compared)
        for name, row in rows.items():
            direct = Target(stock, row.keys or keys, generator_of(stock), client_flags=row.client_flags)
            targets = {stock.name: direct}
            for key, cluster in clusters.items():
                port = cluster.followers()[0].single_port if row.proxied else None
                targets[key] = dataclasses.replace(direct, server=cluster, port=port)
            runs = in_turns(name, row.load, targets, rounds, seconds)
            times = (column(runs["RaftKV"], "main_us"), column(runs["RaftKV"], "leader_cpu_us"), column(runs[stock.name], "main_us"))
            shares = (spread(ratios(runs["RaftKV"], runs[other], figure), ".2f") for other, figure in compared.values())
            print_row(name, *(f"{statistics.median(each):.1f}" for each in times), *shares)
