"""The everyday commands of each data type. differential_test.py is exhaustive, but depends on the release of Redis."""

import pytest

from tests.harness.beside_redis import BesideRedis
from tests.harness.cluster import HOST, ClusterTestCase
from tests.harness.wire import Connection, ErrorReply


@pytest.mark.quick
class ClassicTypes(BesideRedis):
    NODES = 1

    def check(self, commands):
        """Each of the comma-separated commands must succeed, with the reply of this system's Redis."""
        with self.cluster.wait_leader().connect() as ours, Connection((HOST, self.redis_port)) as redis:
            for command in ["FLUSHALL", *commands.split(",")]:
                expected = redis.call(*command.split())
                self.assertNotIsInstance(expected, ErrorReply, command)
                self.assertEqual(ours.call(*command.split()), expected, command)

    def test_strings(self):
        self.check("""
            SET k hello, SET k x NX, GET k, APPEND k !, STRLEN k, GETRANGE k 1 -2, SETRANGE k 1 E, GETSET k 10, INCR k,
            DECRBY k 3, INCRBYFLOAT k 0.5, MSET a one b done, MSETNX a 1 c 2, MGET a c b, LCS a b, SETNX c 1,
            GETEX c EXAT 9000000000, EXPIRETIME c, PERSIST c, TTL c, GETDEL c, RENAME a d, COPY d e, EXISTS a d e, TYPE d,
            DEL a d, DBSIZE
        """)

    def test_lists(self):
        self.check("""
            RPUSH k a b c a, LPUSH k z, LLEN k, LRANGE k 1 -2, LINDEX k -1, LPOS k a RANK 2, LINSERT k BEFORE b y, LSET k 0 x,
            LREM k -1 a, LPOP k, RPOP k, LMOVE k l LEFT RIGHT, LPUSHX m a, BLPOP m l 1, LTRIM k 1 5, LMPOP 1 k LEFT COUNT 3,
            EXISTS k
        """)

    def test_hashes(self):
        self.check("""
            HSET k a 1 b two, HSET k a 2 c 3, HSETNX k a 9, HGET k a, HMGET k b z, HLEN k, HEXISTS k a, HEXISTS k z,
            HSTRLEN k b, HINCRBY k a 5, HINCRBYFLOAT k c 0.5, HKEYS k, HVALS k, HSCAN k 0, HDEL k a b z, HRANDFIELD k,
            HGETALL k
        """)

    def test_sets(self):
        self.check("""
            SADD k 1 2 3, SADD k 3 4, SADD l 4 5, SCARD k, SMEMBERS k, SISMEMBER k 2, SMISMEMBER k 1 9, SINTER k l, SDIFF l k,
            SUNION k l, SINTERCARD 2 k l, SUNIONSTORE m k l, SSCAN m 0, SMOVE l k 5, SREM k 1 9, SRANDMEMBER l, SPOP l,
            SORT k DESC
        """)

    def test_sorted_sets(self):
        self.check("""
            ZADD k 1 a 2.5 b 3 c, ZADD k GT CH 0 a 4 c, ZCARD k, ZSCORE k b, ZMSCORE k a z, ZRANK k c, ZREVRANK k c,
            ZCOUNT k (1 4, ZINCRBY k 2 a, ZRANGE k 0 -1 WITHSCORES, ZRANGE k 4 3 BYSCORE REV, ZADD l 0 a 0 d,
            ZRANGEBYLEX l (a +, ZINTER 2 k l WITHSCORES, ZDIFF 2 k l, ZUNIONSTORE m 2 k l, ZPOPMIN m, ZPOPMAX m 2, ZREM k a z,
            ZREMRANGEBYSCORE k 0 3, ZSCAN k 0
        """)

    def test_streams(self):
        self.check("""
            XADD k 1-1 f a, XADD k 1-* f b, XADD k 2-0 f c, XLEN k, XRANGE k (1-1 +, XREVRANGE k + - COUNT 1,
            XREAD STREAMS k 1-1, XGROUP CREATE k g 0, XREADGROUP GROUP g c COUNT 2 STREAMS k >, XPENDING k g, XACK k g 1-1,
            XCLAIM k g d 0 1-2, XAUTOCLAIM k g e 0 0, XDEL k 1-1 9-9, XTRIM k MAXLEN 1, XRANGE k - +
        """)

    def test_bitmaps(self):
        self.check("""
            SETBIT k 7 1, SETBIT k 7 1, SETBIT k 20 1, GETBIT k 20, BITCOUNT k, BITCOUNT k 1 -1, BITPOS k 1, BITOP NOT l k,
            GET l, BITFIELD k INCRBY u8 0 5 GET i4 20
        """)

    def test_hyperloglogs(self):
        self.check("""
            PFADD k a b c, PFADD k a, PFCOUNT k, PFADD l c d, PFCOUNT k l, PFMERGE m k l, PFCOUNT m
        """)

    def test_geospatial_indexes(self):
        self.check("""
            GEOADD k 2.35 48.86 paris 13.4 52.52 berlin, GEODIST k paris berlin km, GEOHASH k paris,
            GEOSEARCH k FROMLONLAT 4 50 BYRADIUS 900 km ASC WITHDIST, GEOSEARCHSTORE l k FROMMEMBER paris BYBOX 50 50 km
        """)


@pytest.mark.quick
class NewerTypes(ClusterTestCase):
    NODES = 1

    def check(self, *steps):
        with self.cluster.wait_leader().connect() as client:
            for command, reply in steps:
                self.assertEqual(client.call(*command.split()), reply, command)

    def test_json(self):
        self.check(
            ('JSON.SET doc $ {"n":1,"s":"ab","a":[1,2],"b":true}', "OK"),
            ("JSON.SET doc $.n 5 NX", None),
            ("JSON.TYPE doc $.*", [b"integer", b"string", b"array", b"boolean"]),
            ("JSON.OBJKEYS doc", [b"n", b"s", b"a", b"b"]),
            ("JSON.OBJLEN doc $", [4]),
            ("JSON.NUMINCRBY doc $.n 2", b"[3]"),
            ("JSON.NUMMULTBY doc $.n 2", b"[6]"),
            ('JSON.STRAPPEND doc $.s "c"', [3]),
            ("JSON.STRLEN doc $.s", [3]),
            ("JSON.TOGGLE doc $.b", [0]),
            ("JSON.ARRAPPEND doc $.a 3 4", [4]),
            ("JSON.ARRINSERT doc $.a 0 0", [5]),
            ("JSON.ARRINDEX doc $.a 3", [3]),
            ("JSON.ARRPOP doc $.a", [b"4"]),
            ("JSON.ARRTRIM doc $.a 1 2", [2]),
            ("JSON.ARRLEN doc $.a", [2]),
            ("JSON.GET doc $.a[?(@>1)]", b"[2]"),
            ('JSON.MERGE doc $ {"b":null}', "OK"),
            ("JSON.CLEAR doc $.a", 1),
            ("JSON.DEL doc $.s", 1),
            ("JSON.GET doc", b'{"n":6,"a":[]}'),
            ("JSON.MSET doc $.n 7", "OK"),
            ("JSON.MGET doc missing $.n", [b"[7]", None]),
        )

    def test_bloom_filters(self):
        self.check(
            ("BF.RESERVE seen 0.001 500", "OK"),
            ("BF.ADD seen a", 1),
            ("BF.ADD seen a", 0),
            ("BF.MADD seen a b", [0, 1]),
            ("BF.INSERT seen ITEMS b c", [0, 1]),
            ("BF.EXISTS seen a", 1),
            ("BF.EXISTS seen z", 0),
            ("BF.MEXISTS seen c z", [1, 0]),
            ("BF.CARD seen", 3),
            ("BF.INFO seen CAPACITY", [500]),
        )

    def test_ttls_of_hash_fields(self):
        self.check(
            ("HSET session a 1 b 2", 2),
            ("HEXPIREAT session 9000000000 FIELDS 2 a z", [1, -2]),
            ("HEXPIRETIME session FIELDS 2 a b", [9000000000, -1]),
            ("HPERSIST session FIELDS 1 a", [1]),
            ("HEXPIRE session 0 FIELDS 1 b", [2]),
            ("HGETALL session", [b"a", b"1"]),
        )
