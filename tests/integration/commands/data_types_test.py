"""The everyday commands that Debian's Redis lacks, and that differential_test.py therefore cannot compare."""

import pytest

from tests.harness.cluster import ClusterTestCase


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
