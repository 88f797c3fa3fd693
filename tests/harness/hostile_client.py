"""Sends all commands, with all kinds of arguments, to three nodes, and checks how the nodes behave.

    python3 -m tests.harness.hostile_client [--minutes 30] [--seed N] [--flags="--databases=4 ..."]

Each round has a seed of its own. Clients send pipelines, read the replies in time, late or never, and close their
connections without notice. Then all nodes are killed and started again. These rules must hold in each round:

- no node crashes;
- while the clients run, there is always a new leader within a second (of time in which the nodes could run);
- a node never takes much more memory than its settings allow, and frees it once the data are deleted;
- the dataset stays near maxmemory;
- each command has one reply;
- all replicas have the same digest, before the kill and after it.

With --minutes 0 there is one round. Each problem is printed with its seed, and with the folder that contains the logs,
the data and the last pipelines. The last line says how many rounds and calls there were. Exit code 1: there was a
problem.
"""

import argparse
import json
import multiprocessing
import os
import random
import resource
import signal
import socket
import sys
import threading
import time

from tests.harness.any_command import Calls, pipeline, read_commands
from tests.harness.cluster import MEMORY_FACTOR, SANITIZED, TIME_FACTOR, Cluster, die_with_parent, until, waited_s
from tests.harness.wire import Connection, ConnectionLost, ErrorReply, encode, moved_to

MIB = 1 << 20
MAXMEMORY = 200 * MIB
# Writes may exceed the limit by a quarter, and the spare room of strings is counted late.
DATASET_MAX = MAXMEMORY * 3 // 2
# The dataset, the same again for values that replies hold, and the replies that clients do not read.
RESIDENT_MAX = 1500 * MIB * MEMORY_FACTOR
REST_MAX = 150 * MIB * MEMORY_FACTOR
WITHOUT_LEADER_S = 1.0 * TIME_FACTOR
ANSWER_S = 60 * TIME_FACTOR
CLIENTS = 4

# These work as intended: they end the node or the connection, make all clients wait, connect to other machines, or
# change the members.
NOT_SENT = (
    *("shutdown", "client pause", "migrate", "sync", "psync", "raft.import begin"),
    *("raft.members add", "raft.members remove", "raft.members promote", "raft.members update"),
)
# After these commands, a connection may get another number of replies, or none for a long time.
UNEVEN = {"subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe", "quit", "monitor"}
WAITING = {"wait", "waitaof", "save", "raft.transfer"}


class Finding(Exception):
    pass


def first_words(call):
    return str(call[0]).lower(), str(call[1]).lower() if len(call) > 1 else ""


class Client:
    """One hostile client. It sends one pipeline after the other, each on a new connection."""

    def __init__(self, addresses, commands, seed, folder):
        self.addresses = addresses
        self.random = random.Random(seed)
        self.calls = Calls(commands, seed)
        self.last = os.path.join(folder, f"client-{seed}.last")
        self.waiting = {str(c.words[0]) for c in commands if "blocking" in c.flags} | WAITING
        self.sent = 0

    def run(self, until_time):
        while time.monotonic() < until_time:
            address = self.random.choice(self.addresses)
            data, calls = pipeline(self.calls, self.random.choice((1, 10, 100, 300)))
            with open(self.last, "w") as file:
                for call in calls:
                    file.write(f"{[word[:200] for word in call]}\n")
            try:
                self.talk(address, data, calls)
            except (ConnectionLost, OSError):
                time.sleep(0.05)  # the node may be down, or another client has ended this connection
            self.sent += len(calls)

    def talk(self, address, data, calls):
        with Connection(address, timeout=10) as connection:
            session = connection.call("RAFT.SESSION", "OPEN", "TTL", "60")
            if isinstance(session, int):
                self.calls.session = str(session)
            if self.random.random() < 0.3:
                connection.call("READONLY")
            manner = self.random.random()
            if manner < 0.15:
                self.never_read(connection, data)
            else:
                self.read_all(connection, data, calls, 0 if manner < 0.8 else self.random.random() * 2)
            if self.random.random() < 0.5:
                connection.socket.settimeout(5)
                connection.call("RAFT.SESSION", "CLOSE", self.calls.session)

    def never_read(self, connection, data):
        connection.socket.settimeout(0.5)
        try:
            for _ in range(self.random.choice((1, 1, 20))):
                connection.socket.sendall(data)
        except socket.timeout:
            pass  # the server stops reading, as it should
        connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")  # by a reset

    def read_all(self, connection, data, calls, wait):
        """Reads one reply for each command, sometimes late. After that the connection must work as a new one."""
        names = [first_words(call) for call in calls]
        scripts = b"".join(str(word).lower().encode() for call in calls for word in call[3:4] if call[0] == "EVAL")
        patient = all(name not in self.waiting for name, _ in names) and not any(
            name.encode() in scripts for name in self.waiting
        )
        even = patient and not any(name in UNEVEN or (name, inner) == ("client", "reply") for name, inner in names)
        token = os.urandom(8).hex()
        # Beside a long script ECHO gets BUSY. The error for an unknown command comes in any case, so it marks the end.
        ending = encode("RESET") + encode("ECHO", token) + encode(token)
        connection.socket.settimeout(ANSWER_S if patient else 1)
        sender = threading.Thread(target=self.send, args=(connection, data + ending), daemon=True)
        sender.start()
        time.sleep(wait)
        count, echo = 0, None
        try:
            while not (isinstance(reply := connection.skim(), ErrorReply) and token in reply):
                count, echo = count + 1, reply
        except TimeoutError as error:
            if patient:
                raise Finding(f"{count} replies to {len(calls)} commands, and then none for {ANSWER_S} s") from error
        else:
            if even and count != len(calls) + 2:
                raise Finding(f"{count - 2} replies to {len(calls)} commands")
            if echo != token.encode() and not (isinstance(echo, ErrorReply) and echo.code == "BUSY"):
                raise Finding(f"after RESET, ECHO got {echo!r}")
        finally:
            connection.socket.shutdown(socket.SHUT_RDWR)
            sender.join()

    def send(self, connection, data):
        try:
            connection.socket.sendall(data)
        except OSError:
            pass  # the reader gets the same error


def client_process(result, addresses, commands, seed, folder, seconds):
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    client = Client(addresses, commands, seed, folder)
    finding = None
    try:
        client.run(time.monotonic() + seconds)
    except (Finding, AssertionError, ValueError) as error:  # the last two are raised for an invalid reply
        finding = f"{type(error).__name__}: {error}"
    with open(result, "w") as file:
        never = {how: [repr(command) for command in rest] for how, rest in client.calls.never.items()}
        json.dump({"sent": client.sent, "finding": finding, "never": never}, file)


class Watch:
    """Writes all the time. Measures the longest time without an acknowledged write, how long the nodes could not
    run in that time, and how much memory they take."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.connection = None
        self.address = cluster.nodes[0].address
        self.stop = threading.Event()
        self.finding = None
        self.longest = 0.0
        self.resident = 0
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
        if self.connection is not None:
            self.connection.close()

    def run(self):
        last, waited = time.monotonic(), self.waited()
        while not self.stop.is_set():
            served = self.write()
            now = time.monotonic()
            if served:
                gap = now - last
                if gap > self.longest:
                    self.longest = gap
                if gap > WITHOUT_LEADER_S:
                    self.judge(gap, waited, self.waited())
                last, waited = now, self.waited()
            elif now - last > 30 * TIME_FACTOR:
                self.finding = "nobody took a write for 30 s"
                return
            time.sleep(0.01)

    def write(self):
        try:
            if self.connection is None:
                self.connection = Connection(self.address, timeout=0.5)
            reply = self.connection.call("SET", "watch", "x")
        except (ConnectionLost, OSError):
            reply = ErrorReply("CLUSTERDOWN")
            self.drop()
        if not isinstance(reply, ErrorReply) or reply.code == "OOM":
            return True
        self.drop()
        self.end_script()
        self.address = moved_to(reply) or random.choice(self.cluster.addresses)
        return False

    def end_script(self):
        """Some scripts never end by themselves: an operator would kill them."""
        try:
            with Connection(self.address, timeout=0.5) as connection:
                connection.call("SCRIPT", "KILL")
                connection.call("FUNCTION", "KILL")
        except (ConnectionLost, OSError):
            pass  # the node may be down

    def drop(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    def waited(self):
        """By node: how long its loop was ready to run but had no core. Also measures the memory."""
        times = {}
        for node in self.cluster.nodes:
            times[node.id] = waited_s(node.process.pid)
            try:
                self.resident = max(self.resident, node.resident_bytes())
            except (OSError, AssertionError):
                pass  # the node has ended, which is reported elsewhere
        return times

    def judge(self, gap, before, after):
        """A write needs the leader and one more node, so the two nodes that waited longest are subtracted."""
        waits = sorted(after[node] - before[node] for node in after)
        own = gap - sum(waits[-2:])
        print(f"  no write for {gap:.2f} s, of which nodes waited for a core {waits}", flush=True)
        if own > WITHOUT_LEADER_S:
            self.finding = f"nobody took a write for {gap:.2f} s, though the nodes could run for {own:.2f} s of it"


def limit_memory():
    """Runs in each new server, so that an error ends the server and does not use up the machine's memory."""
    die_with_parent()
    if not SANITIZED:  # sanitizers reserve terabytes
        resource.setrlimit(resource.RLIMIT_AS, (6 << 30, 6 << 30))


class Round:
    def __init__(self, seed, seconds, flags):
        self.seed = seed
        self.seconds = seconds
        self.random = random.Random(seed)
        self.flags = [
            f"--maxmemory={MAXMEMORY}",
            "--digest_interval_s=1",
            "--busy_reply_threshold=100",
            "--log_cache_bytes=8388608",
            f"--snapshot_entries={self.random.choice((200, 5000, 1000000))}",
            *flags,
        ]
        self.sent = 0
        self.longest = 0.0
        self.resident = 0

    def run(self):
        cluster = self.cluster = Cluster(3, self.flags, single=True)
        for node in cluster.nodes:
            node.at_birth = limit_memory
        with cluster:
            cluster.wait_leader(agreed=True)
            with cluster.nodes[0].connect(60) as connection:
                commands = [c for c in read_commands(connection) if repr(c) not in NOT_SENT]
            self.never = {how: {repr(command) for command in commands} for how in ("sent", "in scripts")}
            self.storm(commands)
            self.settle("after the storm")
            for node in cluster.nodes:
                node.kill()
            started = time.monotonic()
            for node in cluster.nodes:
                node.start()
            cluster.wait_all(60)
            self.restart_s = time.monotonic() - started
            self.settle("after the restart")
            self.empty()

    def storm(self, commands):
        cluster = self.cluster
        leader = cluster.wait_leader()
        addresses = [leader.address] * 6 + cluster.addresses + [(leader.host, node.single_port) for node in cluster.nodes]
        results = [os.path.join(cluster.home, f"client-{i}.json") for i in range(CLIENTS)]
        context = multiprocessing.get_context("fork")
        with Watch(cluster) as watch:
            clients = [
                context.Process(
                    target=client_process,
                    args=(result, addresses, commands, self.seed * CLIENTS + i, cluster.home, self.seconds),
                    daemon=True,
                )
                for i, result in enumerate(results)
            ]
            for client in clients:
                client.start()
            try:
                while any(client.is_alive() for client in clients):
                    self.look(watch)
                    time.sleep(0.1)
            finally:
                for client in clients:
                    client.kill()
                    client.join()
        self.longest, self.resident = watch.longest, watch.resident
        for result in results:
            with open(result) as file:
                told = json.load(file)
            self.sent += told["sent"]
            for how, names in told["never"].items():
                self.never[how] &= set(names)
            if told["finding"]:
                raise Finding(told["finding"])
        self.look(watch)

    def look(self, watch):
        for node in self.cluster.nodes:
            if not node.alive():
                raise Finding(f"{node} ended, exit code {node.process.returncode}")
        if watch.finding:
            raise Finding(watch.finding)
        if watch.resident > RESIDENT_MAX:
            raise Finding(f"a node takes {watch.resident // MIB} MiB")
        for node in self.cluster.nodes:
            try:
                memory = node.info("memory")
            except (ConnectionLost, OSError, AssertionError):
                continue  # a node that ends or hangs is reported above
            counted = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
            if counted > DATASET_MAX:
                raise Finding(f"the dataset of {node} takes {counted // MIB} MiB")

    def settle(self, when):
        """Waits until all nodes have applied the same entries and have compared a digest. A node that is busy with
        one check skips the next one, and the leader starts no check without writes. That is why this writes."""
        self.cluster.wait_leader(60, agreed=True)
        goal = None
        for node in self.cluster.nodes:

            def compared():
                nonlocal goal
                leader = self.cluster.wait_leader()
                if leader.call("SET", "settled", when) == "OK" and goal is None:
                    goal = int(leader.raft()["raft_last_index"])
                fields = node.raft()
                if int(fields["raft_digest_mismatches"]) or int(fields["raft_digest_undecided"]):
                    raise Finding(f"{node} differs {when}: {fields['raft_digest_last_mismatch']}")
                return goal is not None and int(fields["raft_digest_last_ok_index"]) >= goal

            until(compared, 60, f"{node} compares its digest with the others' {when}", pause=0.5)

    def empty(self):
        leader = self.cluster.wait_leader()
        leader.call("FLUSHALL", timeout=60)
        leader.call("SCRIPT", "FLUSH", timeout=60)
        for node in self.cluster.nodes:
            self.cluster.wait_caught_up(node)
            rest = lambda node=node: int(node.info("memory")["allocator_allocated"])
            try:
                until(lambda: rest() < REST_MAX, 30, "memory comes back")
            except TimeoutError as error:
                raise Finding(f"{node} still takes {rest() // MIB} MiB without data") from error


def run_round(seed, seconds, flags=()):
    """Runs a round. Raises a Finding that names the seed if something is wrong."""
    trial = Round(seed, seconds, flags)
    try:
        trial.run()
    except (Finding, AssertionError, TimeoutError) as error:
        raise Finding(f"seed {seed}: {error}") from error
    return trial


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seconds", type=float, default=20, help="of each round (20)")
    parser.add_argument("--seed", type=int, help="of the first round (drawn)")
    parser.add_argument("--flags", default="", help="for every server")
    options = parser.parse_args()
    seed = options.seed if options.seed is not None else random.randrange(1_000_000)
    started, rounds, sent, found = time.monotonic(), 0, 0, 0
    while rounds == 0 or time.monotonic() - started < options.minutes * 60:
        rounds += 1
        try:
            trial = run_round(seed, options.seconds, options.flags.split())
        except Finding as finding:
            found += 1
            print(f"FOUND by {finding}", flush=True)
        else:
            sent += trial.sent
            print(
                f"seed {seed}: {trial.sent} calls, no leader for {trial.longest:.2f} s at most, "
                f"{trial.resident // MIB} MiB at most, restart in {trial.restart_s:.1f} s",
                flush=True,
            )
        seed += 1
    minutes = (time.monotonic() - started) / 60
    print(f"{rounds} rounds, {sent} calls in {minutes:.1f} minutes: {found or 'nothing'} found")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main()
