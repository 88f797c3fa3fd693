"""Commands for diff_redis.py that Redis 8 has and Valkey 9 has not: written by hand, and drawn at random."""

import random

from tests.compat.differential import diff_newer, diff_stream

BY_HAND = r"""
EVAL "local j = cjson.new() j.decode_array_with_array_mt(true) return j.encode(j.decode('[[], {}, [1, []]]'))" 0
EVAL "return cjson.encode(setmetatable({1, x = 2}, {__is_cjson_array = true}))" 0
SET text abc
XADD s 1 a 1
XGROUP CREATE s g 0
XDELEX absent IDS 2 1 x
XDELEX absent IDS 0 1
XDELEX text IDS 0 1
XDELEX s IDS 2 1 x
XDELEX s IDS 2 1
XDELEX s IDS 1 1 2
XDELEX s IDS 1 99 ACKED
XDELEX s DELREF ACKED IDS 1 99
XDELEX s DELREF DELREF DELREF
XACKDEL s absent IDS 1 x
XACKDEL text g IDS 1 1
XTRIM s MAXLEN 0 ACKED DELREF
XTRIM s IDMP p m MAXLEN 0
XADD s KEEPREF DELREF 9 a b
XNACK s absent FAIL IDS 1 x
XNACK s g OTHER IDS 1 1
XNACK s g FAIL ID 1 1
XNACK s g FAIL IDS 0 1
XNACK s g FAIL IDS 2 1
XNACK s g FAIL IDS 1 x
XNACK s g FAIL IDS 1 1 RETRYCOUNT
XNACK s g FAIL IDS 1 1 RETRYCOUNT -1
XNACK s g FAIL IDS 1 1 RETRYCOUNT x
XNACK s g FAIL FORCE FORCE FORCE
XREADGROUP GROUP g c CLAIM -1 STREAMS s >
XREADGROUP GROUP g c CLAIM x STREAMS s >
XREAD CLAIM 1 STREAMS s 0
XADD s IDMP p m 5 f v
XADD s IDMP "" m * f v
XADD s IDMP p "" * f v
XADD s IDMPAUTO "" * f v
XADD s IDMP p m IDMPAUTO p * f v
XCFGSET s
XCFGSET absent IDMP-DURATION 0
XCFGSET s IDMP-DURATION 0
XCFGSET s IDMP-DURATION x
XCFGSET s IDMP-MAXSIZE 10001
XCFGSET s IDMP-MAXSIZE 1 IDMP-MAXSIZE 1
XCFGSET s IDMP-MAXSIZE
BITOP DIFF d text
BITOP andor d s
BITOP ONE d text
BITOP DIFF1 d text s
INCREX text
INCREX text BYFLOAT 1
INCREX s
INCREX s EX 0
INCREX n BYINT 1 BYFLOAT 2
INCREX n BYINT x ENX
INCREX n BYFLOAT x
INCREX n BYFLOAT inf
INCREX n UBOUND x LBOUND x
INCREX n BYFLOAT 1 UBOUND x
INCREX n BYFLOAT 0 UBOUND inf LBOUND -inf
INCREX n ENX
INCREX n ENX PERSIST
INCREX n EX 1 EX 1
INCREX n KEEPTTL
INCREX n BYFLOAT 1e30
XGROUP CREATE s ahead 1-0 ENTRIESREAD 7
XGROUP SETID s g 1-0 ENTRIESREAD 9223372036854775807
XGROUP CREATE made g 0 MKSTREAM ENTRIESREAD 7
XINFO GROUPS s
XINFO GROUPS made
ZADD y 5 a inf b 0 c
ZADD z -2 a 1 c 3 d
SADD plain a d e
ZUNION 3 y z plain AGGREGATE COUNT WITHSCORES
ZUNION 3 y z plain AGGREGATE count WEIGHTS 2 0 -1.5 WITHSCORES
ZUNION 2 y z AGGREGATE COUNT AGGREGATE SUM WITHSCORES
ZINTER 2 y z WEIGHTS inf -inf AGGREGATE COUNT WITHSCORES
ZINTERSTORE out 3 y z plain WEIGHTS 1 2 4 AGGREGATE COUNT
ZUNIONSTORE out 2 out y AGGREGATE COUNT
ZRANGE out 0 -1 WITHSCORES
ZDIFF 2 y z AGGREGATE COUNT
CONFIG SET appendonly maybe
CONFIG SET appendfsync never
CONFIG SET save 60
CONFIG SET save "0 1"
CONFIG SET save "a b"
CONFIG SET appendonly no appendfsync everysec
SET n inf
INCREX n BYFLOAT 1
"""

REFERENCES = [[], [b"KEEPREF"], [b"DELREF"], [b"ACKED"], [b"ACKED"]]


def claimed(a, b):
    """Entries that were delivered in the same millisecond may come in another order, and idle times differ."""

    def entries(reply):
        stream = reply[1][0] if reply[0].startswith(b"*") else reply[1]
        return sorted(entry[:2] + entry[3:] for entry in stream[1])

    return a[0] == b[0] or (isinstance(a[1], list) and isinstance(b[1], list) and entries(a) == entries(b))


class Queues(diff_stream.Generator):
    def counted_ids(self):
        ids = self.ids()
        return [b"IDS", b"%d" % len(ids), *ids]

    def command(self):
        r = self.random
        key, group, consumer = map(r.choice, (diff_stream.STREAMS, diff_stream.GROUPS, diff_stream.CONSUMERS))
        if r.randrange(3):
            return super().command()
        trim = r.choice([[b"MAXLEN", b"%d" % r.randrange(12)], [b"MINID", self.id()]]) + r.choice(REFERENCES)
        mode = r.choice([b"SILENT", b"FAIL", b"FATAL"])
        return r.choice(
            [
                [b"XDELEX", key, *r.choice(REFERENCES), *self.counted_ids()],
                [b"XACKDEL", key, group, *r.choice(REFERENCES), *self.counted_ids()],
                [b"XTRIM", key, *trim],
                [b"XADD", key, *trim, self.new_id(), *self.fields()],
                [b"XNACK", key, group, mode, *self.counted_ids()] + r.choice([[], [b"FORCE"], [b"RETRYCOUNT", b"7"]]),
                [b"XREADGROUP", b"GROUP", group, consumer, b"CLAIM", r.choice([b"0", b"100000"]), b"STREAMS", key, b">"],
            ]
        )


def messages(r):
    """The IDs depend on the clocks, so the numbers of entries and of duplicates are compared."""
    commands = [[b"FLUSHALL"]]
    for _ in range(100):
        producer, word = r.choice([b"p", b"q"]), b"%d" % r.randrange(6)
        name = r.choice([[b"IDMP", producer, word], [b"IDMPAUTO", producer]])
        commands += [[b"XADD", b"s", *name, b"*", b"f", word], [b"XINFO", b"STREAM", b"s"]]
        if r.randrange(20) == 0:
            commands.append([b"XCFGSET", b"s", b"IDMP-MAXSIZE", b"%d" % r.randrange(1, 6)])
    return commands


def same_counts(a, b):
    counts = [[part for part in side[1] if isinstance(part, int)] for side in (a, b)]
    return counts[0][:1] + counts[0][3:] == counts[1][:1] + counts[1][3:]  # without the size of the radix tree


def strings(r):
    whole = [b"0", b"1", b"-3", b"10", b"9223372036854775807", b"-9223372036854775808"]
    ttls = [[], [], [b"EX", b"100"], [b"PX", b"500000", b"ENX"], [b"PERSIST"], [b"EXAT", b"1"]]
    commands = [[b"FLUSHALL"]]
    for _ in range(100):
        key, by, numbers = r.choice([(b"i", b"BYINT", whole), (b"f", b"BYFLOAT", whole[:4] + [b"0.1", b"-2.5e3"])])
        options = [[name, r.choice(numbers)] for name in (b"LBOUND", b"UBOUND")] + [[b"SATURATE"]]
        words = [word for option in options if r.randrange(2) for word in option]
        commands += [[b"INCREX", key, by, r.choice(numbers), *words, *r.choice(ttls)], [b"GET", key], [b"TTL", key]]
    for _ in range(20):
        keys = [r.choice([b"a", b"b", b"c", b"absent"]) for _ in range(r.randrange(1, 6))]
        commands += [[b"SET", r.choice([b"a", b"b", b"c"]), r.randbytes(r.choice([0, 3, 8, 70, 20000]))]]
        commands += [[b"BITOP", r.choice([b"DIFF", b"DIFF1", b"ANDOR", b"ONE"]), b"a", *keys], [b"GET", b"a"]]
    return commands


def compare(pair, seed, rounds):
    r, queues = random.Random(seed), Queues(seed)
    pair.run(diff_newer.lines(BY_HAND), "Redis 8 by hand")
    for number in range(rounds):
        label = f"seed {seed} Redis 8 {number}"
        pair.run(queues.round(), label, special={b"xreadgroup": claimed})
        diff_stream.exchange(pair)
        pair.run(messages(r), label, special={b"xadd": lambda a, b: a[0][:1] == b[0][:1], b"xinfo": same_counts})
        diff_stream.exchange(pair, [b"s"])
        pair.run(strings(r), label)
