"""Commands on several databases for diff_redis.py: written by hand, and drawn at random."""

import random
import shlex

BY_HAND = r"""
SELECT
SELECT a
SELECT -1
SELECT 16
SELECT 2147483648
SELECT 01
SELECT 15
SET k fifteen
CONFIG GET databases
CONFIG SET databases 3
SELECT 0
GET k
SET k zero PX 1000000
MOVE k 0
MOVE k 16
MOVE k a
MOVE k -1
MOVE k 2147483648
MOVE k 15
MOVE absent 1
MOVE absent 16
MOVE k 1
EXISTS k
MOVE k
SELECT 1
GET k
PTTL k
DBSIZE
COPY k k
COPY k k DB 1
COPY k k DB 2
COPY k k DB 2
COPY k k DB 2 REPLACE
COPY k c DB 2 DB 3
COPY k c DB 16 FOO
COPY k c FOO DB 16
COPY k c DB 2147483648
COPY absent c DB 2
SWAPDB 1
SWAPDB a b
SWAPDB 0 b
SWAPDB 0 16
SWAPDB -1 0
SWAPDB 2147483648 0
SWAPDB 0 2147483648
SWAPDB 1 1
SWAPDB 1 2
GET k
SWAPDB 3 4
SELECT 4
KEYS *
RANDOMKEY
SCAN 0
MULTI
SELECT 5
SET in five
SELECT 77
MOVE in 6
MOVE in 99
SELECT 6
GET in
EXEC
GET in
MULTI
SELECT 0
SWAPDB 0 6
GET in
EXEC
DBSIZE
MULTI
SELECT 9
DISCARD
DBSIZE
WATCH in
SELECT 3
MULTI
SET x y
EXEC
FLUSHDB
FLUSHDB SYNC
FLUSHDB NOW
SELECT 0
EVAL "redis.call('select', 5); redis.call('set', 'by', 'script'); return redis.call('dbsize')" 0
EVAL "redis.call('select', 5); return redis.call('move', 'by', 7)" 0
EVAL "return redis.call('select', 16)" 0
EVAL "redis.call('set', 'own', 1); redis.call('swapdb', 0, 7); return redis.call('keys', '*')" 0
KEYS *
SELECT 7
KEYS *
SELECT 5
DBSIZE
SELECT 0
DBSIZE
FLUSHDB
SELECT 15
DBSIZE
"""

# The commands to compare by COMMAND INFO and DOCS.
DESCRIBED = b"select move swapdb copy flushdb flushall".split()


def executed(a, b):
    """Compares the replies of a transaction. Those of KEYS may be in any order."""
    if not isinstance(a[1], list) or not isinstance(b[1], list):
        return a[0] == b[0]
    ordered = [[sorted(reply) if isinstance(reply, list) else reply for reply in side[1]] for side in (a, b)]
    return ordered[0] == ordered[1]


COMPARE = {b"exec": executed}


def by_hand():
    for line in BY_HAND.splitlines():
        if line:
            yield [word.encode() for word in shlex.split(line)]


class Generator:
    """There are few keys in few databases, so that commands find what others have written."""

    def __init__(self, seed):
        self.random = random.Random(seed)

    def command(self):
        r = self.random

        def key():
            return r.choice([b"a", b"b", b"c"])

        def number():
            return b"%d" % r.choice([0, 0, 1, 2, 3, 15, 16, -1])

        return r.choice(
            [
                lambda: [b"SELECT", number()],
                lambda: [b"SELECT", number()],
                lambda: [b"SET", key(), b"%d" % r.randrange(1000)],
                lambda: [b"RPUSH", key(), b"%d" % r.randrange(1000)],
                lambda: [b"GET", key()],
                lambda: [b"EXPIREAT", key(), b"%d" % r.randrange(4 * 10**9, 5 * 10**9)],
                lambda: [b"EXPIRETIME", key()],
                lambda: [b"DEL", key()],
                lambda: [b"MOVE", key(), number()],
                lambda: [b"COPY", key(), key(), b"DB", number()] + r.choice([[], [b"REPLACE"]]),
                lambda: [b"RENAME", key(), key()],
                lambda: [b"SWAPDB", number(), number()],
                lambda: [b"FLUSHDB"] if r.randrange(4) == 0 else [b"DBSIZE"],
                lambda: [b"KEYS", b"*"],
                lambda: [b"MULTI"],
                lambda: [b"EXEC"],
            ]
        )()

    def round(self):
        return [[b"FLUSHALL"]] + [self.command() for _ in range(300)] + [[b"DISCARD"], [b"SELECT", b"0"]]
