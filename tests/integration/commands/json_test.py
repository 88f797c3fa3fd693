"""JSON documents in a cluster: other clients, a restart, the tools, and external replicas."""

import contextlib
import json
import os
import select
import socket
import socketserver
import tempfile
import threading

from tests.chaos.migration import Migrate, cli
from tests.harness.cluster import Cluster, until
from tests.harness.external_replica import FAR, Followed
from tests.integration.storage.external_replica_test import Reader

LARGE = json.dumps({"items": [{"id": i, "text": f"{i * i:x}" * 9} for i in range(30_000)]}, separators=(",", ":")).encode()


@contextlib.contextmanager
def disguised_as_redis(node):
    """Yields the address of a proxy at which the node's INFO is that of a single Redis."""

    def forward(client, *_):
        with socket.create_connection(node.address) as server, contextlib.suppress(OSError):
            while data := (ready := select.select([client, server], [], [])[0][0]).recv(1 << 20):
                data = data.replace(b"raftkv_version", b"hidden_version").replace(b"cluster_enabled:1", b"cluster_enabled:0")
                (server if ready is client else client).sendall(data)

    with socketserver.ThreadingTCPServer((node.host, 0), forward) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield "%s:%d" % proxy.server_address
        proxy.shutdown()


class JsonDocuments(Followed):
    def test_only_a_change_concerns_other_clients(self):
        self.addCleanup(self.ours.call, "CONFIG", "SET", "notify-keyspace-events", "")
        self.ours.call("CONFIG", "SET", "notify-keyspace-events", "Kdn")
        events, watcher, cache = (self.enterContext(self.leader.connect()) for _ in range(3))
        events.call("SUBSCRIBE", "__keyspace@0__:d")
        self.ours.call("JSON.SET", "d", "$", '{"n":1}')
        cache.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("JSON.GET", "d")])
        for path, result in (("$.absent", []), ("$.n", None)):
            watcher.call("WATCH", "d")
            self.ours.call("EVAL", "return redis.call('JSON.NUMINCRBY', KEYS[1], ARGV[1], 1)", 1, "d", path)
            self.assertEqual(watcher.pipeline([("MULTI",), ("EXEC",)])[1], result)
        self.assertEqual(cache.read(), [b"invalidate", [b"d"]])
        self.ours.call("JSON.FORGET", "d")
        self.assertEqual([events.read()[2] for _ in range(4)], [b"new", b"json.set", b"json.numincrby", b"json.del"])

    def test_the_category_and_the_key_patterns_of_a_user_apply(self):
        self.addCleanup(self.ours.call, "ACL", "DELUSER", "app")
        self.ours.call("ACL", "SETUSER", "app", "on", "nopass", "+@json", "~mine", "%R~theirs", "%W~inbox")
        with self.leader.connect() as app:
            calls = [("AUTH", "app", "x"), ("JSON.SET", "mine", "$", 1), ("JSON.MGET", "mine", "theirs", ".")]
            self.assertEqual(app.pipeline(calls), ["OK", "OK", [b"1", None]])
            for refused in (("JSON.MSET", "mine", "$", 2, "theirs", "$", 2), ("JSON.DEBUG", "MEMORY", "other"), ("GET", "mine")):
                self.assertEqual(app.call(*refused).code, "NOPERM")
            probe = "$[?@.password=~'^a'].x"
            for name, *value in (("SET", 1), ("MSET", 1), ("MERGE", 1), ("DEL",), ("FORGET",), ("CLEAR",)):
                self.assertEqual(app.call(f"JSON.{name}", "inbox", probe, *value).code, "NOPERM", "a filter reads")

    def test_documents_survive_an_export_an_import_and_a_snapshot(self):
        self.ours.pipeline([("JSON.SET", "small", "$", "[1.0]"), ("JSON.SET", "large", "$", LARGE), ("EXPIRE", "large", 10**6)])
        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "dump.rdb")
        self.assertIn("2 JSON documents", self.cluster.run_cli("export", "--out", path).stderr)
        with Cluster(1) as other:
            done = other.run_cli("import", path)
            self.assertIn("imported=2", done.stdout, done)
            self.assertEqual(other.call("SAVE"), "OK")
            other.kill_all()
            other.start()
            self.assertTrue(other.call("JSON.MGET", "small", "large", ".") == [b"[1.0]", LARGE])
            self.assertEqual(other.call("PEXPIRETIME", "large"), self.ours.call("PEXPIRETIME", "large"))

    def test_a_replica_with_the_module_gets_only_what_has_changed(self):
        self.ours.call("JSON.SET", "d", "$", LARGE)
        refused = self.enterContext(Reader(self.leader))
        self.assertRegex(refused.psync(), "^-ERR a JSON document requires .* external_replica_modules")
        self.addCleanup(self.ours.call, "CONFIG", "SET", "external_replica_modules", "no")
        self.ours.call("CONFIG", "SET", "external_replica_modules", "yes")
        reader = self.enterContext(Reader(self.leader, port=refused.port))
        self.assertIn("+FULLRESYNC", reader.psync())
        self.ours.pipeline([("JSON.NUMINCRBY", "d", "$.items[?@.id==7].id", 2), ("JSON.DEL", "d")])
        self.assertEqual([reader.next_write() for _ in range(3)], ["SELECT 0", 'JSON.SET d $["items"][7]["id"] 9', "DEL d"])

    def test_a_member_with_a_slash_is_sent_by_itself_until_valkey_has_connected(self):
        # A leader remembers a Valkey replica, so this test needs its own.
        leader = self.enterContext(Cluster(1, ["--external_replica_modules=true"])).wait_leader()
        ours, reader = self.enterContext(leader.connect()), self.enterContext(Reader(leader))
        self.assertIn("+FULLRESYNC", reader.psync())
        # Valkey would make two levels of these names.
        ours.pipeline([("JSON.SET", "e", "$", "{}"), ("JSON.SET", "e", "$['a/b']", 1)])
        self.assertEqual([reader.next_write() for _ in range(3)], ["SELECT 0", "JSON.SET e $ {}", 'JSON.SET e $["a/b"] 1'])
        valkey = self.enterContext(leader.connect())
        self.assertEqual(valkey.call("REPLCONF", "version", "9.0.0"), "OK")
        valkey.send("PSYNC", "?", -1)
        until(lambda: b"+FULLRESYNC" in valkey.socket.recv(4096), 10, "Valkey has its snapshot")
        ours.call("JSON.SET", "e", "$['c/d']", 2)
        writes = (write for write in iter(reader.next_write, None) if write != "SELECT 0")
        self.assertEqual(next(writes), 'JSON.SET e $ {"a/b":1,"c/d":2}')
        # It would drop the TTL with the root, and refuse a very long path.
        document = '{"%s":%%d}' % ("n" * 2000)
        ours.pipeline([("JSON.SET", "d", "$", document % 1), ("PEXPIREAT", "d", FAR), ("JSON.NUMINCRBY", "d", "$.*", 1), ("DEL", "d")])
        writes = [write for write in iter(reader.next_write, "DEL d") if write not in ("MULTI", "EXEC")]
        self.assertEqual(writes, [write for n in (1, 2) for write in (f"JSON.SET d $ {document % n}", f"PEXPIREAT d {FAR}")])

    def test_a_migration_copies_a_document_and_replays_plain_writes(self):
        """This cluster is the source, because no package has a server with JSON."""
        self.addCleanup(self.ours.call, "CONFIG", "SET", "external_replica_modules", "no")
        self.ours.call("CONFIG", "SET", "external_replica_modules", "yes")
        self.ours.call("JSON.SET", "d", "$", '{"n":1,"a":[1]}')
        source = self.enterContext(disguised_as_redis(self.leader))
        with Cluster(1) as target:
            migrate = Migrate(self, target, "--from", source).wait_following()
            writes = ["JSON.NUMINCRBY d $.n 1.5", "JSON.ARRAPPEND d a 4", "JSON.ARRINSERT d a 0 0", "JSON.SET d $.new {}"]
            self.ours.pipeline([("CONFIG", "RESETSTAT"), *(write.split() for write in writes)])
            migrate.wait(lambda: target.call("JSON.GET", "d") == b'{"n":2.5,"a":[0,1,4],"new":{}}', "the writes have arrived")
            self.assertNotIn(b"cmdstat_dump", self.ours.call("INFO", "commandstats"))
            cli(target, "compare", "--from", source)
            migrate.kill()

    def test_a_migration_from_another_raftkv_copies_by_value_and_ends(self):
        with Cluster(1) as source, Cluster(1) as target:
            source.call("CONFIG", "SET", "notify-keyspace-events", "EA", "external_replica_modules", "yes")
            source.call("JSON.SET", "d", "$", '{"n":1,"a":[1]}')
            migrate = Migrate(self, target, "--from", source.node_list).wait_following()
            source.call("JSON.DEL", "d", "$.a")
            migrate.wait(lambda: target.call("JSON.GET", "d") == b'{"n":1}', "the write has arrived")
            self.assertIn("rerun the cutover with --writers_stopped", target.run_cli("migrate", "cutover").stderr)
            cli(target, "migrate", "cutover", "--writers_stopped")
            self.assertEqual(target.call("DEL", "d"), 1)
