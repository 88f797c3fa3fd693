"""The README's quick start and its examples work as written, on other ports."""

import contextlib
import http.client
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.harness.cluster import BUILD_DIR, SCRIPTS, patience, timeout_flags, until
from tests.harness.pages import blocks_of, filled, steps_in
from tests.harness.ports import HOST, HTTP_OFFSET, SINGLE_OFFSET, free_port_base

README = "../../README.md"


@pytest.mark.quick
class QuickStart(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(dir=BUILD_DIR)))
        (self.home / "build").symlink_to(BUILD_DIR)
        (self.home / "scripts").symlink_to(SCRIPTS)
        self.port = free_port_base(5)
        self.addCleanup(self.shell, "./scripts/stop_cluster.sh")

    def shell(self, command):
        start = f"start_cluster.sh --port {self.port} --standalone {self.port + SINGLE_OFFSET} --sentinel 0 -- {' '.join(timeout_flags())}"
        command = filled(command, {"7001": self.port, "6379": self.port + SINGLE_OFFSET, "start_cluster.sh": start})
        environment = {**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR, "RAFTKV_START_TIMEOUT": str(round(patience(30)))}
        done = subprocess.run(["bash", "-c", command], cwd=self.home, env=environment, capture_output=True, text=True, timeout=patience(60))
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}{done.stderr}")
        return done.stdout

    def test_a_key_survives_the_crash_of_the_leader_and_a_restart(self):
        (example,), (quick_start,), (diagnosis,) = (blocks_of(README, heading) for heading in ("RaftKV", "Quick start", "Usage"))
        start = quick_start.splitlines()[0]
        self.shell(start)
        for command, output in steps_in(example):
            self.assertEqual(self.shell(command), output, command)

        (doctor, findings), (restart, _) = steps_in(diagnosis)
        finding = filled(re.escape(findings.splitlines()[0]), {"8": r"\d+", "n4": r"n\d"})
        until(lambda: re.search(finding, self.shell(doctor + " || true")), 30, finding, pause=0.2)
        self.shell(restart)
        self.assertRegex(self.shell("redis-cli -p 7001 GET x"), "^MOVED ")
        self.assertEqual(self.shell("redis-cli -p 6379 GET x"), "42\n")
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port + HTTP_OFFSET, timeout=patience(10))) as browser:
            browser.request("GET", "/")
            self.assertIn(b"<title>RaftKV", browser.getresponse().read())

        self.shell("./scripts/demo.sh")
        self.assertEqual(self.shell("redis-cli -p 6379 SET kept yes"), "OK\n")
        self.assertIn("Stopped 5 nodes", self.shell("./scripts/stop_cluster.sh"))
        self.shell(start)
        self.assertEqual(self.shell("redis-cli -p 7001 GET kept"), "yes\n")
