"""The cluster watches how far back a backup reaches."""

import glob
import os
import tempfile
import unittest

from tests.harness.archiver import archive_in, backup_warning, online
from tests.harness.cluster import Cluster, main, until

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

    def report(self, oldest_days, continuous_days, gaps, end_days=0, keep_days=7, archive="first"):
        """Sends an archiver's report. The arguments are ages."""
        end, *window = (self.now_us - days * DAY_US for days in (end_days, oldest_days, continuous_days))
        self.assertEqual(self.cluster.call("RAFT.BACKUP", "DONE", self.location, end, "", *window, gaps, keep_days * 86400, archive), 0)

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
            self.assertIn("has lost files", backup_warning(self.cluster))
            self.assertEqual(self.field("raft_backups_failing"), 1)
            self.assertGreaterEqual(self.field("raft_backup_gaps"), gaps)
            for path in victims:
                os.rename(f"{self.home}/{os.path.basename(path)}", path)
            self.back_up()
        self.assertEqual(backup_warning(self.cluster), "")

    def test_pruning_is_no_loss_even_if_the_retention_is_raised_later(self):
        self.report(9, 9, 0)
        self.report(8, 8, 0)
        self.report(8, 8, 0, keep_days=30)
        self.assertEqual(backup_warning(self.cluster), "")
        self.assertEqual(self.field("raft_backup_window_seconds") // 86400, 8)

    def test_the_new_archive_after_a_lost_quorum_is_no_loss(self):
        self.report(5, 5, 0)
        self.report(1, 1, 0, archive="second")
        self.assertEqual(backup_warning(self.cluster), "")
        self.report(0, 0, 0, archive="second")
        self.assertIn("has lost files", backup_warning(self.cluster))

    def test_the_downtime_of_an_archiver_is_only_a_note(self):
        self.cluster.call("RAFT.BACKUP", "EXPECT", self.location, 300)
        self.report(5, 5, 0, end_days=3)
        self.report(5, 2, 1)
        self.assertEqual(backup_warning(self.cluster), "")
        self.assertIn("has 1 gap", self.cluster.run_cli("doctor").stdout)

    def test_an_error_that_lasts_is_a_warning_although_the_backup_is_recent(self):
        self.cluster.call("RAFT.BACKUP", "EXPECT", self.location, 2)

        def warning_after(problem):
            self.cluster.call("RAFT.BACKUP", "DONE", self.location, 2**62, problem)
            return backup_warning(self.cluster)

        until(lambda: "has reported errors" in warning_after("cannot remove files"), 30, "the doctor warns")
        until(lambda: warning_after("") == "", 30, "the warning ends")


if __name__ == "__main__":
    main()
