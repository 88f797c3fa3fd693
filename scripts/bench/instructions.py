"""The instructions of the leader's main thread for one command, counted by callgrind."""

import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from scripts.bench.load import GET, SET, Load, chosen
from scripts.bench.report import machine, print_header, print_row
from scripts.bench.servers import BenchNode, RaftKV, check_replies, connect, fill_strings
from tests.harness.cluster import SERVER, until
from tests.harness.wire import encode

LOADS = {
    "GET c1": Load(GET, 1),
    "SET c1": Load(SET, 1),
    "GET c1 P16": Load(GET, 1, 16),
    "SET c1 P16": Load(SET, 1, 16),
}
KEYS = 1000
# Heartbeats are rare, so that they hardly count. The other limits keep a slow leader in office.
FLAGS = (
    "--heartbeat_ms=1000", "--election_timeout_ms=10000", "--disk_stall_ms=60000", "--main_thread_stall_ms=60000", "--slow_leader_transfer=false",
)  # fmt: skip
IDLE_S = 2  # a multiple of the periods of the heartbeats and of the server's sampling
WARM_UP_REQUESTS = 50


class CountedNode(BenchNode):
    """Runs under callgrind."""

    def arguments(self):
        options = ("--tool=callgrind", "--separate-threads=yes", "--instr-atstart=no", f"--callgrind-out-file={self.home}/profile")
        # The server's sampling, twice a second, is not counted.
        options += ("--toggle-collect=raftkv::server::Server::tick()", "--collect-atstart=yes")
        return ["valgrind", *options, f"--vgdb-prefix={self.home}/vgdb", self.cluster.launcher[-1], *super().arguments()[2:]]

    def call(self, *args, timeout=120):
        """Callgrind translates the code of each command when it first runs, which takes seconds."""
        return super().call(*args, timeout=timeout)

    def callgrind(self, *command):
        subprocess.run(["vgdb", f"--vgdb-prefix={self.home}/vgdb", *command], check=True, capture_output=True, timeout=120)

    def count(self, work):
        """Returns the main thread's instructions during work(), the seconds, and the profile."""
        self.callgrind("zero")
        began = time.monotonic()
        work()
        self.callgrind("dump")
        seconds = time.monotonic() - began  # the count goes on until callgrind gets the command
        (path,) = Path(self.home).glob("profile.*-01")
        profile = path.read_bytes()
        path.unlink()
        return int(re.search(rb"^totals: (\d+)", profile, re.MULTILINE)[1]), seconds, profile


class CountedCluster(RaftKV):
    """Its first node runs under callgrind, and leads."""

    def __init__(self, program, flags):
        super().__init__(3, [*FLAGS, *flags], program)
        self.leader = self.nodes[0] = CountedNode(self, 1, self.nodes[0].port, self.nodes[0].home)
        self.start_s = 180

    def start(self):
        def leads():
            self.call("RAFT.TRANSFER", self.leader.id, seconds=60)
            return self.wait_leader(60) is self.leader

        super().start()
        self.leader.callgrind("instrumentation", "on")  # stalls the node, so it comes before the transfer
        until(leads, 180, f"{self.leader} leads")

    def port(self):
        return self.leader.port


def send(connection, load, requests):
    for request in range(requests):
        keys = (f"{(request * load.pipeline + n) % KEYS:012}" for n in range(load.pipeline))
        connection.send_raw(b"".join(encode(*(word.replace("__rand_int__", key) for word in load.command)) for key in keys))
        check_replies([connection.read() for _ in range(load.pipeline)], load.pipeline)


def measure(program, flags, loads, requests):
    """Yields for each load its name, the instructions for a command, how many of them may be periodic, and the profile."""
    with CountedCluster(program, flags) as cluster, connect(cluster) as connection:
        fill_strings(cluster, KEYS)
        for load in loads.values():
            send(connection, load, WARM_UP_REQUESTS)
        idle, idle_s, _ = cluster.leader.count(lambda: time.sleep(IDLE_S))
        for name, load in loads.items():
            send(connection, load, WARM_UP_REQUESTS)
            total, seconds, profile = cluster.leader.count(lambda: send(connection, load, requests))
            periodic, commands = idle / idle_s * seconds, requests * load.pipeline
            yield name, total / commands, periodic / commands, profile


def run(flags, loads="", requests=500, baseline=None, profiles=None):
    """The instructions of the leader's main thread for a command, outside the kernel. Needs valgrind.

    One client sends to three nodes, of which the leader runs under callgrind. Heartbeats are made rare, and the server's
    sampling is not counted. Other periodic work is, so the count rises a little on a slow machine. "periodic" is what the idle
    leader executes in the same time. It is only an upper bound, because under load that work shares its turns with requests."""
    if not shutil.which("valgrind"):
        raise SystemExit("valgrind is not installed")
    selected = chosen(LOADS, loads)
    rows = {name: [] for name in selected}
    for program, own_flags, suffix in [(SERVER, flags, "")] + [(baseline, [], ".baseline")] * bool(baseline):
        for name, instructions, periodic, profile in measure(program, own_flags, selected, requests):
            rows[name].append((instructions, periodic))
            if profiles:
                os.makedirs(profiles, exist_ok=True)
                Path(profiles, name.replace(" ", "_") + suffix).write_bytes(profile)
    print(f"{machine()}; {requests} requests; instructions for a command.")
    print_header("", "main thread", "periodic, at most", *(("baseline", "to baseline") if baseline else ()))
    for name, ((ours, periodic), *others) in rows.items():
        compared = (cell for theirs, _ in others for cell in (f"{theirs:,.0f}", f"{ours / theirs:.3f}"))
        print_row(name, f"{ours:,.0f}", f"{periodic:,.0f}", *compared)
