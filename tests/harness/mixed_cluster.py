"""One cluster with a node of each of several builds: see scripts/dev/mixed_cluster.sh."""

import argparse
import itertools
import json
import os
import random
import signal
import subprocess
import sys

from tests.harness.any_command import read_commands
from tests.harness.archiver import Archiver
from tests.harness.cluster import Cluster, Node, patience, until
from tests.harness.mixed_writes import families
from tests.harness.wire import ErrorReply

DATABASES = 1024
FLAGS = ["--digest_interval_s=1", f"--databases={DATABASES}", "--session_reply_bytes=1MiB"]
# These would delete the evidence, connect to other servers, or are not allowed in RAFT.ONCE.
NOT_SENT = ("flush", "swapdb", "migrate", "raft.", "function")
# A node that differs repairs itself with a snapshot. After that its digest agrees, and only these counters tell.
SIGNS_OF_DIVERGENCE = ("raft_digest_mismatches", "raft_digest_undecided", "raft_snapshots_installed")


def server_of(build):
    return os.path.join(build, "raftkv-server")


def use_build(node, build):
    node.arguments = lambda: [server_of(build), *Node.arguments(node)[1:]]


def text_of(word):
    return (word.decode("latin-1") if isinstance(word, bytes) else str(word)).lower()


class Writer:
    """A later write must not hide a difference. So each list of calls gets its own database, and RAFT.ONCE makes
    each reply a part of the digest."""

    def __init__(self, cluster, seed, first_database=0):
        self.seeds = itertools.count(seed)
        self.databases = itertools.cycle(range(first_database, DATABASES))
        with cluster.wait_leader().connect() as connection:
            commands = [command for command in read_commands(connection) if not command.words[0].startswith(NOT_SENT)]
        self.writes = [command for command in commands if "write" in command.flags and "blocking" not in command.flags]
        self.names = {command.words[0] for command in self.writes} | {"eval"}

    def round(self, leader):
        """Returns how many writes have succeeded."""
        with leader.connect() as connection:
            return sum(self.send(connection, *family) for family in families(next(self.seeds), self.writes).items())

    def send(self, connection, family, calls):
        assert connection.call("SELECT", next(self.databases)) == "OK"
        session = connection.call("RAFT.SESSION", "OPEN")
        writes = [call for call in calls if call and text_of(call[0]) in self.names]
        replies = connection.pipeline([["RAFT.ONCE", session, number, *call] for number, call in enumerate(writes, 1)])
        assert len(replies) == len(writes), f"{family}: the connection was lost"
        errors = [reply for reply in replies if isinstance(reply, ErrorReply)]
        assert not any(error.definite or error.code == "UNKNOWN" for error in errors), f"{family}: the leader has changed"
        assert len(errors) < len(replies), f"{family}: all writes have failed: {errors[:3]}"
        return len(replies) - len(errors)


def agreed_digest(cluster):
    """Waits for a digest that all nodes have computed after the writes so far. Returns its index and its value."""
    leader = cluster.wait_leader()
    goal = int(leader.raft()["raft_last_index"])
    digests = {}

    def complete_index():
        leader.call("SET", "one", "more")  # only a write starts another check
        for node in cluster.nodes:
            fields = node.raft()
            for name in SIGNS_OF_DIVERGENCE:
                assert fields[name] == "0", f"{node} has {name}:{fields[name]} {fields['raft_digest_last_mismatch']}"
            digests.setdefault(int(fields["raft_digest_last_index"]), {})[node] = fields["raft_digest_last_value"]
        return next((index for index, found in digests.items() if index > goal and len(found) == len(cluster.nodes)), None)

    index = until(complete_index, 30, "all nodes compute a digest at the same index", pause=0.2)
    assert len(set(digests[index].values())) == 1, f"the digests at index {index} differ: {digests[index]}"
    return index, digests[index][leader]


def make_leader(cluster, node):
    def leads():
        leader = cluster.wait_leader()
        if leader is not node:
            leader.call("RAFT.TRANSFER", node.id)
        return leader is node

    until(leads, 20, f"{node} leads", pause=0.2)


def restored_digest(build, archive, index, out):
    """Runs the server as raftkv-cli restore does, because an emulated raftkv-cli can't start another program."""
    flags = ["--restore", f"from={archive}", f"before_index={index + 1}", f"out={out}", "json=true"]
    done = subprocess.run([server_of(build), *flags], capture_output=True, text=True, timeout=patience(60))
    assert done.returncode == 0, f"{build} can't restore the backup: {done.stdout} {done.stderr}"
    os.remove(out)
    return json.loads(done.stdout)["digest"]


def check_leaders_and_backup(cluster, builds, writer, rounds):
    """No node has a new snapshot yet, so each restore replays all writes."""
    with Archiver(cluster, os.path.join(cluster.home, "backup")) as archiver:
        for node, build in zip(cluster.nodes, builds):
            make_leader(cluster, node)
            written = sum(writer.round(node) for _ in range(rounds))
            index, digest = agreed_digest(cluster)
            print(f"{build} led for {written} writes: all nodes have {digest}", flush=True)
        archiver.wait_for(index)
    for build in builds:
        restored = restored_digest(build, archiver.directory, index, os.path.join(cluster.home, "restored.rdb"))
        assert restored == digest, f"{build} restores {restored} instead of {digest}"
        print(f"{build} restores the backup to that digest", flush=True)


def check_data_directories(cluster, builds, writer):
    """Each build opens a directory in which each other build has left a snapshot, and a log after it."""
    for (node, own), (witness, other) in itertools.combinations(zip(cluster.nodes, builds), 2):
        make_leader(cluster, witness)
        for before, after in ((own, other), (other, own)):
            assert node.call("SAVE", timeout=60) == "OK"
            writer.round(witness)
            cluster.wait_caught_up(node)
            node.kill()
            use_build(node, after)
            node.start()
            cluster.wait_all()
            agreed_digest(cluster)
            print(f"{after} opens the data directory of a killed {before}", flush=True)


def main():
    parser = argparse.ArgumentParser(prog="mixed_cluster.sh")
    parser.add_argument("builds", nargs="+", type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("--rounds", type=int, default=2)
    options = parser.parse_args()
    if len(options.builds) < 2 or options.rounds < 1:
        parser.error("this needs at least two builds and one round")
    print(f"seed {options.seed}", flush=True)
    cluster = Cluster(len(options.builds), FLAGS)
    for node, build in zip(cluster.nodes, options.builds):
        use_build(node, build)
    with cluster:
        writer = Writer(cluster, options.seed)
        check_leaders_and_backup(cluster, options.builds, writer, options.rounds)
        check_data_directories(cluster, options.builds, writer)
    print("ok")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main()
