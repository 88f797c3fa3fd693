"""raftkv-cli changes, and what the other tools do with change streams."""

import json
import os
import unittest
from unittest import mock

import pytest
from redis import RedisCluster

from tests.harness.archiver import offline, online
from tests.harness.background_cli import BackgroundCli
from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, ONE_LEADER, Cluster, patience, until
from tests.harness.external_replica import pairs
from tests.harness.pages import blocks_of
from tests.harness.wire import Connection
from tests.integration.shards.monitoring_test import fetch, status


def events_of(server, stream="changes"):
    """In the form of 'changes follow --json'."""
    entries = server.call("XRANGE", stream, "-", "+")
    return [{"id": entry.decode(), **pairs([word.decode() for word in words])} for entry, words in entries]


def printed_events(output):
    """Without warnings, and without a line that is still being written."""
    return [json.loads(line) for line in output.split("\n")[:-1] if line.startswith("{")]


def streams_of(cluster):
    return {one["stream"]: one for one in online(cluster, "changes", "list")["streams"]}


class ChangesTestCase(unittest.TestCase):
    def changes(self, *args):
        done = self.cluster.run_cli("changes", *args)
        self.assertEqual(done.returncode, 0, done)
        return done.stdout

    def assert_fails(self, pattern, *args, code=1):
        done = self.cluster.run_cli(*args)
        self.assertEqual(done.returncode, code, done)
        self.assertRegex(done.stderr, pattern)
        return done

    def write(self, *keys):
        for key in keys:
            self.assertEqual(self.cluster.call("SET", key, "v"), "OK")


class OneNode(ChangesTestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, ONE_LEADER))
        self.node = self.cluster.nodes[0]
        self.assertEqual(self.changes("create", "changes", "--prefix=order:", "--values=1KiB"), "changes\n")

    def test_create_list_and_delete_act_on_the_given_database(self):
        self.changes("create", "gone", "--db=3", "--only=del,expired", "--max_bytes=1MiB", "--keep_unacknowledged")
        options = [[one[name] for name in ("db", "prefix", "only", "values", "maxbytes", "keep")] for one in streams_of(self.cluster).values()]
        self.assertEqual(options, [[0, "order:", "put,del,expired,evicted", 1024, 16 << 20, 0], [3, "", "del,expired", 0, 1 << 20, 1]])
        self.assertRegex(self.changes("list"), r"^stream +db +prefix .*\nchanges +0 +order: +put\S+ +1024 +1 +0-16383 .*\ngone +3 ")
        self.assert_fails("--only must be", "changes", "create", "other", "--only=set")
        self.assert_fails("not a pattern", "changes", "create", "other", "--prefix=order:*")
        for omission in (["changes", "--max_bytes=1MiB"], ["gone", "--db=3", "--only=del,expired"]):
            self.assert_fails("use --replace", "changes", "create", *omission)
        self.assert_fails("could not select database 99: ERR DB index", "changes", "create", "other", "--db=99")
        for verb in ("delete", "follow"):
            self.assert_fails("database 0 has no change stream 'gone'", "changes", verb, "gone")
        self.assertEqual(self.changes("delete", "gone", "--db=3"), "gone\n")
        self.assertEqual(list(streams_of(self.cluster)), ["changes"])

    @pytest.mark.quick
    def test_an_expiry_is_recorded_although_no_client_reads_the_key(self):
        self.assertEqual(self.cluster.call("SET", "order:1", "v", "PX", 1), "OK")
        until(lambda: events_of(self.cluster)[-1]["op"] == "expired", 20, "the expiry is recorded")
        self.assertEqual([(event["op"], event["key"]) for event in events_of(self.cluster)[-2:]], [("put", "order:1"), ("expired", "order:1")])

    @pytest.mark.quick
    def test_follow_resumes_after_an_id_and_ends_only_at_the_final_end(self):
        self.changes("delete", "changes")
        self.changes("create", "changes")
        self.write(*range(3))
        self.changes("delete", "changes")
        events = events_of(self.cluster)
        self.assertEqual(printed_events(self.changes("follow", "changes", "--after=0", "--json")), events)
        self.assertEqual(printed_events(self.changes("follow", "changes", "--after", events[1]["id"], "--count=2", "--json")), events[2:4])
        self.assertEqual(self.changes("follow", "changes"), "")
        self.assert_fails("beyond the stream's last ID", "changes", "follow", "changes", "--after=99999999999999-1")
        self.assert_fails("--after must be", "changes", "follow", "changes", "--after=7", code=2)

    def test_follow_prints_any_bytes_for_a_user_who_may_only_read_the_stream(self):
        self.cluster.call("SET", "order:é", "a b\n")
        self.cluster.call("HSET", "order:2", b"\xff", bytes(range(256)))
        self.assertEqual(self.cluster.call("ACL", "SETUSER", "reader", "on", ">secret", "%R~changes", "+xread", "+xinfo|stream"), "OK")
        self.cluster.user, self.cluster.password = "reader", "secret"
        follow = ("follow", "changes", "--after=0", "--count=3")
        self.assertIn(r"-2  op put  key order:\xc3\xa9  left 0  type string  value 'a b\x0a'", self.changes(*follow))
        _, text, binary = printed_events(self.changes(*follow, "--json"))
        self.assertEqual((text["key"], text["value"], "escaped" in text, binary["escaped"]), ("order:é", "a b\n", False, True))
        self.assertEqual(binary[r"f:\xff"].encode().decode("unicode_escape").encode("latin-1"), bytes(range(256)))
        self.assert_fails("NOPERM", "changes", "follow", "order:2")

    def test_follow_stops_at_missing_events_and_says_how_to_continue(self):
        self.write(*(f"order:{i}" for i in range(4)))
        events = events_of(self.cluster)
        self.assertEqual(self.cluster.call("XDEL", "changes", events[2]["id"], events[3]["id"]), 2)
        stopped = self.assert_fails("has missed 2 events", "changes", "follow", "changes", "--after=0", "--json")
        self.assertEqual(printed_events(stopped.stdout), events[:2])
        advice = stopped.stderr.split()[-2:]
        self.assertEqual(printed_events(self.changes("follow", "changes", *advice, "--count=1", "--json")), events[4:])
        self.cluster.call("XTRIM", "changes", "MAXLEN", 0)
        self.assert_fails("has missed 1 event", "changes", "follow", "changes", *advice)

    def test_doctor_status_page_and_metrics_show_a_group_until_it_catches_up(self):
        def warnings():
            reports = json.loads(self.cluster.run_cli("doctor", "--json").stdout), status(self.node)
            return [one["what"] for report in reports for one in report["findings"] if one["rule"] == "change-stream"]

        backlog = 'raftkv_change_stream_backlog_events{stream="changes",db="db0"} %d\n'
        self.changes("create", "changes", "--values=1KiB", "--max_bytes=16KiB", "--keep_unacknowledged", "--replace")
        self.cluster.call("XGROUP", "CREATE", "changes", "billing", 0)
        until(lambda: self.node.call("SET", "order:1", "v" * 1000).startswith("OOM"), 10, "the stream is full", pause=0)
        ids = [event["id"] for event in events_of(self.cluster)]
        until(lambda: sum("are refused" in text for text in warnings()) == 2, 20, "both report the full stream", pause=0.2)
        self.assertIn(f"'billing' is {len(ids)} events behind on the change stream 'changes'", warnings()[0])
        self.assertNotIn("maxmemory", self.cluster.run_cli("doctor").stdout)
        self.assertIn(backlog % len(ids), fetch(self.node, "/metrics")[1])
        self.assertRegex(self.changes("list"), rf" billing +{len(ids)} +0\n")

        self.cluster.call("XREADGROUP", "GROUP", "billing", "worker", "STREAMS", "changes", ">")
        self.assertEqual(self.cluster.call("XACK", "changes", "billing", *ids), len(ids))
        until(lambda: not warnings(), 20, "the warnings clear", pause=0.2)
        until(lambda: backlog % 0 in fetch(self.node, "/metrics")[1], 20, "the cached metrics are renewed", pause=0.2)
        self.write("order:1")

    def test_an_export_and_a_backup_keep_rules_events_and_groups(self):
        exported, archive, restored = (os.path.join(self.cluster.home, name) for name in ("export.rdb", "archive", "restored.rdb"))
        self.cluster.call("XGROUP", "CREATE", "changes", "billing", 0)
        self.write("order:1")
        self.assertTrue(online(self.cluster, "export", "--out", exported)["ok"])
        self.assertTrue(online(self.cluster, "backup", "--to", archive)["ok"])
        self.assertTrue(offline("restore", archive, "--out", restored)["ok"])
        for file in (exported, restored):
            with self.subTest(file), Cluster(1, [f"--import_rdb={file}"]) as copy:
                self.assertEqual(streams_of(copy)["changes"], {**streams_of(self.cluster)["changes"], "bytes": mock.ANY})
                copy.call("SET", "order:2", "v")
                *old, new = events_of(copy)
                self.assertEqual((old, new["key"], new["id"][-2:]), (events_of(self.cluster), "order:2", "-3"))

    def test_import_warns_that_it_omits_rules_and_create_adopts_the_stream(self):
        def export_and_import(source, target):
            file = os.path.join(source.home, "export.rdb")
            self.assertTrue(online(source, "export", "--out", file)["ok"])
            done = target.run_cli("import", file)
            self.assertEqual(done.returncode, 0, done)
            return done.stderr

        self.write("order:1")
        original, self.cluster = self.cluster, self.enterContext(Cluster(1))
        self.assertIn("without their rules", export_and_import(original, self.cluster))
        self.assertEqual(streams_of(self.cluster), {})
        self.assertEqual(export_and_import(self.cluster, self.cluster), "")
        self.changes("create", "changes")
        self.write("order:2")
        events = printed_events(self.changes("follow", "changes", "--after=0", "--count=4", "--json"))
        self.assertEqual([event.get("key", event["op"]) for event in events], ["start", "order:1", "start", "order:2"])

    def test_import_undoes_a_flush_and_leaves_the_active_stream_alone(self):
        file = os.path.join(self.cluster.home, "export.rdb")
        self.write("order:1")
        self.assertTrue(online(self.cluster, "export", "--out", file)["ok"])
        self.cluster.call("FLUSHALL")
        self.assertTrue(online(self.cluster, "import", file)["ok"])
        self.assertEqual([event["op"] for event in events_of(self.cluster)], ["flush", "put"])

    def test_the_commands_ask_for_the_upgrade_to_be_finished(self):
        self.cluster = self.enterContext(Cluster(1, ["--max_cluster_version=1"]))
        for command in (["list"], ["create", "changes"], ["delete", "changes"]):
            self.assert_fails("upgrade all nodes.*upgrade finish", "changes", *command)

    def test_the_users_of_the_manual_can_do_their_work(self):
        [lines] = blocks_of("../using/change-streams.md", "Permissions")
        for line in lines.splitlines():
            self.assertEqual(self.cluster.call(*line.split()), "OK")
        watcher, worker = (self.enterContext(RedisCluster(HOST, self.node.port, username=user, password="PASSWORD")) for user in ("watcher", "worker"))
        worker.xgroup_create("changes", "g", 0)
        self.assertEqual(worker.xreadgroup("g", "w", {"changes": ">"}), watcher.xread({"changes": 0}))
        self.cluster.user, self.cluster.password = "manager", "PASSWORD"
        for command in (["delete", "changes"], ["create", "changes"], ["list"]):
            self.changes(*command)

    def test_migrate_names_the_stream_that_keeps_the_cluster_from_being_empty(self):
        source = f"{HOST}:{start_redis(self)}"
        self.assert_fails("The change stream 'changes' counts as a key", "migrate", "--from", source, "--spool_dir", self.cluster.home)

    def test_an_external_replica_gets_events_trims_and_flushes(self):
        def await_replica():
            until(lambda: replica.call("XRANGE", "changes", "-", "+") == self.node.call("XRANGE", "changes", "-", "+"), 30, "equal streams")

        port = start_redis(self, ["--replicaof", HOST, str(self.node.port)])
        replica = self.enterContext(Connection((HOST, port), patience(10)))
        await_replica()
        self.changes("create", "changes", "--max_bytes=4KiB", "--replace")
        self.cluster.call("XGROUP", "CREATE", "changes", "billing", 0)
        self.cluster.call("XREADGROUP", "GROUP", "billing", "worker", "STREAMS", "changes", ">")
        self.write(*(f"{i:01000}" for i in range(20)))
        await_replica()
        self.assertIn("gap", [event["op"] for event in events_of(replica)])
        self.assertEqual(replica.call("XPENDING", "changes", "billing")[0], 0)
        self.cluster.call("FLUSHALL")
        self.changes("delete", "changes")
        await_replica()
        self.assertEqual([event["op"] for event in events_of(replica)], ["flush", "end"])
        self.assertNotIn(b"errorstat_ERR", replica.call("INFO", "errorstats"))


class Failover(ChangesTestCase):
    @pytest.mark.quick
    def test_follow_starts_with_new_events_and_outlives_the_only_node_that_it_was_given(self):
        self.cluster = self.enterContext(Cluster(3, ONE_LEADER))
        self.changes("create", "changes")
        self.write("old")
        leader = self.cluster.wait_leader()
        with mock.patch.object(self.cluster, "nodes", [leader]):
            reader = BackgroundCli(self, self.cluster, "changes", "follow", "changes", "--json")
        until(lambda: leader.info("clients")["blocked_clients"] == "1", 20, "the reader waits")
        self.write("first")
        until(lambda: printed_events(reader.output()), 20, "the event is printed at once")
        self.write(*range(10))
        leader.kill()
        self.write(*range(10))
        self.changes("delete", "changes")
        self.assertEqual(reader.exit_code(), 0, reader.output())
        self.assertEqual(printed_events(reader.output()), events_of(self.cluster)[2:])
