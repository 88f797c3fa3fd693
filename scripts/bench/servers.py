"""The servers under test. Both kinds are context managers with a name, port(), pids() and call()."""

import contextlib
import ctypes
import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

from tests.harness.beside_redis import redis_answers
from tests.harness.cluster import BUILD_DIR, HOST, SERVER, Cluster, Node, die_with_parent, free_port_base, until
from tests.harness.wire import Connection, ErrorReply

# A rewrite of the append-only file would go on during the turn of another server, and it would delay BGSAVE.
SYNC_ALWAYS = ("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
VALUE_BYTES = 64
LOAD_S_MAX = 3600  # for loading or saving a dataset


def temporary_folder():
    """A context manager for a folder in --dir."""
    os.makedirs(os.environ["RAFTKV_TEST_DIR"], exist_ok=True)
    return tempfile.TemporaryDirectory(dir=os.environ["RAFTKV_TEST_DIR"])


def preload_environment(folder, name, **macros):
    """Builds the library of that name in `folder`, and returns the variables that preload it."""
    source, library = os.path.join(os.path.dirname(__file__), f"{name}.c"), os.path.join(folder, f"{name}.so")
    definitions = (f"-D{macro}={value}" for macro, value in macros.items())
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", *definitions, "-o", library, source], check=True)
    return {"LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}


def slow_sync_environment(folder, delay_ms):
    """The variables with which each sync of a program takes so much longer. Builds the library in `folder`."""
    return preload_environment(folder, "slow_sync", DELAY_US=round(delay_ms * 1000)) if delay_ms else {}


def default_peer():
    """Debian's redis-check-rdb is the server under another name."""
    newer = os.path.join(BUILD_DIR, "newer_servers", "valkey", "bin", "valkey-server")
    for name in ("valkey-server", newer, "redis-server", "redis-check-rdb"):
        if path := shutil.which(name):
            return path
    raise SystemExit("Neither Valkey nor Redis is installed: run scripts/bootstrap.sh run")


class Peer:
    """One stock Valkey or Redis."""

    def __init__(self, program=None, flags=SYNC_ALWAYS, environment=None):
        self.program, self.flags, self.environment = program or default_peer(), flags, environment or {}
        self.folder = temporary_folder()
        self.address = (HOST, free_port_base(1))

    def __enter__(self):
        self.start(self.flags)
        fields = info(self, "server")
        self.name = f"Valkey {fields['valkey_version']}" if "valkey_version" in fields else f"Redis {fields['redis_version']}"
        return self

    def __exit__(self, *_):
        self.kill()
        self.folder.cleanup()

    def start(self, flags):
        """Returns once the data is loaded."""
        self.process = subprocess.Popen(
            ["redis-server", "--port", str(self.port()), "--bind", HOST, "--dir", self.folder.name, "--save", "", *flags],
            executable=self.program,
            env=os.environ | self.environment,
            stdout=subprocess.DEVNULL,
            preexec_fn=die_with_parent,
        )
        until(lambda: self.process.poll() is not None or redis_answers(self.port()), LOAD_S_MAX, f"{self.program} answers", pause=0.005)
        if self.process.returncode is not None:
            raise SystemExit(f"{self.program} ended at its start, with exit code {self.process.returncode}")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def port(self):
        return self.address[1]

    def pids(self):
        return [self.process.pid]

    def call(self, *command):
        with connect(self) as connection:
            return connection.call(*command)


class BenchNode(Node):
    def arguments(self):
        return [*self.cluster.launcher, *super().arguments()[1:]]

    def with_io_threads(self, arguments):
        """A benchmark measures the server's defaults."""
        return arguments, None


class RaftKV(Cluster):
    name = "RaftKV"
    node_class = BenchNode

    def __init__(self, nodes, flags, program=SERVER, environment=None, single=False, spare=0):
        super().__init__(nodes, flags, single=single, spare=spare)
        self.launcher = ["/usr/bin/env", *(f"{key}={value}" for key, value in (environment or {}).items()), program]

    @contextlib.contextmanager
    def unstarted(self):
        """Like the cluster's own context manager, but the caller starts the nodes."""
        try:
            yield self
        except BaseException:
            self.close(keep=True)
            raise
        self.close()

    def close(self, keep=False):
        """The data and the logs stay after a failure of the cluster, but not after an interruption."""
        super().close(keep=keep and not isinstance(sys.exception(), (KeyboardInterrupt, SystemExit)))

    def port(self):
        return self.wait_leader().port

    def pids(self):
        """The leader's comes first."""
        return [node.process.pid for node in (self.wait_leader(), *self.followers())]


class RedisStyleNode(BenchNode):
    def arguments(self):
        if self.join:
            return super().arguments()
        own = [word for word in super().arguments() if not word.startswith(("--cluster=", "--data_dir="))]
        return [*own, "--dir", self.home, "--bind", HOST, "--port", str(self.single_port), "--save", ""]


class RedisReplacement(RaftKV):
    """One node that is started like Redis. It imports and writes the dump.rdb in its `home`."""

    node_class = RedisStyleNode

    def __init__(self, flags, spare=0):
        super().__init__(1, flags, spare=spare)
        node = self.nodes[0]
        node.data_dir = os.path.join(node.home, "raftkv-data")
        os.makedirs(node.home)


def connect(server):
    return Connection((HOST, server.port()), timeout=300)


def info(server, section):
    return dict(line.split(":", 1) for line in server.call("INFO", section).decode().splitlines() if ":" in line)


def key_count(server):
    """Unlike DBSIZE, this also works on a follower."""
    return sum(int(re.match(r"keys=(\d+)", database)[1]) for database in info(server, "keyspace").values())


def cpu_s(pid):
    """The processor time of all threads, also of those that have ended. /proc has it only in ticks of 10 ms."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"process {pid} has ended")
    return time.clock_gettime(clock.value)


def main_thread_cpu_s(pid):
    """The kernel updates this time when the thread sleeps, and with each tick."""
    with open(f"/proc/{pid}/task/{pid}/schedstat") as file:
        return int(file.read().split()[0]) / 1e9


def wait_idle(pids):
    """Waits, for at most 3 s, until the processes have finished what a load left them to do, such as flushing the log.
    Otherwise that work would slow down the server whose turn is next."""
    step_s = 0.02
    for _ in range(round(3 / step_s)):
        before = sum(map(cpu_s, pids))
        time.sleep(step_s)
        if sum(map(cpu_s, pids)) - before < step_s / 4:
            return


def check_replies(replies, count):
    errors = [reply for reply in replies if isinstance(reply, ErrorReply)]
    if errors or len(replies) < count:
        raise RuntimeError(f"the data can't be written: {errors[0] if errors else 'the connection was lost'}")


def fill(server, commands):
    commands = iter(commands)
    with connect(server) as connection:
        while batch := [command for _, command in zip(range(20), commands)]:
            check_replies(connection.pipeline(batch), len(batch))


@functools.lru_cache(maxsize=1)
def encoded_strings(keys, prefix, value_bytes):
    """MSETs in RESP. wire.encode() would take longer than the servers do."""
    pair = f"${len(prefix) + 12}\r\n{prefix}%012d\r\n${value_bytes}\r\n{'v' * value_bytes}\r\n".encode()
    groups = (range(first, min(first + 500, keys)) for first in range(0, keys, 500))
    return [b"*%d\r\n$4\r\nMSET\r\n" % (2 * len(group) + 1) + pair * len(group) % tuple(group) for group in groups]


def fill_strings(server, keys, prefix="key:", value_bytes=VALUE_BYTES):
    """Writes each key that a load generator can draw: the prefix and a number of 12 digits."""
    requests = encoded_strings(keys, prefix, value_bytes)
    with connect(server) as connection:
        check_replies(connection.pipeline_raw(b"".join(requests), len(requests)), len(requests))
