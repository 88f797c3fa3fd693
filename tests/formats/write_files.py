"""Writes the data directory and the archive that released_files_test.py reads, and records their digests.

Run it once for each new cluster version, with the build that is released:

    python3 -B -m tests.formats.write_files
"""

import glob
import json
import os
import re
import struct
import tarfile
import tempfile

from tests.harness.archiver import Archiver, online
from tests.harness.cluster import ROOT, Cluster, newest_cluster_version, until
from tests.harness.mixed_cluster import FLAGS, Writer
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.sidecar import SidecarLink
from tests.harness.wire import ErrorReply, encode
from tests.integration.cluster.clock_test import DAY_S, cluster_with_clocks
from tests.integration.cluster.poison_command_test import POISON, ROOM, address_space, limit_later_processes
from tests.integration.storage.released_files_test import PROXY_SESSION_TTL_S, restored_digests

YEAR_2200_S = 7_258_118_400
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function(keys) return redis.call('incr', keys[1]) end)"
ENTRY_KINDS = ("no-op", "commands", "membership", "digest check", "digest verdict", "skip", "clock reset")


def run(target, *commands):
    """Returns the last reply. A command is a tuple, or words separated by spaces."""
    for command in commands:
        reply = target.call(*(command.split() if isinstance(command, str) else command))
        assert not isinstance(reply, ErrorReply), f"{command}: {reply}"
    return reply


def write_every_type(target, prefix):
    """Each container in its small and in its large encoding."""
    for size, count in (("small", 3), ("large", 600)):
        key, numbers = f"{prefix}:{size}", range(1, count + 1)
        pairs = [word for number in numbers for word in (number, f"m{number}")]
        run(target, ("SET", f"{key}:string", "text" * count, "EXAT", YEAR_2200_S), ("INCRBY", f"{key}:integer", count))
        run(target, ("RPUSH", f"{key}:list", *pairs), ("SADD", f"{key}:set", *pairs), ("SADD", f"{key}:intset", *numbers))
        run(target, ("HSET", f"{key}:hash", *pairs), ("HSET", f"{key}:timed", *pairs), ("ZADD", f"{key}:zset", *pairs))
        run(target, f"HEXPIREAT {key}:timed {YEAR_2200_S} FIELDS 2 1 2", f"GEOADD {key}:geo 13.4 52.5 here")
        run(target, ("PFADD", f"{key}:hll", *range(count * 5)), ("BF.INSERT", f"{key}:bloom", "CAPACITY", 4, "ITEMS", *numbers))
        run(target, ("JSON.SET", f"{key}:json", "$", json.dumps({"list": [*numbers], "real": 1.5, "text": "é", "none": None})))
        stream = f"{key}:stream"
        run(target, *(f"XADD {stream} {number}-1 field value" for number in numbers[:150]), f"XADD {stream} IDMP p one * a b")
        run(target, f"XGROUP CREATE {stream} g 0", f"XREADGROUP GROUP g c COUNT 2 STREAMS {stream} >")
        run(target, f"XNACK {stream} g FAIL IDS 1 1-1", f"XDEL {stream} 3-1")


def write_other_state(target, name):
    """Sessions, scripts, libraries, users, settings and the records of backups."""
    session = run(target, "RAFT.SESSION OPEN")
    script = run(target, ("SCRIPT", "LOAD", f"return redis.call('incr', KEYS[1]) -- {name}"))
    run(target, ("FUNCTION", "LOAD", LIBRARY % (name, name)), ("ACL", "SETUSER", name, "on", ">secret", "~*", "+get", "(+set ~own)"))
    run(target, ("RAFT.ONCE", session, 1, "INCR", "{b}once"), ("RAFT.ONCE", session, 2, "EVALSHA", script, 1, "{b}once"))
    run(target, ("EVAL", "return redis.call('set', KEYS[1], 'script')", 1, "{b}eval"), f"FCALL {name} 1 {{b}}{name}")
    run(target, f"CONFIG SET maxmemory-samples {len(name)} notify-keyspace-events Kl", f"RAFT.BACKUP EXPECT {name} 0")
    if int(re.search(rb"raft_cluster_version:(\d+)", run(target, "INFO raft"))[1]) >= 5:  # the rollback test has an older version
        run(target, ("CONFIG", "SET", "maxmemory-evict-only", f"1/* */{name}:*", "maxmemory-no-evict", ""))


def write_change_streams(target, tag):
    """A rule with every option, one that has dropped unread events, and one that was deleted. Returns their slots."""
    key = f"{{{tag}}}"
    slot = run(target, f"CLUSTER KEYSLOT {key}")
    slots = f"{slot - 1}-{slot + 1}"
    options = f"ONLY put,expired VALUES 1kb MAXBYTES 1MiB KEEP SLOTS {slots}"
    run(target, f"RAFT.CHANGES SET {key}options PREFIX {key}: {options}", f"RAFT.CHANGES SET {key}ended PREFIX {key}:")
    run(target, f"RAFT.CHANGES SET {key}dropped PREFIX {key}: VALUES 4096 MAXBYTES 4096", f"XGROUP CREATE {key}dropped g 0")
    run(target, *[("SET", f"{key}:string", "text" * 500)] * 5, f"HSET {key}:hash a b", f"DEL {key}:hash")
    run(target, f"RAFT.CHANGES DEL {key}ended")
    assert any(fields[1] == b"gap" for _, fields in run(target, f"XRANGE {key}dropped - +"))
    return slots


def write_receipts(cluster, name):
    """Three connections of a sidecar proxy, which has acknowledged none, some and all of their replies."""
    session = run(cluster, f"RAFT.SESSION OPEN TTL {PROXY_SESSION_TTL_S}")
    renew = f"RAFT.PROXY RENEW {SidecarLink.SECRET} {session}"
    run(cluster, f"SET {name}:proxy-session {session}", renew)
    for connection in (1, 2, 3):
        key = f"{name}:proxied:{connection}"
        with SidecarLink(cluster.wait_leader().address) as link:
            assert link.attach(session, connection) == []
            for command in ("CLIENT SETNAME app", f"GET {key}", f"INCR {key}", "MULTI", f"INCR {key}", "EXEC"):
                link.request(*command.split())
            link.request("EVAL", "return redis.call('incr', KEYS[1])", 1, key, acknowledged=6 if connection == 2 else 0)
    run(cluster, f"{renew} 3 {2**64 - 1}")


def write_messages(cluster, name):
    """Logged messages from every source, and the cutoffs for a new proxy and for a subscriber that has left."""
    leader, session = cluster.wait_leader(), run(cluster, "RAFT.SESSION OPEN")
    run(cluster, f"RAFT.PROXY RENEW {SidecarLink.SECRET} {session}")
    with SidecarLink(leader.address) as link:
        assert link.attach(session, 1, features=link.RESUMES_SUBSCRIPTIONS) == []
        commands = ("PUBLISH news plain", "SPUBLISH news shard", "MULTI", "PUBLISH news queued", f"INCR {name}:published", "EXEC")
        replies = [link.request(*command.split()) for command in commands]
        replies.append(link.request("EVAL", "return redis.call('publish', 'news', 'script')", 0))
        link.request("SUBSCRIBE", "news")
    until(lambda: run(cluster, "PUBSUB NUMSUB news")[1] == 0, 10, "the cutoff is committed")
    with SidecarLink(leader.address) as link:
        assert link.attach(session, 1) == replies, "only a logged message has a receipt"
    run(cluster, f"RAFT.SESSION CLOSE {session}")


def write_options_of_version_3(cluster):
    """The conditional writes run on absent and existing keys. RAFT.ONCE makes their replies a part of the digest."""
    session = run(cluster, "RAFT.SESSION OPEN")
    run(cluster, *(f"XADD limited {number}-1 field {'v' * 40}" for number in range(1, 40)), "XGROUP CREATE limited g 0")
    run(cluster, *(f"XREADGROUP GROUP g c {limit} STREAMS limited >" for limit in ("MAXCOUNT 2", "MAXSIZE 1", "MAXSIZE 500")))
    calls = ["INCREX bounded XX", "INCREX bounded NX", "INCRBY replaced 5", "MOVE replaced 1002 REPLACE"]
    run(cluster, *(f"RAFT.ONCE {session} {number} {call}" for number, call in enumerate(calls * 2, 1)))
    run(cluster, "CONFIG SET maxmemory-policy volatile-lrm")


def write_predecessors(sharded):
    """A rival and a superseded cluster. Nothing listens at their addresses."""
    topology = re.search(r"(?ms)^cluster_id .*", shard_state(sharded.shards[1])["record"]).group()
    lines = "predecessors 1\npredecessor rival 127.0.0.1 1 0\npredecessor superseded 127.0.0.1 2 1\n"
    run(sharded.shards[1], ("RAFT.SHARD", "LEARN", topology + lines))
    until(lambda: all(lines in shard_state(shard)["record"] for shard in sharded.shards.values()), 30, "all shards log them")


def write_rare_records(cluster):
    """Records that remove state, a transaction, an expiry and an eviction."""
    write_other_state(cluster, "removed")
    run(cluster, "FUNCTION FLUSH", "SCRIPT FLUSH")
    write_other_state(cluster, "removed")
    run(cluster, "FUNCTION DELETE removed", "ACL DELUSER removed", "RAFT.BACKUP END removed")
    run(cluster, ("RAFT.SESSION", "CLOSE", run(cluster, "RAFT.SESSION OPEN")), "SET evicted 1", "RAFT.EVICT allkeys evicted")
    with cluster.wait_leader().connect() as connection:
        run(connection, "MULTI", "SELECT 1000", "SET a 1", "FLUSHDB", "SET b 2", "SWAPDB 1000 1001", "EXEC")
    run(cluster, "SET expired 1 PX 1")
    until(lambda: int(cluster.wait_leader().info("stats")["expired_keys"]) > 0, 10, "the key expires")


def log_digest(cluster):
    """Has the cluster log its digest, which a replay verifies. Returns the index of that check."""
    leader = cluster.wait_leader()
    before = int(leader.raft()["raft_last_index"])
    run(leader, "RAFT.BACKUP DIGEST")
    return until(lambda: (index := int(leader.raft()["raft_digest_last_ok_index"])) > before and index, 30, "a digest")


def reset_clock(cluster):
    (node,) = cluster.nodes
    node.kill()
    node.set_clock(DAY_S)
    cluster.start()
    run(cluster, "SET tomorrow 1")
    node.set_clock(0)
    until(lambda: "back by" in str(cluster.call("RAFT.RESETCLOCK")), 10, "the leader notices the wrong time")
    run(cluster, "RAFT.RESETCLOCK CONFIRM")


def entry_kinds(node, first):
    """Reads the log in the format of docs/reference/archive-format.md."""
    kinds = set()
    while records := run(node, ("RAFT.BACKUP", "LOG", first, 1 << 20))[3]:
        while records:
            _, index, _, _, kind, length = struct.unpack_from("<QQQQII", records)
            kinds.add(ENTRY_KINDS[kind if kind < 3 else 2 + records[40]])
            first, records = index + 1, records[40 + length :]
    return kinds


def write_data_directory(out):
    """A snapshot and the log after it, as kill -9 leaves them. Returns the indexes of the logged digests."""
    cluster = cluster_with_clocks(0)
    cluster.flags += [*FLAGS, "--digest_interval_s=0", "--maxmemory=0", "--flush_keep_s=0", "--lfu-decay-time=7"]
    with cluster:
        (node,) = cluster.nodes
        write_every_type(cluster, "snapshot")
        write_other_state(cluster, "early")
        write_change_streams(cluster, "snapshot")
        write_receipts(cluster, "snapshot")
        run(node, "RAFT.CHANGES SET {snapshot}defaults", "CONFIG SET maxmemory-policy allkeys-lrm", "SAVE")
        snapshot = int(node.raft()["raft_snapshot_index"])
        steps = (
            lambda: reset_clock(cluster),  # first: with the simulated clock, RocksDB cannot recover a long log
            lambda: write_every_type(cluster, "log"),
            lambda: Writer(cluster, seed=1, first_database=1).round(node),
            lambda: write_change_streams(cluster, "log"),
            lambda: run(cluster, "RAFT.CHANGES SET {log}defaults"),
            lambda: write_receipts(cluster, "log"),
            lambda: write_messages(cluster, "log"),
            lambda: write_options_of_version_3(cluster),
            lambda: write_rare_records(cluster),
            lambda: write_other_state(cluster, "late"),
            lambda: run(cluster, "RAFT.MEMBERS ADD 2 127.0.0.1:1 127.0.0.1:2 NOPROMOTE", "RAFT.MEMBERS REMOVE 2"),
        )
        indexes = [(step(), log_digest(cluster))[1] for step in steps]
        run(cluster, "SET last write")
        assert int(node.raft()["raft_snapshot_index"]) == snapshot, "a later snapshot would hide the log"
        assert entry_kinds(node, snapshot + 1) == set(ENTRY_KINDS) - {"skip"}
        node.kill()
        pack(node.data_dir, out, "data")
    return indexes


def write_poisoned_directory(out):
    """A node has skipped a poison command. It is killed before the slow snapshot that follows replaces that log."""
    cluster = Cluster(1, ["--maxmemory=0", "--digest_interval_s=0", "--snapshot_write_bytes=64KiB"])
    (node,) = cluster.nodes
    limit_later_processes(node, 64 << 30)
    with cluster:
        limit_later_processes(node, address_space(node) + ROOM)
        run(cluster, "SETRANGE ballast 2000000 x", POISON)
        node.kill()
        while not (advice := re.search(r"--skip_command=[\d:]+", node.log_tail(1000))):
            node.start().expected_to_end = True
            node.process.wait(60)
        node.flags.append(advice.group())
        cluster.start()
        run(cluster, "SET after 1")
        index = int(node.raft()["raft_commit_index"])
        run(cluster, "SET records-the-commit 1")
        assert "skip" in entry_kinds(node, 1)
        node.kill()
        assert not glob.glob(node.data_dir + "/snapshots/*.rdb"), "a snapshot hides the log"
        pack(node.data_dir, out, "poison")
    return index


def catch_up(archiver, sharded):
    for shard in sharded.shards.values():
        (folder,) = until(lambda shard=shard: glob.glob(f"{archiver.directory}/*Z-{shard.shard_id()}"), 60, "a new archive")
        archiver.wait_for(int(shard.wait_leader().raft()["raft_commit_index"]), folder)


def write_archive(out):
    """An import, then a cluster that grows to three shards and shrinks to two. Returns the directory of each shard."""
    with ShardedCluster(1, nodes=1, flags=["--digest_interval_s=0"]) as sharded:
        first = sharded.shards[1]
        with Archiver(first, os.path.join(first.home, "archive")) as archiver:
            batch = ("RAFT.IMPORT", "APPLY", "token", 1, "done", encode("SET", "imported", 1))
            run(first, "RAFT.IMPORT BEGIN token source:6379", batch, "RAFT.IMPORT END token")
            write_every_type(first, "before")
            write_other_state(first, "early")
            write_receipts(first, "before")
            write_messages(first, "before")
            rule_slots = write_change_streams(first, "moved")
            for number in (2, 3):
                sharded.add(number)
            catch_up(archiver, sharded)
            sharded.change("rebalance")
            sharded.change("move", rule_slots, "--to", 3)
            assert run(sharded.shards[3], "RAFT.CHANGES LIST"), "IMPORT and HANDOFF must have carried rules"
            until(lambda: "\nrules " in shard_state(sharded.shards[2])["record"], 30, "a digest of rules is logged")
            write_predecessors(sharded)
            write_every_type(sharded, "after")
            write_other_state(sharded, "late")
            catch_up(archiver, sharded)
            online(first, "backup", "verify", archiver.directory)
            sharded.change("remove", 3)
            until(lambda: shard_state(sharded.shards[3])["keys"] == 0, 30, "the cleanup ends")
            del sharded.shards[3]
            for shard in sharded.shards.values():
                log_digest(shard)
            catch_up(archiver, sharded)
        folders = sorted(glob.glob(archiver.directory + "/*Z-*"))
        for folder in folders:
            assert len(archiver.periods(folder)) == len(glob.glob(folder + "/*.rdb")) == 1, "a restore must replay the whole log"
        pack(archiver.directory, out, "archive")
    return [os.path.relpath(folder, first.home) for folder in folders]


def pack(directory, out, name):
    with tarfile.open(f"{out}/{name}.tar.xz", "x:xz") as tar:
        tar.add(directory, name)


def main():
    out = os.path.join(ROOT, "tests", "fixtures", f"version-{newest_cluster_version()}")
    os.makedirs(out, exist_ok=True)
    with tempfile.TemporaryDirectory() as home:
        os.environ["RAFTKV_TEST_DIR"] = home  # the archive records its location
        restores = [["data", "--before_index", index + 1] for index in write_data_directory(out)]
        restores += [["poison", "--before_index", write_poisoned_directory(out) + 1], ["archive"]]
        restores += [[folder] for folder in write_archive(out)]
        digests = {" ".join(map(str, restore)): restored_digests(out, home, *restore) for restore in restores}
    with open(f"{out}/digests.json", "x") as file:
        print(json.dumps(digests, indent=2), file=file)


if __name__ == "__main__":
    main()
