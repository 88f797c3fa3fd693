"""HyperLogLogs for diff_redis.py. Their bytes are compared. PFCOUNT of a single key comes last in a round, because
Redis stores the count in the value."""

import random
import shlex

BY_HAND = r"""
PFADD h
GET h
PFADD h
PFADD h a b c
PFADD h a
GET h
OBJECT ENCODING h
DUMP h
PFADD h ''
PFCOUNT absent
PFCOUNT h absent
PFCOUNT absent absent
PFADD g c d
PFCOUNT h g
PFMERGE m h g
GET m
PFMERGE m
PFMERGE fresh
GET fresh
PFMERGE h absent
EXPIRE h 1000
PFADD h e
TTL h
PFMERGE h g
TTL h
PFDEBUG ENCODING h
PFDEBUG DECODE h
PFDEBUG NOPE h
PFDEBUG ENCODING absent
PFDEBUG NOPE absent
PFDEBUG TODENSE h
PFDEBUG TODENSE h
PFDEBUG DECODE h
GET h
PFADD h f
PFMERGE sparse g
PFMERGE sparse g h
GET sparse
PFCOUNT h
PFCOUNT h
PFCOUNT sparse
PFSELFTEST
SET s x
PFADD s a
PFCOUNT s
PFCOUNT s s
PFMERGE s h
PFMERGE h s
PFDEBUG ENCODING s
SET i 12
PFADD i a
HSET hash a 1
PFADD hash a
PFCOUNT hash
PFCOUNT h hash
PFMERGE h hash
PFDEBUG ENCODING hash
SET magic HYLL
PFADD magic a
SETRANGE g 0 x
PFADD g a
PFCOUNT g
SET short HYLL000000000000
PFCOUNT short
COMMAND GETKEYSANDFLAGS PFCOUNT a b
COMMAND GETKEYSANDFLAGS PFMERGE a b
"""

DESCRIBED = b"pfadd pfcount pfmerge pfdebug pfselftest".split()
KEYS = [b"a", b"b", b"c", b"d", b"e"]


def by_hand():
    for line in BY_HAND.splitlines():
        if line:
            yield [word.encode() for word in shlex.split(line)]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)

    def elements(self):
        r = self.random
        if r.randrange(40) == 0:  # enough elements for the dense form
            first = r.randrange(100000)
            return [b"%d" % number for number in range(first, first + r.choice([1000, 3000]))]
        return [bytes(r.randrange(256) for _ in range(r.randrange(20))) for _ in range(r.randrange(r.choice([3, 60])))]

    def command(self):
        r = self.random
        key = lambda: r.choice(KEYS)
        return r.choice(
            [
                lambda: [b"PFADD", key()] + self.elements(),
                lambda: [b"PFADD", key()] + self.elements(),
                lambda: [b"PFADD", key()] + self.elements(),
                lambda: [b"PFCOUNT", key(), key()],
                lambda: [b"PFMERGE"] + [key() for _ in range(r.randrange(1, 5))],
                lambda: [b"GET", key()],
                lambda: [b"DEL", key()],
                lambda: [b"PFDEBUG", r.choice([b"ENCODING", b"DECODE"]), key()],
            ]
        )()

    def round(self):
        commands = [[b"FLUSHALL"]] + [self.command() for _ in range(150)]
        return commands + [[b"GET", key] for key in KEYS] + [[b"PFCOUNT", key] for key in KEYS]
