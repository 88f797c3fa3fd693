"""raftkv-cli migrate and compare, from a running Redis Cluster into several shards."""

import contextlib
import json
import time
import unittest

from tests.chaos.migration import TAGS, Migrate, Source, Writer, anything, cli, script, transaction
from tests.chaos.migration_resharded import run_campaign
from tests.harness.cluster import ONE_LEADER
from tests.harness.external_replica import value_of
from tests.harness.shards import ShardedCluster, grant_token
from tests.integration.shards.joining_test import LIBRARY


class SourceWriter(Writer):
    """Ends when the source refuses."""

    def run(self):
        with self.server, contextlib.suppress(PermissionError):
            while True:
                self.done += self.step(self, self.tag)
                time.sleep(0.01)


class IntoTwoShards(unittest.TestCase):
    def setUp(self):
        self.sharded = self.enterContext(ShardedCluster(2, 1, ONE_LEADER))
        self.first, self.second = self.sharded.shards.values()

    def migrate(self, source, text="now following the source"):
        return Migrate(self, self.second, "--from", source.address).wait_for_text(text, 2)

    def test_three_primaries_move_under_load(self):
        source = Source(self, cluster=True)
        source.fill(keys=3000, large_mb=1)
        # The second primary has keys for both shards.
        for i in range(200):
            source.server_of(f"spread{i}").call("SET", f"spread{i}", i)
        for server in source.servers:
            server.pipeline([("FUNCTION", "LOAD", LIBRARY), ("ACL", "SETUSER", "app", "on", ">secret")])
        writers = {(tag, step): SourceWriter(source, None, tag, step) for tag in TAGS for step in (transaction, script, anything)}
        for writer in writers.values():
            writer.start()
        self.migrate(source).kill()
        migrate = self.migrate(source, "resuming the migration")
        for i in range(200):
            source.server_of(f"spread{i}").call("INCR", f"spread{i}")
        status = json.loads(self.first.run_cli("migrate", "status", "--json").stdout)  # exits with 1 if a heartbeat is late
        self.assertEqual([(shard["shard"], shard["following"]) for shard in status["shards"]], [(1, True), (2, True)])
        self.assertEqual(self.second.wait_leader().call("SET", "{a}", 1).code, "READONLY")
        cli(self.first, "migrate", "cutover", "--wait_ms", "60000")
        self.assertEqual(migrate.exit_code(), 0, migrate.output())
        for writer in writers.values():
            writer.join()
        self.assertIn("No difference", cli(self.second, "compare", "--from", source.address))
        for tag in TAGS:
            self.assertEqual(self.sharded.call("INCR", tag + "transactions"), writers[tag, transaction].done + 1)
        ours = {}
        for cluster in (self.first, self.second):
            with cluster.wait_leader().connect() as server:
                ours |= {key: value_of(server, key, False) for key in server.call("KEYS", "spread*")}
                self.assertEqual([server.call("FCALL", "greet", 0), server.call("AUTH", "app", "secret")], [b"hello", "OK"])
        self.assertEqual(ours, {b"spread%d" % i: b"%d" % (i + 1) for i in range(200)})
        self.assertIn("transactions' has a different value", self.first.run_cli("compare", "--from", source.address).stdout)

    def test_an_abort_ends_all_imports_and_an_interrupted_cutover_is_completed(self):
        source = Source(self, cluster=True)
        migrate = self.migrate(source)
        cli(self.first, "migrate", "abort")
        self.assertEqual(migrate.exit_code(), 0, migrate.output())
        self.assertEqual([cluster.call("RAFT.IMPORT", "STATE") for cluster in (self.first, self.second)], [None, None])
        self.migrate(source)
        self.assertEqual(self.first.call("RAFT.IMPORT", "END", self.first.call("RAFT.IMPORT", "STATE")[0]), 1)
        # So it also looks after the first shard was replaced by an empty one.
        self.assertIn("no record of a cutover", self.first.run_cli("migrate", "cutover", "--writers_stopped").stderr)
        previous, name = self.second.call("RAFT.IMPORT", "STATE")[:2]
        token = f"cutover-{int(grant_token(self.first)) ^ int(grant_token(self.second)):016x}"
        self.assertEqual(self.second.call("RAFT.IMPORT", "BEGIN", token, name, previous), "OK")
        refused = self.first.run_cli("migrate", "cutover")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("is not fenced", refused.stderr)
        for server in source.servers:
            server.call("CONFIG", "SET", "min-replicas-to-write", 1_000_000)
        self.assertIn("interrupted cutover", cli(self.first, "migrate", "cutover"))
        for server in source.servers:
            self.assertIn(b"cmdstat_config|rewrite", server.call("INFO", "commandstats"))
        self.assertEqual(self.second.call("SET", "{a}", 1), "OK")

    def test_a_single_redis_is_refused_with_the_way_out(self):
        refused = self.first.run_cli("migrate", "--from", Source(self).address)
        self.assertIn("Migrate into a single-shard cluster", refused.stderr)
        self.assertIsNone(self.first.call("RAFT.IMPORT", "STATE"))


class Resharded(unittest.TestCase):
    def test_an_interrupted_resharding_is_copied_after_the_steps_that_the_refusals_name(self):
        run_campaign([7, 8])
