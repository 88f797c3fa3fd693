"""The rules for the source tree hold in this tree."""

import subprocess
import unittest

from tests.harness.cluster import ROOT, SCRIPTS, SERVER, cmake_setting
from tests.structure import check_tree


class SourceTree(unittest.TestCase):
    def test_code_and_documents_follow_the_rules(self):
        optimized = cmake_setting("CMAKE_BUILD_TYPE") not in ("Debug", "Dev")
        if problems := list(check_tree.problems(ROOT, SERVER, optimized)):
            self.fail("\n".join(problems))

    def test_each_mutant_still_applies(self):
        done = subprocess.run([f"{SCRIPTS}/dev/mutants.sh", "--check"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
