"""The scale test; scripts/dev/scale.sh describes its options, and docs/internals/scale.md its rules."""

import argparse
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import traceback
from pathlib import Path

from scripts.bench.disk import allocated_mib
from scripts.bench.servers import RaftKV, RedisReplacement, key_count
from tests.harness import rdb_payloads
from tests.harness.burst import burst
from tests.harness.cluster import BUILD_DIR, CLI, HOST, die_with_parent, until
from tests.harness.large_data import Mixed, Strings, blocks_in
from tests.harness.memory_attacks import VALUES, Attackers, attacks
from tests.harness.memory_limit import PARENT_GROUP, limit_memory
from tests.harness.wire import ConnectionLost, ErrorReply
from tests.scale.cache_load import SIZES, CacheClient
from tests.scale.report import Report
from tests.scale.steady_load import WRITERS, Writer

GB = 1e9
MIB = 1 << 20
FULLNESS = 0.9  # of maxmemory
# With eviction, even a brief excess over the limit leaves a lasting trace: a missing key.
EVICTION = "--maxmemory-policy=allkeys-lru"
MUST_BE_ZERO = ("evicted_keys", "errorstat_OOM", "raft_digest_mismatches", "raft_digest_undecided", "raft_snapshots_failed")
SOCKET_BYTES_MAX = 32 << 20  # more than the kernel buffers for a paused node


def used_memory(node):
    return int(node.info("memory")["used_memory"])


def raft_number(node, field):
    return int(node.raft()[f"raft_{field}"])


def is_loading(node):
    return node.info("persistence")["loading"] != "0"


class Campaign:
    """What all parts have in common. A subclass provides run_phases(). An exception ends the campaign, whereas it continues
    after Report.fail()."""

    def __init__(self, cluster, data, gigabytes):
        self.cluster, self.data, self.gigabytes = cluster, data, gigabytes
        self.report = Report()
        self.limit_s = 180 + 120 * gigabytes  # of each wait; it only detects a hang

    def run(self):
        """Returns whether the campaign has passed. Keeps the logs in any case, and the data after a failure."""
        self.report.say(f"the data and logs are in {self.cluster.home}")
        try:
            self.run_phases()
        except (Exception, KeyboardInterrupt) as error:
            traceback.print_exc()
            self.report.fail(str(error) or type(error).__name__)
            self.save_info()
        finally:
            self.cluster.kill_all()
        self.report.print_verdict(self.cluster.home)
        if not self.report.failures:
            for path in Path(self.cluster.home).glob("*/*"):
                if path.is_dir():
                    shutil.rmtree(path)
                elif path.name != "server.log":
                    path.unlink()
        return not self.report.failures

    def save_info(self):
        for node in self.cluster.nodes:
            with contextlib.suppress(OSError, ConnectionLost, AssertionError):
                Path(node.home, "info.txt").write_text("".join(f"{name}:{value}\n" for name, value in node.info("everything").items()))

    def wait(self, what, condition, others=()):
        """Fails at once if a node of the cluster, or one of `others`, exits."""

        def holds():
            for node in (*self.cluster.nodes, *others):
                assert node.alive() or node.expected_to_end, f"{node} exited with code {node.process.returncode}:\n{node.log_tail()}"
            self.report.progress(f"waiting until {what}")
            with contextlib.suppress(OSError, ConnectionLost):
                return condition()

        until(holds, self.limit_s, what, pause=0.1)

    def start_alone(self, node):
        replied_at = [time.monotonic()]

        def serves():
            reply = node.call("EXISTS", "no such key")
            replied_at.append(time.monotonic())
            return reply == 0

        self.wait(f"{node} serves", serves, [node.start()])
        silence_s = max(later - earlier for earlier, later in zip(replied_at, replied_at[1:]))
        self.report.say(f"starting {node} took {replied_at[-1] - replied_at[0]:.1f} s, with at most {silence_s:.1f} s between replies")

    def stop(self, node):
        with self.report.step(f"stopping {node}"):
            code = node.terminate(self.limit_s)
        assert code == 0, f"{node} exited with code {code}:\n{node.log_tail()}"

    def write(self, node, *command, reply="OK"):
        with self.report.timed_write(command[0]):
            actual = node.call(*command, timeout=self.limit_s)
        assert actual == reply, f"{command[0]}: {actual}"

    def check_node(self, node, keys):
        fields = node.info("everything")
        counted = {name: fields[name] for name in MUST_BE_ZERO if fields.get(name, "0") != "0"}
        assert not counted, f"{node} reports {counted}"
        found = key_count(node)
        assert found == keys, f"{node} has {found:,} keys instead of {keys:,}"
        used = int(fields["used_memory"])
        self.report.say(
            f"{node} has {keys:,} keys in {used / GB:.2f} GB ({used / int(fields['maxmemory']):.0%} of maxmemory); "
            f"peak memory {node.peak_resident_bytes() / GB:.2f} GB, disk {allocated_mib(node.data_dir) * 2**20 / GB:.2f} GB"
        )

    def read_back(self, node, blocks):
        with self.report.step(f"reading {len(blocks) * self.data.keys_per_block:,} values"), node.connect(self.limit_s) as connection:
            for block in blocks:
                self.data.reads.run(connection, block)
                self.report.progress(f"read block {block} of {blocks.stop}")


class SingleNode(Campaign):
    SAMPLE_INTERVAL = 16  # all keys are counted, and the values of one in so many blocks are read

    def __init__(self, gigabytes, flags):
        super().__init__(RedisReplacement([f"--maxmemory={round(1.25 * gigabytes * GB)}", EVICTION, *flags]), Strings(), gigabytes)

    def run_phases(self):
        node, blocks = self.cluster.nodes[0], blocks_in(self.gigabytes)
        with self.report.phase("dump"):
            self.data.write_dump(Path(node.home, "dump.rdb"), blocks)
        for starts, name in enumerate(("import", "restart"), 1):
            with self.report.phase(name):
                self.start_alone(node)
                self.write(node, "INCR", "starts", reply=starts)
                self.read_back(node, range(starts - 1, blocks, self.SAMPLE_INTERVAL))
                self.check_node(node, blocks * self.data.keys_per_block + 1)
                self.stop(node)


class ThreeNodes(Campaign):
    PHASES = ("rolling_restart", "leader_crash", "follower_snapshot", "replace", "backup_restore", "flush_refill")
    ORDINARY_INTERVAL = 8  # one in so many blocks is written with ordinary commands, and the others with RESTORE

    def __init__(self, gigabytes, flags, phases=PHASES):
        cluster = RaftKV(3, [f"--maxmemory={round(gigabytes * GB / FULLNESS)}", EVICTION, *flags], spare=1)
        super().__init__(cluster, Mixed(), gigabytes)
        self.phases = phases
        self.blocks = self.first_fill_blocks = 0
        self.restores = None
        self.term = None  # only a planned election may change it
        addresses = [*cluster.addresses, (HOST, cluster.spare_ports[0])]
        self.writers = [Writer(i, addresses, lambda: Mixed.random_hash(self.blocks + 1), self.report) for i in range(WRITERS)]

    def run_phases(self):
        self.cluster.start()
        self.term = self.highest_term()
        with contextlib.ExitStack() as load:
            for writer in self.writers:
                load.enter_context(writer)
            # Damage lasts until the flush, so it suffices to read all values before it and at the end.
            for name in ("fill", *self.phases, "read_all"):
                with self.report.phase(name):
                    self.fill()  # data that a node has loaded may take less memory than before
                    getattr(self, name)()
                    self.check()

    def leader(self):
        return self.cluster.wait_leader(self.limit_s)

    def keys(self):
        return self.blocks * self.data.keys_per_block + len(self.writers)

    def wait_ready(self, *nodes):
        goal = raft_number(self.leader(), "applied_index")
        for node in nodes:
            self.wait(f"{node} has caught up", lambda: not is_loading(node) and raft_number(node, "applied_index") >= goal)

    def start(self, node):
        with self.report.step(f"starting {node}"):
            self.wait_ready(node.start())

    def cli(self, *words):
        what = f"raftkv-cli {words[0]}"
        with self.report.step(what), subprocess.Popen([CLI, *map(str, words)], preexec_fn=die_with_parent) as process:
            try:
                self.wait(f"{what} has finished", lambda: process.poll() is not None)
            finally:
                process.kill()
        assert process.returncode == 0, f"{what} exited with code {process.returncode}"

    # The checks

    def wait_for_writers(self):
        for writer in self.writers:
            goal = writer.acknowledged + 2  # the second of these writes has not been sent yet
            self.wait(f"{writer.name} makes progress", lambda: writer.acknowledged >= goal or not writer.is_alive())
            assert writer.is_alive(), f"{writer.name} has stopped"

    def check(self):
        self.wait_for_writers()
        self.wait_ready(*self.cluster.nodes)
        for node in self.cluster.nodes:
            self.check_node(node, self.keys())
        for writer in self.writers:
            writer.verify(self.cluster, writer.acknowledged)
        self.compare_replicas()
        self.check_term()

    def highest_term(self):
        return max(raft_number(node, "term") for node in self.cluster.nodes if node.alive())

    def check_term(self):
        if (term := self.highest_term()) != self.term:
            self.report.fail(f"an unplanned election has raised the term from {self.term} to {term}")
            self.term = term

    @contextlib.contextmanager
    def planned_election(self):
        """A split vote may take several terms, but only the last of them may have a leader."""
        self.check_term()
        yield
        leader = self.leader()
        won = (int(term) for node in self.cluster.nodes for term in re.findall(r"term (\d+): leader,", node.log_text()))
        self.term = min(term for term in won if term > self.term)
        self.report.say(f"{leader} is the new leader")
        self.check_term()

    def compare_replicas(self):
        with self.report.step("comparing the digests"):
            index, skipped = raft_number(self.leader(), "applied_index"), None

            def agree():
                nonlocal skipped
                states = [node.raft() for node in self.cluster.nodes]
                assert all(state["raft_digest_mismatches"] == state["raft_digest_undecided"] == "0" for state in states), "the nodes differ"
                # A node skips a check while it is busy with a periodic one.
                counts = [state["raft_digest_skipped"] for state in states]
                if counts != skipped and all(state["raft_digest_in_progress"] == "0" for state in states):
                    assert self.cluster.call("RAFT.BACKUP", "DIGEST") == "OK"
                    skipped = counts
                return all(int(state["raft_digest_last_ok_index"]) > index for state in states)

            self.wait("all nodes have the same digest", agree)

    # The phases

    def fill(self):
        """Adds blocks until the fullest node has the requested size."""
        with self.leader().connect(self.limit_s) as connection:
            while max(map(used_memory, self.cluster.nodes)) < self.gigabytes * GB:
                assert self.blocks < 2 * blocks_in(self.gigabytes), "the dataset has stopped growing, so keys are being lost or evicted"
                self.add_block(connection)
        self.first_fill_blocks = self.first_fill_blocks or self.blocks

    def add_block(self, connection):
        with self.report.timed_write(f"the pipeline of block {self.blocks}"):
            (self.restores if self.blocks % self.ORDINARY_INTERVAL else self.data.writes).run(connection, self.blocks)
        self.restores = self.restores or self.data.restores(connection)
        self.blocks += 1
        self.report.progress(f"wrote {self.blocks} of about {blocks_in(self.gigabytes)} blocks")

    def rolling_restart(self):
        leader = self.leader()
        for follower in self.cluster.followers():
            self.stop(follower)
            self.start(follower)
        with self.planned_election():
            self.stop(leader)
        self.start(leader)

    def leader_crash(self):
        leader = self.leader()
        with self.planned_election():
            leader.kill()
        self.start(leader)

    def follower_snapshot(self):
        """The follower is paused instead of stopped, so that it must free its old data."""
        leader, follower = self.leader(), self.cluster.followers()[0]
        installed = raft_number(follower, "snapshots_installed")
        follower.pause()
        self.extend_log(leader, SOCKET_BYTES_MAX)
        missed = raft_number(leader, "applied_index")
        self.extend_log(leader, int(leader.call("CONFIG", "GET", "log_tail_bytes")[1]) + (4 << 20))
        with self.report.step("the leader's snapshot"):
            reply = leader.call("SAVE", timeout=self.limit_s)
        assert reply == "OK", f"SAVE: {reply}"
        self.wait(f"the leader stops keeping its log for {follower}", lambda: raft_number(leader, "first_index") > missed)
        follower.resume()
        with self.report.step(f"the catch-up of {follower}"):
            self.wait_ready(follower)
        assert raft_number(follower, "snapshots_installed") > installed, f"{follower} has caught up without a snapshot"

    def extend_log(self, leader, size):
        value = os.urandom(256 << 10)
        for _ in range(size // len(value)):
            self.write(leader, "SET", "filler", value)
        self.write(leader, "DEL", "filler", reply=1)

    def replace(self):
        old, nodes = self.cluster.followers()[-1], self.cluster.node_list
        new = self.cluster.new_node(4)
        self.wait(f"{new} has started", lambda: not is_loading(new))
        addresses = f"--client={HOST}:{new.port}", f"--peer={HOST}:{new.peer_port}"
        self.cli("members", "replace", "--nodes", nodes, "--id", old.id, "--new_id", new.id, *addresses)
        if is_loading(new):
            self.report.fail(f"{old} was removed while {new} was still loading")
        self.stop(old)
        self.cluster.nodes.remove(old)

    def backup_restore(self):
        archive, dump = (Path(self.cluster.home, "backup", name) for name in ("archive", "dump.rdb"))
        archive.mkdir(parents=True)
        acknowledged = [writer.acknowledged for writer in self.writers]
        self.wait_ready(*self.cluster.nodes)  # the backup may come from a follower
        self.cli("backup", "--nodes", self.cluster.node_list, "--to", archive)
        self.cli("restore", archive, "--out", dump)
        with RaftKV(1, [*self.cluster.flags, f"--import_rdb={dump}"]).unstarted() as restored:
            node = restored.nodes[0]
            self.start_alone(node)
            self.read_back(node, range(self.blocks))
            self.check_node(node, self.keys())
            for writer, count in zip(self.writers, acknowledged):
                writer.verify(node, count)

    def flush_refill(self):
        self.read_all()
        leader = self.leader()
        self.write(leader, "FLUSHALL")
        for writer in self.writers:
            writer.first_kept = writer.acknowledged + 1  # the write in flight may have preceded the flush
        self.blocks = 0
        # Not fill(), which would stop early if a node still counted the flushed data.
        with leader.connect(self.limit_s) as connection:
            while self.blocks < self.first_fill_blocks:
                self.add_block(connection)

    def read_all(self):
        self.read_back(self.leader(), range(self.blocks))


class FullCache(ThreeNodes):
    """Keys are evicted all the time, and the kernel kills a node that exceeds its memory."""

    PHASES = ("drift", "bursts", "hostile", "snapshots", "backup", "follower_snapshot", "leader_crash", "rolling_restart", "flush_refill")

    def __init__(self, gibibytes, percent, flags, phases=PHASES):
        self.memory = round(gibibytes * (1 << 30))
        self.maxmemory = self.memory // 100 * percent
        cluster = RaftKV(3, [f"--maxmemory={percent}%", EVICTION, *flags], single=True)
        Campaign.__init__(self, cluster, None, self.maxmemory / GB)
        self.phases, self.term = phases, None
        self.numbers, self.sizes = itertools.count(), itertools.cycle(SIZES)
        self.writers = [CacheClient(i, cluster.addresses, self.report) for i in range(WRITERS)]

    def run(self):
        with limit_memory(self.cluster.nodes, self.memory, control_groups=True):
            return super().run()

    def check(self):
        self.wait_for_writers()
        self.wait_ready(*self.cluster.nodes)
        self.check_term()
        for node in self.cluster.nodes:
            assert raft_number(node, "snapshots_failed") == 0, f"a snapshot of {node} has failed"
        peaks = ", ".join(f"{node.peak_resident_bytes() / self.memory:.0%}" for node in self.cluster.nodes)
        self.report.say(f"the nodes have used at most {peaks} of their memory")

    def add_keys(self, size):
        """Adds this many bytes of values of one size. SETRANGE spares the time to send and log them."""
        length = next(self.sizes)
        with self.leader().connect(self.limit_s) as connection:
            for _ in range(0, size, 4 * MIB):
                writes = [("SETRANGE", f"cache:{next(self.numbers)}", length - 1, "x") for _ in range(4 * MIB // length)]
                with self.report.timed_write("a pipeline of new keys"):
                    errors = [reply for reply in connection.pipeline(writes) if isinstance(reply, ErrorReply)]
                assert not errors, f"a write to the cache failed: {errors[0]}"

    # The phases

    def fill(self):
        while int(self.leader().info("memory")["used_memory_dataset"]) < 0.99 * self.maxmemory:
            self.add_keys(self.maxmemory // 32)
            self.report.progress("filling the cache")

    def drift(self):
        for _ in SIZES:
            self.add_keys(self.maxmemory // len(SIZES))

    def bursts(self):
        value, leader, follower = os.urandom(2 * MIB), self.leader(), self.cluster.followers()[0]
        for address in (leader.address, (follower.host, follower.single_port)):
            for command in (("SET", "options", value), ("HSET", "config", "data", value), ("HGET", "config", "data")):
                with self.report.step(f"a burst of {command[0]}"):
                    failures = burst(address, command, timeout=self.limit_s)
                assert not failures, f"a burst of {command[0]} failed: {failures}"
            with self.report.step("a burst from 800 clients"):
                failures = burst(address, ("SET", "options", value[:200_000]), clients=800, timeout=self.limit_s)
            assert not failures, f"a burst from 800 clients failed: {failures}"

    def hostile(self):
        clients = Attackers(self.cluster, seed=1)
        # The usual list would not fit in the headroom of a small node.
        values = {**VALUES, "list": ("RESTORE", "list", 0, rdb_payloads.list_of_text(150))}

        def attack(names):
            for name in names:
                clients.ask([command for key, command in values.items() if clients.call("EXISTS", key) == 0])
                clients.attack(name)
                clients.ask([("DEL", "out", *clients.call("KEYS", "out*"))])
                self.fill()

        attack(attacks())
        with clients.unread_replies(self.cluster.followers()):
            attack(("sort", "temporary values", "writes in a script"))
        with clients.unread_replies([clients.leader]):
            attack(("large requests",))
        clients.full_buffers()
        clients.random_calls(10)

    def snapshots(self):
        """All nodes take one while the cache is replaced, so they must retain its old values."""
        before = [raft_number(node, "snapshot_index") for node in self.cluster.nodes]
        for node in self.cluster.nodes:
            node.call("BGSAVE")  # it fails only if one is running already
        self.drift()
        for node, index in zip(self.cluster.nodes, before):
            self.wait(f"{node} has taken a snapshot", lambda: raft_number(node, "snapshot_index") > index)

    def backup(self):
        archive = Path(self.cluster.home, "backup", "archive")
        archive.mkdir(parents=True)
        self.cli("backup", "--nodes", self.cluster.node_list, "--to", archive)

    def flush_refill(self):
        self.compare_replicas()
        self.write(self.leader(), "FLUSHALL")
        self.drift()

    def read_all(self):
        self.compare_replicas()


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev/scale.sh", allow_abbrev=False)
    parser.add_argument("part", choices=("cluster", "cache", "single"))
    parser.add_argument("--gigabytes", type=float)
    parser.add_argument("--memory", type=float, default=1)
    parser.add_argument("--percent", type=int, default=70)
    parser.add_argument("--phases", nargs="+", default=[])
    parser.add_argument("--dir", default=os.path.join(BUILD_DIR, "scale"))
    end = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    options, flags = parser.parse_args(sys.argv[1:end]), sys.argv[end + 1 :]
    if options.gigabytes is not None and not 0.02 <= options.gigabytes <= 100:
        parser.error("--gigabytes must be between 0.02 and 100")
    known = {"cluster": ThreeNodes.PHASES, "cache": FullCache.PHASES, "single": ()}[options.part]
    if unknown := [name for name in options.phases if name not in known]:
        parser.error(f"the part '{options.part}' has no phase '{unknown[0]}'")
    if options.part == "cache" and PARENT_GROUP is None:
        parser.error("the part 'cache' needs control groups: run it as root, and with cgroup v2 set RAFTKV_CGROUP")
    phases = [name for name in known if not options.phases or name in options.phases]
    os.environ["RAFTKV_TEST_DIR"] = os.path.abspath(options.dir)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.part == "cluster":
        campaign = ThreeNodes(options.gigabytes or 1.5, flags, phases)
    elif options.part == "cache":
        campaign = FullCache(options.memory, options.percent, flags, phases)
    else:
        campaign = SingleNode(options.gigabytes or 10, flags)
    sys.exit(0 if campaign.run() else 1)


if __name__ == "__main__":
    main()
