"""A cluster of real processes, with its own folder and ports. Every wait has a deadline. No process survives the
test: not after success, not after a failure, and not if the test itself is killed."""

import atexit
import contextlib
import ctypes
import os
import random
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from tests.harness import tolerance
from tests.harness.ports import HOST, HTTP_OFFSET, PEER_OFFSET, SENTINEL_OFFSET, SINGLE_OFFSET, free_port_base
from tests.harness.wire import Connection, ConnectionLost, ErrorReply, moved_to

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
BUILD_DIR = os.path.abspath(os.environ.get("RAFTKV_BUILD_DIR", os.path.join(ROOT, "build")))
INSTALLED = os.path.join(BUILD_DIR, os.environ.get("RAFTKV_RELEASE", ""))  # chaos.sh may set "next"
SERVER = os.path.join(INSTALLED, "raftkv-server")
NEXT_SERVER = os.path.join(BUILD_DIR, "raftkv-server-next")  # has one more cluster version, and the command NEXT.INCR
CLI = os.path.join(INSTALLED, "raftkv-cli")
SCRIPTS = os.path.join(ROOT, "scripts")


def cmake_setting(name):
    """A variable of the build's CMake cache. Empty if it is not set, or if the directory only has the programs."""
    cache = Path(BUILD_DIR, "CMakeCache.txt")
    found = cache.exists() and re.search(rf"^{name}:\w+=(.*)", cache.read_text(), re.MULTILINE)
    return found[1] if found else ""


# A sanitizer, or coverage instrumentation, makes the programs slower and larger by about this factor.
MEMORY_FACTOR = {"thread": 10, "address": 5, "Coverage": 5}.get(cmake_setting("RAFTKV_SANITIZE") or cmake_setting("CMAKE_BUILD_TYPE"), 1)
SANITIZED = MEMORY_FACTOR > 1
# Every time limit is multiplied by this.
TIME_FACTOR = float(os.environ.get("RAFTKV_TIME_FACTOR", MEMORY_FACTOR))
# These time limits of the servers are multiplied, too. Otherwise a node would take a slow one for a dead one.
LIMITS_MS = {"election_timeout_ms": 400, "disk_stall_ms": 2000, "main_thread_busy_ms": 30_000}
SCALED_TIMEOUTS = [f"--{name}={round(ms * TIME_FACTOR)}" for name, ms in LIMITS_MS.items() if TIME_FACTOR > 1]
# By default, raftkv-cli status, doctor and events report a node as down after a second or two, which an instrumented node may exceed.
PROBE_TIMEOUT = (f"--timeout_ms={round(1000 * TIME_FACTOR)}",) if SANITIZED else ()
# A node does not count as dead, or its disk as hung, if the machine stands still for some seconds. All releases have these flags.
# A sanitizer does not prolong such a pause, and many cases wait for these timeouts to expire, so the allowance is not multiplied.
ALLOWANCE_MS = {"election_timeout_ms": 2600, "disk_stall_ms": 18_000}
LONG_LIMITS_MS = {name: round(LIMITS_MS[name] * TIME_FACTOR) + ms for name, ms in ALLOWANCE_MS.items()}
LONG_TIMEOUTS = [f"--{name}={ms}" for name, ms in LONG_LIMITS_MS.items()]
# For tests that need the same leader from beginning to end, even if it gets less CPU time than its followers.
ONE_LEADER = [*LONG_TIMEOUTS, "--slow_leader_transfer=false"]
# With this variable a server has I/O threads on any machine, and moves even a lone client to them.
ALWAYS_IO_THREADS = "RAFTKV_TEST_ALWAYS_IO_THREADS"
# The exit codes after a bug. A refusal to run has a positive code, and SIGKILL comes from outside.
CRASH_CODES = {-signal.SIGSEGV, -signal.SIGBUS, -signal.SIGILL, -signal.SIGFPE, -signal.SIGABRT}

_libc = ctypes.CDLL(None, use_errno=True)
_PR_SET_PDEATHSIG = 1


def timeout_flags():
    """The default flags of each node. A test's own flags override them."""
    if not tolerance.long_timeouts:
        return SCALED_TIMEOUTS
    # The limits of the main thread also count the time that it waits for a core.
    return [*ONE_LEADER, f"--main_thread_busy_ms={round(300_000 * TIME_FACTOR)}", f"--main_thread_stall_ms={round(20_000 * TIME_FACTOR)}"]


def patience(seconds):
    """How long to wait for something that takes at most `seconds` on an idle machine."""
    return seconds * TIME_FACTOR * tolerance.slowdown()


def die_with_parent():
    """Runs in the child process: if the test dies, the kernel ends its servers."""
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def waited_s(pid):
    """How long the main thread of this process was ready to run but had no core; 0 if the process has ended."""
    try:
        with open(f"/proc/{pid}/schedstat") as file:
            return int(file.read().split()[1]) / 1e9
    except (OSError, IndexError):  # a process that has ended, but was not waited for, has an empty file
        return 0.0


def until(condition, seconds, what, pause=0.02):
    """Returns the first true value of condition(); an error reply does not count. Raises an error if there is none in time."""
    began = time.monotonic()
    while True:
        waited = time.monotonic() - began
        value = condition()
        if not isinstance(value, ErrorReply) and value:
            return value
        if waited > patience(seconds):
            raise TimeoutError(f"not within {waited:.1f} s: {what} (last value: {value!r})")
        time.sleep(pause)


def newest_cluster_version(server=SERVER):
    return int(re.search(r"cluster version (\d+)", subprocess.check_output([server, "--version"], text=True))[1])


class Node:
    """One server process with its port and folder. It can be killed, paused and started again."""

    def __init__(self, cluster, node_id, client_port, home, join=False):
        self.cluster = cluster
        self.id = node_id
        self.join = join  # it is added to a running cluster
        self.port = client_port
        self.peer_port = client_port + PEER_OFFSET
        self.http_port = client_port + HTTP_OFFSET
        self.host = HOST
        self.address = (HOST, client_port)
        self.single_port = client_port + SINGLE_OFFSET
        self.single_host = None  # for the single port, like `host`
        self.sentinel_address = (HOST, client_port + SENTINEL_OFFSET)
        self.flags = []  # besides those of the cluster
        self.home = home
        self.data_dir = os.path.join(home, "data")
        self.log_path = os.path.join(home, "server.log")
        self.process = None
        self.paused = False
        self.expected_to_end = False  # a test sets this to let the present process exit or crash

    def __repr__(self):
        return f"n{self.id}({self.port})"

    def arguments(self):
        return [
            SERVER,
            f"--node_id={self.id}",
            f"--listen={self.host}:{self.port}",
            f"--peer_listen={self.host}:{self.peer_port}",
            *(
                ["--join", f"--shard_id={self.cluster.shard_id()}"]
                if self.join
                else [f"--cluster={self.cluster.members}"]
            ),
            f"--cluster_secret_file={self.cluster.secret_file}",
            f"--data_dir={self.data_dir}",
            *([f"--standalone_listen={self.single_host or self.host}:{self.single_port}"] if self.cluster.single else []),
            *(["--sentinel_listen=%s:%d" % self.sentinel_address] if self.cluster.sentinel else []),
            *timeout_flags(),
            *self.cluster.flags,
            *self.flags,
        ]

    def with_io_threads(self, arguments):
        """Returns the arguments and the environment of the process. In a cluster of several nodes, those with odd ids
        have I/O threads and the others have none, on any machine, unless the test or the environment decides."""
        decided = ALWAYS_IO_THREADS in os.environ or any(str(word).startswith("--io_threads") for word in arguments)
        if decided or len(self.cluster.nodes) == 1:
            return arguments, None
        if self.id % 2:
            return arguments, {**os.environ, ALWAYS_IO_THREADS: "1"}
        return [*arguments, "--io_threads=1"], None

    def start(self):
        assert not self.alive(), f"{self} runs already"
        self.record_crash(self.expected_to_end)
        os.makedirs(self.home, exist_ok=True)
        arguments, environment = self.with_io_threads(list(self.arguments()))
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                arguments,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=self.at_birth,
            )
        self.paused = False
        self.expected_to_end = False
        return self

    def at_birth(self):
        """Runs in the new process before the server starts."""
        die_with_parent()

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def record_crash(self, expected):
        """Keeps a stop or a restart from hiding a crash."""
        if not expected and self.process is not None and self.process.returncode in CRASH_CODES:
            self.cluster.crashes.add(f"{self} crashed with {signal.Signals(-self.process.returncode).name}")

    def _stop(self, number, seconds):
        expected, self.expected_to_end = self.expected_to_end, True
        self.process.send_signal(number)
        code = self.process.wait(timeout=seconds)
        self.record_crash(expected)
        return code

    def kill(self):
        """kill -9. Returns the time just before the signal."""
        at = time.monotonic()
        self._stop(signal.SIGKILL, 20)
        return at

    def terminate(self, seconds=10):
        """SIGTERM. Returns the exit code."""
        return self._stop(signal.SIGTERM, patience(seconds))

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        self.paused = True
        # The signal has arrived once the kernel reports the process as stopped.
        until(lambda: self._state() == "T", 5, f"{self} stops", pause=0.001)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.paused = False

    def _state(self):
        with open(f"/proc/{self.process.pid}/stat") as stat:
            return stat.read().rsplit(")", 1)[1].split()[0]

    def resident_bytes(self):
        return self._status_bytes("VmRSS")

    def peak_resident_bytes(self):
        return self._status_bytes("VmHWM")

    def _status_bytes(self, field):
        with open(f"/proc/{self.process.pid}/status") as status:
            for line in status:
                if line.startswith(field + ":"):
                    return int(line.split()[1]) * 1024
        raise AssertionError(f"no {field}")

    def connect(self, timeout=10.0):
        connection = Connection(self.address, patience(timeout), self.cluster.tls)
        if self.cluster.password is not None:
            try:
                reply = connection.call("AUTH", *filter(None, [self.cluster.user]), self.cluster.password)
                assert reply == "OK", f"AUTH: {reply}"
            except BaseException:
                connection.close()
                raise
        return connection

    def call(self, *args, timeout=10.0):
        with self.connect(timeout) as connection:
            return connection.call(*args)

    def answers(self):
        if not self.alive() or self.paused:
            return False
        try:
            return self.call("PING", timeout=1.0) == "PONG"
        except (OSError, ConnectionLost):
            return False

    def info(self, section):
        """The fields of a section of INFO, as text."""
        text = self.call("INFO", section)
        if isinstance(text, ErrorReply) and text.code == "LOADING":
            raise ConnectionLost(f"{self} has not opened its log yet")
        if isinstance(text, ErrorReply):
            raise AssertionError(f"INFO {section}: {text}")
        fields = {}
        for line in text.decode(errors="replace").split("\r\n"):  # a backup's location can have any bytes
            if ":" in line and not line.startswith("#"):
                name, value = line.split(":", 1)
                fields[name] = value
        return fields

    def raft(self):
        return self.info("raft")

    def raft_if_up(self):
        """Empty while the node starts or restarts. Asking answers() first would be a race."""
        try:
            return self.raft()
        except (OSError, ConnectionLost):
            return {}

    def _is_writing_log(self):
        with contextlib.suppress(OSError):  # the process may exit meanwhile
            return any(re.search(r"\(log-output\) [RD]", stat.read_text()) for stat in Path(f"/proc/{self.process.pid}/task").glob("*/stat"))

    def log_text(self):
        """All that the node has logged so far. A separate thread writes the lines, and on a busy machine it lags behind the replies."""
        if self.alive():
            until(lambda: not self._is_writing_log(), 20, f"{self} has written its log", pause=0.002)
        try:
            return Path(self.log_path).read_text(errors="replace")
        except FileNotFoundError:
            return ""

    def sanitizer_report(self):
        """The beginning of a sanitizer's report in the log, if there is one."""
        text = self.log_text()
        found = re.search(r"(WARNING: ThreadSanitizer|ERROR: \w+Sanitizer|runtime error:)", text)
        return text[max(0, found.start() - 200) : found.start() + 4000] if found else ""

    def log_tail(self, lines=25):
        return "".join(self.log_text().splitlines(keepends=True)[-lines:])


class Cluster:
    """A cluster of N nodes. Use it as a context manager. After an exception its folder is kept, and its name is
    printed."""

    node_class = Node
    _live = set()

    def __init__(self, nodes=5, flags=(), home=None, spare=0, password=None, single=False, sentinel=False, tls=None, start_s=20):
        self.start_s = start_s  # limit for each wait of start()
        self.tls = tls  # the ssl.SSLContext with which the tests connect
        self.flags = list(flags)
        self.single = single or sentinel  # whether each node has a single port
        self.sentinel = sentinel  # and a Sentinel port
        self.password = password  # the password of the nodes, which the tests also use
        self.user = None  # if a test sets it, `password` is that of this user
        self.known_shard_id = None
        self.crashes = set()  # of processes that have since been stopped or replaced
        self.case_failed = False
        self.probe = ("GET", "leader-probe")  # a read that a leader answers once it serves
        if home is None:
            root = os.environ.get("RAFTKV_TEST_DIR", os.path.join(BUILD_DIR, "integration"))
            os.makedirs(root, exist_ok=True)
            home = tempfile.mkdtemp(prefix="cluster-", dir=root)
        self.home = home
        self.password_file = os.path.join(home, "password")
        if password is not None:
            self.write_passwords(password)
            self.flags.append(f"--requirepass_file={self.password_file}")
        self.secret_file = os.path.join(home, "cluster.secret")
        if not os.path.exists(self.secret_file):
            os.makedirs(home, exist_ok=True)
            with open(self.secret_file, "w") as file:
                file.write(secrets.token_hex(32) + "\n")
        base = free_port_base(nodes + spare)
        self.spare_ports = list(range(base + nodes, base + nodes + spare))
        self.members = ",".join(
            f"{i}@{HOST}:{base + i - 1}@{HOST}:{base + i - 1 + PEER_OFFSET}" for i in range(1, nodes + 1)
        )
        self.nodes = [
            self.node_class(self, i, base + i - 1, os.path.join(self.home, f"n{i}")) for i in range(1, nodes + 1)
        ]
        self.addresses = [node.address for node in self.nodes]

    def write_passwords(self, *passwords):
        with open(self.password_file, "w") as file:
            file.writelines(password + "\n" for password in passwords)

    def shard_id(self):
        if self.known_shard_id is None:
            self.known_shard_id = self.nodes[0].raft()["raft_shard_id"]
        return self.known_shard_id

    def new_node(self, node_id, port=None):
        """Makes and starts a node that waits to be added. It uses one of the spare ports (`spare`), or that of a
        stopped node, which it replaces in `nodes`."""
        port = port or self.spare_ports.pop(0)
        node = self.node_class(self, node_id, port, os.path.join(self.home, f"n{node_id}"), join=True)
        self.nodes = [other for other in self.nodes if other.port != port] + [node]
        self.addresses = [other.address for other in self.nodes]
        return node.start()

    @property
    def node_list(self):
        """The addresses in the format of raftkv-cli --nodes."""
        return ",".join(f"{node.host}:{node.port}" for node in self.nodes)

    def __enter__(self):
        Cluster._live.add(self)
        try:
            self.start()
        except BaseException:
            self.close(keep=True)
            raise
        return self

    def __exit__(self, kind, *_):
        ended = [node for node in self.nodes if not node.alive() and not node.expected_to_end]
        reported = [node for node in self.nodes if node.sanitizer_report()]
        self.close(keep=kind not in (None, KeyboardInterrupt) or bool(self.case_failed or ended or self.crashes or reported))
        if kind is None:
            if ended:
                raise AssertionError(f"{ended} ended by themselves, exit code {ended[0].process.returncode}")
            if self.crashes:
                raise AssertionError("; ".join(sorted(self.crashes)))
            if reported:
                raise AssertionError(f"a sanitizer reported on {reported}:\n{reported[0].sanitizer_report()}")

    def start(self):
        for node in self.nodes:
            node.start()
        self.wait_all(self.start_s)
        return self

    def wait_compared(self, seconds):
        """Waits until each node has found its present data equal to the others'."""
        goal = int(self.wait_leader(seconds).raft()["raft_applied_index"])
        skipped = {}

        # Only a write brings a new check, and a node skips a check while it is busy with the one before.
        def agrees(node):
            fields = node.raft()
            if int(fields["raft_digest_last_ok_index"]) > goal:
                return True
            if skipped.get(node) != fields["raft_digest_skipped"]:
                skipped[node] = fields["raft_digest_skipped"]
                reply = self.call("SET", "one", "more")
                assert reply == "OK", reply
            return False

        for node in self.nodes:
            until(lambda node=node: agrees(node), seconds, f"{node} agrees")

    def kill_all(self):
        for node in self.nodes:
            if node.alive():
                node.process.kill()
        for node in self.nodes:
            if node.process is not None:
                node.process.wait(timeout=20)
                node.record_crash(node.expected_to_end)

    @staticmethod
    def note_failed_case():
        """Makes all running clusters keep their data and logs."""
        for cluster in Cluster._live:
            cluster.case_failed = True

    def close(self, keep=False):
        Cluster._live.discard(self)
        states = {node: "was running" if node.alive() else f"exit code {node.process and node.process.returncode}" for node in self.nodes}
        self.kill_all()
        if keep:
            print(f"\nThe cluster's data and logs are in {self.home}", file=sys.stderr)
            for node in self.nodes:
                print(f"--- {node}, {states[node]}", file=sys.stderr)
                print(node.log_tail(), file=sys.stderr)
        else:
            shutil.rmtree(self.home, ignore_errors=True)

    def wait_all(self, seconds=20):
        """Waits until every node answers and knows the same leader."""
        for node in self.nodes:
            until(
                lambda node=node: node.answers() or not node.alive(),
                seconds,
                f"{node} answers",
            )
            if not node.alive():
                raise AssertionError(f"{node} ended at start:\n{node.log_tail()}")
        return self.wait_leader(seconds, agreed=True)

    def _leader_seen_by(self, node):
        if not node.alive() or node.paused:
            return None
        try:
            reply = node.call("CLUSTER", "LEADER", timeout=1.0)
        except (OSError, ConnectionLost):
            return None
        if not isinstance(reply, list):
            return None
        return (reply[0].decode(), int(reply[1]))

    def wait_leader(self, seconds=10, agreed=False, besides=None):
        """Waits until a node accepts writes, and returns it. With `agreed`, all running nodes must name it as
        leader."""

        def find():
            seen = {}
            for node in self.nodes:
                if node is not besides:
                    seen[node] = self._leader_seen_by(node)
            running = [n for n in seen if n.alive() and not n.paused]
            for node in running:
                if seen[node] != node.address:
                    continue
                if agreed and any(seen[other] != node.address for other in running):
                    continue
                try:
                    if not isinstance(node.call(*self.probe, timeout=1.0), ErrorReply):
                        return node
                except (OSError, ConnectionLost):
                    pass
            return None

        return until(find, seconds, f"a leader among {self.nodes}")

    def followers(self):
        leader = self.wait_leader()
        return [node for node in self.nodes if node is not leader and node.alive() and not node.paused]

    def call(self, *args, seconds=10):
        """Sends a command to the present leader. Sends it again only if that is surely safe."""
        end = time.monotonic() + patience(seconds)
        while True:
            try:
                reply = self.wait_leader(seconds).call(*args)
            except ConnectionRefusedError:
                reply = ErrorReply("CLUSTERDOWN refused")
            if not (isinstance(reply, ErrorReply) and reply.definite) or time.monotonic() > end:
                return reply
            time.sleep(0.02)

    def wait_caught_up(self, node, seconds=30):
        """Waits until `node` has applied and synced all that the leader has applied at the time of this call. A node
        may apply a committed entry before its own disk has it."""
        goal = int(self.wait_leader().raft()["raft_applied_index"])
        for field in ("raft_applied_index", "raft_durable_index"):
            until(lambda field=field: int(node.raft_if_up().get(field, -1)) >= goal, seconds, f"{field} of {node} reaches {goal}")

    def run_cli(self, *args, seconds=60):
        if args[0] in ("status", "doctor", "events") and not any("--timeout_ms" in str(arg) for arg in args):
            args += PROBE_TIMEOUT
        return subprocess.run(
            [CLI, *args, "--nodes", self.node_list],
            capture_output=True,
            text=True,
            timeout=patience(seconds),
            env={**os.environ, "RAFTKV_PASSWORD": self.password or "", "RAFTKV_USER": self.user or ""},
        )


class LeaderClient:
    """A connection that follows the leader. If the outcome of a command is unknown, it is not sent again: the
    call raises ConnectionLost or returns the error reply."""

    def __init__(self, addresses, timeout=10.0):
        self.addresses = list(addresses)
        self.timeout = timeout
        self.turn = random.randrange(len(self.addresses))
        self.connection = None

    def close(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    def _connect(self, address=None):
        self.close()
        if address is None:
            self.turn = (self.turn + 1) % len(self.addresses)
            address = self.addresses[self.turn]
        self.connection = Connection(address, self.timeout)

    def call(self, *args, seconds=20.0):
        end = time.monotonic() + patience(seconds)
        target = None
        while True:
            if time.monotonic() > end:
                raise TimeoutError(f"no leader took {args[0]} within {seconds} s")
            if self.connection is None or target is not None:
                try:
                    self._connect(target)
                except OSError:
                    self.connection = None
                    target = None
                    time.sleep(0.005)
                    continue
                target = None
            try:
                reply = self.connection.call(*args)
            except (ConnectionLost, TimeoutError):
                self.close()
                raise
            if isinstance(reply, ErrorReply) and reply.definite:
                target = moved_to(reply)
                if target is None:
                    self.close()
                    time.sleep(0.005)
                continue
            return reply


@atexit.register
def _kill_what_is_left():
    for cluster in list(Cluster._live):
        for node in cluster.nodes:
            if node.alive():
                node.process.kill()


class ClusterTestCase(unittest.TestCase):
    """One cluster for all tests of a class. Its folder is kept if a test fails."""

    NODES = 5
    FLAGS = ()
    PASSWORD = None
    SINGLE = False
    SENTINEL = False
    TLS = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.NODES, cls.FLAGS, password=cls.PASSWORD, single=cls.SINGLE, sentinel=cls.SENTINEL, tls=cls.TLS)
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None)

    def setUp(self):
        self.cluster.wait_all()
