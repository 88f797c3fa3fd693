"""The cluster watches how far back a backup reaches."""

import glob
import os
import subprocess
import tempfile
import unittest

from tests.harness.archiver import archive_in, backup_warning, online
from tests.harness.cluster import SERVER, Cluster, until
from tests.harness.wire import ErrorReply

DAY_US = 86400 * 10**6


class Window(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1))
        self.home = self.enterContext(tempfile.TemporaryDirectory())
        self.location = self.home + "/backup"
        self.cluster.call("SET", "k", "v")
        self.now_us = self.field("raft_log_time_ms") * 1000

    def field(self, name):
        return int(self.cluster.wait_leader().raft()[name])

    def back_up(self):
        self.cluster.call("INCR", "n")
        self.assertTrue(online(self.cluster, "backup", "--to", self.location, "--keep", "7d")["ok"])

    def report(self, *periods, keep_days=7, archive="first"):
        """Sends an archiver's report. A period is a pair of ages in days, and the log has one entry for each day."""
        oldest, continuous, end = (self.now_us - days * DAY_US for days in (periods[0][0], *periods[-1]))
        indexes = [10_000 - days for period in periods for days in period]
        window = (oldest, continuous, keep_days * 86400, f"{archive}-{self.cluster.shard_id()}", *indexes)
        self.assertEqual(self.cluster.call("RAFT.BACKUP", "DONE", self.location, end, "", *window), 0)

    def assert_loss(self, reported):
        self.assertEqual("is missing files" in backup_warning(self.cluster), reported)
        self.assertEqual(self.field("raft_backups_failing"), int(reported))

    def test_deleted_files_are_reported_until_they_are_back(self):
        for _ in range(3):
            self.back_up()
        files = sorted(glob.glob(archive_in(self.location) + "/*"))
        segments = [path for path in files if path.endswith(".log")]
        first_snapshot = min((path for path in files if path.endswith(".rdb")), key=lambda path: int(path.split("-")[-2]))
        for victims, gaps in (([first_snapshot], 0), (segments[1:4], 1)):
            self.assertEqual((backup_warning(self.cluster), self.field("raft_backup_gaps")), ("", 0))
            for path in victims:
                os.rename(path, f"{self.home}/{os.path.basename(path)}")
            self.back_up()
            self.assertIn("is missing files", backup_warning(self.cluster))
            self.assertEqual(self.field("raft_backups_failing"), 1)
            self.assertGreaterEqual(self.field("raft_backup_gaps"), gaps)
            for path in victims:
                os.rename(f"{self.home}/{os.path.basename(path)}", path)
            self.back_up()
        self.assertEqual(backup_warning(self.cluster), "")

    def test_pruning_is_no_loss_even_if_the_retention_is_raised_later(self):
        self.report((9, 0))
        self.report((8, 0))
        self.report((8, 0), keep_days=30)
        self.assertEqual(backup_warning(self.cluster), "")
        self.assertEqual(self.field("raft_backup_window_seconds") // 86400, 8)

    def test_the_new_archive_after_a_lost_quorum_is_no_loss(self):
        self.report((5, 0))
        self.report((1, 0), archive="second")
        self.assertEqual(backup_warning(self.cluster), "")
        self.report((0, 0), archive="second")
        self.assertIn("is missing files", backup_warning(self.cluster))

    def test_a_forced_cluster_does_not_count_the_archive_of_the_old_one(self):
        self.back_up()
        node = self.cluster.nodes[0]
        node.terminate()
        subprocess.run([SERVER, f"--data_dir={node.data_dir}", "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True)
        self.cluster.start()
        self.assertIn("Nothing can be restored", backup_warning(self.cluster))
        self.assertEqual([self.field(f"raft_backup_{age}_seconds") for age in ("age", "window")], [-1, -1])
        self.back_up()
        self.assertEqual(backup_warning(self.cluster), "")

    def test_the_loss_of_whole_nightly_backups_is_reported(self):
        nights = [(8, 8), (6, 6), (4, 4), (2, 2)]
        for count in range(len(nights)):
            self.report(*nights[: count + 1])
        for missing, reported in (((4, 4), True), ((2, 2), True), (None, False), ((8, 8), False)):
            self.report(*(night for night in nights if night != missing), (0, 0))
            self.assert_loss(reported)

    def test_a_loss_at_the_end_of_an_older_period_is_reported(self):
        self.report((6, 4), (2, 0))
        self.report((6, 5), (2, 0))
        self.assert_loss(True)

    def test_files_that_are_back_do_not_hide_another_loss_nor_does_a_restart(self):
        self.report((6, 0))
        self.report((5, 0))
        self.report((5, 3), (1, 0))
        self.assertEqual(self.cluster.call("SAVE"), "OK")
        self.cluster.nodes[0].terminate()
        self.cluster.start()
        self.report((5, 0))
        self.assert_loss(True)
        self.report((6, 0))
        self.assert_loss(False)

    def test_without_keep_everything_is_retained_unless_the_backup_has_no_limit(self):
        for max_age, reported in ((0, False), (300, True)):
            self.cluster.call("RAFT.BACKUP", "EXPECT", self.location, max_age)
            self.report((400, 0), keep_days=0)
            self.report((300, 0), keep_days=0)
            self.assert_loss(reported)

    def test_many_periods_are_no_loss_and_malformed_ones_are_refused(self):
        for _ in range(2):
            self.report(*((days, days) for days in range(3000, -1, -2)), keep_days=5000)
        self.assert_loss(False)
        self.assertEqual(self.field("raft_backup_gaps"), 1500)
        for indexes in ((), (1,), (0, 1), (2, 1), (1, 5, 5, 9), (1, "x")):
            self.assertIsInstance(self.cluster.call("RAFT.BACKUP", "DONE", self.location, 1, "", 1, 1, 0, "a", *indexes), ErrorReply)

    def test_the_downtime_of_an_archiver_is_only_a_note(self):
        self.cluster.call("RAFT.BACKUP", "EXPECT", self.location, 300)
        self.report((5, 4))
        self.report((5, 4), (2, 0))
        self.assertEqual(backup_warning(self.cluster), "")
        self.assertIn("has 1 gap", self.cluster.run_cli("doctor").stdout)

    def test_an_error_that_lasts_is_a_warning_although_the_backup_is_recent(self):
        self.cluster.call("RAFT.BACKUP", "EXPECT", self.location, 2)

        def warning_after(problem):
            self.cluster.call("RAFT.BACKUP", "DONE", self.location, 2**62, problem)
            return backup_warning(self.cluster)

        until(lambda: "has been reporting errors" in warning_after("could not remove files"), 30, "the doctor warns")
        until(lambda: warning_after("") == "", 30, "the warning ends")
