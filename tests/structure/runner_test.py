"""scripts/test.sh selects the right cases, and its summary is true."""

import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from scripts.dev.run_tests import Run, parse_arguments
from scripts.dev.select_tests import TESTS, Selection
from scripts.dev.summary import LINES_MAX, Summary
from tests.chaos.chaos_cluster import preloading
from tests.harness.cluster import ROOT, Cluster, until
from tests.harness.pages import section_of
from tests.harness.tiers import tier_of, tiers_in
from tests.harness.wire import ErrorReply

SAMPLE = """
import subprocess, threading, unittest
from pytest import mark

class Sample(unittest.TestCase):
    def test_passes(self): pass
    def test_lacks_a_program(self): self.skipTest("no frobnicator")
    def test_leaks(self): subprocess.Popen(["sleep", "612"])
    def test_fails(self):
        for number in range(3):
            with self.subTest(number=number):
                self.assertNotEqual(number, 1)
    @mark.own_network
    def test_fails_in_a_namespace(self): self.fail("inside")
    @mark.own_network
    def test_a_thread_fails_in_a_namespace(self):
        (thread := threading.Thread(target=self.fail, args=["in a thread"])).start()
        thread.join()

def test_function(): pass

class Shared(unittest.TestCase):
    def test_cleanup_fails(self): self.addClassCleanup(self.fail, "a node crashed")
"""

EXITS = """
import os, unittest

class Sample(unittest.TestCase):
    def test_exits(self): os._exit(0)
    def test_passes(self): pass
"""
CLUSTERS = """
import pathlib, threading, unittest
from tests.harness import cluster
cluster.Cluster.start = cluster.Cluster.wait_all = lambda self: self.nodes.clear()  # so that no server is needed
class Own(unittest.TestCase):
    def setUp(self): pathlib.Path(self.enterContext(cluster.Cluster(1)).home, self._testMethodName).touch()
    def test_fails(self): self.fail()
    def test_passes(self): pass
    def test_raises(self): raise TimeoutError
    def test_thread(self):
        (thread := threading.Thread(target=self.fail)).start()
        thread.join()
class Shared(cluster.ClusterTestCase):
    NODES = 1
    def test_shares(self):
        pathlib.Path(self.cluster.home, "test_shares").touch()
        self.fail()
"""


class Summaries(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def of_ctest(self, cases, status="run", output="", strict=False, name="raft"):
        """The summary for one GoogleTest program; `cases` is None if it wrote no report."""
        if cases is not None:
            (self.folder / "raft.xml").write_text(f"<testsuites>{cases}</testsuites>")
        report = self.folder / "ctest.xml"
        report.write_text(f'<testsuite><testcase name="{name}" status="{status}"><system-out>{output}</system-out></testcase></testsuite>')
        summary = Summary(strict)
        summary.add_ctest(report, 0 if status == "run" else 8)
        return summary

    def run_of(self, text):
        (sample := self.folder / "sample_test.py").write_text(text)
        run = Run(parse_arguments(["--", "-c", str(TESTS / "pytest.ini"), "--noconftest", "-p", "tests.conftest"]), "release", Summary(False))
        run.selection.programs, run.selection.python_files = [], [sample]
        return run

    def test_python_cases_are_counted_and_explained(self):
        run = self.run_of(SAMPLE)
        run.pytest("ci")
        text = str(run.summary)
        self.assertEqual((run.summary.passed, len(run.summary.failed + run.summary.skipped)), (2, 7), text)
        self.assertRegex(text, "SKIPPED .*test_lacks_a_program: no frobnicator")
        self.assertRegex(text, r"(?s)FAILED \S*test_fails\n.*1 == 1.*'number': 1")
        self.assertRegex(text, "AssertionError: inside|cannot create a network namespace")
        self.assertRegex(text, "AssertionError: in a thread|cannot create a network namespace")
        self.assertIn("as a method of a unittest.TestCase", text)
        self.assertIn("a node crashed", text)
        self.assertIn("left a process running\n    sleep 612", text)

    def test_a_case_that_ends_its_worker_fails_once(self):
        run = self.run_of(EXITS + "class Other(unittest.TestCase):\n    def test_passes(self): pass")
        run.run_tier("ci")
        self.assertRegex(str(run.summary), r"(?s)crashed while running \S*test_exits.* 1 failed")

    def test_only_a_failed_case_keeps_its_cluster(self):
        self.enterContext(mock.patch.dict(os.environ, RAFTKV_TEST_DIR=str(self.folder / "clusters")))
        self.run_of(CLUSTERS).pytest("ci")
        kept = [path.name for path in self.folder.glob("clusters/*/test_*")]
        self.assertCountEqual(kept, ["test_fails", "test_raises", "test_thread", "test_shares"])

    def test_a_case_that_inherits_its_tier_is_not_lost(self):
        (self.folder / "base_case.py").write_text("import pytest\nclass Base:\n    @pytest.mark.timing\n    def test_it(self): pass")
        run = self.run_of("import base_case, unittest\nclass Sample(base_case.Base, unittest.TestCase): pass")
        run.run_tier("ci")
        self.assertIn("write pytest.mark.timing in its own file", str(run.summary))

    def test_a_failed_cpp_case_is_named_with_its_assertion(self):
        cases = '<testcase/><testcase classname="LogChild" status="notrun"/><testcase classname="Log" name="IsCut"><failure>log.cc:7</failure></testcase>'
        self.assertEqual(str(self.of_ctest(cases, "fail")), "FAILED Log.IsCut\n    log.cc:7\n1 passed, 1 failed, 0 skipped")

    def test_a_disabled_cpp_case_is_listed(self):
        self.assertIn("SKIPPED Log.DISABLED_IsCut", str(self.of_ctest('<testcase classname="Log" name="DISABLED_IsCut" status="notrun"/>')))

    def test_a_crash_shows_the_end_of_the_output(self):
        text = str(self.of_ctest(None, "fail", "noise\n" * 500 + "check failed"))
        self.assertIn("check failed\n0 passed, 1 failed", text)
        self.assertLess(text.count("\n"), LINES_MAX + 4)

    def test_a_program_can_fail_after_all_its_cases_have_passed(self):
        self.assertFalse(self.of_ctest("<testcase/>", "fail", "LeakSanitizer").succeeded())

    def test_only_a_plain_program_may_exit_without_a_report(self):
        self.assertIn("FAILED raft\n    exited without writing its report", str(self.of_ctest(None)))
        self.assertTrue(self.of_ctest(None, name="sim/proxy").succeeded())
        run = self.run_of(EXITS)
        run.pytest("ci")
        self.assertIn("FAILED pytest\n    exited without writing its report", str(run.summary))

    def test_a_run_without_cases_is_no_success(self):
        self.assertFalse(self.of_ctest("").succeeded())

    def test_only_a_missing_prerequisite_can_turn_a_skip_into_a_failure(self):
        for reason, strict, succeeded in (("no root", False, True), ("no root", True, False), ("not applicable: sanitizer", True, True)):
            with self.subTest(reason, strict=strict):
                summary = self.of_ctest(f'<testcase/><testcase><skipped message="a.cc:1&#x0A;{reason}"/></testcase>', strict=strict)
                self.assertEqual(summary.succeeded(), succeeded)
                self.assertIn(reason, str(summary))


class Selecting(unittest.TestCase):
    def test_a_name_selects_the_suites_of_its_files(self):
        selection = Selection(["command/keys_test"])
        self.assertEqual((selection.programs, selection.python_files), (["command_test"], []))
        self.assertIn("Lcs.*", selection.excluded_cases.split(":"))
        self.assertNotIn("Slots.*", selection.excluded_cases.split(":"))

    def test_a_source_file_selects_the_tests_of_its_module(self):
        self.assertEqual(Selection(["server/replica/write/gates.cc"]).programs, ["replica_test"])
        self.assertRaises(LookupError, Selection, ["no-such-file"])

    def test_a_name_selects_long_cases_only_if_it_matches_no_others(self):
        self.assertEqual(parse_arguments(["failover"]).tiers, ["quick", "ci", "timing"])
        self.assertEqual(parse_arguments(["failover_page"]).tiers, ["long"])

    def test_the_closest_marker_decides_the_tier(self):
        for markers, tier in (("", "ci"), ("ci long", "ci"), ("long quick", "long"), ("timing quick", "timing"), ("timing long", "long")):
            self.assertEqual(tier_of(markers.split()), tier, markers)

    def test_ci_runs_the_cases_for_each_fix_of_a_data_loss(self):
        named = set(re.findall(r"`(test_\w+)`", section_of("../internals/test-suites.md", "Fixes for data loss")))
        files = [file for file in Selection([]).python_files if any(name in file.read_text() for name in named) and tiers_in(file) != {"long"}]
        command = [sys.executable, "-m", "pytest", *files, "--collect-only", "--quiet", "--tier=quick", "--tier=ci"]
        self.assertTrue(named)
        self.assertEqual(named - set(re.findall(r"::(test_\w+)", subprocess.check_output(command, cwd=ROOT, text=True))), set())


class Crashes(unittest.TestCase):
    def crash_and(self, go_on, expected=False):
        """A shell stands in for a server that crashes when it is asked to stop."""
        cluster = Cluster(1, home=self.enterContext(tempfile.TemporaryDirectory()))
        (node,) = cluster.nodes
        node.arguments = lambda: ["sh", "-c", "ulimit -c 0; trap 'kill -SEGV $$' TERM; echo ready; while :; do sleep 0.05; done"]
        until(node.start().log_text, 20, "the trap is set")
        node.expected_to_end = expected
        go_on(node)
        node.start()
        cluster.__exit__(None)

    @staticmethod
    def crash(node):
        node.process.send_signal(signal.SIGTERM)
        node.process.wait()
        return node

    def test_neither_a_stop_nor_a_restart_hides_a_crash(self):
        for name, go_on in {
            "start": self.crash,
            "kill": lambda node: self.crash(node).kill(),
            "kill_all": lambda node: self.crash(node).cluster.kill_all(),
            "during the shutdown": lambda node: node.terminate(),
        }.items():
            with self.subTest(name):
                self.assertRaisesRegex(AssertionError, "n1.* crashed with SIGSEGV", self.crash_and, go_on)
                self.crash_and(go_on, expected=True)


class Preloading(unittest.TestCase):
    def test_a_missing_library_is_an_error(self):
        self.assertRaisesRegex(AssertionError, "build the target chaos_nothing", preloading, "chaos_nothing")


class ErrorReplies(unittest.TestCase):
    def test_an_error_satisfies_no_assertion_and_no_wait(self):
        error = ErrorReply("LOADING")
        self.assertRaises(AssertionError, self.assertTrue, error)
        self.assertRaises(AssertionError, self.assertFalse, error)
        self.assertEqual(until(iter([error, b"value"]).__next__, 60, "a value"), b"value")
