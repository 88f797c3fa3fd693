"""An import must equal the stock server's own restart, and so must going back (docs/operating/replacing-redis.md)."""

import os
import shutil
import subprocess
import time

import pytest

from tests.harness.beside_redis import newer_server
from tests.harness.cluster import HOST, until
from tests.harness.external_replica import FAR, generated_rounds, info, name_of, pairs, value_of
from tests.harness.in_folder import SECONDS, InFolder, call
from tests.harness.wire import Connection

pytestmark = pytest.mark.own_network

# For a longer campaign.
SEEDS = range(1, 1 + int(os.environ.get("RAFTKV_ROUND_TRIP_SEEDS", "1")))
AOF = "--appendonly", "yes"
NO_PREAMBLE = *AOF, "--aof-use-rdb-preamble", "no"
NO_DUMP = "--save", ""
DUMP = "--save", "3600 1"
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"
# The generators overwrite their few keys, so each new state is regularly copied to the last database.
ARCHIVE = 20
KEEP_COPIES = f"""
for database = 0, {ARCHIVE - 1} do
  redis.call('select', database)
  for _, key in ipairs(redis.call('keys', '*')) do
    if redis.call('type', key).ok == 'string' and redis.call('strlen', key) > 1e5 then redis.call('del', key) end
    local state = (redis.call('dump', key) or '') .. redis.call('pexpiretime', key)
    redis.call('copy', key, redis.sha1hex(state) .. ':' .. key, 'db', {ARCHIVE})
  end
  if ARGV[1] then redis.call('flushdb') end
end
"""


def stream_details(server, key):
    """What value_of() omits, except for the times of consumers, which a replay sets."""
    stream = pairs(server.call("XINFO", "STREAM", key, "FULL", "COUNT", 1000))
    # Only Redis 8 limits the ENTRIESREAD option to the number of entries.
    return [(group[b"entries-read"] and min(group[b"entries-read"], stream[b"entries-added"]), group[b"pending"]) for group in map(pairs, stream[b"groups"])]


def is_replayed_alike(words):
    """False for scripts, whose effects are logged instead and which can crash a stock server, and for calls with undefined results."""
    name = name_of(words)
    is_unsorted_range = name == b"ZREMRANGEBYLEX" and words[1] == "z"
    overflows = name == b"LREM" and b"-9223372036854775808" in words
    return not (name.startswith((b"EVAL", b"FCALL", b"FUNCTION", b"SCRIPT")) or is_unsorted_range or overflows)


def read_all(server, field_ttls, producers):
    """Maps each key to its expiry times and its value."""
    found = {"functions": ([], sorted(pairs(one)[b"library_code"] for one in server.call("FUNCTION", "LIST", "WITHCODE")))}
    for name in info(server, "keyspace"):
        server.call("SELECT", name[2:])
        for key in server.call("KEYS", "*"):
            kind, value = server.call("TYPE", key), value_of(server, key, field_ttls, producers)
            if kind == "zset":  # the servers round the distances of GEOSEARCHSTORE differently
                value = [(member, score if score.is_integer() else f"{score:.9}") for member, score in value]
            if kind == "stream" and not field_ttls:  # unlike later servers, Redis 7.0 creates no consumer that claims nothing
                value = value[0], [group[:-1] for group in value[1]], value[2]
            times = [server.call("PEXPIRETIME", key), *(value[1] if kind == "hash" and isinstance(value[1], list) else [])]
            found[name, key] = times, value, kind == "stream" and stream_details(server, key)
    return found


class RoundTrip(InFolder):
    maxDiff = 2000
    STOCK = None
    FIELD_TTLS = False
    PRODUCERS = False

    def stock(self, *arguments):
        return self.redis(*arguments, program=self.STOCK and newer_server(self.STOCK))

    def stock_replays(self, _words):
        return True

    def check(self, rounds, *arguments):
        """Returns the node's log."""
        subprocess.run(["find", self.home, "-mindepth", "1", "-delete"], check=True)
        arguments = *arguments, "--databases", str(ARCHIVE + 1)
        with self.stock(*arguments) as redis:
            for commands in rounds:
                with Connection(redis.address, SECONDS) as client:
                    self.assertEqual(len(client.pipeline(commands)), len(commands))
                until(lambda: info(redis, "persistence")["aof_rewrite_in_progress"] == "0", 30, "the rewrite ends")
        shutil.copytree(self.home, self.home / "untouched")
        with self.stock(*arguments, "--dir", str(self.home / "untouched")) as redis:
            expected = read_all(redis, self.FIELD_TTLS, self.PRODUCERS)
        with self.running(*arguments) as node, Connection((HOST, 6379), SECONDS) as ours:
            imported = read_all(ours, self.FIELD_TTLS, self.PRODUCERS)
        with self.stock(*arguments) as redis:
            returned = read_all(redis, self.FIELD_TTLS, self.PRODUCERS)
        now_ms = time.time() * 1000
        expiring = {key for key, (times, *_) in expected.items() if any(at != -1 and at <= now_ms for at in times)}
        self.assertLess(len(expiring), len(expected) / 2)
        for step, found in ("imported", imported), ("returned", returned):
            for key in {*expected, *found} - expiring:
                self.assertEqual(found.get(key), expected.get(key), (step, key))
        return node.log()

    def generated(self, seed, rewrite_at=None):
        for place, generated in enumerate(generated_rounds(seed, 2, self.FIELD_TTLS)):
            commands = [["BGREWRITEAOF"]] * (place == rewrite_at)
            for count, words in enumerate(generated):
                flushes = name_of(words) == b"FLUSHALL"
                if flushes or count % 50 == 0:
                    commands.append(["EVAL", KEEP_COPIES, 0, *["flush"] * flushes])
                if name_of(words) == b"BLMOVE":  # some servers round its timeout down to "for ever"
                    commands += [["MULTI"], words, ["EXEC"]]
                elif not flushes and is_replayed_alike(words) and self.stock_replays(words):
                    commands.append(words)
            yield commands
        yield [["EVAL", KEEP_COPIES, 0], *(["FUNCTION", "LOAD", "REPLACE", LIBRARY % (name, name)] for name in "aba"), ["FUNCTION", "DELETE", "b"]]


class Cases:
    def test_generated_writes_in_a_dump(self):
        for seed in SEEDS:
            self.check(self.generated(seed), *DUMP)

    def test_generated_writes_in_append_only_files(self):
        for seed in SEEDS:
            self.check(self.generated(seed, rewrite_at=10), *AOF, *NO_DUMP)

    def test_generated_writes_without_any_rdb_file(self):
        for seed in SEEDS:
            self.check(self.generated(seed, rewrite_at=20), *NO_PREAMBLE, *NO_DUMP)

    def test_texts_at_the_size_limits_of_listpacks(self):
        texts = [b"x" * (limit + offset) for limit in (16_378, 2_097_146) for offset in (-1, 0, 1)]
        writes = [["XADD", "plain", "*", "f", text, text, "v"] for text in texts] + [["RPUSH", "list", *texts]]
        writes += [["XADD", "idempotent", "IDMP", "p", "m", "*", "f", texts[1]], ["HSET", "hash", "f", texts[1]], ["ZADD", "z", 1, texts[1]]]
        self.assertNotIn("16,378", self.check([writes], *DUMP))
        with self.stock("--databases", str(ARCHIVE + 1)) as redis:
            self.assertEqual(len(redis.call("XREVRANGE", "plain", "+", "-")), len(texts))


class DebiansRedis(Cases, RoundTrip):
    def test_the_log_warns_of_data_that_an_unknown_server_may_misread(self):
        with self.running() as node:
            self.assertEqual(call("XADD", "events", "1-1", "f", "x" * 16_378), b"1-1")
        self.assertRegex(node.log(), "'events' has a field of exactly 16,378")


@pytest.mark.long
@pytest.mark.usefixtures("newer_servers")
class Redis8(Cases, RoundTrip):
    STOCK = "redis"
    FIELD_TTLS = PRODUCERS = True

    def stock_replays(self, words):
        """The restart of Redis 8.8 loses a field whose TTL was removed, once that TTL has passed. It also lowers an impossible ENTRIESREAD."""
        persists = name_of(words) == b"HPERSIST" or (name_of(words) == b"HGETEX" and "PERSIST" in words)
        return not persists and b"ENTRIESREAD" not in words

    def test_idempotent_messages_in_a_base_with_commands(self):
        writes = [["XADD", "s", "IDMP", "p", name, "*", "f", "v"] for name in "abc"]
        self.check([[*writes, ["XTRIM", "s", "MAXLEN", 2], ["BGREWRITEAOF"]]], *NO_PREAMBLE, *NO_DUMP)

    def test_the_dump_has_the_field_ttls_that_the_append_only_files_have_as_commands(self):
        with self.running(*AOF):
            self.assertEqual([call("HSET", "h", "f", 1), call("HPEXPIREAT", "h", FAR, "FIELDS", 1, "f")], [1, [1]])
        for arguments in (), AOF:
            with self.stock(*arguments) as redis:
                self.assertEqual(redis.call("HPEXPIRETIME", "h", "FIELDS", 1, "f"), [FAR])


@pytest.mark.long
@pytest.mark.usefixtures("newer_servers")
class Valkey9(Cases, RoundTrip):
    STOCK = "valkey"
    FIELD_TTLS = True
