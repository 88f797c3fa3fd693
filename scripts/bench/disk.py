"""Disk use under endless overwrites."""

import contextlib
import os
import time

from scripts.bench.load import SET, Load, Target, generating, result_of
from scripts.bench.report import machine, print_header, print_row
from scripts.bench.servers import RaftKV


def allocated_mib(folder):
    blocks = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):  # deleted meanwhile
                blocks += os.lstat(os.path.join(parent, name)).st_blocks
    return blocks * 512 / (1 << 20)


def run(flags, nodes=3, keys=100_000, writes=20_000_000):
    """Shows that the disk use stays bounded while the same keys are overwritten.

    Measures the data directories each second. Fails if the largest one is over 10 % larger in the second half of the run
    than in the first."""
    print(f"{machine()}; {' '.join([f'{nodes} nodes', *flags])}.")
    print_header("seconds", "writes", "snapshot index", *(f"n{number + 1}, MiB" for number in range(nodes)))
    largest = []
    with RaftKV(nodes, flags) as cluster, generating(Target(cluster, keys), Load(SET, 64, 32), writes) as generator:
        began = time.monotonic()
        while generator.poll() is None or len(largest) < 2:
            time.sleep(1)
            fields = cluster.wait_leader().raft()
            sizes = [allocated_mib(node.data_dir) for node in cluster.nodes]
            largest.append(max(sizes))
            figures = (time.monotonic() - began, int(fields["raft_commands_applied"]), int(fields["raft_snapshot_index"]), *sizes)
            print_row(*(f"{figure:,.0f}" for figure in figures))
        result_of(generator)
    first, second = max(largest[: len(largest) // 2]), max(largest[len(largest) // 2 :])
    print(f"\nAt most {first:.0f} MiB in the first half of the run, {second:.0f} MiB in the second.")
    if second > 1.1 * first:
        raise SystemExit("The disk use has grown by more than 10 %.")
