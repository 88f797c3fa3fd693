"""The cluster that is attacked, its well-behaved clients, and the verdict on one attack."""

import contextlib
import os
import re
import shutil
import tempfile
import threading
import time
from pathlib import Path

from tests.harness.any_command import MIB, read_commands
from tests.harness.certificates import Authority
from tests.harness.cluster import ROOT, Cluster, until
from tests.harness.memory_limit import limit_memory
from tests.harness.wire import Connection, ConnectionLost, ErrorReply
from tests.hostile.app import PASSWORD

LIMIT = 1024 * MIB
ANSWER_S = 1.0
PATIENCE_S = 120  # a command may run for 30 s, and a follower needs as long again

# Database 1 has the ballast, and the originals of the values that the attacker finds in database 0.
VALUES = """
local text = string.rep('x', 400)
redis.call('SETRANGE', 'app:string', 4e6, 'x')
redis.call('JSON.SET', 'app:json', '$', '[]')
for i = 1, 2500 do
  local element = i == 1 and '1' or i .. text
  redis.call('RPUSH', 'app:list', element)
  redis.call('SADD', 'app:set', element)
  redis.call('ZADD', 'app:zset', i, element)
  redis.call('GEOADD', 'app:geo', i / 1e3, 1, element)
  redis.call('HSET', 'app:hash', i, i == 1 and string.rep(text, 1000) or text)
  redis.call('XADD', 'app:stream', i .. '-1', 'f', text)
  redis.call('JSON.ARRAPPEND', 'app:json', '$', i % 2 == 0 and '{"a":[1,true]}' or '"' .. text .. '"')
  redis.call('PFADD', 'app:hll', i)
  redis.call('BF.ADD', 'app:bf', i)
end
redis.call('XGROUP', 'CREATE', 'app:stream', 'g', 0)
"""
BALLAST = "for i = 1, 400 do redis.call('SETRANGE', ARGV[1] .. i, 10000, 'x') end"


class Failure(Exception):
    pass


def call(connection, *words):
    reply = connection.call(*words)
    if isinstance(reply, ErrorReply):
        raise Failure(f"{words[0]} got {reply}")
    return reply


class Bystander(threading.Thread):
    """A well-behaved client. It reads, and also writes unless it is at a follower's client port."""

    def __init__(self, name, address, tls, writes, nodes):
        super().__init__(name=name, daemon=True)
        self.nodes = nodes
        self.connection = Connection(address, PATIENCE_S, tls)
        call(self.connection, "AUTH", "app", PASSWORD)
        if not writes:
            call(self.connection, "READONLY")
        self.commands = [("GET", "app:bystander"), ("SET", "app:bystander", "x") if writes else ("PING",)]
        self.stop = threading.Event()
        self.answers = 0
        self.lost = None
        self.forget()

    def forget(self):
        self.slowest = (0.0, "")
        self.error = None

    def run(self):
        with self.connection:
            while not self.stop.wait(0.02):
                began, before = time.monotonic(), self.scheduled()
                try:
                    reply = self.connection.call(*self.commands[self.answers % 2])
                except (ConnectionLost, OSError) as error:
                    self.lost = f"{self.name} was disconnected: {error}"
                    return
                if (took := time.monotonic() - began) > self.slowest[0]:
                    spent = zip(self.nodes, before, self.scheduled())
                    loads = (f"n{node.id} ran {b[0] - a[0]:.2f} s and waited {b[1] - a[1]:.2f} s" for node, a, b in spent)
                    self.slowest = (took, f"{self.name} waited {took:.2f} s for a reply; {', '.join(loads)}")
                if isinstance(reply, ErrorReply):
                    self.error = f"{self.name} got {reply}"
                self.answers += 1

    def scheduled(self):
        """How long each main thread has run, and has waited for a core. That tells a busy node from a busy machine."""
        times = []
        for node in self.nodes:
            try:
                times.append([int(ns) / 1e9 for ns in Path(f"/proc/{node.process.pid}/schedstat").read_text().split()])
            except OSError:
                times.append([0, 0])  # the verdict reports that the node has ended
        return times


class Arena(contextlib.ExitStack):
    """Three nodes with default settings, except for passwords, optional TLS and the ports. Nodes 1 and 3 have I/O
    threads, and node 2 has none."""

    def __init__(self, folder):
        super().__init__()
        os.makedirs(folder, exist_ok=True)
        home = tempfile.mkdtemp(prefix="cluster-", dir=folder)
        authority = Authority(home)
        flags = [*authority.server_flags(authority.issue("node"), "allow"), "--tls_auth_clients=no"]
        self.tls = authority.context()
        self.cluster = Cluster(3, flags, home, password="the-password-of-the-operator", sentinel=True)
        self.nodes = self.cluster.nodes
        self.leader = None
        self.has_failed = False
        self.bystanders = []

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.enter_context(limit_memory(self.nodes, LIMIT))
            stack.push(self.stop)
            self.cluster.start()
            self.fill()
            self.push(stack.pop_all())
        return self

    def stop(self, exception, *_):
        self.dismiss_bystanders()
        self.cluster.kill_all()
        # After a failure the logs stay, but not gigabytes of data.
        for folder in [node.data_dir for node in self.nodes] if exception or self.has_failed else [self.cluster.home]:
            shutil.rmtree(folder, ignore_errors=True)

    def fill(self):
        page = Path(ROOT, "docs/operating/security.md").read_text()
        rules = re.search(r"^ACL SETUSER app .*", page, re.M)[0].replace("PASSWORD", PASSWORD).split()
        leader = self.cluster.wait_leader(agreed=True)
        with leader.connect(PATIENCE_S) as admin:
            call(admin, *rules)
            self.commands = sorted(read_commands(admin), key=repr)
            self.permitted = [command for command in self.commands if self.is_permitted(admin, command)]
            call(admin, "SELECT", 1)
            call(admin, "EVAL", VALUES, 0)
            self.keys = sorted(call(admin, "KEYS", "*"))
            self.restore_values(leader)
            while int((memory := leader.info("memory"))["used_memory_dataset"]) < int(memory["maxmemory"]) * 0.9:
                call(admin, "EVAL", BALLAST, 0, f"ballast:{call(admin, 'DBSIZE')}:")

    @staticmethod
    def is_permitted(admin, command):
        arity = call(admin, "COMMAND", "INFO", "|".join(command.words))[0][1]
        reply = admin.call("ACL", "DRYRUN", "app", *command.words, *["app:*"] * (abs(arity) - len(command.words)))
        return not (isinstance(reply, bytes) and b"to run the" in reply)

    def restore_values(self, leader):
        with leader.connect(PATIENCE_S) as admin:
            for words in (("SCRIPT", "FLUSH"), ("FLUSHDB",), ("SELECT", 2), ("FLUSHDB",), ("SELECT", 1)):
                call(admin, *words)
            for key in self.keys:
                until(lambda key=key: admin.call("COPY", key, key, "DB", 0) == 1, PATIENCE_S, f"there is room for {key}")

    def dismiss_bystanders(self):
        for bystander in self.bystanders:
            bystander.stop.set()
        self.bystanders = []

    def lead(self, node_id):
        """A change of the leader closes the connections of the standalone ports, so the bystanders are new."""
        leader = self.nodes[node_id - 1]
        if leader is self.leader:
            return
        self.dismiss_bystanders()
        self.catch_up()
        if self.cluster.wait_leader(agreed=True) is not leader:
            self.cluster.call("RAFT.TRANSFER", node_id)
        until(lambda: self.cluster.wait_leader(agreed=True) is leader, PATIENCE_S, f"{leader} leads")
        self.leader, self.term = leader, leader.raft()["raft_term"]
        for node in self.nodes:
            for port, tls in (("client", self.tls), ("standalone", None)):
                writes = node is leader or port == "standalone"
                name = f"the client at the {port} port of n{node.id}"
                self.bystanders.append(Bystander(name, self.address(node.id, port), tls, writes, self.nodes))
                self.bystanders[-1].start()

    def address(self, node_id, port):
        node = self.nodes[node_id - 1]
        ports = {"client": node.port, "standalone": node.single_port, "peer": node.peer_port, "http": node.http_port}
        return node.sentinel_address if port == "sentinel" else (node.host, ports[port])

    def catch_up(self):
        for node in self.nodes:
            self.cluster.wait_caught_up(node, PATIENCE_S)

    def begin(self):
        for node in self.nodes:
            Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # resets VmHWM
        for bystander in self.bystanders:
            bystander.forget()

    def check_survival(self):
        for node in self.nodes:
            if not node.alive():
                code = node.process.returncode
                raise Failure(f"n{node.id} " + ("was killed for memory" if code == -9 else f"ended with code {code}"))
        if lost := [bystander.lost for bystander in self.bystanders if bystander.lost]:
            raise Failure("; ".join(lost))

    def measurements(self):
        statuses = (Path(f"/proc/{node.process.pid}/status").read_text() if node.alive() else "" for node in self.nodes)
        peaks = (re.search(r"VmHWM:\s*(\d+)", status) for status in statuses)
        slowest = max(bystander.slowest[0] for bystander in self.bystanders)
        return f"peak RSS {'/'.join(str(int(peak[1]) >> 10) if peak else '-' for peak in peaks)} MiB, slowest reply {slowest:.2f} s"

    def judge(self, by_stranger):
        """Waits until the attack has no effect any more, so that the next one is not blamed for it."""
        try:
            until(self.is_at_rest, PATIENCE_S, "the attacker's connections are gone")
            if not by_stranger:
                self.restore_values(self.leader)
            self.catch_up()
            goals = [(bystander, bystander.answers + 2) for bystander in self.bystanders]
            until(lambda: all(one.lost or one.answers >= goal for one, goal in goals), PATIENCE_S, "all clients are served")
            terms = {node.raft()["raft_term"] for node in self.nodes}
        except (OSError, ConnectionLost) as error:
            with contextlib.suppress(TimeoutError):  # the sockets of a process are closed before it has ended
                until(lambda: not all(node.alive() for node in self.nodes), 2, "a node ends")
            self.check_survival()
            raise Failure(f"the operator is not served: {error}") from error
        self.check_survival()
        if terms != {self.term}:
            raise Failure(f"there was an election; {max(bystander.slowest for bystander in self.bystanders)[1]}")
        if by_stranger:
            took, story = max(bystander.slowest for bystander in self.bystanders)
            for problem in (took > ANSWER_S and story, *(bystander.error for bystander in self.bystanders)):
                if problem:
                    raise Failure(problem)

    def is_at_rest(self):
        self.check_survival()
        for node in self.nodes:
            with node.connect(PATIENCE_S) as admin:
                if not admin.call("SCRIPT", "KILL").startswith("NOTBUSY"):
                    return False
            if int(node.info("clients")["connected_clients"]) > len(self.bystanders):
                return False
        return True
