"""What the cluster says about its backups is true: the age, the doctor's warning, and raftkv-cli backup verify."""

import glob
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile
import unittest.mock

import pytest

from tests.harness.archiver import Archiver, archive_in, backup_age, backup_warning, offline, online
from tests.harness.cluster import CLI, SERVER, Cluster, patience, until
from tests.harness.rdb_payloads import crc64
from tests.integration.cluster.digest_test import alter
from tests.integration.storage.backup_test import Case, files_of, write
from tests.integration.storage.deleted_files_test import delete_directory

pytestmark = pytest.mark.long

FAST = ("--interval", "1s")


def snapshots(archive):
    return sorted(glob.glob(archive + "/*/snapshot-*.rdb"), key=lambda path: int(path.split("-")[-2]))


class Health(Case):
    def verify(self, cluster):
        return online(cluster, "backup", "verify", "--from", self.archive)

    def test_a_broken_chain_is_reported_and_then_mended(self):
        def truncate_the_log():
            os.truncate(max(glob.glob(self.archive + "/*/log-*")), 60)

        damages = (lambda: os.remove(snapshots(self.archive)[-1]), lambda: delete_directory(self.archive))
        with Cluster(1) as cluster, Archiver(cluster, self.archive, *FAST) as archiver:
            node = cluster.nodes[0]
            for damage in damages:
                until(lambda: backup_age(cluster) >= 0, 30, "the first report")
                write(node, "SET a 1", "ACL SETUSER default -raft.snapshot")
                damage()
                until(lambda: backup_age(cluster) == -1, 30, "the age says so")
                self.assertIn("Nothing can be restored", backup_warning(cluster))
                write(node, "ACL SETUSER default +@all")
                until(lambda: backup_age(cluster) >= 0, 60, "a new snapshot")
                self.assertIn("is missing files", backup_warning(cluster))
                self.assertTrue(online(cluster, "backup", "end", "--to", self.archive)["ok"])
                until(lambda: backup_age(cluster) >= 0, 30, "the location is registered again")
                self.assertEqual(backup_warning(cluster), "")
                self.assertEqual(self.verify(cluster)["keys"], 1)
            truncate_the_log()
            index = write(node, "SET b 1")
            archiver.wait_for(index)
            until(lambda: offline("backup", "list", self.archive)["ok"], 30, "the archive is whole", 0.2)

    def test_an_archiver_that_starts_on_a_truncated_snapshot_takes_a_new_one(self):
        with Cluster(1) as cluster:
            write(cluster.nodes[0], "SET a 1")
            self.backup(cluster)
            os.truncate(snapshots(self.archive)[0], 400)
            with Archiver(cluster, self.archive, *FAST) as archiver:
                self.assertEqual(self.verify(cluster)["keys"], 1)
                self.assertRegex(archiver.told(), r"could not use.*renamed to snapshot-\S+\.damaged")
            self.assertTrue(offline("backup", "list", self.archive)["ok"])

    def test_a_snapshot_of_a_newer_release_is_not_called_damaged(self):
        with Cluster(1) as cluster:
            self.backup(cluster)
            (newer,) = snapshots(self.archive)
            alter(newer, b"raftkv-hash-seed", b"raftkv-new-field")
            write(cluster.nodes[0], "SET a 1")
            self.backup(cluster)
            self.assertIn(newer, snapshots(self.archive))

    def test_the_archiver_reports_a_full_disk_and_goes_on_without_a_gap(self):
        os.mkdir(self.archive)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128k", "tmpfs", self.archive], capture_output=True).returncode != 0:
            self.skipTest("mount needs root")
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.archive])
        with Cluster(1) as cluster, Archiver(cluster, self.archive, *FAST, "--max_age", "2s") as archiver:
            cluster.call("SET", "large", os.urandom(200_000))
            index = write(cluster.nodes[0], "SET a 1")
            until(lambda: "No space left" in backup_warning(cluster), 30, "the doctor names the error", 0.3)
            subprocess.run(["mount", "-o", "remount,size=8m", self.archive], check=True)
            archiver.wait_for(index)
            self.assertEqual(len(archiver.periods()), 1, archiver.told())
            self.assertEqual(self.restored(self.archive)["keys"], 2)

    def test_a_backup_that_never_worked_or_has_stopped_is_a_warning_until_it_is_ended(self):
        other = os.path.join(self.home, "other")
        with Cluster(1) as cluster:
            self.assertEqual(backup_warning(cluster), "")
            online(cluster, "backup", "expect", self.archive + "/")
            self.assertIn(f"Nothing can be restored from the backup at {self.archive}.", backup_warning(cluster))
            self.backup(cluster)
            self.assertEqual(backup_warning(cluster), "")
            self.backup(cluster, "--max_age", "1s")
            until(lambda: "maximum age of 1" in backup_warning(cluster), 30, "the backup is too old", 0.2)
            self.assertTrue(online(cluster, "backup", "--to", other, "--max_age", "none")["ok"])
            self.assertIn(f"backup end --to {self.archive}", backup_warning(cluster), "another backup does not hide it")
            self.assertEqual(cluster.nodes[0].raft()["raft_backups_failing"], "1")
            self.assertIn(f"registered locations: {self.archive}", online(cluster, "backup", "end", "/elsewhere")["error"])
            self.assertTrue(online(cluster, "backup", "end", self.archive)["ok"])
            self.assertEqual(backup_warning(cluster), "")

    def test_a_verification_fails_if_the_restored_state_is_too_old(self):
        with Cluster(1) as cluster:
            self.backup(cluster, "--max_age", "1s")
            until(lambda: backup_age(cluster) > 2, 30, "the backup is too old", 0.2)
            self.assertIn("exceeding the limit of 1 s", self.verify(cluster)["error"])

    def test_a_default_replaces_no_limit_but_that_of_a_nightly_backup(self):
        with Cluster(1) as cluster:
            self.assertEqual(cluster.call("RAFT.BACKUP", "EXPECT", self.archive, 300), "OK")
            for flags, limit in (((), 300), (("--max_age", "2h"), 7200), (("--max_age", "none"), 0), ((), 26 * 3600)):
                self.backup(cluster, *flags)
                self.assertIn(f",max_age={limit},", cluster.nodes[0].raft()["raft_backup0"])
            with Archiver(cluster, self.archive, *FAST):
                until(lambda: ",max_age=300," in cluster.nodes[0].raft()["raft_backup0"], 20, "the limit is that of --follow")

    def test_expect_keeps_the_limit_of_a_nightly_backup(self):
        with Cluster(1) as cluster:
            self.backup(cluster)
            for flags, limit in (((), 26 * 3600), (("--max_age", "2h"), 7200)):
                self.assertTrue(online(cluster, "backup", "expect", self.archive, *flags)["ok"])
                self.assertIn(f",max_age={limit},", cluster.nodes[0].raft()["raft_backup0"])

    def test_a_data_directory_is_no_place_for_a_backup(self):
        with Cluster(1) as cluster:
            for place in ("", "/below/it"):
                refused = cluster.run_cli("backup", "--to", f"{cluster.nodes[0].data_dir}{place}")
                self.assertIn("data directory", refused.stderr)
            self.assertNotIn("raft_backup0", cluster.nodes[0].raft())

    def test_a_verification_that_cannot_begin_does_not_condemn_the_archive(self):
        with Cluster(1) as cluster:
            remote = f":local:{self.archive}"
            self.assertTrue(online(cluster, "backup", "--to", remote)["ok"])
            for lack in ({"TMPDIR": "/nonexistent"}, {"PATH": "/nonexistent"}):
                failed = offline("backup", "verify", remote, RAFTKV_NODES="{}:{}".format(*cluster.nodes[0].address), **lack)
                self.assertIn("was not checked", failed["error"])
                self.assertEqual(backup_warning(cluster), "")

    @unittest.skipUnless("RAFTKV_OLD_SERVER" in os.environ, "needs the previous release in RAFTKV_OLD_SERVER")
    def test_a_program_of_the_previous_release_does_not_condemn_the_archive(self):
        old = pathlib.Path(os.environ["RAFTKV_OLD_SERVER"])
        with Cluster(1) as cluster:
            self.backup(cluster)
            for client, server in (CLI, old), (old.with_name("raftkv-cli"), SERVER):
                mixed = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
                (mixed / "raftkv-server").symlink_to(server)
                nodes = "--nodes={}:{}".format(*cluster.nodes[0].address)
                command = [shutil.copy(client, mixed), "backup", "verify", self.archive, nodes]
                done = subprocess.run(command, capture_output=True, text=True, timeout=patience(60))
                self.assertTrue(done.returncode == 0 or "different releases" in done.stderr, done)
                self.assertEqual(backup_warning(cluster), "")

    def test_the_records_outlast_a_failover_a_snapshot_and_a_restart(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_leader()
            self.assertEqual(backup_age(cluster), -1)
            self.assertEqual(cluster.call("RAFT.BACKUP", "EXPECT", self.archive, 3600), "OK")
            then_us = (int(leader.raft()["raft_log_time_ms"]) - 100_000_000) * 1000
            self.assertEqual(cluster.call("RAFT.BACKUP", "DONE", self.archive, then_us, "no route"), 0)
            leader.kill()
            self.assertEqual(cluster.call("SAVE"), "OK")
            cluster.kill_all()
            cluster.start()
            for node in cluster.nodes:
                cluster.wait_caught_up(node)
                self.assertIn(int(node.raft()["raft_backup_age_seconds"]), range(100_000, 101_000))
            self.assertRegex(backup_warning(cluster), "is 27 h old.*no route")
            self.assertTrue(self.backup(cluster)["ok"])
            self.assertIn(backup_age(cluster), range(1000))
            self.assertGreater(self.verify(cluster)["compared_index"], 0)

    def test_the_number_and_size_of_records_are_limited(self):
        with Cluster(1) as cluster:
            cluster.call("RAFT.BACKUP", "EXPECT", "/expected", 60)
            for number in range(20):
                cluster.call("RAFT.BACKUP", "DONE", f"/{number}", 0, "")
            self.assertEqual(sum("location=" in value for value in cluster.nodes[0].raft().values()), 16)
            self.assertIn("/expected", backup_warning(cluster))
            for wrong in (("EXPECT", "/a", -1), ("EXPECT", "a" * 513, 1), ("DONE", "/a", 1, "a\r\nb"), ("DONE", "/a", "x", "")):
                self.assertIn("ERR", str(cluster.call("RAFT.BACKUP", *wrong)))

    def test_verify_finds_wrong_data_behind_right_checksums_and_the_archiver_takes_a_new_snapshot(self):
        with Cluster(1) as cluster:
            write(cluster.nodes[0], "SET a genuine")
            self.backup(cluster)
            before = files_of(self.archive)
            self.assertTrue(self.verify(cluster)["recorded"])
            self.assertEqual(files_of(self.archive), before)
            self.assertIn(int(cluster.nodes[0].raft()["raft_backup_verified_age_seconds"]), range(100))

            snapshot = pathlib.Path(snapshots(self.archive)[0])
            forged = snapshot.read_bytes()[:-8].replace(b"genuine", b"forgery")
            snapshot.write_bytes(forged + struct.pack("<Q", crc64(forged)))
            self.assertIn("does not match the cluster's digest", self.verify(cluster)["error"])
            self.assertEqual(backup_age(cluster), -1)
            with Archiver(cluster, self.archive, *FAST) as archiver:
                until(lambda: "snapshot at index" in archiver.told(), 30, "a new snapshot")
                until(lambda: "failed verification" in backup_warning(cluster), 30, "only a verification ends it", 0.2)
                self.assertTrue(self.verify(cluster)["ok"])
                self.assertEqual(backup_warning(cluster), "")

    @pytest.mark.ci
    def test_verify_notices_that_the_newest_writes_are_gone(self):
        with Cluster(1) as cluster:
            self.backup(cluster)
            old = files_of(self.archive)
            self.backup(cluster)
            for path in files_of(self.archive).keys() - old.keys():
                os.remove(path)
            self.assertIn("most recent writes are missing", self.verify(cluster)["error"])
            self.assertIn("most recent writes are missing", backup_warning(cluster))

    def test_verify_refuses_the_archive_of_a_cluster_that_was_set_back(self):
        with Cluster(1) as cluster:
            (node,) = cluster.nodes
            self.backup(cluster)
            node.kill()
            earlier = shutil.copytree(node.data_dir, os.path.join(self.home, "earlier"))
            cluster.start()
            write(node, *["SET a undone"] * 20)
            self.backup(cluster)
            node.kill()
            shutil.rmtree(node.data_dir)
            shutil.move(earlier, node.data_dir)
            cluster.start()
            for _ in ("its log is shorter than the archive", "and then longer"):
                self.assertIn("diverged from the cluster's history", self.verify(cluster).get("error", ""))
                self.assertIn("Nothing can be restored", backup_warning(cluster))
                write(node, *["SET b new"] * 40)

    def test_a_stray_open_segment_that_prevents_a_restore_is_set_aside(self):
        for location in (self.archive, f":local:{self.archive}"):
            with self.subTest(location), Cluster(1) as cluster:
                with Archiver(cluster, location, *FAST, log=self.out + ".log"):
                    stray = pathlib.Path(archive_in(self.archive), f"log-{999:020}.open")
                    stray.write_bytes(bytes(100))
                    until(lambda stray=stray: not stray.exists(), 10, "the file is renamed", 0.2)
                    # This remote shows a file before its upload has ended.
                    until(lambda: offline("restore", self.archive, "--out", self.out)["ok"], 10, "a restore succeeds", 0.2)
            os.remove(self.out)
            shutil.rmtree(self.archive)

    def test_a_restore_needs_neither_the_marker_nor_write_access(self):
        with Cluster(1) as cluster:
            write(cluster.nodes[0], "SET a 1")
            self.backup(cluster)
        for name in ("ARCHIVE", ".lock"):
            os.remove(os.path.join(archive_in(self.archive), name))
        before = files_of(self.archive), os.stat(archive_in(self.archive)).st_mtime_ns
        self.assertEqual(self.restored(self.archive)["keys"], 1)
        self.assertEqual((files_of(self.archive), os.stat(archive_in(self.archive)).st_mtime_ns), before)


class Rclone(Case):
    @pytest.mark.ci
    def test_an_encrypting_remote_works_and_its_password_is_not_recorded(self):
        password = subprocess.run(["rclone", "obscure", "open sesame"], check=True, capture_output=True, text=True).stdout.strip()
        remote = f":crypt,remote='{self.archive}',password='{password}':raftkv"
        os.mkdir(scratch := os.path.join(self.home, "scratch"))
        with unittest.mock.patch.dict(os.environ, TMPDIR=scratch), Cluster(1) as cluster:
            index = write(cluster.nodes[0], "SET secret plaintext")
            self.assertTrue(online(cluster, "backup", "--to", remote)["ok"])
            self.assertTrue(online(cluster, "backup", "verify", remote)["recorded"])
            self.assertRegex(cluster.nodes[0].raft()["raft_backup0"], "location=:crypt:raftkv$")
            self.assertNotIn(b"plaintext", b"".join(files_of(self.archive).values()))
            self.assertIn("the oldest snapshot is at index", offline("restore", remote, "--before_index", index, "--out", self.out)["error"])
            self.assertEqual(os.listdir(scratch), [])

            largest = pathlib.Path(max(files_of(self.archive), key=os.path.getsize))
            largest.write_bytes(largest.read_bytes()[:-20] + bytes(20))
            self.assertFalse(online(cluster, "backup", "verify", remote)["ok"])
            archiver = Archiver(cluster, remote, *FAST, log=self.out + ".log")
            archiver.start()
            self.addCleanup(archiver.kill)
            until(lambda: "snapshot at index" in archiver.told(), 60, "a file that rclone refuses is no outage")
            self.assertTrue(online(cluster, "backup", "verify", remote)["ok"])

    def test_writes_that_wait_for_the_store_outlast_their_cluster(self):
        outage = pathlib.Path(self.home, "outage")
        rclone = pathlib.Path(self.home, "rclone")
        rclone.write_text(f'#!/bin/sh\n[ ! -e {outage} ] && exec {shutil.which("rclone")} "$@"\n')
        rclone.chmod(0o755)
        os.mkdir(scratch := os.path.join(self.home, "scratch"))
        environment = unittest.mock.patch.dict(os.environ, TMPDIR=scratch, PATH=f"{self.home}:{os.environ['PATH']}")
        with environment, Cluster(1) as cluster, Archiver(cluster, f":local:{self.archive}", *FAST, log=self.out + ".log") as archiver:
            (node,) = cluster.nodes
            old = archive_in(self.archive)
            outage.touch()
            until(lambda: "could not" in archiver.told(), 30, "the archiver notices the outage")
            write(node, "SET a last-write")

            def is_spooled():
                return subprocess.run(["grep", "-rqs", "last-write", scratch]).returncode == 0

            until(is_spooled, 30, "the archiver has the write")
            node.kill()
            shutil.rmtree(node.data_dir)
            cluster.start()
            until(lambda: "belong to a new cluster" in archiver.told(), 30, "the archiver notices the new cluster")
            until(lambda: "waiting to upload" in archiver.told() or not is_spooled(), 30, "an upload has failed")
            outage.unlink()
            until(lambda: archiver.told().count("snapshot at index") == 2, 60, "the new cluster has a backup")
            self.assertEqual(self.restored(old)["keys"], 1)

    def test_a_wrong_location_is_explained(self):
        with Cluster(1) as cluster:
            nodes = "{}:{}".format(*cluster.nodes[0].address)
            self.assertIn("apt install rclone", offline("backup", "--to", "s3://a/b", "--nodes", nodes, PATH="/nowhere")["error"])
            self.assertEqual(backup_warning(cluster), "", "a backup that could not begin is not expected")
            self.assertIn("invalid location", cluster.run_cli("backup", "--to", "https://example.invalid/a").stderr)
            failed = online(cluster, "backup", "--to", "unknown:a")
            self.assertRegex(failed["error"], "could not list unknown:a: rclone: .*config")
            self.assertIn("could not list unknown:a", backup_warning(cluster))
        self.assertIn("apt install rclone", offline("backup", "list", "s3://a/b", PATH="/nowhere")["error"])
