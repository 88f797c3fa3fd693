"""Runs redis-benchmark on several servers in turns."""

import contextlib
import csv
import dataclasses
import json
import os
import re
import shutil
import statistics
import subprocess
from collections.abc import Callable

from scripts.bench.report import progress
from scripts.bench.servers import VALUE_BYTES, cpu_s, main_thread_cpu_s, wait_idle
from tests.harness.cluster import CLI, HOST, die_with_parent

KEYS = 1_000_000
# redis-benchmark replaces __rand_int__ with a random number below the number of keys.
SET = ("SET", "key:__rand_int__", "v" * VALUE_BYTES)
GET = ("GET", "key:__rand_int__")
ESTIMATE_S_MIN = 0.025  # a shorter run says too little about the rate


def nothing(*_):
    return contextlib.nullcontext()


@dataclasses.dataclass(frozen=True)
class Load:
    command: tuple
    clients: int = 50
    pipeline: int = 1
    around: Callable = nothing  # takes the target and the number of requests; a context manager around each run
    server_flags: tuple = ()  # for RaftKV


@dataclasses.dataclass(frozen=True)
class Target:
    """A server, and the way in which clients reach it."""

    server: object
    keys: int = KEYS
    generator: str = "redis-benchmark"
    port: int | None = None  # None: that of the leader
    client_flags: tuple = ()
    around: Callable = nothing  # a context manager around each run


def generator_of(peer):
    """The load generator that was installed with this server, or else Debian's."""
    return shutil.which("valkey-benchmark", path=os.path.dirname(peer.program)) or "redis-benchmark"


def chosen(rows, pattern):
    matching = {name: row for name, row in rows.items() if re.search(pattern, name)}
    if not matching:
        raise SystemExit(f"--loads matches none of: {'; '.join(rows)}")
    return matching


@contextlib.contextmanager
def generating(target, load, requests):
    """Yields the process of the load generator."""
    words = [target.generator, "-h", HOST, "-p", target.port or target.server.port(), *target.client_flags, "--csv"]
    words += ["-c", load.clients, "-P", load.pipeline, "-n", requests, "-r", target.keys, *load.command]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(list(map(str, words)), **pipes, preexec_fn=die_with_parent) as process:
        try:
            yield process
        finally:
            process.kill()


def result_of(process):
    """Waits for the load generator, and returns its figures. An error reply ends it, such as MOVED after an election."""
    out, errors = process.communicate()
    if process.returncode != 0 or "rror" in errors:
        raise RuntimeError(f"{' '.join(process.args)}: {out}{errors}")
    # With --cluster, a list of the nodes comes first.
    row = list(csv.DictReader(line for line in out.splitlines() if line.startswith('"')))[-1]
    return {"rate": float(row["rps"]), "p50_ms": float(row["p50_latency_ms"]), "p99_ms": float(row["p99_latency_ms"])}


def measure(target, load, requests):
    """One run. Processor times are those of the servers, for one command."""
    pids = target.server.pids()
    with target.around(), load.around(target, requests):
        before, main_before = [cpu_s(pid) for pid in pids], main_thread_cpu_s(pids[0])
        with generating(target, load, requests) as process:
            run = result_of(process)
    wait_idle(pids)
    used_us = [(cpu_s(pid) - start) * 1e6 / requests for pid, start in zip(pids, before)]
    main_us = (main_thread_cpu_s(pids[0]) - main_before) * 1e6 / requests
    return run | {"requests": requests, "cpu_us": sum(used_us), "leader_cpu_us": used_us[0], "main_us": main_us}


def in_turns(name, load, targets, rounds, seconds):
    """Returns the runs of each target, by the keys of `targets`. In a round all targets get the same number of
    requests, so that their data stays alike. The round before decides that number. A round whose runs take less than
    half of `seconds` is a warm-up, and does not count."""
    batch = load.clients * load.pipeline
    requests, counted = max(10 * batch, 50), []
    while len(counted) < rounds:
        # The second server finds the machine in another state than the first, so the order alternates.
        order = list(targets)[:: -1 if len(counted) % 2 else 1]
        runs = {key: measure(targets[key], load, requests) for key in order}
        # The generator counts whole milliseconds, so a very short run seems to take no time.
        took_s = max(statistics.mean(requests / run["rate"] for run in runs.values()), 0.001)
        if took_s >= seconds / 2:
            counted.append(runs)
            progress(f"{name}, round {len(counted)}: " + ", ".join(f"{key} {runs[key]['rate']:,.0f}/s" for key in targets))
        next_s = seconds if took_s >= ESTIMATE_S_MIN else min(seconds, 2 * ESTIMATE_S_MIN)
        requests = batch * max(1, round(requests * next_s / took_s / batch))
    return {key: [runs[key] for runs in counted] for key in targets}


def column(runs, figure="rate"):
    return [run[figure] for run in runs]


def ratios(runs, others, figure="rate"):
    """Round by round, because the speed of a machine drifts."""
    return [run[figure] / other[figure] for run, other in zip(runs, others)]


def cli_bench(port, **flags):
    """Returns the figures of raftkv-cli bench, which, unlike redis-benchmark, can keep a rate."""
    words = [CLI, "bench", "--nodes", f"{HOST}:{port}", "--json", *(f"--{name}={value}" for name, value in flags.items())]
    result = subprocess.run(words, capture_output=True, text=True)
    if result.returncode or (figures := json.loads(result.stdout))["first_error"]:
        raise RuntimeError(result.stderr.strip())
    return figures
