"""The sidecar proxy as a process beside a test."""

import os
import subprocess
import tempfile
import urllib.error
import urllib.request

from tests.harness.cluster import CLI, TIME_FACTOR, die_with_parent, patience, until
from tests.harness.ports import HOST, HTTP_OFFSET, free_port_base
from tests.harness.wire import Connection


class Sidecar:
    """A context manager that waits until the proxy is ready. The proxy logs in as the cluster's user. `flags` are
    further arguments, such as for TLS. `path`: a Unix socket to listen on. `nodes`: replaces the cluster's addresses.
    `program`: the raftkv-cli of another release."""

    def __init__(self, cluster, *flags, path=None, nodes=None, program=CLI):
        self.port = free_port_base(1)
        self.address = path or (HOST, self.port)
        self.http_address = f"{HOST}:{self.port + HTTP_OFFSET}"
        self.command = [program, "proxy", "--listen", path or f"{HOST}:{self.port}", "--http", self.http_address]
        if TIME_FACTOR > 1 and "--outcome_timeout_ms" not in str(flags):  # the election timeout is multiplied too
            self.command.append(f"--outcome_timeout_ms={round(30_000 * TIME_FACTOR)}")
        self.command += ["--nodes", nodes or cluster.node_list, *map(str, flags)]
        self.environment = {**os.environ, "RAFTKV_PASSWORD": cluster.password or "", "RAFTKV_USER": cluster.user or ""}
        self.log = tempfile.TemporaryFile("a+")
        self.process = None

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        with self.log:
            self.kill()
            assert self.process.returncode in (0, -9), f"the proxy has failed with code {self.process.returncode}: {self.output()}"

    def spawn(self):
        self.log.truncate(0)
        self.process = subprocess.Popen(self.command, stdout=self.log, stderr=self.log, env=self.environment, preexec_fn=die_with_parent)

    def start(self):
        self.spawn()
        until(lambda: "Ready" in self.output() or self.process.poll() is not None, 20, "the proxy is ready")
        assert self.process.poll() is None, self.output()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def terminate(self):
        """SIGTERM. Returns the exit code."""
        self.process.terminate()
        return self.process.wait(patience(15))

    def output(self):
        return os.pread(self.log.fileno(), 1 << 20, 0).decode()

    def connect(self, timeout=30.0):
        """The connection is not logged in."""
        return Connection(self.address, patience(timeout))

    def get(self, path):
        """The status and the body of an HTTP request."""
        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{self.http_address}{path}", timeout=patience(10))
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.read().decode()

    def metric(self, name):
        """`name` has no prefix: "commands_total"."""
        values = dict(line.split() for line in self.get("/metrics")[1].splitlines() if not line.startswith("#"))
        return int(values["raftkv_proxy_" + name])


class SidecarLink(Connection):
    """The proxy's end of a link (resp/sidecar_protocol.h). Unlike a real proxy, it can leave receipts unacknowledged."""

    SECRET = "s" * 32
    RESUMES_SUBSCRIPTIONS = 2  # the feature that makes PUBLISH a write

    def attach(self, session, connection, first=0, features=0):
        """Returns the stored replies from request `first` on, or None if the leader no longer has them."""
        term = self.call("RAFT.PROXY", "LEADER").split()[0]
        self.send("RAFT.PROXY", "ATTACH", self.SECRET, session, term, connection, first)
        replies = []
        while (frame := self._frame())[0] not in "KF":
            if frame[0] == "R":
                replies.append(frame[1])
        self.session, self.next = session, first + len(replies)
        self.send("START", self.next, 0, 0, features)
        return replies if frame[0] == "K" else None

    def request(self, *args, acknowledged=0):
        """Returns the encoded reply."""
        self.send("SEND", self.session, acknowledged, self.next, 1)
        self.send(*args)
        self.next += 1
        return next(body for kind, body in iter(self._frame, None) if kind == "R")

    def _frame(self):
        header = self._exactly(8)
        if header.startswith(b"-"):
            raise ConnectionRefusedError(header + self._line())
        return chr(header[0]), self._exactly(int.from_bytes(header[2:], "little"))


def count_in(output):
    """How far `redis-cli -r -1 INCR` has counted. Fails if it has printed anything but 1, 2, 3 and so on."""
    lines = output.split("\n")[:-1]
    for number, line in enumerate(lines, 1):
        assert line == str(number), f"reply {number} was {line!r}"
    return len(lines)
