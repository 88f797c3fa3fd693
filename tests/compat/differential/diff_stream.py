"""Commands on streams for diff_redis.py: written by hand, and drawn at random."""

import random
import shlex

BY_HAND = r"""
XADD s 1-1 a 1 b 2
XADD s 1-1 a 1
XADD s 1-* a 2
XADD s 1 a 1
XADD s 0-0 a 1
XADD s 0 a 1
XADD e 0-* a 1
XADD e 18446744073709551615-18446744073709551614 a 1
XADD e 18446744073709551615-* a 1
XADD e 18446744073709551615-* a 1
XADD e * a 1
DEL e
XADD s 5-* a
XADD s 5-* a 1 b
XADD s * a
XADD s maxlen
XADD s maxlen 1
XADD s 007-1 a 1
XADD s 7-x a 1
XADD s 7--1 a 1
XADD s x a 1
XADD s - a 1
XADD s + a 1
XADD s 5-3-* a 1
XADD s maxlen -1 8-0 a 1
XADD s maxlen x 8-0 a 1
XADD s maxlen 1 minid 1 8-0 a 1
XADD s minid x 8-0 a 1
XADD s maxlen 5 limit 1 8-0 a 1
XADD s limit 1 8-0 a 1
XADD s limit 0 8-0 a 1
XADD s maxlen ~ 5 limit -1 9-0 a 1
XADD s maxlen ~ 5 limit x 9-0 a 1
XADD s nomkstream 9-0 a 1
XADD s 9-0 nomkstream 1
XADD absent nomkstream 9-0 a 1
XADD s maxlen = 3 10-0 c 1
XLEN s
XLEN absent
XRANGE s - +
XRANGE s - + COUNT 0
XRANGE absent - + COUNT 0
XRANGE s - + COUNT -5
XRANGE s - + COUNT x
XRANGE s - + COUNT
XRANGE s - + FOO 1
XRANGE s - + COUNT 1 COUNT 2
XRANGE s (9-0 +
XRANGE s ( +
XRANGE s (- +
XRANGE s - (10-0
XRANGE s 9 9
XRANGE s 10 9
XRANGE s (18446744073709551615-18446744073709551615 +
XRANGE s - (0-0
XRANGE s x +
XREVRANGE s + -
XREVRANGE s + - COUNT 1
XREVRANGE s 9 9
XREAD STREAMS s 0
XREAD STREAMS s 9
XREAD STREAMS s $
XREAD STREAMS s >
XREAD STREAMS s x
XREAD STREAMS s -
XREAD STREAMS s absent 0 0
XREAD COUNT 1 STREAMS s s 0 9
XREAD COUNT -1 STREAMS s 0
XREAD COUNT x STREAMS s 0
XREAD STREAMS s
XREAD STREAMS s t 0
XREAD FOO STREAMS s 0
XREAD COUNT 1 BLOCK 1
XREAD GROUP g c STREAMS s 0
XREAD NOACK STREAMS s 0
XREAD BLOCK x STREAMS s 0
XREAD BLOCK -1 STREAMS s 0
XREAD BLOCK 1 STREAMS s $
XREAD BLOCK 1 STREAMS absent $
XDEL s x
XDEL absent x
XDEL s 9-0 9-0 5-5
XDEL s 10-0
XINFO STREAM s
XTRIM s
XTRIM s MAXLEN
XTRIM s FOO 1
XTRIM s MAXLEN 1 FOO
XTRIM s LIMIT 1 MAXLEN 1
XTRIM s MAXLEN ~ 0 LIMIT 1
XTRIM s MINID ~ 1
XTRIM absent MAXLEN 0
XTRIM absent MAXLEN x
XTRIM s MAXLEN 0
EXISTS s
XLEN s
XREAD STREAMS s 0
XINFO STREAM s
TYPE s
OBJECT ENCODING s
XSETID s 10-0
XSETID s 20-0
XSETID s 20-0 ENTRIESADDED -1
XSETID s 20-0 ENTRIESADDED x
XSETID s 20-0 ENTRIESADDED 100 MAXDELETEDID 5-0
XSETID s 20-0 MAXDELETEDID 21-0
XSETID s 5-0
XSETID s x
XSETID s 20-0 FOO
XSETID absent 1-0
XINFO STREAM s
XADD s 30-0 a 1
XSETID s 29-0
XSETID s 30-0 ENTRIESADDED 0
XADD s 31-0 a 1
XADD s 32-0 a 1
# groups
XGROUP CREATE absent g 0
XGROUP CREATE s g
XGROUP CREATE s g x
XGROUP CREATE s g -
XGROUP CREATE s g 0 FOO
XGROUP CREATE s g 0 ENTRIESREAD
XGROUP CREATE s g 0 ENTRIESREAD x
XGROUP CREATE s g 0 ENTRIESREAD -2
XGROUP CREATE s g 0
XGROUP CREATE s g 0
XGROUP CREATE s h $ ENTRIESREAD 3
XGROUP CREATE made g $ MKSTREAM
XGROUP CREATE made g $ MKSTREAM
XLEN made
XINFO GROUPS made
XINFO GROUPS s
XINFO GROUPS absent
XINFO CONSUMERS s g
XINFO CONSUMERS s nope
XINFO CONSUMERS absent nope
XREADGROUP GROUP g c STREAMS absent >
XREADGROUP GROUP nope c STREAMS s >
XREADGROUP GROUP g c STREAMS s $
XREADGROUP GROUP g c STREAMS s x
XREADGROUP GROUP g c STREAMS s made >
XREADGROUP FOO g c STREAMS s >
XREADGROUP COUNT 1 NOACK NOACK STREAMS s >
# Redis 7.0 creates no consumer for a command that finds no entry.
XGROUP CREATECONSUMER made g c
XGROUP CREATECONSUMER s h c
XREADGROUP GROUP g c STREAMS made >
XREADGROUP GROUP h c STREAMS s >
XREADGROUP GROUP g c COUNT 1 STREAMS s >
XREADGROUP GROUP g c STREAMS s made > >
XREADGROUP GROUP g c STREAMS s 0
XREADGROUP GROUP g d STREAMS s 0
XREADGROUP GROUP g c BLOCK 1 STREAMS s >
XINFO CONSUMERS s g
XINFO GROUPS s
XINFO STREAM s FULL
XINFO STREAM s FULL COUNT 1
XINFO STREAM s FULL COUNT 0
XINFO STREAM s FULL COUNT -1
XINFO STREAM s FULL COUNT x
XINFO STREAM s FULL FOO 1
XINFO STREAM s FOO
XINFO STREAM s FULL COUNT
XINFO STREAM absent
XDEL s 31-0
XREADGROUP GROUP g c STREAMS s 0
XREADGROUP GROUP g c STREAMS s 30-0
XINFO GROUPS s
XPENDING s g
XPENDING s h
XPENDING s nope
XPENDING absent g
XPENDING s g - +
XPENDING s g - + x
XPENDING s g - + 10
XPENDING s g - + 1
XPENDING s g - + -1
XPENDING s g (30-0 (32-0 10
XPENDING s g - + 10 c
XPENDING s g - + 10 nope
XPENDING s g IDLE 100000 - + 10
XPENDING s g IDLE 0 - + 10 c
XPENDING s g IDLE x - + 10 c
XPENDING s g IDLE 1 - + 
XPENDING s g x + 10
XCLAIM s g e 0 30-0
XCLAIM s g e 100000 30-0
XCLAIM s g e 0 31-0 32-0 99-0
XCLAIM s g e 0 99-0 FORCE
XCLAIM s h e 0 32-0 30-0 FORCE
XCLAIM s h f 0 32-0 32-0 JUSTID
XCLAIM s h f 0 32-0 RETRYCOUNT 9
XCLAIM s h f 0 32-0 RETRYCOUNT -9
XCLAIM s h f 0 32-0 RETRYCOUNT x
XCLAIM s h f 0 32-0 IDLE 100000
XPENDING s h IDLE 50000 - + 10
XCLAIM s h f 0 32-0 IDLE x
XCLAIM s h f 0 32-0 TIME x
XCLAIM s h f 0 32-0 TIME 5
XCLAIM s h f 0 32-0 LASTID 99-0
XCLAIM s h f 0 32-0 LASTID x
XCLAIM s h f 0 32-0 FOO
XCLAIM s h f x 32-0
XCLAIM s nope f 0 32-0
XCLAIM absent nope f 0 32-0
XINFO GROUPS s
XAUTOCLAIM s g a 0 0
XAUTOCLAIM s g a 0 - COUNT 1
XAUTOCLAIM s g a 100000 -
XAUTOCLAIM s g a 0 (32-0 JUSTID
XAUTOCLAIM s g a x 0
XAUTOCLAIM s g a 0 x
XAUTOCLAIM s g a 0 0 COUNT 0
XAUTOCLAIM s g a 0 0 COUNT x
XAUTOCLAIM s g a 0 0 FOO
XAUTOCLAIM s nope a 0 0
XAUTOCLAIM absent nope a 0 0
XACK s g 30-0 30-0 31-0
XACK s g x
XACK s nope x
XACK absent nope x
XGROUP SETID s g 30-0
XGROUP SETID s g $ ENTRIESREAD 2
XGROUP SETID s nope 0
XGROUP SETID s g (5
XGROUP SETID s g x
XGROUP SETID s g 0 MKSTREAM
XGROUP CREATECONSUMER s g z
XREADGROUP GROUP g z NOACK STREAMS s >
XGROUP SETID s g 0
XREADGROUP GROUP g z NOACK STREAMS s >
XINFO STREAM s FULL
XGROUP CREATECONSUMER s g new
XGROUP CREATECONSUMER s g new
XGROUP CREATECONSUMER s nope new
XGROUP DELCONSUMER s g a
XGROUP DELCONSUMER s g a
XGROUP DELCONSUMER s nope a
XGROUP DELCONSUMER absent nope a
XGROUP DESTROY s h
XGROUP DESTROY s h
XGROUP DESTROY absent h
XGROUP FOO
XINFO FOO
XINFO STREAM s FULL
COPY s copy
XINFO STREAM copy FULL
RENAME copy renamed
XINFO STREAM renamed FULL
SET t x
XADD t * a 1
XLEN t
XRANGE t - +
XREAD STREAMS t 0
XREADGROUP GROUP g c STREAMS t 0
XDEL t 1
XTRIM t MAXLEN 1
XSETID t 1
XINFO STREAM t
XINFO GROUPS t
XINFO CONSUMERS t g
XGROUP CREATE t g 0 MKSTREAM
XGROUP SETID t g 0
XGROUP DESTROY t g
XPENDING t g
XCLAIM t g c 0 1
XAUTOCLAIM t g c 0 1
XACK t g 1
LPUSH s x
"""

DESCRIBED = b"""
xadd xlen xrange xrevrange xread xdel xtrim xsetid xinfo xgroup xreadgroup xack xpending xclaim xautoclaim
""".split()

STREAMS = [b"x1", b"x2", b"x3"]
GROUPS = [b"g", b"h"]
CONSUMERS = [b"a", b"b", b"c"]


def by_hand():
    yield [b"FLUSHALL"]
    for line in BY_HAND.splitlines():
        if line and not line.startswith("#"):
            yield [word.encode() for word in shlex.split(line)]


# Fields that Redis 7.0 does not have.
NEWER = (b"inactive", b"active-time")
# Redis 7.0 miscounts these once entries were trimmed or deleted ahead of a group. Here they are as in Redis 8.
MISCOUNTED = (b"entries-read", b"lag")
# Fields that only Redis 8 has.
OF_REDIS_8 = b"idmp-duration idmp-maxsize pids-tracked iids-tracked iids-added iids-duplicates nacked-count".split()


def timeless(value, ignored, dropped):
    """The reply without values that depend on the time of the command or on the form of the tree, without the values
    of the fields in `ignored`, and without the fields in `dropped`."""
    if isinstance(value, int):
        return 0 if value > 10**12 else value
    if not isinstance(value, list):
        return value
    value = [part for i, part in enumerate(value) if part not in dropped and (i == 0 or value[i - 1] not in dropped)]
    for i, part in enumerate(value[:-1]):
        if part in (b"idle", b"radix-tree-keys", b"radix-tree-nodes", *ignored):
            value[i + 1] = 0
        elif part == b"inactive":
            value[i + 1] = min(value[i + 1], 0)
    if len(value) == 4 and isinstance(value[1], (bytes, list)) and isinstance(value[2], int):
        value[2] = min(value[2], 0)  # for a pending entry: how long ago it was delivered
    return [timeless(part, ignored, dropped) for part in value]


def without_times(a, b, ignored=(), dropped=()):
    if not isinstance(a[1], list) or not isinstance(b[1], list):
        return a[0] == b[0]
    return a[0][:1] == b[0][:1] and timeless(a[1], ignored, dropped) == timeless(b[1], ignored, dropped)


def unbalanced(a, b):
    """Since Redis 7.2, this error names the command that was called."""
    return a[0] == b[0] or (a[0].startswith(b"-ERR Unbalanced XREAD ") and b[0].startswith(b"-ERR Unbalanced 'xread"))


COMPARE = {b"xinfo": without_times, b"xpending": without_times}
COMPARE_WITH_REDIS_7 = {
    b"xinfo": lambda a, b: without_times(a, b, MISCOUNTED, (*NEWER, *OF_REDIS_8)),
    b"xread": unbalanced,
    b"xreadgroup": unbalanced,
}


def with_consumer(command):
    """The command, after one that creates its consumer. Redis 7.0 creates none for a command that finds no entry."""
    if command[0] == b"XREADGROUP":
        return [[b"XGROUP", b"CREATECONSUMER", command[-2], *command[2:4]], command]
    if command[0] in (b"XCLAIM", b"XAUTOCLAIM"):
        return [[b"XGROUP", b"CREATECONSUMER", *command[1:4]], command]
    return [command]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.time = 0

    def new_id(self):
        """An id, which is mostly higher than the ones before."""
        r = self.random
        self.time += r.randrange(2)
        return r.choice([b"%d-*" % self.time, b"%d-*" % self.time, b"%d-%d" % (self.time, r.randrange(6))])

    def id(self):
        r = self.random
        return b"%d-%d" % (r.randrange(max(0, self.time - 12), self.time + 1), r.randrange(4))

    def last_id(self):
        """An id that no deleted entry is above. Redis 7.0 would take a lower one for XSETID."""
        self.time += 1
        return b"%d-0" % self.time

    def ids(self):
        return [self.id() for _ in range(self.random.randrange(1, 5))]

    def bound(self, edge):
        return self.random.choice([edge, edge, b"", b"("]) or self.id()

    def fields(self):
        r = self.random
        names = r.choice([[b"f", b"g"], [b"f", b"g"], [b"f"], [b"g", b"h", b"f"]])
        return [part for name in names for part in (name, r.choice([b"1", b"-300", b"text", b""]))]

    def range(self):
        first, last = self.bound(b"-"), self.bound(b"+")
        return [first + self.id() if first == b"(" else first, last + self.id() if last == b"(" else last]

    def count(self):
        return [b"COUNT", b"%d" % self.random.randrange(1, 5)] if self.random.randrange(2) else []

    def trim(self):
        r = self.random
        return r.choice(
            [
                lambda: [b"MAXLEN", b"%d" % r.randrange(12)],
                lambda: [b"MAXLEN", b"=", b"%d" % r.randrange(12)],
                lambda: [b"MINID", self.id()],
                lambda: [b"MAXLEN", b"~", b"%d" % r.randrange(30)],
            ]
        )()

    def command(self):
        r = self.random
        key, group, consumer = r.choice(STREAMS), r.choice(GROUPS), r.choice(CONSUMERS)
        idle = r.choice([b"0", b"0", b"100000"])
        return r.choice(
            [lambda: [b"XADD", key, self.new_id()] + self.fields()] * 8
            + [lambda: [b"XREADGROUP", b"GROUP", group, consumer] + self.count() + [b"STREAMS", key, b">"]] * 4
            + [
                lambda: [b"XADD", key] + self.trim() + [self.new_id()] + self.fields(),
                lambda: [b"XTRIM", key] + self.trim(),
                lambda: [b"XDEL", key] + self.ids(),
                lambda: [b"XSETID", key, self.last_id()]
                + r.choice([[], [b"ENTRIESADDED", b"%d" % r.randrange(30)], [b"MAXDELETEDID", self.id()]]),
                lambda: [b"XRANGE", key] + self.range() + self.count(),
                lambda: [b"XREVRANGE", key] + self.range()[::-1] + self.count(),
                lambda: [b"XREAD"] + self.count() + [b"STREAMS"] + STREAMS + [self.id() for _ in STREAMS],
                lambda: [b"XGROUP", b"CREATE", key, group, r.choice([b"0", b"$", self.id()]), b"MKSTREAM"],
                lambda: [b"XGROUP", b"CREATE", key, group, b"0", b"ENTRIESREAD", b"%d" % r.randrange(-1, 5)],
                lambda: [b"XGROUP", b"SETID", key, group, r.choice([b"0", b"$", self.id()])],
                lambda: [b"XGROUP", b"CREATECONSUMER", key, group, consumer],
                lambda: [b"XREADGROUP", b"GROUP", group, consumer, b"NOACK"] + self.count() + [b"STREAMS", key, b">"],
                lambda: [b"XREADGROUP", b"GROUP", group, consumer] + self.count() + [b"STREAMS", key, self.id()],
                lambda: [b"XACK", key, group] + self.ids(),
                lambda: [b"XPENDING", key, group],
                lambda: [b"XPENDING", key, group] + self.range() + [b"10"] + r.choice([[], [consumer]]),
                lambda: [b"XCLAIM", key, group, consumer, idle] + self.ids(),
                lambda: [b"XCLAIM", key, group, consumer, b"0"] + self.ids() + [r.choice([b"FORCE", b"JUSTID"])],
                lambda: [b"XAUTOCLAIM", key, group, consumer, idle, self.id()] + self.count(),
                lambda: [b"XINFO", b"GROUPS", key],
                lambda: [b"XINFO", b"STREAM", key, b"FULL"],
                lambda: r.choice(
                    [
                        [b"XGROUP", b"DELCONSUMER", key, group, consumer],
                        [b"XGROUP", b"DESTROY", key, group],
                        [b"DEL", key],
                        [b"COPY", key, r.choice(STREAMS), b"REPLACE"],
                    ]
                ),
            ]
        )()

    def round(self):
        self.time = 0
        commands = [[b"FLUSHALL"]] + [part for _ in range(300) for part in with_consumer(self.command())]
        for key in STREAMS:
            commands += [[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"], [b"XINFO", b"CONSUMERS", key, b"g"]]
        return commands


def exchange(pair, keys=STREAMS):
    """Each server restores the dumped streams of the other one, and must then show the same contents."""
    for key in keys:
        for giver, taker in ((pair.redis, pair.node), (pair.node, pair.redis)):
            payload = giver.call(b"DUMP", key)[1]
            if payload is None:
                continue
            a = giver.call(b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0")
            b = taker.call(b"RESTORE", b"restored", b"0", payload, b"REPLACE")
            if b[1] == ("+", b"OK"):
                b = taker.call(b"XINFO", b"STREAM", b"restored", b"FULL", b"COUNT", b"0")
            pair.sent += 3
            if not without_times(a, b, [b"lag"], [*NEWER, *OF_REDIS_8]):  # entries-read is in the dump
                pair.report("RESTORE", [], [b"RESTORE", key], a, b)
