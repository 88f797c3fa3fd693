"""Backups to s3://, with a real S3 server."""

import glob
import http.client
import http.server
import os
import pathlib
import threading
import unittest.mock

import pytest

from tests.harness.archiver import Archiver, backup_age, backup_warning, offline, online, time_between_writes
from tests.harness.cluster import Cluster, until
from tests.harness.s3 import S3Server
from tests.integration.storage.backup_test import Case, write

pytestmark = pytest.mark.long

LOCATION = "s3://backups/some/path"


class Overloaded(http.server.BaseHTTPRequestHandler):
    """A proxy for reads. It answers 503 to the requests for which `server.refuses(method, path)`."""

    error_message_format = "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"

    def do_GET(self):
        if self.server.refuses(self.command, self.path.partition("?")[0]):
            return self.send_error(503)
        store = http.client.HTTPConnection(*self.server.store)
        store.request(self.command, self.path, headers=dict(self.headers))
        reply = store.getresponse()
        self.send_response_only(reply.status)
        for name, value in reply.getheaders():
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(reply.read())
        store.close()

    do_HEAD = do_GET

    def log_message(self, *_):
        pass


class S3(Case):
    def setUp(self):
        super().setUp()
        self.s3 = self.enterContext(S3Server(os.path.join(self.home, "s3")))
        os.mkdir(scratch := os.path.join(self.home, "scratch"))
        self.scratch = scratch
        self.enterContext(unittest.mock.patch.dict(os.environ, self.s3.environment, TMPDIR=scratch))
        self.cluster = self.enterContext(Cluster(1))
        self.node = self.cluster.nodes[0]

    def archiver(self, *flags):
        archiver = Archiver(self.cluster, LOCATION, "--interval", "1s", *flags, log=self.archive + ".log")
        archiver.start()
        self.addCleanup(archiver.kill)
        return archiver

    def objects(self):
        listed = self.s3.rclone("lsf", "--format=pst", "--recursive", "--files-only", ":s3:backups/some/path", check=True)
        return listed.stdout.splitlines()

    def snapshots(self):
        return [line.split(";")[0] for line in self.objects() if ".rdb;" in line]

    def test_backup_list_verify_restore_retention_and_mending(self):
        first = online(self.cluster, "backup", "--to", LOCATION)
        index = write(self.node, "SET a 1", "SET b 1", "FLUSHALL")
        flushed = time_between_writes(self.cluster)
        write(self.node, "SET c 1")
        self.assertTrue(online(self.cluster, "backup", "--to", LOCATION)["ok"])
        before = self.objects()
        listed = offline("backup", "list", "--from", LOCATION)
        self.assertEqual((listed["archive"], listed["flushes"][0]["index"]), (first["archive"], index))
        self.assertEqual(self.restored(LOCATION, "--before_index", index)["keys"], 2)
        self.assertEqual(self.restored(LOCATION, "--until", flushed)["keys"], 0)
        self.assertEqual(online(self.cluster, "backup", "verify", "--from", LOCATION)["keys"], 1)
        self.assertEqual(self.objects(), before)
        self.assertIn("SignatureDoesNotMatch", offline("backup", "list", LOCATION, AWS_SECRET_ACCESS_KEY="wrong")["error"])

        old = self.snapshots()
        archiver = self.archiver("--keep", "1s")
        until(lambda: "writing to" in archiver.told() and backup_age(self.cluster) < 2, 60, "the archiver reports")
        for snapshot in self.snapshots():
            self.s3.rclone("rcat", f":s3:backups/some/path/{snapshot}", input="damaged", check=True)
        until(lambda: "snapshot at index" in archiver.told(), 60, "a new snapshot")
        archiver.kill()
        self.assertEqual(online(self.cluster, "backup", "--to", LOCATION, "--keep", "1s")["keys"], 1)
        self.assertGreater(online(self.cluster, "backup", "--to", LOCATION, "--keep", "1s")["snapshot_index"], 0)
        self.assertFalse([line for line in self.objects() if any(name in line for name in old)])
        self.assertTrue(offline("backup", "list", LOCATION)["ok"])
        self.assertEqual(glob.glob(self.scratch + "/*/*"), [], "what the killed archiver has left is removed")

    def test_a_store_that_refuses_downloads_is_not_taken_for_damage(self):
        write(self.node, "SET a 1")
        self.assertTrue(online(self.cluster, "backup", "--to", LOCATION)["ok"])
        proxy = self.enterContext(http.server.ThreadingHTTPServer((self.s3.host, 0), Overloaded))
        proxy.store = (self.s3.host, self.s3.port)
        threading.Thread(target=proxy.serve_forever).start()
        self.addCleanup(proxy.shutdown)
        self.enterContext(unittest.mock.patch.dict(os.environ, AWS_ENDPOINT_URL="http://%s:%d" % proxy.server_address, RCLONE_LOW_LEVEL_RETRIES="1"))
        for refused in (("GET", ".rdb"), ("GET", ".log"), ("HEAD", ".log")):
            proxy.refuses = lambda method, path, refused=refused: (method, path[-4:]) == refused
            verified = online(self.cluster, "backup", "verify", LOCATION)
            self.assertIn("The archive was not checked", verified["error"])
            for failed in (verified, offline("restore", LOCATION, "--out", self.out), offline("backup", "list", LOCATION)):
                self.assertRegex(failed["error"], f"^could not read {LOCATION}/.*503")
                self.assertNotRegex(failed["error"], "before_index|request id|:s3:")
            self.assertEqual(backup_warning(self.cluster), "")
        proxy.refuses = lambda *_: False
        self.assertEqual(online(self.cluster, "backup", "verify", LOCATION)["keys"], 1)
        self.s3.kill()
        error = offline("backup", "list", LOCATION, **self.s3.environment)["error"]
        self.assertRegex(error, f"^could not list {LOCATION}: rclone: .{{,170}}connection refused$")
        self.assertNotIn("http:", error)

    def test_no_write_is_lost_if_the_store_dies_during_uploads(self):
        def is_uploading(archiver, name, size):
            """True once rclone has opened such a file of at least this size."""
            for children in glob.glob(f"/proc/{archiver.process.pid}/task/*/children"):
                try:
                    for child in pathlib.Path(children).read_text().split():
                        if any(name in os.readlink(path) and os.path.getsize(path) >= size for path in glob.glob(f"/proc/{child}/fd/*")):
                            return b"copyto" in pathlib.Path(f"/proc/{child}/cmdline").read_bytes()
                except OSError:
                    pass
            return False

        self.cluster.call("SET", "large", os.urandom(2 << 20))
        with unittest.mock.patch.dict(os.environ, RCLONE_BWLIMIT="1M"):
            archiver = self.archiver("--max_age", "3s")
        until(lambda: is_uploading(archiver, "snapshot-", 2 << 20), 60, "the upload of the snapshot")
        self.s3.kill()
        until(lambda: "could not" in backup_warning(self.cluster), 60, "the doctor names the error", 0.5)
        self.assertEqual(backup_age(self.cluster), -1)
        self.s3.start()
        until(lambda: backup_age(self.cluster) >= 0, 120, "the snapshot has arrived", 0.2)

        self.cluster.call("SET", "larger", os.urandom(3 << 20))
        until(lambda: is_uploading(archiver, "log-", 3 << 20), 60, "the upload of the log")
        self.s3.kill()
        index = write(self.node, *[f"SET k{i} 1" for i in range(50)])
        until(lambda: " old, which exceeds its maximum age of 3" in backup_warning(self.cluster), 60, "the age says so", 0.5)
        self.s3.start()
        archiver.wait_for(index)
        self.assertEqual(len(archiver.periods()), 1, archiver.told())
        self.assertEqual(self.restored(LOCATION)["keys"], 52)
