"""RDB files and DUMP payloads that Redis 7.4 to 8.8 and Valkey 8 and 9 wrote. scripts/dev/rdb_fixtures.py makes them."""

import hashlib
import json
import os
import subprocess
import tempfile

import pytest

from tests.harness import rdb_payloads
from tests.harness.cluster import HOST, ONE_LEADER, SERVER, Cluster, ClusterTestCase, free_port_base, patience

FIXTURES = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../fixtures/rdb"))
WITH_FIELD_TTLS = ("redis-7.4", "redis-8.6", "redis-8.8", "valkey-9.1")
SERVERS = ("valkey-8.0", *WITH_FIELD_TTLS)
# The files "...-unsupported.rdb" have what Redis 7.0 can't hold. These are the deadlines of the fields a and b.
FIELD_TTLS = {"small-ttls": [-1, 4102444800000], "large-ttls": [4102444800000, -1]}
REASONS = {
    "array": "of type array",
    "vectors": "from module vectorset",
}


def fields_of(reply, *names):
    fields = dict(zip(reply[::2], reply[1::2]))
    return [fields[name.encode()] for name in names]


def read_stream(server, key):
    info = server.call("XINFO", "STREAM", key, "FULL")
    *stream, groups = fields_of(info, "last-generated-id", "max-deleted-entry-id", "entries-added", "entries", "groups")
    names = ("name", "last-delivered-id", "entries-read", "pending", "consumers")
    return stream + [fields_of(group, *names) for group in groups]


def shortened(reply):
    if isinstance(reply, (list, tuple)):
        return [shortened(part) for part in reply]
    return "sha1 " + hashlib.sha1(reply).hexdigest() if isinstance(reply, bytes) and len(reply) > 50 else reply


def read_key(server, key):
    """All that a client can see of a key, as text."""

    def read_hash():
        reply = server.call("HGETALL", key)
        return sorted(zip(reply[::2], reply[1::2]))

    read = {
        "string": lambda: server.call("GET", key),
        "list": lambda: server.call("LRANGE", key, 0, -1),
        "set": lambda: sorted(server.call("SMEMBERS", key)),
        "zset": lambda: server.call("ZRANGE", key, 0, -1, "WITHSCORES"),
        "hash": read_hash,
        "stream": lambda: read_stream(server, key),
    }
    kind = server.call("TYPE", key)
    return repr(shortened([kind, server.call("PEXPIRETIME", key), read[kind]()]))


def path_of(name):
    return os.path.join(FIXTURES, name)


class NewerServers(ClusterTestCase):
    NODES = 1
    FLAGS = ONE_LEADER

    def setUp(self):
        super().setUp()
        self.ours = self.enterContext(self.cluster.wait_leader().connect())

    def fixtures(self, servers=SERVERS):
        """The name and the facts of each server. The cluster is empty each time."""
        for name in servers:
            self.ours.pipeline([("FLUSHALL",), ("FUNCTION", "FLUSH")])
            with open(path_of(name + ".json")) as file:
                yield name, json.load(file)

    def assert_holds(self, server, contents, name):
        keys = [key.decode() for key in server.call("KEYS", "*")]
        self.assertEqual({key: read_key(server, key) for key in keys}, contents, name)

    @pytest.mark.quick
    def test_import_brings_every_key_and_library(self):
        for name, facts in self.fixtures():
            result = self.cluster.run_cli("import", path_of(name + ".rdb"))
            self.assertEqual(result.returncode, 0, result)
            self.assert_holds(self.ours, facts["contents"], name)
            self.assertEqual(self.ours.call("FCALL", "one", 0), 1)

    def test_a_file_bootstraps_a_new_cluster(self):
        for name, facts in self.fixtures():
            with Cluster(1, (*ONE_LEADER, "--import_rdb=" + path_of(name + ".rdb"))) as cluster:
                with cluster.wait_leader().connect() as server:
                    self.assert_holds(server, facts["contents"], name)

    def test_restore_takes_every_payload(self):
        for name, facts in self.fixtures():
            for key, payload in facts["dumps"].items():
                expiry = 4102444800000 if key == "string" else 0
                self.assertEqual(self.ours.call("RESTORE", key, expiry, bytes.fromhex(payload), "ABSTTL"), "OK", key)
            self.assert_holds(self.ours, facts["contents"], name)

    def test_restore_says_what_it_cannot_hold(self):
        refused = set()
        for name, facts in self.fixtures():
            for key in facts["unsupported"].keys() & REASONS.keys():
                payload = facts["unsupported"][key]
                reply = self.ours.call("RESTORE", key, 0, bytes.fromhex(payload))
                self.assertEqual(reply, "ERR RaftKV cannot store keys " + REASONS[key], name)
                refused.add(key)
            self.assertEqual(self.ours.call("DBSIZE"), 0)
        self.assertEqual(refused, set(REASONS))

    def assert_holds_field_ttls(self, server, name):
        for key, deadlines in FIELD_TTLS.items():
            self.assertEqual(server.call("HPEXPIRETIME", key, "FIELDS", 2, "a", "b"), deadlines, name)

    def test_ttls_of_fields_come_by_restore_and_survive_both_forms_of_export(self):
        for name, facts in self.fixtures(WITH_FIELD_TTLS):
            for key in FIELD_TTLS:
                self.assertEqual(self.ours.call("RESTORE", key, 0, bytes.fromhex(facts["unsupported"][key])), "OK")
            self.assert_holds_field_ttls(self.ours, name)
        self.assertEqual(self.cluster.run_cli("import", path_of(name + ".rdb")).returncode, 0)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for form, header in (("redis", b"REDIS0012"), ("valkey", b"VALKEY080")):
            path = os.path.join(folder, form)
            self.assertEqual(self.cluster.run_cli("export", "--out", path, "--format", form).returncode, 0)
            with open(path, "rb") as file:
                self.assertEqual(file.read(9), header)
            self.ours.call("FLUSHALL")
            self.assertEqual(self.cluster.run_cli("import", path).returncode, 0)
            self.assert_holds_field_ttls(self.ours, form)
            for key, content in facts["contents"].items():
                self.assertEqual(read_key(self.ours, key), content, form)

    def test_producers_and_released_entries_are_imported_and_exported(self):
        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "export")
        self.cluster.run_cli("import", path_of("redis-8.8-unsupported.rdb"), "--skip_unsupported")
        refusal = self.cluster.run_cli("export", "--out", path, "--format", "valkey").stderr
        self.assertRegex(refusal, r"1 stream \('released'\).*XCLAIM or acknowledge them with XACK")
        self.assertIn("requires RaftKV, or Redis 8.8 or later", self.cluster.run_cli("export", "--out", path).stderr)
        self.ours.call("FLUSHALL")
        self.assertEqual(self.cluster.run_cli("import", path).returncode, 0)
        self.assertEqual(self.ours.call("XPENDING", "released", "g", "-", "+", 9), [[b"1-1", b"", -1, 1]])
        info = self.ours.call("XINFO", "STREAM", "idmp")
        self.assertEqual(info[info.index(b"iids-added") + 1], 1)

    def test_a_payload_that_repeats_a_producer_or_a_message_is_refused(self):
        """Each repetition would take time for the producer's name, and no memory."""
        for producers, error in (
            ([(b"p", [b"m", b"n"]), (b"q", [b"m"])], None),
            ([(b"p", [b"m", b"m"])], "ERR"),
            ([(b"p", [b"m"]), (b"p", [b"n"])], "ERR"),
            ([(b"p", [b"a", b"b", b"c"])], "ERR"),
        ):
            payload = rdb_payloads.stream_with_producers(producers, messages_max=2)
            self.assertEqual(getattr(self.ours.call("RESTORE", "s", 0, payload, "REPLACE"), "code", None), error)

    def test_import_names_what_it_cannot_hold_and_leaves_it_out_only_if_told_to(self):
        for name, facts in self.fixtures(WITH_FIELD_TTLS):
            left_out = facts["unsupported"].keys() & REASONS.keys()
            for flags, exit_code in [((), 1)] * bool(left_out) + [(("--skip_unsupported",), 0)]:
                self.assertEqual(self.ours.call("DBSIZE"), 0)
                result = self.cluster.run_cli("import", path_of(name + "-unsupported.rdb"), *flags)
                self.assertEqual(result.returncode, exit_code, result)
                for key in left_out:
                    self.assertRegex(result.stderr, rf"{REASONS[key]} \([^)]*'{key}'")
            held = facts["unsupported"].keys() - left_out
            self.assertCountEqual(self.ours.call("KEYS", "*"), [b"plain", *map(str.encode, held)])
            self.assert_holds_field_ttls(self.ours, name)

    def test_a_file_with_unsupported_data_bootstraps_no_cluster(self):
        self.assert_begins_no_cluster("redis-8.8", "key '.*': RaftKV cannot store keys.*--skip_unsupported")

    def assert_begins_no_cluster(self, name, error, *more_flags):
        data = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "data")
        flags = ["--import_rdb=" + path_of(name + "-unsupported.rdb"), f"--data_dir={data}", *more_flags]
        flags.append(f"--listen={HOST}:{free_port_base(1)}")
        result = subprocess.run([SERVER, *flags], capture_output=True, text=True, timeout=patience(20))
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stderr, error)
        self.assertFalse(os.path.exists(data))
