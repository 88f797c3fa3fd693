"""Each recipe of docs/using/change-stream-recipes.md keeps its invariant while replies are lost, and while its own process
and the cluster's leader are killed."""

import contextlib
import itertools
import json
import logging
import multiprocessing
import os
import signal
import sqlite3
import tempfile
import time
from pathlib import Path

import redis

from tests.harness.change_recipes import RULES, recipes
from tests.harness.cluster import HOST, TIME_FACTOR, ClusterTestCase, die_with_parent, patience, until

TTL_MS = round(1000 * TIME_FACTOR)
LONG_TTL_MS = 3_600_000


class LosesReplies(redis.Redis):
    """Executes each write, but replaces its reply with UNKNOWN unless it has lost that very reply before."""

    def __init__(self, **options):
        super().__init__(**options)
        self.lost = set()

    def execute_command(self, *args, **options):
        reply = super().execute_command(*args, **options)
        if args[0] in ("SET", "EVAL", "XREADGROUP", "XACK", "XGROUP CREATE") and (call := repr((args, reply))) not in self.lost:
            self.lost.add(call)
            raise redis.ResponseError("UNKNOWN leadership was lost")
        return reply


@contextlib.contextmanager
def paused(process):
    os.kill(process.pid, signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)
    yield
    os.kill(process.pid, signal.SIGCONT)


class Recipes(ClusterTestCase):
    NODES = 3
    SINGLE = True

    def setUp(self):
        super().setUp()
        logging.disable(logging.WARNING)
        self.options = dict(host=HOST, port=self.cluster.followers()[0].single_port, socket_timeout=patience(5))
        self.options.update(decode_responses=True, encoding_errors="backslashreplace")
        self.client = self.enterContext(redis.Redis(**self.options))
        self.home = Path(tempfile.mkdtemp(dir=self.cluster.home))
        (self.home / "reports").touch()
        self.processes = set()
        self.call("FLUSHALL")
        for rule in RULES.values():
            self.call(*rule)

    def call(self, *args):
        return recipes.retry(self.client.execute_command, *args)

    def set_all(self, keys, value):
        recipes.retry(self.client.mset, dict.fromkeys(keys, value))

    def start(self, recipe, *args):
        def run():
            die_with_parent()
            recipe(LosesReplies(**self.options), *args)

        process = multiprocessing.get_context("fork").Process(target=run)
        process.start()
        self.processes.add(process)
        self.addCleanup(self.kill, process)
        return process

    def kill(self, process):
        self.processes.discard(process)
        process.kill()
        process.join()

    def fail_over(self):
        leader = self.cluster.wait_leader()
        leader.kill()
        self.cluster.wait_leader(30)
        leader.start()

    def report(self, value):
        with open(self.home / "reports", "a") as file:
            file.write(json.dumps(value) + "\n")

    def reports(self):
        return [json.loads(line) for line in (self.home / "reports").read_text().split("\n")[:-1]]

    def wait(self, condition, what):
        def holds():
            self.assertTrue(all(process.is_alive() for process in self.processes), "a recipe has failed")
            return condition()

        return until(holds, 30, what, pause=0.05)

    def start_copy(self):
        return self.start(recipes.copy_orders, self.home / "copy.db")

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(self.home / "copy.db", timeout=30, isolation_level=None)) as db:
            return db.execute(statement).fetchall()

    def await_copy(self, expected):
        self.wait(lambda: (self.home / "copy.db-wal").exists() and self.sql("PRAGMA table_info(progress)"), "the tables exist")
        self.wait(lambda: dict(self.sql("SELECT * FROM orders")) == expected, f"the copy is {expected!s:.100}")

    def test_the_copy_applies_each_transaction_whole_and_in_order(self):
        keys = [f"order:{number}" for number in range(130)]  # more than one XREAD returns
        self.set_all(keys, 0)
        copier = self.start_copy()
        self.await_copy(dict.fromkeys(keys, "0"))
        self.sql("CREATE TABLE commits (seen)")
        self.sql("""CREATE TRIGGER record AFTER INSERT ON progress
                    BEGIN INSERT INTO commits SELECT group_concat(DISTINCT value) FROM orders; END""")
        for version in range(1, 21):
            self.set_all(keys, version)
            if version == 10:
                self.fail_over()
            elif version in (3, 13):
                self.kill(copier)
            elif version in (7, 17):
                copier = self.start_copy()
        self.await_copy(dict.fromkeys(keys, "20"))
        # A retried MSET repeats its version.
        seen = [values for (values,), _ in itertools.groupby(self.sql("SELECT seen FROM commits ORDER BY rowid"))]
        self.assertEqual(seen, [str(version) for version in range(1, 21)])

    def test_the_copy_reads_what_the_events_do_not_tell(self):
        stream, large, long_name = "changes:orders", "x" * 5000, "order:" + "x" * 5000
        self.set_all(["order:1", "order:2", "order:3"], "a")
        copier = self.start_copy()
        self.await_copy({"order:1": "a", "order:2": "a", "order:3": "a"})
        cases = {
            "an omitted value": ([("SET", "order:1", large), ("PEXPIRE", "order:2", 1), ("DEL", "order:3")], {"order:1": large}),
            "a flush": ([("FLUSHALL",), ("SET", "order:2", "b")], {"order:2": "b"}),
            "a jump": ([("DEL", "order:2"), ("SET", "order:3", "c"), ("XTRIM", stream, "MAXLEN", 1)], {"order:3": "c"}),
            "an emptied stream": ([("SET", "order:3", "d"), ("XTRIM", stream, "MAXLEN", 0)], {"order:3": "d"}),
            "a changed rule": ([(*RULES[stream], "ONLY", "del"), ("SET", "order:3", "e"), RULES[stream]], {"order:3": "e"}),
            "invalid UTF-8": ([("SET", "order:3", b"\xff")], {"order:3": r"\xff"}),
            "a cut name": ([("DEL", "order:3"), ("SET", long_name, "f"), ("HSET", "order:4", "a", "b")], {long_name: "f"}),
        }
        for case, (commands, expected) in cases.items():
            with self.subTest(case):
                self.kill(copier)
                for command in commands:
                    self.call(*command)
                copier = self.start_copy()
                self.await_copy(expected)

    def test_a_prefix_is_not_a_pattern(self):
        prefix = r"a[1]\?*:"
        self.call("RAFT.CHANGES", "SET", "odd", "PREFIX", prefix)
        self.set_all([prefix + "k", r"a[1]\xy:k"], "v")
        self.assertEqual(recipes.snapshot(self.client, "odd", prefix)[1], {prefix + "k": "v"})

    def test_the_reply_shapes_of_both_protocols_are_understood(self):
        """Debian's redis-py has no RESP3."""
        for events in ([], [("1-1", {"op": "start"})]):
            for reply in ([["s", events]], {"s": [events]}, {"s": events}):
                self.assertEqual(recipes.events_in(reply), events)

    def test_readers_fail_when_their_rule_is_deleted(self):
        watcher = recipes.watch(self.client, "changes:config", "config:")
        next(watcher)
        self.call("RAFT.CHANGES", "DEL", "changes:config")
        self.assertRaisesRegex(RuntimeError, "was deleted", next, watcher)
        self.assertRaisesRegex(RuntimeError, "was deleted", recipes.consume, self.client, "changes:config", "g", "w", self.fail, lambda: None)

    def test_a_watcher_sees_every_configuration_and_no_mixture(self):
        keys = [f"config:{number}" for number in range(10)]
        versions = itertools.count()

        def write_during_the_snapshot(reply, **_):
            self.set_all(keys, next(versions))
            return reply

        client = self.enterContext(redis.Redis(**self.options))
        client.set_response_callback("MGET", write_during_the_snapshot)
        self.set_all(keys, "old")
        self.assertEqual(next(recipes.versions(client, "changes:config", "config:")), dict.fromkeys(keys, "9"))

        self.start(recipes.watch_config, self.report)
        self.wait(self.reports, "the first configuration")
        for version in range(10, 30):
            self.set_all(keys, version)
            if version == 20:
                self.fail_over()
        self.call("DEL", *keys)
        self.wait(lambda: self.reports()[-1] == {}, "the last configuration")
        self.assertEqual(self.reports(), [*(dict.fromkeys(keys, str(version)) for version in range(9, 30)), {}])

    def test_discovery_reports_exactly_the_live_instances(self):
        def await_instances(*addresses):
            self.wait(lambda: self.reports()[-1:] == [list(addresses)], f"the instances are {addresses}")

        self.start(recipes.register, "api", "a:80", LONG_TTL_MS)
        self.start(recipes.register, "mail", "m:25", LONG_TTL_MS)
        self.wait(lambda: self.call("EXISTS", "service:api:a:80", "service:mail:m:25") == 2, "both have registered")
        self.start(recipes.discover, "api", self.report)
        instance = self.start(recipes.register, "api", "b:80", TTL_MS)
        await_instances("a:80", "b:80")
        with paused(instance):
            self.fail_over()
            await_instances("a:80")
        await_instances("a:80", "b:80")
        self.assertEqual(set(map(tuple, self.reports())), {("a:80",), ("a:80", "b:80")})

    def test_exactly_the_uploads_of_ended_sessions_are_removed(self):
        stream, uploads = "changes:sessions", self.home / "uploads"

        def begin(*sessions):
            keys = [f"session:{session}" for session in sessions]
            self.set_all(keys, "user")
            for session in sessions:
                (uploads / str(session)).mkdir(parents=True)
            return keys

        def await_cleanup(*remaining):
            def is_idle():
                groups = [(group["pending"], group["last-delivered-id"]) for group in self.call("XINFO GROUPS", stream)]
                return groups == [(0, recipes.last_id(self.client, stream))]

            self.wait(lambda: os.listdir(uploads) == list(remaining) and is_idle(), f"only {remaining} remain")

        self.call(*RULES[stream], "MAXBYTES", "4kb")
        begin("live")
        worker = self.start(recipes.clean_up_sessions, "w1", uploads)
        await_cleanup("live")
        with self.subTest("a failover"):
            for number, key in enumerate(begin(*range(10))):
                self.call("PEXPIRE", key, 1 + 50 * number)
            self.fail_over()
            await_cleanup("live")
        with self.subTest("a crash with a pending event"):
            self.kill(worker)
            self.call("DEL", *begin("pending"))
            self.call("XREADGROUP", "GROUP", "cleanup", "w1", "STREAMS", stream, ">")
            worker = self.start(recipes.clean_up_sessions, "w1", uploads)
            await_cleanup("live")
        with self.subTest("a pending event of a worker that never returns"):
            self.kill(worker)
            self.call("DEL", *begin("orphan"))
            self.call("XREADGROUP", "GROUP", "cleanup", "dead", "STREAMS", stream, ">")
            self.call("XCLAIM", stream, "cleanup", "dead", 0, recipes.last_id(self.client, stream), "IDLE", LONG_TTL_MS)
            worker = self.start(recipes.clean_up_sessions, "w1", uploads)
            await_cleanup("live")
        with self.subTest("a gap"):
            with paused(worker):
                # The worker's last read may still take one event. Once trimmed, that event alone would cause a sweep.
                self.call("DEL", *begin("taken"))
                self.call("XACK", stream, "cleanup", recipes.last_id(self.client, stream))
                self.call("DEL", *begin(*range(100, 400)))
                self.call("DEL", *begin("last"))
                self.assertIn("gap", [event["op"] for _, event in self.call("XRANGE", stream, "-", "+")])
            await_cleanup("live")
        with self.subTest("a flush deletes the group"):
            self.call("FLUSHALL")
            await_cleanup()

    def test_each_token_has_one_leader_and_each_successor_a_higher_token(self):
        def work(token):
            self.report([token, os.getpid()])
            time.sleep(0.05)

        def await_leader(above, besides=None):
            def newest():
                token, pid = max(self.reports(), default=(0, None))
                return token > above and candidates[pid] is not besides and (token, candidates[pid])

            return self.wait(newest, f"a leader with a token above {above}")

        candidates = {process.pid: process for process in (self.start(recipes.campaign, work, TTL_MS) for _ in range(2))}
        token, first = await_leader(above=0)
        with paused(first):
            self.fail_over()
            token, second = await_leader(above=token, besides=first)
            self.kill(second)
        token, _ = await_leader(above=token, besides=second)
        terms = set(map(tuple, self.reports()))
        self.assertEqual(len(terms), len(dict(terms)), "two leaders have shared a token")
        expiries = [event["op"] for _, event in self.call("XRANGE", "{election}:changes", "-", "+")].count("expired")
        self.assertLessEqual(token, expiries + 1, "a term has begun before the previous lease expired")
