"""raftkv-cli shards move, rebalance, remove and abort, with real processes."""

import binascii
import collections
import contextlib
import json
import random
import subprocess
import threading
import time
import unittest

import pytest

from tests.compat.differential import diff_redis_8, diff_stream
from tests.harness import any_command
from tests.harness.beside_redis import rounds, seeds
from tests.harness.cluster import ONE_LEADER, TIME_FACTOR, patience, until
from tests.harness.external_replica import fields_with_ttls, info, pairs, short_lives
from tests.harness.shards import SLOTS, ShardedCluster, Mover, shard_state
from tests.harness.wire import Connection, moved_to

LOWER = "0-8191"  # has the tag {b}, and not {a}
# A write without a key event, and a trim that leaves a gap.
BY_HAND = (
    *("PFADD sketch 1", "PFDEBUG TODENSE sketch", "XADD x 1 f v", "XADD x 2 f v", "XADD x 3 f v", "XGROUP CREATE x g 0"),
    *("XREADGROUP GROUP g c STREAMS x >", "XACK x g 2", "XTRIM x MAXLEN 0 ACKED"),
)
FILL = "for i = ARGV[1], ARGV[2] do redis.call('SET', KEYS[1] .. i, string.rep('v', ARGV[3])) end"


def slot_of(tag):
    return binascii.crc_hqx(tag.encode(), 0) % SLOTS


class Counter(threading.Thread):
    """Increments keys of all slots, as a cluster client would. Any error but a redirect is a failure."""

    def __init__(self, address):
        super().__init__(daemon=True)
        self.address, self.counts, self.errors, self.stopped = address, collections.Counter(), [], False

    def run(self):
        connections, owners = {}, {}
        with contextlib.ExitStack() as opened:
            while not self.stopped and not self.errors:
                key = f"{self.name}:{random.randrange(200)}"
                for _ in range(16):
                    address = owners.get(key, self.address)
                    if address not in connections:
                        connections[address] = opened.enter_context(Connection(address, patience(10)))
                    reply = connections[address].call("INCR", key)
                    if not moved_to(reply):
                        break
                    owners[key] = moved_to(reply)
                self.counts[key] += 1
                if reply != self.counts[key]:
                    self.errors.append((key, reply, self.counts[key]))
                time.sleep(0.001)


class ReshardingTestCase(unittest.TestCase):
    def start(self, *flags, nodes=1, target_flags=()):
        """Shard 1 has all slots, and shard 2 none."""
        self.sharded = self.enterContext(ShardedCluster(1, nodes, [*(ONE_LEADER if nodes == 1 else []), *flags]))
        self.source, self.target = self.sharded.shards[1], self.sharded.add(2, target_flags)

    def fill(self, tag, count, size=10):
        self.assertIsNone(self.sharded.call("EVAL", FILL, 1, tag, 1, count, size))

    def facts(self, name):
        return [shard[name] for shard in self.sharded.listing().values()]

    def held_mover(self, *args):
        """Returns when it has the snapshot. The target takes no batch until release()."""
        self.assertEqual(self.target.call("CLIENT", "PAUSE", 600_000, "WRITE"), "OK")
        mover = Mover(self, self.sharded, *args)
        until(lambda: b"cmd=psync" in self.source.call("CLIENT", "LIST"), 20, "the mover has connected")
        self.assertEqual(self.source.call("SAVE"), "OK")
        return mover

    def release(self):
        self.assertEqual(self.target.call("CLIENT", "UNPAUSE"), "OK")

    def assert_refused(self, reason, *args):
        before = self.facts("slots")
        done = self.sharded.run_cli("shards", *args)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(reason, done.stderr)
        self.assertEqual(self.facts("slots"), before)


class Epochs(ReshardingTestCase):
    def test_each_move_raises_the_config_epoch_of_both_shards(self):
        """A cluster scan relies on this. The last move involves a slot with a lower epoch than the earlier ones."""

        def epoch(shard):
            return int(shard.call("CLUSTER", "INFO").split(b"cluster_my_epoch:")[1].split()[0])

        self.start()
        for slot, to in ((1, 2), (1, 1), (2, 2)):
            before = {shard: epoch(shard) for shard in (self.source, self.target)}
            self.sharded.change("move", slot, "--to", to)
            for shard, old in before.items():
                self.assertGreater(epoch(shard), old)


class UnderLoad(ReshardingTestCase):
    def test_one_shard_becomes_four_and_then_two_without_an_error_or_a_lost_write(self):
        self.start()
        counters = [Counter(self.source.nodes[0].address) for _ in range(2)]
        for counter in counters:
            counter.start()
            self.addCleanup(setattr, counter, "stopped", True)
        until(lambda: all(len(counter.counts) > 50 for counter in counters), 20, "there are keys")
        self.sharded.add(3)
        self.sharded.add(4)
        self.assertIn("12288 slots would move", self.sharded.change("rebalance", "--dry_run"))
        self.assertEqual(self.facts("slot_count"), [SLOTS, 0, 0, 0])
        moves = json.loads(self.sharded.change("rebalance", "--json"))["moves"]
        self.assertEqual([(move["from"], move["to"]) for move in moves], [(1, 2), (1, 3), (1, 4)])
        self.assertEqual(self.facts("slot_count"), [4096] * 4)
        self.assertIn("0 slots moved", self.sharded.change("rebalance"))
        for number in (4, 3, 3):
            self.sharded.change("remove", number)
        self.assertEqual(self.facts("slot_count"), [8192] * 2)
        for counter in counters:
            counter.stopped = True
            counter.join()
            self.assertEqual(counter.errors, [])
            self.assertEqual({key: int(self.sharded.call("GET", key)) for key in counter.counts}, counter.counts)
        self.assertEqual(sum(self.facts("keys")), sum(len(counter.counts) for counter in counters))
        # The last shard is an ordinary cluster again, and a number can be used anew.
        self.sharded.change("remove", 2)
        self.assertEqual(self.source.call("MSET", "a", 1, "b", 2), "OK")
        self.sharded.change("add", self.sharded.address_of(4), "--force")
        self.sharded.change("move", LOWER, "--to", 4)
        self.assertEqual(self.sharded.shards[4].call("GET", "b"), b"2")

    def test_adjacent_ranges_move_like_their_union_and_bad_input_changes_nothing(self):
        self.start()
        self.assert_refused("shard 3 does not exist", "move", "0-10", "--to", 3)
        self.assert_refused("16384", "move", "0-16384", "--to", 2)
        self.assert_refused("shard 1 cannot be removed", "remove", 1)
        self.assert_refused("specify a different --spool_dir", "rebalance", "--dry_run", "--spool_dir", "/proc")
        self.sharded.change("move", "0-10,11-20", "--to", 2)
        self.assertEqual(self.facts("slots"), ["21-16383", "0-20"])

    @pytest.mark.timing
    def test_redis_cli_searches_a_large_shard_for_keys_of_foreign_slots_quickly(self):
        self.start()
        self.sharded.change("move", LOWER, "--to", 2)
        self.fill("{a}", 300_000)
        check = ["redis-cli", "--cluster", "check", "%s:%d" % self.source.wait_leader().address]
        subprocess.run([*check, "--cluster-search-multiple-owners"], check=True, capture_output=True, timeout=patience(40))

    def test_opposite_movers_both_end(self):
        self.start()
        self.sharded.change("move", LOWER, "--to", 2)
        self.fill("{a}", 1000)
        self.fill("{b}", 1000)
        arguments = [("move", slot_of("a"), "--to", 2), ("move", slot_of("b"), "--to", 1)]
        for mover, args in [(Mover(self, self.sharded, *args), args) for args in arguments]:
            if mover.exit_code() != 0:
                self.assertRegex(mover.output(), "another 'raftkv-cli shards'|another slot move")
        for args in arguments:
            self.sharded.change(*args)
        self.assertEqual([self.target.call("EXISTS", "{a}1000"), self.source.call("EXISTS", "{b}1000")], [1, 1])
        self.assertEqual(self.facts("keys"), [1000, 1000])


def exact_value(server, key):
    kind = server.call("TYPE", key)
    if kind == "stream":
        stream = pairs(server.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))
        # These two count only what has not expired yet.
        expiring = (b"pids-tracked", b"iids-tracked") if stream[b"idmp-duration"] < 100 else ()
        return {name: value for name, value in stream.items() if name not in expiring}
    if kind == "hash":
        fields = pairs(server.call("HGETALL", key) or [b"", b""])
        ttls = server.call("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
        return {field: (fields[field], ttl) for field, ttl in zip(fields, ttls)}
    read = {"set": ("SMEMBERS", key), "zset": ("ZRANGE", key, 0, -1, "WITHSCORES"), "list": ("LRANGE", key, 0, -1)}
    value = server.call(*read.get(kind, ("DUMP", key)))
    return sorted(value) if kind == "set" else value


def exact_contents(cluster, lasting_until_ms):
    """Without the keys and fields that expire earlier."""
    found = {}
    with cluster.wait_leader().connect(60) as server:
        for database in info(server, "keyspace"):
            server.call("SELECT", database[2:])
            for key in server.call("KEYS", "*"):
                expiry = server.call("PEXPIRETIME", key)
                if expiry != -1 and expiry <= lasting_until_ms:
                    continue
                value = exact_value(server, key)
                if server.call("TYPE", key) != "stream" and isinstance(value, dict):
                    value = {name: field for name, field in value.items() if field[1] == -1 or field[1] > lasting_until_ms}
                if value not in ({}, None):  # a hash whose fields all expire
                    found[database, key] = expiry, value
    return found


class ExactCopies(ReshardingTestCase):
    def assert_moved_exactly(self, mover):
        lasting_until_ms = (time.time() + 3600) * 1000
        before = exact_contents(self.source, lasting_until_ms)
        self.release()
        self.assertNotIn("attempt", mover.finish())
        after = exact_contents(self.target, lasting_until_ms)
        for key in before.keys() | after.keys():
            self.assertTrue(after.get(key) == before.get(key), f"{key}:\n{before.get(key)!s:.3000}\n{after.get(key)!s:.3000}")
        self.assertEqual(self.source.call("DBSIZE"), 0)
        return len(after)

    def with_tag(self, client, tag, commands):
        """Those with keys. In a transaction no command waits."""
        commands = [[word if isinstance(word, bytes) else str(word).encode() for word in words] for words in commands]
        all_keys = client.pipeline([["COMMAND", "GETKEYS", *words] for words in commands])
        return [
            (["MULTI"], [words[0], *(b"{%d}%s" % (tag, word) if word in keys else word for word in words[1:])], ["EXEC"])
            for words, keys in zip(commands, all_keys)
            if isinstance(keys, list) and words[0].upper() not in (b"MIGRATE", b"WATCH")
        ]

    def generated(self, client, seed):
        known = any_command.read_commands(client)
        writes = [one for one in known if "write" in one.flags and (one.group in any_command.GROUPS_OF_KEYS or "module" in one.flags)]
        calls, r = any_command.Calls(writes, seed), random.Random(seed)
        streams, queues = diff_stream.Generator(str(seed)), diff_redis_8.Queues(seed)
        for _ in range(rounds(4)):
            yield [words for words in (calls.one() for _ in range(400)) if not any(map(is_large_number, words))]
            yield from (streams.round(), queues.round(), diff_redis_8.messages(r), fields_with_ttls(r), short_lives(r))

    def test_each_write_command_during_a_migration_leaves_equal_keys(self):
        for seed in seeds():
            self.start()
            client = self.enterContext(self.source.wait_leader().connect(60))
            lists = [self.with_tag(client, tag, commands) for tag, commands in enumerate(self.generated(client, seed))]
            client.pipeline([words for calls in lists for call in calls[: len(calls) // 3] for words in call])
            mover = self.held_mover("move", "0-16383", "--to", 2)
            client.pipeline([line.split() for line in BY_HAND])
            client.pipeline([words for calls in lists for call in calls[len(calls) // 3 :] for words in call])
            self.assertGreater(self.assert_moved_exactly(mover), 30)

    def test_large_values_move_under_writes_that_exceed_the_backlog(self):
        self.start("--max_entry_bytes=2000000", "--client_output_buffer_limit=slave 8000000 0 0")
        client = self.enterContext(self.source.wait_leader().connect(60))
        text = "x" * 1000
        members = {f"m{i}": [text, None, {"null": None}][i % 100 // 49] for i in range(1000)}
        client.call("JSON.SET", "document", "$", json.dumps({'"quoted" / é': members, "list": [[], 1.0]}))
        client.call("BF.RESERVE", "filter", 0.001, 2_000_000)
        for part in range(3):
            client.call("JSON.ARRAPPEND", "document", "$.list[0]", *[json.dumps(text)] * 1000)
            client.call("SADD", "{s}set", *(f"{part} {i} {text}" for i in range(1000)))
        mover = self.held_mover("move", "0-16383", "--to", 2)
        for part in range(12):
            self.assertEqual(client.call("SETRANGE", "string", part % 4 * 1_000_000, str(part % 10) * 1_000_000) % 1_000_000, 0)
            client.pipeline([("BF.ADD", "filter", part), ("JSON.ARRINSERT", "document", "$.list[0]", part, part)])
            client.call("BF.INSERT", "new filter", "CAPACITY", 2, "ITEMS", part)
        self.assertEqual(client.call("SUNIONSTORE", "{s}copy", "{s}set"), 3000)
        self.assertEqual(self.assert_moved_exactly(mover), 6)

    def test_a_source_near_its_memory_limit_takes_all_writes_during_a_move(self):
        self.start("--maxmemory=24MiB")
        client = self.enterContext(self.source.wait_leader().connect(60))
        keys, mover = [f"key{number}" for number in range(200)], None
        for letter in "abcd":
            self.assertEqual(set(client.pipeline([("SET", key, letter * 100_000) for key in keys])), {"OK"})
            mover = mover or self.held_mover("move", LOWER, "--to", 2)
        self.assertGreater(int(self.source.wait_leader().info("memory")["used_memory_dataset"]), 19 << 20)
        self.release()
        mover.finish()

    def test_a_document_with_many_nulls_moves_exactly_and_cheaply(self):
        self.start()
        members = {random.randbytes(8).hex(): [None, {"a": {"b": None}}, i][i % 3] for i in range(30_000)}
        document = json.dumps(members, separators=(",", ":")).encode()
        self.source.call("JSON.SET", "{b}", "$", document)
        self.sharded.change("move", LOWER, "--to", 2)
        self.assertTrue(self.target.call("JSON.GET", "{b}") == document)
        self.assertLess(float(info(self.target, "cpu")["used_cpu_user"]), 3 * TIME_FACTOR)

    def test_a_json_write_during_a_migration_costs_the_target_what_it_cost_the_source(self):
        self.start("--max_entry_bytes=1000000", target_flags=["--max_entry_bytes=1000000"])
        client = self.enterContext(self.source.wait_leader().connect(60))
        client.call("JSON.SET", "{b}counts", "$", json.dumps({f"user{i}": 0 for i in range(40_000)}))
        client.call("JSON.SET", "{b}names", "$", '["anna","bob",""]')
        mover = self.held_mover("move", LOWER, "--to", 2)
        client.call("JSON.NUMINCRBY", "{b}counts", "$.*", 1)
        client.call("JSON.MSET", "{b}names", "$[?@=~'^b']", '"ben"', "{b}counts", "$.new", 1)
        for _ in range(3):
            client.call("JSON.STRAPPEND", "{b}names", "$[?@=~'^a']", json.dumps("x" * 900_000))
        self.assertEqual(self.assert_moved_exactly(mover), 2)
        self.assertLess(float(info(self.target, "cpu")["used_cpu_user"]), 2 * TIME_FACTOR)

    def test_values_with_parts_of_any_size_move(self):
        limit = 1_000_000
        self.start(f"--max_entry_bytes={limit}", target_flags=[f"--max_entry_bytes={limit}"])
        client = self.enterContext(self.source.wait_leader().connect(60))
        client.call("JSON.SET", "name", "$", json.dumps({"n" * 200_000: ["v" * 1000] * 300}))
        client.call("JSON.SET", "string", "$", '""')
        client.call("HSET", "hash", "a", "v" * 200_000)
        self.assertEqual(client.call("HSET", "hash", "b", "v" * (limit - 80)), 1)
        client.call("XGROUP", "CREATE", "stream", "g", 0, "MKSTREAM")
        for part in range(8):
            client.call("JSON.STRAPPEND", "string", "$", json.dumps(random.randbytes(200_000).hex()))
            client.call("SADD", "set", *(random.randbytes(500).hex() for _ in range(400)))
            client.call("XGROUP", "CREATECONSUMER", "stream", "g", random.randbytes(200_000).hex())
        mover = self.held_mover("move", "0-16383", "--to", 2)
        client.call("SPOP", "set", 3000)
        self.assertEqual(self.assert_moved_exactly(mover), 5)

    def test_an_element_beyond_the_limit_of_the_target_moves(self):
        self.start(target_flags=["--max_entry_bytes=1000000"])
        large = random.randbytes(3_000_000)
        self.source.call("RPUSH", "{b}list", "first", large, "last")
        self.source.call("EXPIRE", "{b}list", 10_000)
        self.source.call("HSET", "{b}hash" + "h" * 900_000, "field", large[:900_000])
        self.source.call("XADD", "{b}stream", "*", "field", large)
        self.assertEqual(self.assert_moved_exactly(self.held_mover("move", "0-16383", "--to", 2)), 3)

    def test_a_key_name_beyond_the_limit_of_the_target_is_reported(self):
        self.start(target_flags=["--max_entry_bytes=1000000"])
        self.source.call("SET", "{b}" + "k" * 3_000_000, "v")
        self.assert_refused("(key '{b}kkk", "move", LOWER, "--to", 2)

    @pytest.mark.quick
    def test_only_the_keys_of_the_slots_move_in_all_databases(self):
        self.start()
        client = self.enterContext(self.source.wait_leader().connect())
        tags = [str(tag) for tag in range(40)]

        def write(name):
            for database in (0, 3, 7):
                client.pipeline([("SELECT", database), *(("SET", f"{{{tag}}}{name}", database) for tag in tags)])

        write("before")
        mover = self.held_mover("move", LOWER, "--to", 2)
        write("during")
        self.release()
        mover.finish()
        for cluster, lower in ((self.source, False), (self.target, True)):
            names = [f"{{{tag}}}{name}".encode() for tag in tags if (slot_of(tag) < 8192) == lower for name in ("before", "during")]
            self.assertEqual(set(exact_contents(cluster, 0)), {(f"db{n}", name) for n in (0, 3, 7) for name in names})
            self.assertEqual(shard_state(cluster)["keys"], 3 * len(names))


def is_large_number(word):
    """As an offset or a capacity it would make a value of hundreds of megabytes."""
    return isinstance(word, str) and word.isdigit() and 1_000_000 <= int(word) < 1 << 33
