"""Commands for diff_redis.py that Redis 7.0 does not have, or answers differently from Redis 8 and Valkey 9."""

import random
import shlex

BY_HAND = r"""
SET k foobar
BITCOUNT k 1
BITCOUNT k -2
BITCOUNT k x
BITCOUNT absent 1
BITCOUNT absent 1 2 x
BITPOS absent 0 x
COMMAND GETKEYS get
RPUSH l a
LREM l -9223372036854775808 a
HSET h a 1 b 2
ZADD z 1 a 2 b
HSCAN h 0 NOVALUES MATCH b
ZSCAN z 0 NOSCORES
ZSCAN z 0 NOVALUES
SCAN 0 NOVALUES
XREAD STREAMS x +
XADD x 1 a b
XADD x 2 a b
XREAD COUNT 5 STREAMS x absent + +
XGROUP CREATE x g 0
XREADGROUP GROUP g c STREAMS x +
SCRIPT LOAD "return 1"
SCRIPT SHOW E0E1F9FABFC9D4800C877A703B823AC0578FF8DB
SCRIPT SHOW 0
EVAL "return server.call('GET', 'k')" 0
EVAL "return {type(os.clock()), redis.call('BLPOP', 'absent', 0)}" 0
EVAL "return redis.call('WAIT', 0, 0) >= 0" 0
EVAL "error({})" 0
EVAL "return redis.log(99, 'x')" 0
MULTI
SUBSCRIBE c
GET k
UNSUBSCRIBE c
EXEC
"""

POLYGONS_BY_HAND = """
GEOADD g 1 1 a 2 2 b 4 4 c
GEOSEARCH g BYPOLYGON 3 0 0 5 0 0 5 WITHDIST WITHHASH DESC
GEOSEARCH g BYPOLYGON 3 0 0 1 0 0 1 BYPOLYGON 3 0 0 5 0 0 5 COUNT 1
GEOSEARCH g BYPOLYGON 3 1 1 1 1 1 1
GEOSEARCH absent BYPOLYGON 3 0 0 5 0 0 5
GEOSEARCH g BYPOLYGON 2 0 0 5 0
GEOSEARCH g BYPOLYGON x 0 0 5 0 0 5
GEOSEARCH g BYPOLYGON 4 0 0 5 0 0 5
GEOSEARCH g BYPOLYGON 3 0 0 5 0 0 99
GEOSEARCH g FROMLONLAT 1 1 BYPOLYGON 3 0 0 5 0 0 5
GEOSEARCH g BYPOLYGON 3 0 0 5 0 0 5 BYRADIUS 1 m
"""


def is_left_out(args):
    # Redis 8.8 puts these line ends into its error, which breaks the protocol.
    if b"X\r\n+Y" in args or rb"error({err='my x\r\ny'})" in args:
        return True
    return args[:2] == [b"SCAN", b" 0"]  # they skip the space


def without_footer(a, b):
    """A dump ends with the version of its format, and a checksum."""
    return a[0] == b[0] or (isinstance(a[1], bytes) and isinstance(b[1], bytes) and a[1][:-10] == b[1][:-10])


COMPARE = {b"dump": without_footer, b"function|dump": without_footer}


def lines(text):
    return [[b"FLUSHALL"]] + [[word.encode() for word in shlex.split(line)] for line in text.splitlines() if line]


def small_sets(r):
    """Their order is compared, too."""
    words = [b"1", b"2", b"3", b"-4", b"500", b"a", b"b", b"07"]
    commands = [[b"FLUSHALL"]]
    for _ in range(100):
        key, other, member = r.choice([b"s", b"t"]), r.choice([b"s", b"t"]), r.choice(words)
        change = r.choice([[b"SADD", key, member], [b"SREM", key, member], [b"SMOVE", other, key, member]])
        commands += [change, [b"SMEMBERS", key], [b"OBJECT", b"ENCODING", key]]
    return commands


def polygons(r):
    """Of all sizes and in all quarters of the earth, with edges that may cross."""
    size, longitude, latitude = r.choice([0.001, 0.3, 10]), r.uniform(-160, 160), r.uniform(-60, 60)

    def point():
        return [b"%.6f" % (center + r.uniform(-size, size)) for center in (longitude, latitude)]

    commands = [[b"FLUSHALL"], [b"GEOADD", b"g", *(word for n in range(100) for word in (*point(), b"%d" % n))]]
    for _ in range(10):
        count = r.randrange(3, 8)
        polygon = [b"BYPOLYGON", b"%d" % count, *(word for _ in range(count) for word in point())]
        commands += [[b"GEOSEARCH", b"g", *polygon, *r.choice([[], [b"ASC", b"WITHDIST"], [b"COUNT", b"3"]])]]
        commands += [[b"GEOSEARCHSTORE", b"found", b"g", *polygon], [b"ZRANGE", b"found", b"0", b"-1"]]
    return commands


def of_valkey(pair, commands, label):
    """For options that Redis refuses, so that a refusal here is no match."""
    references, pair.references = pair.references, pair.references[1:]
    pair.run(commands, label)
    pair.references = references


def compare(pair, seed, rounds):
    r = random.Random(seed)
    pair.run(lines(BY_HAND), "newer commands by hand")
    of_valkey(pair, lines(POLYGONS_BY_HAND), "polygons by hand")
    for number in range(rounds):
        of_valkey(pair, polygons(r), f"seed {seed} polygons {number}")
        pair.run(small_sets(r), f"seed {seed} small sets {number}", special={b"smembers": lambda a, b: a == b})
