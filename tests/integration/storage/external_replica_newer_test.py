"""Redis 8 and Valkey 9 follow a cluster, also with TTLs of hash fields."""

import os
import shutil
import subprocess
import unittest

import pytest

from tests.harness.cluster import BUILD_DIR, SCRIPTS
from tests.harness.external_replica import Followed, Follows

pytestmark = pytest.mark.long

SERVERS = os.path.join(BUILD_DIR, "newer_servers")
OF_VALKEY = "#!lua name=valkey\nserver.register_function('f', function() return 1 end)"
OWN_VARIABLE = "#!lua name=own\nlocal server = {name = 'g'} redis.register_function(server.name, function() return 1 end) -- server.x"


def setUpModule():
    if not os.path.isdir(SERVERS) and not shutil.which("micromamba"):
        raise unittest.SkipTest("micromamba is needed to install the servers")
    subprocess.run([os.path.join(SCRIPTS, "dev/newer_servers.sh")], env={**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR}, check=True)


class Redis8(Follows, Followed):
    PROGRAM = os.path.join(SERVERS, "redis/bin/redis-server")
    FIELD_TTLS = True
    NEWER_STREAMS = True

    def test_its_first_copy_has_the_state_of_producers_and_released_entries(self):
        entry = self.ours.call("XADD", "s", "IDMP", "producer", "first", "*", "f", "v")
        self.ours.pipeline([("XGROUP", "CREATE", "s", "g", 0), ("XNACK", "s", "g", "FATAL", "IDS", 1, entry, "FORCE")])
        replica = self.start_replica()
        self.assert_equal_data(replica)
        later = self.ours.call("XADD", "s", "IDMP", "producer", "second", "*", "f", "v")
        self.ours.call("COPY", "s", "copy")
        self.ours.call("RESTORE", "restored", 0, self.ours.call("DUMP", "s"))
        self.assert_equal_data(replica)
        port = replica.call("CONFIG", "GET", "port")[1].decode()
        self.assertNotRegex(self.leader.log_tail(200), f":{port} (is|may be) missing")
        replica.call("REPLICAOF", "NO", "ONE")
        for key in ("s", "copy", "restored"):
            retried = [replica.call("XADD", key, "IDMP", "producer", name, "*", "f", "v") for name in ("first", "second")]
            self.assertEqual(retried, [entry, later])

    def test_a_library_of_valkey_is_reported_whenever_it_comes(self):
        early = self.start_replica()
        self.catch_up(early)
        self.assertEqual(self.ours.call("FUNCTION", "LOAD", OWN_VARIABLE), b"own")
        self.assertEqual(self.ours.call("FUNCTION", "LOAD", OF_VALKEY), b"valkey")
        for connect in (lambda: early, self.start_replica):
            replica = connect()
            self.catch_up(replica)
            self.assertEqual([one[1] for one in replica.call("FUNCTION", "LIST")], [b"own"])
            self.wait_until_reported(replica, "is missing data: the function library 'valkey'")
            replica.call("REPLICAOF", "NO", "ONE")


class Valkey9(Follows, Followed):
    PROGRAM = os.path.join(SERVERS, "valkey/bin/valkey-server")
    FIELD_TTLS = True

    def test_it_gets_its_libraries_and_what_it_lacks_is_reported(self):
        self.ours.call("FUNCTION", "LOAD", OF_VALKEY)
        replica = self.start_replica()
        self.assert_equal_data(replica)
        entry = self.ours.call("XADD", "s", "IDMP", "producer", "first", "*", "f", "v")
        self.assert_equal_data(replica)
        self.wait_until_reported(replica, "is missing data: a stream has idempotency state")
        self.ours.pipeline([("XGROUP", "CREATE", "s", "g", 0), ("XNACK", "s", "g", "FAIL", "IDS", 1, entry, "FORCE")])
        self.wait_until_reported(replica, "released by XNACK")

    def test_what_it_lacks_of_a_restored_stream_is_reported(self):
        self.ours.call("XADD", "s", "IDMP", "producer", "first", "*", "f", "v")
        payload = self.ours.call("DUMP", "s")
        self.ours.call("DEL", "s")
        replica = self.start_replica()
        self.assert_equal_data(replica)
        port = replica.call("CONFIG", "GET", "port")[1].decode()
        self.assertNotRegex(self.leader.log_tail(200), f":{port} (is|may be) missing")
        self.assertEqual(self.ours.call("RESTORE", "restored", 0, payload), "OK")
        self.assert_equal_data(replica)
        self.wait_until_reported(replica, "is missing data: a stream has idempotency state")
