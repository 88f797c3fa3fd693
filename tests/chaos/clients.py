"""The load: programs with clients, each of which writes a history of its own."""

import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import time

from tests.chaos.chaos_cluster import CLIENT, die_with_parent
from tests.chaos.checks import read_history
from tests.harness.node_clients import install_node_clients

HERE = os.path.dirname(os.path.abspath(__file__))
PYTHON = "/usr/bin/python3"
EPOCH_MS = 3000
DISTANT_EPOCHS = 100_000  # more than the longest run has
KEYS = 3
BUNDLED_CLIENTS = 10
PAUSE_US = 12000
SLOWER_PAUSE_US = 25000  # for the clients in other languages
FOLLOWING_CLIENTS = 2  # in addition to those with one address


class Load:
    def __init__(self, cluster, folder, seed, seconds, eviction, shards=False, sidecars=None):
        """Starts clients of all kinds. If the cluster has a learner, most clients know only its address. `sidecars` are
        the addresses of sidecar proxies, which most clients then use."""
        os.makedirs(folder, exist_ok=True)
        self.folder = folder
        self.paths = []
        self.processes = []
        self.start_ns = time.monotonic_ns()
        self.seconds = seconds
        self.seed = seed
        self.eviction = eviction
        self.nodes = cluster.node_list
        self.single_ports = ",".join(f"{node.host}:{node.single_port}" for node in cluster.nodes)
        self.next_id = 1
        self.environment = dict(os.environ)
        if shards:
            self._for_shards(len(self.nodes.split(",")))
        elif sidecars:
            self._through_sidecars(sidecars)
        elif cluster.learner is None:
            self._of_all_kinds(len(cluster.nodes))
        else:
            self._with_one_address(f"{cluster.learner.host}:{cluster.learner.single_port}")

    def _of_all_kinds(self, nodes):
        self._bundled(BUNDLED_CLIENTS)
        for _ in range(2):
            self._redis_py("plain")
        self._redis_py("plain", nodes=self.single_ports)
        self._redis_py("cluster")
        self._node("ioredis-cluster", 3)
        self._askers(nodes)

    def _for_shards(self, nodes):
        """Fewer clients, because there are more servers."""
        self._bundled(BUNDLED_CLIENTS // 2)
        for mode in ("plain", "plain", "cluster"):
            self._redis_py(mode)
        self._node("ioredis-cluster", 2)
        self._askers(nodes, "--readonly", pause_us=SLOWER_PAUSE_US)

    def _with_one_address(self, address):
        """The first few clients follow the leader by themselves. They show when there is a leader."""
        self._bundled(FOLLOWING_CLIENTS)
        for _ in range(3):
            self._redis_py("one-address", nodes=address)
        for library in ("ioredis", "node-redis"):
            self._node(library, 5, nodes=address)

    def _through_sidecars(self, addresses):
        """The first few clients show when there is a leader. The others use the keys of distant epochs, because a write with an
        unknown outcome could otherwise explain away one that a proxy has repeated."""
        self._bundled(FOLLOWING_CLIENTS)
        self.start_ns -= DISTANT_EPOCHS * EPOCH_MS * 1_000_000
        self.environment.pop("RAFTKV_CACERT", None)  # TLS begins at the proxy
        for address, library in zip(addresses, itertools.cycle(("ioredis", "node-redis"))):
            for _ in range(3):
                self._redis_py("sidecar", nodes=address)
            self._node(library, 5, nodes=address, sidecar=True)

    def _common(self, name, count, pause_us):
        path = os.path.join(self.folder, f"{name}-{self.next_id}.jsonl")
        self.paths.append(path)
        settings = {
            "nodes": self.nodes,
            "history": path,
            "first_id": self.next_id,
            "seed": self.seed + self.next_id,
            "seconds": self.seconds,
            "start_ns": self.start_ns,
            "epoch_ms": EPOCH_MS,
            "keys": KEYS,
            "pause_us": pause_us,
        }
        self.next_id += count
        return settings

    def _run(self, name, command, **more):
        log = open(os.path.join(self.folder, f"{name}-{len(self.processes)}.log"), "wb")
        with log:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment, preexec_fn=die_with_parent, **more
            )
        self.processes.append((name, process))

    def _bundled(self, count):
        settings = self._common("bundled", count, PAUSE_US)
        settings["clients"] = count
        self._run("bundled", [CLIENT, *(f"--{name}={value}" for name, value in settings.items())])

    def _redis_py(self, mode, nodes=None):
        settings = self._common(f"redis-py-{mode}", 1, SLOWER_PAUSE_US)
        settings.update(nodes=nodes or settings["nodes"], eviction=int(self.eviction))
        arguments = [f"--{name}={value}" for name, value in settings.items()]
        self._run("redis-py", [PYTHON, "-B", "-m", "tests.chaos.load_redis_py", f"--mode={mode}", *arguments])

    def _node(self, library, count, nodes=None, sidecar=False):
        home = install_node_clients()
        shutil.copy(os.path.join(HERE, "load_node.js"), home)
        settings = self._common(library, count, SLOWER_PAUSE_US)
        settings.update(clients=count, library=library, sidecar=sidecar, nodes=nodes or settings["nodes"])
        self._run(library, ["node", os.path.join(home, "load_node.js"), json.dumps(settings)], cwd=home)

    def _askers(self, count, *flags, pause_us=PAUSE_US):
        arguments = [f"--{name}={value}" for name, value in self._common("asker", count, pause_us).items()]
        self._run("asker", [PYTHON, "-B", "-m", "tests.chaos.load_asker", *flags, *arguments])

    def fault(self):
        """The first program that has failed, as text, or None."""
        for name, process in self.processes:
            if process.poll() not in (None, 0):
                return f"the load program {name} ended with {process.returncode}; see {self.folder}"
        return None

    @contextlib.contextmanager
    def stopped(self):
        """Meanwhile no client sends anything."""
        running = [process for _, process in self.processes if process.poll() is None]
        try:
            for process in running:
                os.kill(process.pid, signal.SIGSTOP)
                os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield
        finally:
            for process in running:
                process.send_signal(signal.SIGCONT)

    def finish(self, seconds):
        """Waits until all programs have ended by themselves."""
        end = time.monotonic() + seconds
        try:
            for name, process in self.processes:
                try:
                    process.wait(timeout=max(0.1, end - time.monotonic()))
                except subprocess.TimeoutExpired:
                    raise AssertionError(f"the load program {name} does not end") from None
            if self.fault():
                raise AssertionError(self.fault())
        finally:
            self.kill()

    def operations(self):
        """All recorded operations, also those of programs that were killed."""
        found = [op for path in self.paths if os.path.exists(path) for op in read_history(path)]
        found.sort(key=lambda op: op["call"])
        return found

    STOP_S = 8.0  # longer than any client waits for a reply

    def kill(self):
        """Ends the programs early. Each one still records the results of its last operations."""
        for _, process in self.processes:
            process.terminate()
        end = time.monotonic() + self.STOP_S
        for _, process in self.processes:
            try:
                process.wait(timeout=max(0.1, end - time.monotonic()))
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
