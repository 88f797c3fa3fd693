"""scripts/bench/bench.sh instructions works. No test asserts a count."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.cluster import BUILD_DIR, SANITIZED, SCRIPTS


@unittest.skipIf(SANITIZED, "not applicable: Valgrind cannot run a sanitized program")
@unittest.skipUnless(shutil.which("valgrind"), "Valgrind is not installed")
class Instructions(unittest.TestCase):
    def test_a_command_in_a_pipeline_takes_fewer_than_a_lone_one(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        command = [f"{SCRIPTS}/bench/bench.sh", "instructions", "--loads=GET", "--requests=50", "--profiles", folder, "--dir", folder]
        table = subprocess.check_output(command, env=os.environ | {"RAFTKV_BUILD_DIR": BUILD_DIR}, text=True)
        lone, pipelined = (int(row.split(" | ")[1].replace(",", "")) for row in table.splitlines() if row.startswith("| GET"))
        self.assertTrue(0 < pipelined < lone, table)
        self.assertIn("raftkv::server", Path(folder, "GET_c1").read_text())
