"""The soak test; scripts/dev/soak.sh describes its options.

A restart would hide a leak. So only n3 is ever killed, while n1, n2 and the backup run from beginning to end."""

import argparse
import contextlib
import json
import math
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from tests.harness.cluster import BUILD_DIR, CLI, ONE_LEADER, Cluster, die_with_parent
from tests.harness.wire import ConnectionLost
from tests.soak.verdict import EXIT_CODES, MIB, judge
from tests.soak.workloads import GROUP, ROUNDS_PER_S, STREAM, Client

# With these limits, everything that may grow reaches its final size within a few minutes.
FLAGS = ["--maxmemory=8mb", "--snapshot_log_bytes=8MiB", "--log_tail_bytes=2MiB", "--log_cache_bytes=4MiB", "--digest_interval_s=60"]
# The cycle of failovers: the number of samples in a phase, the ID of its leader, and whether n3 runs.
PHASES = ((25, 1, True), (12, 2, True), (5, 3, True), (18, 1, False))
CYCLE = [phase for samples, *phase in PHASES for _ in range(samples)]
SAMPLE_INTERVAL_S = 2
BACKUP_INTERVAL_S = 60  # between snapshots, and also the retention period
PROGRESS_INTERVAL_S = 60
PATIENCE_S = 120
SKIPPED_SAMPLES_MAX = 12  # in a row; each can wait 10 s for a node
NODE_COUNTERS = ("evicted_keys", "expired_keys", "raft_snapshots_taken", "raft_first_index")


def process_gauges(owner, pid):
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return {
        f"{owner} resident MiB": round(pages * os.sysconf("SC_PAGE_SIZE") / MIB, 2),
        f"{owner} descriptors": len(os.listdir(f"/proc/{pid}/fd")),
        f"{owner} threads": len(os.listdir(f"/proc/{pid}/task")),
    }


def folder_gauges(owner, kind, folder):
    sizes = []
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                sizes.append(os.stat(os.path.join(parent, name)).st_blocks * 512)
    return {f"{owner} {kind} MiB": round(sum(sizes) / MIB, 2), f"{owner} files": len(sizes)}


class Backup:
    """A continuous backup, as a context manager."""

    def __init__(self, cluster, speed):
        self.cluster = cluster
        self.folder = Path(cluster.home, "archive")
        self.interval = f"{math.ceil(BACKUP_INTERVAL_S / speed)}s"

    def __enter__(self):
        command = [CLI, "backup", "--nodes", self.cluster.node_list, "--to", self.folder, "--follow"]
        command += ["--keep", self.interval, "--snapshot_every", self.interval]
        with open(Path(self.cluster.home, "backup.log"), "w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=die_with_parent)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def counters(self):
        """Log indexes. The oldest snapshot advances only if the archive is pruned."""
        snapshots, segments = ([int(file.stem.split("-")[1]) for file in self.folder.glob(f"*/{kind}-*")] for kind in ("snapshot", "log"))
        return {"oldest archived snapshot": min(snapshots, default=0), "newest archived segment": max(segments, default=0)}


class Soak:
    def __init__(self, cluster, backup, clients):
        self.cluster, self.backup, self.clients = cluster, backup, clients
        *self.survivors, self.victim = cluster.nodes
        self.leader_crashes = 0
        self.began = time.monotonic()

    def elapsed_s(self):
        return time.monotonic() - self.began

    def sample(self):
        infos = [node.info("default") | node.raft() for node in self.survivors]
        gauges = process_gauges("backup", self.backup.process.pid) | folder_gauges("backup", "archive", self.backup.folder)
        for node, info in zip(self.survivors, infos):
            gauges[f"n{node.id} heap MiB"] = round(int(info["allocator_allocated"]) / MIB, 2)
            gauges |= process_gauges(f"n{node.id}", node.process.pid)
        for node in self.cluster.nodes:
            gauges |= folder_gauges(f"n{node.id}", "disk", node.data_dir)
        counters = {name: int(infos[0][name]) for name in NODE_COUNTERS}
        return {
            "seconds": round(self.elapsed_s(), 1),
            "leader": next((node.id for node in self.cluster.nodes if infos[0].get("raft_leader_id") == str(node.id)), None),
            "gauges": gauges,
            "counters": counters | self.backup.counters() | {"leader crashes": self.leader_crashes},
            "outcomes": {client.name: dict(client.outcomes) for client in self.clients},
        }

    def steer(self, leader, wanted_leader, victim_runs):
        """Takes one step towards the state of the current phase. A transfer that fails is repeated by the next call."""
        if victim_runs and self.victim.expected_to_end:
            self.victim.start()
        elif not victim_runs and self.victim.alive():
            self.victim.kill()
            self.leader_crashes += leader == self.victim.id
        elif leader not in (None, wanted_leader):
            self.cluster.nodes[leader - 1].call("RAFT.TRANSFER", wanted_leader)

    def unexpected_exits(self):
        processes = {f"n{node.id}": node.process for node in self.cluster.nodes if not node.expected_to_end}
        processes["the backup"] = self.backup.process
        exits = [f"{name} exited with code {process.returncode}" for name, process in processes.items() if process.poll() is not None]
        return exits + [f"the workload '{client.name}' crashed" for client in self.clients if not client.is_alive()]

    def run(self, minutes, speed, save):
        """Passes each sample to save(). Returns the failures that ended the run early."""
        samples, skipped, progress_due_s = 0, 0, 0
        while self.elapsed_s() < 60 * minutes:
            time.sleep(SAMPLE_INTERVAL_S / speed)
            if exits := self.unexpected_exits():
                return exits
            try:
                sample = self.sample()
            except (OSError, ConnectionLost, AssertionError) as error:  # the last: INFO was refused
                print(f"skipped a sample: {error}", flush=True)
                if (skipped := skipped + 1) > SKIPPED_SAMPLES_MAX:
                    return [f"could not take {skipped} samples in a row: {error}"]
                continue
            save(sample)
            with contextlib.suppress(OSError, ConnectionLost):
                self.steer(sample["leader"], *CYCLE[samples % len(CYCLE)])
            samples, skipped = samples + 1, 0
            if sample["seconds"] >= progress_due_s:
                progress_due_s += PROGRESS_INTERVAL_S
                print_progress(sample, minutes)
        return []


def print_progress(sample, minutes):
    gauges = ", ".join(f"{value:.0f} {name[3:]}" for name, value in sample["gauges"].items() if name.startswith("n1 "))
    rounds = sum(outcomes.get("ok", 0) for outcomes in sample["outcomes"].values())
    print(f"{sample['seconds'] / 60:4.0f} of {minutes:g} min: {rounds} rounds; n1: {gauges}", flush=True)


def run_on(cluster, options, save):
    """Returns the failures that the samples do not show."""
    for command in (("CONFIG", "SET", "maxmemory-policy", "volatile-lru"), ("XGROUP", "CREATE", STREAM, GROUP, "$", "MKSTREAM")):
        reply = cluster.call(*command, seconds=PATIENCE_S)
        assert reply == "OK", reply
    with contextlib.ExitStack() as running:
        clients = [running.enter_context(Client(workload, cluster.nodes[:2], options.speed)) for workload in ROUNDS_PER_S]
        backup = running.enter_context(Backup(cluster, options.speed))
        if failures := Soak(cluster, backup, clients).run(options.minutes, options.speed, save):
            return failures
        print("verifying the backup", flush=True)
        result = cluster.run_cli("backup", "verify", backup.folder, f"--timeout_ms={1000 * PATIENCE_S}", seconds=5 * PATIENCE_S)
        return [f"could not verify the backup: {result.stdout}{result.stderr}"] if result.returncode else []


def judge_file(path):
    # The last line of an ongoing run may be incomplete.
    return judge([json.loads(line) for line in Path(path).read_text().split("\n")[:-1]])


def run(options):
    os.environ["RAFTKV_TEST_DIR"] = os.path.abspath(options.dir)
    path = options.samples or os.path.join(options.dir, "samples.jsonl")
    cluster = Cluster(3, [*FLAGS, *ONE_LEADER], single=True, start_s=PATIENCE_S)
    print(f"samples: {path}\ndata and logs: {cluster.home}", flush=True)
    verdict = "FAIL"
    try:
        with open(path, "w") as file, contextlib.suppress(KeyboardInterrupt):

            def save(record):
                print(json.dumps(record), file=file, flush=True)

            save({"failures": run_on(cluster.start(), options, save)})
        verdict, lines = judge_file(path)
        return verdict, lines
    finally:
        cluster.close(keep=verdict == "FAIL")


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev/soak.sh", allow_abbrev=False)
    parser.add_argument("--minutes", type=float, default=120)
    parser.add_argument("--speed", type=float, default=1)
    parser.add_argument("--dir", default=os.path.join(BUILD_DIR, "soak"))
    parser.add_argument("--samples")
    parser.add_argument("--judge")
    options = parser.parse_args()
    if not (options.minutes > 0 and options.speed > 0):
        parser.error("--minutes and --speed must be greater than 0")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        verdict, lines = judge_file(options.judge) if options.judge else run(options)
    except (OSError, json.JSONDecodeError) as error:
        sys.exit(f"error: {error}")
    print(*lines, verdict, sep="\n")
    sys.exit(EXIT_CODES[verdict])


if __name__ == "__main__":
    main()
