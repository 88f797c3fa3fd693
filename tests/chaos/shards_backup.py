"""The continuous backup of a run with shards, and its two uses: a shard is replaced, and at the end all are restored."""

import contextlib
import glob
import os
import shutil
import time

from tests.chaos.chaos_cluster import START_S, ErrorReply, as_fields, until
from tests.chaos.faults import Fault
from tests.chaos.finale import PROGRESS_S, dataset
from tests.chaos.shards_passwords import INTRUSION, PROBE_KEYS
from tests.chaos.witness import CHANGE_STREAMS_VERSION
from tests.harness.archiver import Archiver, offline, time_between_writes
from tests.harness.shards import ShardedCluster, shard_state

FOUNDERS = 2  # these shards stay, and the clients know only their addresses
CLOCK_MARGIN_NS = 10**9  # by which the time of a log may differ from the wall clock


class Archive(Archiver):
    """Of all shards."""

    def __init__(self, shards):
        super().__init__(shards, os.path.join(shards.run.folder, "archive"), "--snapshot_every=60s", "--interval=2s")
        self.kills = 0

    def catch_up(self, cluster):
        """Waits until the archive has all that this shard has committed."""
        index = int(cluster.wait_leader(PROGRESS_S).raft()["raft_commit_index"])
        pattern = f"{self.directory}/*Z-{cluster.shard_id()}"
        self.wait_for(index, max(until(lambda: glob.glob(pattern), 60, f"the archiver makes {pattern}")))

    def restore(self, out, *flags):
        """Returns the files."""
        result = offline("restore", self.directory, "--out", f"{out}.rdb", *flags)
        if not result["ok"]:
            raise AssertionError(f"restore {' '.join(flags)}: {result}")
        return glob.glob(f"{out}.*rdb")

    @contextlib.contextmanager
    def restored(self, name, *flags):
        """A new cluster from a restore of all shards. Yields its shards by number."""
        with ShardedCluster(0, nodes=1, prepare=self.cluster.secure, start_s=START_S) as copy:
            for file in self.restore(f"{self.directory}-{name}", *flags):
                copy.start_shard(int(file.removesuffix(".rdb").rpartition("-")[2]), [f"--import_rdb={file}"])
            copy.create()
            yield copy.shards


class Moment:
    """A time that the archive of each shard covers. No slot may be moving, and no rule changing."""

    def __init__(self, archive, clusters):
        for cluster in clusters:  # a new shard may have no archive yet
            archive.catch_up(cluster)
        call = time.monotonic_ns()
        self.time = time_between_writes(clusters[0])
        self.interval = {"call": call - CLOCK_MARGIN_NS, "return": time.monotonic_ns() + CLOCK_MARGIN_NS}
        self.rules = rules_of(clusters)
        for cluster in clusters:  # and it may be removed soon
            archive.catch_up(cluster)


def rules_of(clusters):
    """The options of each change stream, and whether it has events."""
    rules = {}
    for cluster in clusters:
        if shard_state(cluster)["cluster_version"] >= CHANGE_STREAMS_VERSION:
            for rule in map(as_fields, cluster.call("RAFT.CHANGES", "LIST")):
                rules[rule["stream"]] = [rule[name] for name in ("prefix", "values", "maxbytes", "keep", "slots")], rule["events"] > 0
    return rules


def keys_of(clusters):
    """A collection is compared by its elements, because a restore may give it another encoding."""
    keys = {}
    for leader in (cluster.wait_leader() for cluster in clusters):
        with leader.connect() as connection:
            for key, (kind, deadline, dump) in dataset(leader).items():
                keys[key] = (kind, deadline, elements(connection, kind, key) or dump)
    return keys


def elements(connection, kind, key):
    if kind == "list":
        return connection.call("LRANGE", key, 0, -1)
    if kind == "zset":
        return connection.call("ZRANGE", key, 0, -1, "WITHSCORES")
    if kind == "set":
        return sorted(connection.call("SMEMBERS", key))
    if kind == "hash":
        words = connection.call("HGETALL", key)
        return sorted(zip(words[::2], words[1::2]))
    return None


def compare_restored(held, restored, problems):
    for key in sorted(held.keys() | restored.keys()):
        if held.get(key) != restored.get(key):
            problems.add("a restore differs", f"{key.decode()} is {held.get(key)!r}, but restored {restored.get(key)!r}")


def served_by(node):
    """The commands that this node does not refuse, of some that a replaced one must refuse."""
    commands = [*(("GET", key) for key in PROBE_KEYS), *(("SET", key, 1) for key in PROBE_KEYS), INTRUSION]
    with node.connect() as connection:
        connection.call("READONLY")
        return [command for command in commands if not isinstance(connection.call(*command), ErrorReply)]


class Backup(Fault):
    """The archiver is killed, and started again."""

    def begin(self):
        self.archive = self.arena.shards.archive
        self.arena.shards.run.log_fault("killing the archiver")
        self.archive.check_running()
        self.archive.kill()
        self.archive.kills += 1

    def heal(self):
        self.archive.start()


class Replace(Fault):
    """A shard is lost, and is replaced from the backup at other addresses. Then its old nodes return.

    A replacement may lose writes in two ways, and the history could not be checked after either. So the clients are
    stopped while the archive catches up, and again until the old nodes have reached another shard. So are the readers of
    the change streams: the old nodes still expire keys, and the replacement reuses the numbers of those events."""

    HOLD_S = (2.0, 5.0)
    HEALED = 3
    is_back = False

    @classmethod
    def draw(cls, source):
        return {"shard": source.randint(1, FOUNDERS)}

    def begin(self):
        self.shards, self.number = self.arena.shards, self.parameters["shard"]
        self.shards.operator.finish_change()
        self.lose()
        self.replace()
        self.bring_back()

    def lose(self):
        # A change of the password that only shard 1 has would be lost with it.
        with self.shards.passwords.idle:
            until(self.shards.settled, PROGRESS_S, "all shards have the same slot map and users")
            self.shards.archive.catch_up(self.cluster)  # so the clients need not wait for a first snapshot
            with self.shards.run.witness.stopped(), self.shards.load.stopped():
                for node in self.cluster.nodes:  # no command that is on its way may be acknowledged later
                    killed = node.call("CLIENT", "KILL", "TYPE", "normal")
                    assert isinstance(killed, int), killed
                self.shards.archive.catch_up(self.cluster)
                self.arena.log("it is lost")
                self.cluster.kill_all()

    def replace(self):
        (file,) = self.shards.archive.restore(self.cluster.home, f"--shard={self.number}")
        new = self.shards.start_replacement(self.number, file)
        survivor = self.shards.arenas[self.number % FOUNDERS + 1].cluster
        self.shards.change("replace", "%s:%d" % new.nodes[0].address, "--yes_i_accept_data_loss", nodes=survivor.node_list)
        self.arena.log("it is replaced")

    def bring_back(self):
        with self.shards.run.witness.stopped(), self.shards.load.stopped():
            self.cluster.start()
            until(lambda: shard_state(self.cluster)["phase"] == "detached", PROGRESS_S, "the old nodes hear that they were replaced")
        self.arena.log("its old nodes are back")
        self.is_back = True
        self.check_old_nodes()
        self.shards.replaced[self.number] += 1

    def check_old_nodes(self):
        for node in self.cluster.nodes:
            if served := served_by(node):
                self.shards.run.fail("a replaced node serves", f"{node} of shard {self.number} has executed {served[0]}")

    def heal(self):
        if not self.is_back:
            return
        self.shards.run.look_at_processes(self.cluster, self.shards.load)
        self.check_old_nodes()
        self.shards.stop_replaced()
        if not self.shards.run.problems:  # a long run would fill the disk; the logs and the archive stay
            for node in self.cluster.nodes:
                shutil.rmtree(node.data_dir)
