"""What the RDB files and users of Valkey 9.2 and Redis 8.12 have added. The inputs are handcrafted."""

import contextlib
import socket
import struct
import threading
from pathlib import Path

from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, Cluster, ClusterTestCase
from tests.harness.rdb_payloads import crc64
from tests.harness.wire import Connection
from tests.chaos.migration import Migrate

REDIS, VALKEY = b"REDIS0017", b"VALKEY081"
# The header, the type, a value, and the name in messages.
TYPES = (
    (REDIS, 33, b"\x09\2ab", "Roaring bitmap"),
    (REDIS, 34, bytes(8) + b"\2lp", "per-member TTLs"),
    (REDIS, 35, bytes(8) + b"\2\1\1a\0\1b", "per-member TTLs"),
    (REDIS, 36, b"\x81" + bytes(8), "GCRA"),
    (VALKEY, 23, b"\2\1a\2\1f\1v\1g\1w\1b\1\1f\1v", "path hash"),
)


class RecentFormats(ClusterTestCase):
    NODES = 1

    def import_file(self, start, *flags):
        """Returns whether the key after `start` was imported, and the output."""
        path = Path(self.cluster.home, "dump.rdb")
        path.write_bytes(start + b"\0\5plain\1v\xff" + bytes(8))
        done = self.cluster.run_cli("import", path, *flags)
        return self.cluster.call("DEL", "plain") == 1, done.stdout + done.stderr

    def test_new_types_are_named_and_skipped_only_on_request(self):
        for header, code, value, name in TYPES:
            for flags in [], ["--skip_unsupported"]:
                imported, output = self.import_file(header + bytes([code]) + b"\1k" + value, *flags)
                self.assertEqual((imported, name in output), (bool(flags), True), output)

    def test_other_features_cause_a_warning_or_advice(self):
        for start, imports, text in (REDIS + b"\xf1", True, "BLESS"), (VALKEY + b"\xf2", False, "forkless"), (b"VCS\1", False, "rdbcompression"):
            imported, output = self.import_file(start)
            self.assertEqual((imported, text in output), (imports, True), output)

    def test_restore_keeps_its_error_until_the_upgrade(self):
        with Cluster(1, ["--max_cluster_version=2"]) as old:
            for header, code, value, name in TYPES:
                payload = bytes([code]) + value + struct.pack("<H", int(header[-3:]))
                restore = ("RESTORE", "k", 0, payload + struct.pack("<Q", crc64(payload)))
                self.assertEqual(old.call(*restore), "ERR Bad data format")
                self.assertIn(name, self.cluster.call(*restore))

    def test_rules_may_name_new_commands_but_no_role(self):
        self.assertEqual(self.cluster.call(*"ACL SETUSER new +phset +acl|digest -bless -@pathhash resetroles".split()), "OK")
        self.assertIn("Roles are not supported", self.cluster.call("ACL", "SETUSER", "new", "role=reader"))

    def start_rewriting_proxy(self, port, replacements):
        listener = self.enterContext(socket.create_server((HOST, 0)))

        def relay(source, target):
            with contextlib.suppress(OSError), source:
                while data := source.recv(1 << 16):
                    for old, new in replacements.items():
                        data = data.replace(old, new)
                    target.sendall(data)

        def accept():
            with contextlib.suppress(OSError):
                while ends := (listener.accept()[0], socket.create_connection((HOST, port))):
                    for direction in ends, ends[::-1]:
                        threading.Thread(target=relay, args=direction, daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()
        return "%s:%d" % listener.getsockname()

    def test_migrate_gives_each_user_the_permissions_of_its_roles(self):
        port = start_redis(self, ["--repl-diskless-sync", "no"])
        with Connection((HOST, port)) as source:
            for rules in "r ~r:* +get (~s:* +strlen)", "w ~w:* +incr", "app on >password ~own ~ole=reads,write +del":
                source.call("ACL", "SETUSER", *rules.split())
        # These replacements keep the length, and turn Redis's ACL LIST into Valkey's.
        address = self.start_rewriting_proxy(port, {b"user r off": b"role reads", b"user w off": b"role write", b"~ole=": b"role="})
        cluster = self.enterContext(Cluster(1))
        Migrate(self, cluster, "--from", address).wait_following()
        self.assertEqual(cluster.call("ACL", "USERS"), [b"app", b"default"])
        own_keys = {"GET": "r:1", "STRLEN": "s:1", "INCR": "w:1", "DEL": "own"}
        for command, own in own_keys.items():
            self.assertEqual([key for key in own_keys.values() if cluster.call("ACL", "DRYRUN", "app", command, key) == "OK"], [own])
