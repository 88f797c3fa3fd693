"""How writes scale with the number of shards."""

import os
import pathlib
import statistics
from unittest import mock

from scripts.bench.load import Load, Target, generating, result_of
from scripts.bench.report import machine, print_header, print_row, progress, spread
from scripts.bench.servers import preload_environment, temporary_folder
from tests.harness.cluster import LONG_TIMEOUTS, until
from tests.harness.shards import ShardedCluster

DISK_BYTES_PER_S = 2_000_000
CLIENTS_PER_SHARD = 50
GOALS = {1: 1, 2: 1.8, 4: 3.5}  # by the number of shards: the lowest ratio to the writes of one


def slow_disk_environment(folder, switch):
    """The variables with which a program's disk is slow while the file `switch` exists."""
    return preload_environment(folder, "slow_disk", BYTES_PER_S=DISK_BYTES_PER_S, SWITCH_PATH=f'"{switch}"')


def writes_per_s(shards, nodes, flags, seconds, value_bytes):
    with temporary_folder() as folder:
        switch = pathlib.Path(folder, "slow")
        environment = mock.patch.dict(os.environ, slow_disk_environment(folder, switch))
        with environment, ShardedCluster(shards, nodes, [*LONG_TIMEOUTS, *flags]) as sharded:
            # A new node fills its first log files with zeros, which would take a minute on such a disk.
            for node in sharded.nodes:
                until(lambda node=node: len(list(pathlib.Path(node.data_dir).glob("log/*.spare"))) >= 2, 120, f"{node} has its log files")
            switch.touch()
            # The generator refuses --cluster for one shard. With it, {tag} becomes a tag of the client's shard.
            target = Target(None, port=sharded.shards[1].wait_leader().port, client_flags=("--cluster",) * (shards > 1))
            load = Load(("SET", "key:{tag}:__rand_int__", "v" * value_bytes), CLIENTS_PER_SHARD * shards)
            with generating(target, load, round(seconds * shards * DISK_BYTES_PER_S / value_bytes)) as generator:
                return result_of(generator)["rate"]


def run(flags, nodes=3, rounds=3, seconds=8.0, value_bytes=4096):
    """Shows that writes scale with shards if the disks are the limit.

    A preloaded library limits each node's disk to 2 MB/s, so that one machine can stand for twelve. Fails unless 2 and 4
    shards take 1.8 and 3.5 times the writes of one."""
    print(f"{machine()}; {' '.join([f'{nodes} nodes in each shard', *flags])}; values of {value_bytes} bytes.")
    rates = {shards: [] for shards in GOALS}
    for number in range(1, rounds + 1):
        for shards in GOALS:
            rates[shards].append(writes_per_s(shards, nodes, flags, seconds, value_bytes))
            progress(f"round {number}, {shards} shard(s): {rates[shards][-1]:,.0f}/s")
    print_header("shards", "SET/s", "ratio", "goal")
    ratios = {shards: [rate / one for rate, one in zip(rates[shards], rates[1])] for shards in GOALS}
    for shards, goal in GOALS.items():
        print_row(shards, spread(rates[shards]), *((spread(ratios[shards], ".2f"), goal) if shards > 1 else ("", "")))
    if any(statistics.median(ratios[shards]) < goal for shards, goal in GOALS.items()):
        raise SystemExit("The writes do not scale as they should.")
