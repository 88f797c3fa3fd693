"""SORT for diff_redis.py."""

import random
import shlex

BY_HAND = r"""
RPUSH l 3 1 2 10 -5 1.5
SORT l
SORT l DESC
SORT l ALPHA
SORT l ALPHA DESC
SORT l LIMIT 1 2
SORT l LIMIT -1 2
SORT l LIMIT 1 -1
SORT l LIMIT 100 2
SORT l LIMIT 0 0
SORT l LIMIT 9223372036854775807 9223372036854775807
SORT l LIMIT x 2
SORT l LIMIT 1
SORT l FOO
SORT l ASC DESC ASC
SORT l BY nosort
SORT l BY nosort DESC
SORT l BY nosort DESC LIMIT 1 2
SORT l BY nosort GET #
SORT l STORE d
LRANGE d 0 -1
SORT l STORE d LIMIT 100 1
EXISTS d
SORT l STORE l DESC
LRANGE l 0 -1
SORT_RO l
SORT_RO l STORE d
SORT absent
SORT absent STORE l2
SET l2 x
SORT l2
SORT l2 FOO
SORT absent STORE l2
EXISTS l2
MSET w_3 1 w_1 2 w_2 3 w_10 x
SORT l BY w_*
DEL w_10
SORT l BY w_*
SORT l BY w_* GET w_* GET # GET nokey GET w_*x GET *
SORT l BY w_* ALPHA
SORT l BY w_* DESC
HSET h_1 f 9 g one
HSET h_2 f 8 g two
SORT l BY h_*->f GET h_*->g GET h_*->nope GET h_* GET w_*->f
SORT l BY h_*-> GET h_*->
SET 'x_1->' arrow
SORT l GET x_*->
SORT l BY nosort BY w_*
SORT l BY w_* BY nosort
SORT l GET w_* STORE d
LRANGE d 0 -1
RPUSH words b a '' c
SORT words
SORT words ALPHA
RPUSH odd +1 0x10 1e2 inf -inf
SORT odd
RPUSH odd '1 '
SORT odd
RPUSH nan nan
SORT nan
SADD numbers 3 10 2 -1
SORT numbers BY nosort
SORT numbers BY nosort DESC LIMIT 0 2
SORT numbers BY nosort STORE d
LRANGE d 0 -1
SADD s 3 1 2
SORT s
SORT s BY nosort STORE d
LRANGE d 0 -1
SORT s BY nosort DESC STORE d
LRANGE d 0 -1
SADD s word a
SORT s BY nosort STORE d
LRANGE d 0 -1
SORT s
SORT s ALPHA
SORT s BY w_* GET #
ZADD z 3 a 2 b 1 c 1 d
SORT z BY nosort
SORT z BY nosort DESC
SORT z BY nosort LIMIT 1 2
SORT z BY nosort DESC LIMIT 1 2 STORE d
LRANGE d 0 -1
SORT z ALPHA
SORT z
HSET h a 1
SORT h
SORT h FOO
EXPIRE d 1000
SORT l STORE d
TTL d
COMMAND GETKEYS SORT k BY w* STORE d
COMMAND GETKEYSANDFLAGS SORT k GET STORE STORE d
COMMAND GETKEYSANDFLAGS SORT_RO k GET x
"""

DESCRIBED = b"sort sort_ro".split()


def by_hand():
    for line in BY_HAND.splitlines():
        if line:
            yield [word.encode() for word in shlex.split(line)]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)

    def element(self):
        r = self.random
        return r.choice([b"%d" % r.randrange(-20, 20), b"%d" % r.randrange(20), b"%.2f" % r.uniform(-9, 9)])

    def sort(self):
        r = self.random
        key = r.choice([b"l1", b"l2", b"s", b"z"])
        # Redis takes the elements of a set in another order, which is visible if texts are equal.
        by_text = key.startswith(b"l") and r.randrange(4) == 0
        if by_text:
            words = [b"BY", r.choice([b"w_*", b"h_*->f"]), b"ALPHA"]
        else:
            words = r.choice([[], [], [b"ALPHA"], [b"BY", b"w_*"], [b"BY", b"h_*->f"]])
            words = words or ([b"BY", b"nosort"] if key != b"s" and r.randrange(3) == 0 else [])
        words += r.choice([[], [], [b"LIMIT", b"%d" % r.randrange(-1, 9), b"%d" % r.randrange(-1, 9)]])
        words += r.choice([[], [], [b"DESC"]])
        words += r.choice([[], [], [b"GET", b"#", b"GET", b"w_*"], [b"GET", b"h_*->f"]])
        # GET stores an empty text for an absent key. Redis 7.0 would sort that as 0; later releases and we refuse it.
        target = b"d" if b"GET" in words else r.choice([b"d", b"l2"])
        return [b"SORT", key] + words + r.choice([[], [], [b"STORE", target]])

    def command(self):
        r, element = self.random, self.element
        return r.choice(
            [
                lambda: [b"RPUSH", r.choice([b"l1", b"l2"])] + [element() for _ in range(4)],
                lambda: [b"SADD", b"s"] + [element() for _ in range(4)],
                lambda: [b"ZADD", b"z"] + [f() for _ in range(3) for f in (element, element)],
                lambda: [b"SET", b"w_" + element(), element()],
                lambda: [b"HSET", b"h_" + element(), b"f", element()],
                lambda: [b"LRANGE", b"d", b"0", b"-1"],
                self.sort,
                self.sort,
                self.sort,
                self.sort,
            ]
        )()

    def round(self):
        return [[b"FLUSHALL"]] + [self.command() for _ in range(250)]
