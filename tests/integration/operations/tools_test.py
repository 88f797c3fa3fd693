"""The commands of raftkv-cli that must know each type: the import of a file, and the bench."""

import json
import os
import tempfile

from tests.harness.cluster import ONE_LEADER, ClusterTestCase
from tests.integration.storage.rdb_test import CONTAINERS, FUTURE, LIBRARY, VALUES, StockRedis


class Tools(ClusterTestCase):
    NODES = 1
    FLAGS = [*ONE_LEADER, "--max_entry_bytes=8000000"]

    def setUp(self):
        super().setUp()
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.ours = self.enterContext(self.cluster.wait_leader().connect())
        self.ours.pipeline([("FLUSHALL",), ("FUNCTION", "FLUSH")])

    def start_source(self, *arguments):
        self.source = StockRedis(self.folder, *arguments)
        self.addCleanup(self.source.close)
        return self.enterContext(self.source.connect())

    def imports(self, exit_code, text, *flags):
        self.source.call("SAVE")
        result = self.cluster.run_cli("import", os.path.join(self.folder, "dump.rdb"), *flags)
        self.assertIn(text, result.stdout + result.stderr)
        self.assertEqual(result.returncode, exit_code, result.stderr)

    def test_import_brings_all_types_databases_ttls_and_functions(self):
        theirs = self.start_source()
        cases = CONTAINERS + [(("SET", key, value), ("GET", key)) for key, value in VALUES.items()]
        cases.append((("SADD", "unordered", *range(600)), ("SORT", "unordered")))
        cases.append((("XGROUP", "CREATE", "jobs", "g", 0, "MKSTREAM"), ("XINFO", "GROUPS", "jobs")))
        reads = [("FUNCTION", "LIST", "WITHCODE")]
        theirs.call("FUNCTION", "LOAD", LIBRARY)
        for number, (write, read) in enumerate(cases):
            select, key = ("SELECT", (0, 3, 15)[number % 3]), write[1]
            theirs.pipeline([select, write, ("PEXPIREAT", key, FUTURE + number) if number % 2 else ("PING",)])
            reads += [select, read, ("PEXPIRETIME", key), ("DBSIZE",)]
        # The second import finds that all keys are equal.
        for _ in range(2):
            self.imports(0, "expired=0 existing=0 libraries=1", "--pipeline", "5")
            for read in reads:
                self.assertEqual(self.ours.call(*read), theirs.call(*read), read)

    def test_import_overwrites_only_with_replace(self):
        self.start_source().call("RPUSH", "k", "theirs")
        self.ours.call("SET", "k", "ours")
        self.imports(1, "already in the cluster with a different value ('k')")
        self.assertEqual(self.ours.call("GET", "k"), b"ours")
        self.imports(0, "imported=1", "--replace")
        self.assertEqual(self.ours.call("LPOP", "k"), b"theirs")

    def test_import_names_a_key_that_is_too_large_and_brings_the_others(self):
        self.start_source().pipeline([("RPUSH", "large", bytes(9_000_000)), *[("SET", n, n) for n in range(50)]])
        self.imports(1, "First rejected key: 'large'", "--pipeline", "1")
        self.assertEqual(self.ours.call("DBSIZE"), 50)

    def test_import_fails_if_the_cluster_evicts_keys(self):
        self.start_source().pipeline([("SETRANGE", n, 10_000, "x") for n in range(400)])
        for name, value, usual in (("maxmemory", 2_000_000, 0), ("maxmemory-policy", "allkeys-lru", "noeviction")):
            self.ours.call("CONFIG", "SET", name, value)
            self.addCleanup(self.ours.call, "CONFIG", "SET", name, usual)
        self.imports(1, "the cluster evicted")

    def bench(self, *flags):
        result = self.cluster.run_cli("bench", "--n", "200", "--pipeline", "100", "--json", *flags)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return json.loads(result.stdout)

    def test_bench_writes_reads_and_verifies_each_type(self):
        sizes = {"hash": "HLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN", "geo": "ZCARD"}
        sizes |= {"bitmap": "BITCOUNT", "bloom": "BF.CARD", "hyperloglog": "PFCOUNT", "json": "JSON.OBJLEN"}
        for name in ("string", "list", *sizes):
            with self.subTest(name):
                self.assertEqual(self.bench("--type", name, "--verify", "--once")["verified"], 200)
                figures = self.bench("--type", name, "--keyspace", "1", "--elements", "3", "--read_share", "0.3")
                self.assertEqual(figures["writes"] + figures["reads"], 200)
                if name in sizes:
                    self.assertEqual(self.ours.call(sizes[name], f"bench:{name}:{0:012}"), 3)
