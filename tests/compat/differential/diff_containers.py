"""Commands on lists, sets and sorted sets for diff_redis.py: written by hand, and drawn at random."""

import random
import shlex

BY_HAND = r"""
# lists
RPUSH l a b c d e
LPUSH l x
LRANGE l 0 -1
LRANGE l -2 100
LRANGE l 5 1
LRANGE l x 1
LRANGE absent 0 -1
LRANGE absent x 1
LINDEX l 0
LINDEX l -1
LINDEX l 100
LINDEX l -100
LINDEX l x
LINDEX absent x
LLEN l
LLEN absent
LPOP l abc
LPOP l -1
LPOP l 0
LPOP l 2
RPOP l 100
EXISTS l
LPOP absent
LPOP absent 1
LPOP absent x
LPOP l 1 2
RPUSHX absent a
LPUSHX absent a
RPUSH l a b a c a
LPUSHX l z
RPUSHX l z
LPOS l a
LPOS l a RANK 2
LPOS l a RANK -1
LPOS l a RANK 0
LPOS l a RANK x
LPOS l a COUNT 0
LPOS l a COUNT 2 RANK -1
LPOS l a COUNT -1
LPOS l a MAXLEN -1
LPOS l a MAXLEN 1
LPOS l a FOO
LPOS l a FOO 1
LPOS l nope
LPOS l nope COUNT 1
LPOS absent a
LPOS absent a COUNT 1
LMPOP 0 l LEFT
LMPOP x l LEFT
LMPOP 1 l UP
LMPOP 2 l LEFT
LMPOP 1 l LEFT COUNT 0
LMPOP 1 l LEFT COUNT
LMPOP 1 l LEFT COUNT 1 COUNT 2
LMPOP 1 absent LEFT
LMPOP 2 absent l RIGHT COUNT 2
LREM l x a
LREM l 1 a
LREM l -1 a
LREM l 0 a
LREM absent 0 a
LSET l 100 x
LSET l x x
LSET absent x x
LSET l 0 first
LSET l -1 last
LINSERT l foo a b
LINSERT l before zz b
LINSERT l before first b
LINSERT l AFTER last b
LINSERT absent AFTER last b
LRANGE l 0 -1
LMOVE l m up left
LMOVE l m left right
LMOVE l m right left
LMOVE l l left right
LMOVE absent m left right
RPOPLPUSH l l
RPOPLPUSH m m
RPOPLPUSH absent m
LRANGE m 0 -1
LTRIM l 0 x
LTRIM l 1 1
LRANGE l 0 -1
LTRIM l 5 6
EXISTS l
LTRIM absent 0 0
SET s 1
LPUSH s a
LRANGE s 0 1
LMOVE m s left left
LMOVE s m left left
RPUSH r v
PEXPIRE r 1000000
RPOPLPUSH r r
EXISTS r
OBJECT ENCODING r
TYPE r
# sets
SADD i 3 1 2
SMEMBERS i
OBJECT ENCODING i
SADD i 2 4
SADD i 01
OBJECT ENCODING i
SREM i 01 9
OBJECT ENCODING i
SCARD i
SCARD absent
SISMEMBER i 3
SISMEMBER i 9
SISMEMBER absent 9
SMISMEMBER i 1 9 2
SMISMEMBER absent 1
SPOP i -1
SPOP i x
SPOP i 1 2
SPOP i 0
SPOP absent
SPOP absent 1
SPOP absent x
SRANDMEMBER i x
SRANDMEMBER i -9223372036854775808
SRANDMEMBER i 1 2
SRANDMEMBER i 0
SRANDMEMBER absent
SRANDMEMBER absent 2
SRANDMEMBER absent -2
SINTERCARD 0 i
SINTERCARD x i
SINTERCARD 2 i
SINTERCARD 1 i LIMIT -1
SINTERCARD 1 i LIMIT x
SINTERCARD 1 i LIMIT
SINTERCARD 1 i FOO
SINTERCARD 1 i LIMIT 2
SINTERCARD 1 i LIMIT 0
SADD j 2 3 5
SINTERCARD 2 i j
SMOVE i s 1
SMOVE absent s 1
SMOVE i i 2
SMOVE i i 99
SMOVE i j 1
SMOVE i j 99
SINTER i j
SINTER absent s
SINTER i absent
SINTERSTORE d absent s
SINTERSTORE d i j
SMEMBERS d
SDIFF j i
SDIFFSTORE d j i
SMEMBERS d
SUNION i j absent
SUNIONSTORE s i j
TYPE s
OBJECT ENCODING s
SDIFFSTORE s i i
EXISTS s
SSCAN i 0
SSCAN i x
SSCAN absent 0 FOO
SSCAN i 0 FOO
SSCAN i 0 COUNT 0
SSCAN j 0 MATCH 5
# sorted sets
ZADD z 1 a 2 b 3 c
ZADD z x a
ZADD z nan a
ZADD z nx xx 1 a
ZADD z gt lt 1 a
ZADD z nx gt 1 a
ZADD z incr 1 a 2 b
ZADD z 1 a 2
ZADD z ch
ZADD z ch 5 a 6 n
ZADD z nx ch 9 a 1 o
ZADD z xx 9 a 1 p
ZADD z gt 1 a
ZADD z lt 1 a
ZADD z incr 2.5 a
ZADD z nx incr 2.5 a
ZADD z xx incr 2.5 absent
ZADD absent xx 1 a
EXISTS absent
ZADD z inf i
ZINCRBY z -inf i
ZINCRBY z 1 i
ZADD z -0 m
ZSCORE z m
ZSCORE z absent
ZSCORE absent a
ZINCRBY z x a
ZINCRBY z 0.1 new
ZINCRBY z 0.2 new
ZRANGE z 0 -1 WITHSCORES
OBJECT ENCODING z
ZRANK z a
ZRANK z absent
ZRANK absent a
ZREVRANK z a
ZCARD z
ZCARD absent
ZMSCORE z a nope
ZMSCORE absent a
ZCOUNT z x 1
ZCOUNT absent x 1
ZCOUNT z (1 +inf
ZCOUNT z 1 (2
ZCOUNT z ( 2
ZCOUNT z -1e400 1e400
ZCOUNT z 1e-400 5
ZCOUNT z ' 1' 5
ZCOUNT z '1 ' 5
ZCOUNT z nan 5
ZADD whole 1e17 a -1e18 b 4611686018427387904 c 5e18 d
DUMP whole
ZRANGE z 0 -1 limit 0 1
ZRANGE z 0 -1 limit 0 -1
ZRANGE z 0 -1 bylex withscores
ZRANGE z x 1
ZRANGE z x 1 byscore
ZRANGE z a 1 bylex
ZRANGE z 0 -1 foo
ZRANGE z 0 5 byscore limit -1 3
ZRANGE z 0 5 byscore limit 1 2
ZRANGE z 0 5 byscore limit 0 -1
ZRANGE z 0 5 byscore limit 0
ZRANGE z 5 0 byscore rev
ZRANGE z 0 5 byscore rev
ZRANGE z 0 1 rev withscores
ZRANGE z -2 -1 rev
ZRANGE absent 0 -1
ZREVRANGE z 0 1 withscores
ZREVRANGE z 0 1 rev
ZRANGEBYSCORE z 0 5 byscore
ZRANGEBYSCORE z (1 inf withscores limit 0 1
ZREVRANGEBYSCORE z inf (1 limit 1 2
ZRANGEBYSCORE absent (1 inf
ZADD lex 0 a 0 b 0 c 0 dd 0 ''
ZRANGEBYLEX lex - +
ZRANGEBYLEX lex + -
ZRANGEBYLEX lex [b (dd
ZRANGEBYLEX lex (b [dd
ZRANGEBYLEX lex b c
ZRANGEBYLEX lex - + limit 1 2
ZREVRANGEBYLEX lex + - limit 1 2
ZREVRANGEBYLEX lex [dd (a
ZLEXCOUNT lex [a [c
ZLEXCOUNT lex x 1
ZLEXCOUNT absent - +
ZREMRANGEBYLEX lex [b [c
ZREMRANGEBYLEX lex x 1
ZREMRANGEBYRANK lex 0 0
ZREMRANGEBYRANK lex x 1
ZREMRANGEBYSCORE lex x 1
ZADD mixed 1 a 2 b 3 c 4 d
ZRANGE mixed [b [c BYLEX
ZRANGE mixed [c (a BYLEX REV
ZRANGE mixed (d + BYLEX
ZLEXCOUNT mixed (a [c
ZRANGESTORE copy mixed [b [c BYLEX
ZREMRANGEBYLEX mixed [b (c
ZRANGEBYLEX mixed - +
ZREMRANGEBYSCORE lex -inf inf
EXISTS lex
ZREM z a nope
ZREM absent a
ZADD y 10 a 20 b 30 c
ZADD x 1 b 2 c 3 d
ZUNION 0 y
ZUNION q y
ZUNION 2 y
ZUNION 2 x y
ZUNION 2 x y WITHSCORES
ZUNION 2 x y WEIGHTS 2 3 WITHSCORES
ZUNION 2 x y WEIGHTS 2 x
ZUNION 2 x y WEIGHTS 2
ZUNION 2 x y AGGREGATE MIN WITHSCORES
ZUNION 2 x y AGGREGATE MAX WITHSCORES
ZUNION 2 x y AGGREGATE FOO
ZINTER 2 x y WITHSCORES
ZINTER 2 x absent
ZDIFF 2 x y WITHSCORES
ZDIFF 2 x y WEIGHTS 1 1
ZINTER 2 x i WITHSCORES
ZUNION 2 x i WITHSCORES
ZUNION 1 r
ZRANGE y 0 -1 LIMIT 1 -1
ZADD three 0.1 m 0 p 0 q
ZADD two 0.2 m 0 p
ZADD one 0.3 m
ZUNION 3 three two one WITHSCORES
ZINTER 3 three two one WITHSCORES
ZUNIONSTORE d 0 x
ZUNIONSTORE d 2 x y
ZRANGE d 0 -1 WITHSCORES
ZUNIONSTORE d 2 x y WITHSCORES
ZINTERSTORE d 2 x y WEIGHTS 1 0
ZRANGE d 0 -1 WITHSCORES
ZDIFFSTORE d 2 x x
EXISTS d
ZINTERCARD 0 x
ZINTERCARD q x
ZINTERCARD 1 x limit -1
ZINTERCARD 1 x limit 2
ZINTERCARD 2 x y
ZRANGESTORE d x 0 1
ZRANGESTORE d x 1 2 BYSCORE REV
ZRANGESTORE d x 5 1 BYSCORE REV LIMIT 0 2
ZRANGE d 0 -1 WITHSCORES
ZRANGESTORE d x 0 -1 withscores
ZRANGESTORE d absent 0 -1
EXISTS d
ZRANGESTORE d r 0 -1
ZMPOP 0 x min
ZMPOP 1 x foo
ZMPOP 1 x min count 0
ZMPOP 1 absent min
ZMPOP 2 absent x max count 2
ZPOPMIN y
ZPOPMAX y 1
ZPOPMIN y 0
ZPOPMIN absent
ZPOPMIN absent 1
ZPOPMIN y -1
ZPOPMIN y 1 2
ZPOPMIN r 1
ZRANDMEMBER z -9223372036854775808
ZRANDMEMBER z 4611686018427387904 withscores
ZRANDMEMBER z 1 foo
ZRANDMEMBER z x
ZRANDMEMBER z 0
ZRANDMEMBER absent
ZRANDMEMBER absent 1
ZSCAN z 0
ZSCAN z x
ZSCAN absent 0
ZSCAN z 0 MATCH b*
"""


def by_hand():
    yield [b"FLUSHALL"]
    for line in BY_HAND.splitlines():
        if line and not line.startswith("#"):
            yield [word.encode() for word in shlex.split(line)]


LISTS = [b"l1", b"l2", b"l3"]
SETS = [b"s1", b"s2", b"s3"]
SORTED_SETS = [b"z1", b"z2", b"z3"]
KEYS = LISTS + SETS + SORTED_SETS
SCORES = [b"0", b"1", b"-1", b"1.5", b"0.1", b"2e3", b"inf", b"-inf", b"1e300", b"3", b"3", b"100", b"x", b"-0"]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.long = False

    def key(self, keys):
        """Seldom one of another type."""
        return self.random.choice(KEYS if self.random.randrange(25) == 0 else keys)

    def element(self):
        r = self.random
        kind = r.randrange(8 if self.long else 7)
        if kind < 4:
            return b"%d" % r.randrange(-30, 30)
        if kind < 6:
            return bytes(r.choice(b"abc") for _ in range(r.randrange(4)))
        if kind == 6:
            return b"%d" % r.randrange(-(2**63), 2**63)
        return bytes(r.choice(b"ab") for _ in range(70))

    def elements(self, most=6):
        return [self.element() for _ in range(self.random.randrange(1, most))]

    def place(self):
        return b"%d" % self.random.choice([0, 1, -1, 2, -2, 3, -5, 10, 100, -100])

    def bound(self, by):
        r = self.random
        if by == b"BYLEX":
            return r.choice([b"-", b"+", b"[" + self.element(), b"(" + self.element()])
        return r.choice([b"", b"", b"("]) + r.choice(SCORES)

    def limit(self):
        r = self.random
        return [b"LIMIT", b"%d" % r.randrange(-1, 4), b"%d" % r.randrange(-1, 5)] if r.randrange(3) == 0 else []

    def list_command(self):
        r = self.random
        key, element = lambda: self.key(LISTS), self.element
        ends = [b"LEFT", b"RIGHT"]
        return r.choice(
            [
                lambda: [r.choice([b"LPUSH", b"RPUSH", b"RPUSH"]), key()] + self.elements(),
                lambda: [r.choice([b"LPUSHX", b"RPUSHX"]), key()] + self.elements(),
                lambda: [r.choice([b"LPOP", b"RPOP"]), key()],
                lambda: [r.choice([b"LPOP", b"RPOP"]), key(), b"%d" % r.randrange(4)],
                lambda: [b"LRANGE", key(), self.place(), self.place()],
                lambda: [b"LINDEX", key(), self.place()],
                lambda: [b"LLEN", key()],
                lambda: [b"LSET", key(), self.place(), element()],
                lambda: [b"LREM", key(), b"%d" % r.randrange(-2, 3), element()],
                lambda: [b"LINSERT", key(), r.choice([b"BEFORE", b"AFTER"]), element(), element()],
                lambda: [b"LTRIM", key(), b"%d" % r.randrange(3), b"%d" % r.randrange(-3, 0)],
                lambda: [b"LMOVE", key(), key(), r.choice(ends), r.choice(ends)],
                lambda: [b"RPOPLPUSH", key(), key()],
                lambda: [b"LMPOP", b"2", key(), key(), r.choice(ends), b"COUNT", b"%d" % r.randrange(1, 4)],
                lambda: [b"LPOS", key(), element(), b"RANK", b"%d" % r.choice([1, 2, -1, -2])],
                lambda: [b"LPOS", key(), element(), b"COUNT", b"%d" % r.randrange(3), b"MAXLEN", b"%d" % r.randrange(9)],
            ]
        )()

    def set_command(self):
        r = self.random
        key, element = lambda: self.key(SETS), self.element
        return r.choice(
            [
                lambda: [b"SADD", key()] + self.elements(),
                lambda: [b"SADD", key()] + self.elements(),
                lambda: [b"SREM", key()] + self.elements(),
                lambda: [b"SMOVE", key(), key(), element()],
                lambda: [b"SPOP", key(), b"100000"],
                lambda: [b"SCARD", key()],
                lambda: [b"SISMEMBER", key(), element()],
                lambda: [b"SMISMEMBER", key()] + self.elements(),
                lambda: [b"SMEMBERS", key()],
                lambda: [r.choice([b"SINTER", b"SUNION", b"SDIFF"]), key(), key(), key()],
                lambda: [r.choice([b"SINTERSTORE", b"SUNIONSTORE", b"SDIFFSTORE"]), key(), key(), key()],
                lambda: [b"SINTERCARD", b"2", key(), key(), b"LIMIT", b"%d" % r.randrange(3)],
                lambda: [b"SSCAN", key(), b"0", b"COUNT", b"100000"],
            ]
        )()

    def combined(self, words, key):
        r = self.random
        words += [b"2", key(), key()]
        if r.randrange(2) and b"DIFF" not in words[0]:
            words += [b"WEIGHTS", r.choice(SCORES), r.choice(SCORES)]
        if r.randrange(2) and b"DIFF" not in words[0]:
            words += [b"AGGREGATE", r.choice([b"SUM", b"MIN", b"MAX"])]
        return words

    def sorted_set_command(self):
        r = self.random
        key, element = lambda: self.key(SORTED_SETS), self.element
        by = r.choice([b"BYSCORE", b"BYLEX"])
        scored = lambda: [part for member in self.elements() for part in (r.choice(SCORES), member)]
        options = lambda: r.choices([b"NX", b"XX", b"GT", b"LT", b"CH"], k=r.choice([0, 0, 1, 2]))
        return r.choice(
            [
                lambda: [b"ZADD", key()] + scored(),
                lambda: [b"ZADD", key()] + options() + scored(),
                lambda: [b"ZADD", key()] + options() + [b"INCR", r.choice(SCORES), element()],
                lambda: [b"ZINCRBY", key(), r.choice(SCORES), element()],
                lambda: [b"ZREM", key()] + self.elements(),
                lambda: [b"ZCARD", key()],
                lambda: [b"ZSCORE", key(), element()],
                lambda: [b"ZMSCORE", key()] + self.elements(),
                lambda: [r.choice([b"ZRANK", b"ZREVRANK"]), key(), element()],
                lambda: [b"ZRANGE", key(), self.place(), self.place()] + r.choices([b"REV", b"WITHSCORES"], k=r.randrange(3)),
                lambda: [b"ZRANGE", key(), self.bound(b""), self.bound(b""), b"BYSCORE", b"WITHSCORES"] + self.limit(),
                lambda: [b"ZRANGESTORE", key(), key(), self.bound(b""), self.bound(b""), b"BYSCORE"] + self.limit(),
                lambda: [b"ZREVRANGEBYSCORE", key(), self.bound(b""), self.bound(b"")] + self.limit(),
                lambda: [b"ZCOUNT", key(), self.bound(b""), self.bound(b"")],
                lambda: [b"ZREMRANGEBYRANK", key(), self.place(), b"%d" % r.randrange(2)],
                lambda: [b"ZREMRANGEBYSCORE", key(), self.bound(b""), b"-1"],
                lambda: [r.choice([b"ZPOPMIN", b"ZPOPMAX"]), key(), b"%d" % r.randrange(3)],
                lambda: [b"ZMPOP", b"2", key(), key(), r.choice([b"MIN", b"MAX"]), b"COUNT", b"%d" % r.randrange(1, 3)],
                lambda: self.combined([r.choice([b"ZUNION", b"ZINTER", b"ZDIFF"])], key) + [b"WITHSCORES"],
                lambda: self.combined([r.choice([b"ZUNIONSTORE", b"ZINTERSTORE", b"ZDIFFSTORE"]), key()], key),
                lambda: [b"ZSCAN", key(), b"0", b"COUNT", b"100000"],
                # All scores are equal here, which ranges of members ask for.
                lambda: [b"ZADD", b"lex"] + [part for member in self.elements() for part in (b"0", member)],
                lambda: [b"ZRANGE", b"lex", self.bound(by), self.bound(by), by] + self.limit(),
                lambda: [b"ZREVRANGEBYLEX", b"lex", self.bound(b"BYLEX"), self.bound(b"BYLEX")] + self.limit(),
                lambda: [b"ZLEXCOUNT", b"lex", self.bound(b"BYLEX"), self.bound(b"BYLEX")],
            ]
        )()

    def command(self):
        r = self.random
        args = r.choice([self.list_command, self.set_command, self.sorted_set_command])()
        if r.randrange(60) == 0 and args[0] != b"SPOP":  # a wrong number of arguments; one less is a random pop
            args = args[:-1] if len(args) > 1 else args + [b"x"]
        return args

    def round(self):
        r = self.random
        self.long = r.randrange(3) == 0
        commands = [[b"FLUSHALL"]]
        if r.randrange(4) == 0:  # across the sizes at which small containers become large ones
            numbers = [b"%d" % i for i in range(r.choice([127, 128, 129, 511, 512, 513, 600]))]
            commands += [[b"SADD", r.choice(SETS)] + numbers, [b"RPUSH", r.choice(LISTS)] + numbers]
            pairs = [part for number in numbers for part in (number, number)]
            commands += [[b"ZADD", r.choice(SORTED_SETS)] + pairs, [b"HSET", b"hash"] + pairs]
        commands += [self.command() for _ in range(300)]
        for key in KEYS:
            commands += [[b"TYPE", key], [b"OBJECT", b"ENCODING", key]]
        return commands
