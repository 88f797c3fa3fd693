"""The README's quick start and the tutorial work as written, on other ports."""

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
from tests.harness.pages import blocks_of, commands_in, filled, steps_in
from tests.harness.ports import HOST, HTTP_OFFSET, SINGLE_OFFSET, free_port_base

README = "../../README.md"
TUTORIAL = "../getting-started.md"
# The pages show what redis-cli prints on a terminal.
AS_ON_A_TERMINAL = 'redis-cli() { command redis-cli --no-raw "$@"; }\n'


class FirstSteps(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(dir=BUILD_DIR)))
        (self.home / "build").symlink_to(BUILD_DIR)
        (self.home / "scripts").symlink_to(SCRIPTS)
        self.port = free_port_base(5)
        self.preamble = AS_ON_A_TERMINAL
        self.addCleanup(self.shell, "./scripts/stop_cluster.sh")

    def shell(self, command):
        standalone = self.port + SINGLE_OFFSET
        start = f"start_cluster.sh --port {self.port} --standalone {standalone} --sentinel 0 -- {' '.join(timeout_flags())}"
        command = self.preamble + filled(command, {"7001": self.port, "6379": standalone, "6380": standalone + 1, "start_cluster.sh": start})
        environment = {**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR, "RAFTKV_START_TIMEOUT": str(round(patience(30)))}
        done = subprocess.run(["bash", "-ec", command], cwd=self.home, env=environment, capture_output=True, text=True, timeout=patience(60))
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}{done.stderr}")
        return done.stdout

    def assert_session(self, session):
        """Runs the commands without a pause, as if they had been pasted."""
        self.assertEqual(self.shell(commands_in(session)), "".join(output for _, output in steps_in(session)), session)

    @pytest.mark.quick
    def test_a_key_survives_the_crash_of_the_leader_and_a_restart(self):
        commands, example = blocks_of(README, "Quick start")
        start = commands.splitlines()[0]
        self.shell(start)
        self.preamble += f"export RAFTKV_NODES={HOST}:{self.port}\n"  # in place of the default port
        self.shell("build/raftkv-cli transfer --to 3")  # the load of the README's second command can cause an election
        self.assert_session(example)

        self.shell(start)
        self.assertRegex(self.shell("redis-cli -p 7001 GET x"), r"^\(error\) MOVED ")
        self.assertEqual(self.shell("redis-cli -c -p 7001 GET x"), '"42"\n')
        self.assertEqual(self.shell("redis-cli -p 6379 GET x"), '"42"\n')
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port + HTTP_OFFSET, timeout=patience(10))) as browser:
            browser.request("GET", "/")
            self.assertIn(b"<title>RaftKV", browser.getresponse().read())

        self.shell("./scripts/demo.sh")
        self.assertEqual(self.shell("redis-cli -p 6379 SET kept yes"), "OK\n")
        self.assertIn("Stopped 5 nodes", self.shell("./scripts/stop_cluster.sh"))
        self.shell(start)
        self.assertEqual(self.shell("redis-cli -p 7001 GET kept"), '"yes"\n')

    def test_the_tutorial(self):
        """sidecar_examples_test.py runs the section on the sidecar proxy, which expects n1 to be the leader."""
        (setup,), (write,) = blocks_of(TUTORIAL, "Start a cluster"), blocks_of(TUTORIAL, "Write a key")
        start, export = setup.splitlines(keepends=True)
        self.shell(start)
        self.preamble += export
        self.assert_session(write)

        crash, diagnosis, restart = blocks_of(TUTORIAL, "Crash the leader")
        self.assert_session(crash)
        ((doctor, findings),) = steps_in(diagnosis)
        finding = filled(re.escape(findings.splitlines()[0]), {"8": r"\d+", "n4": r"n\d"})
        until(lambda: re.search(finding, self.shell(doctor + " || true")), 30, finding, pause=0.2)
        self.shell(restart)

        mistake, recovery, check = blocks_of(TUTORIAL, "Recover a deleted key")
        self.shell(mistake)
        self.assertEqual(self.shell("redis-cli -p 7001 GET greeting"), "(nil)\n")
        self.shell(recovery)
        self.assert_session(check)

        (stop,) = blocks_of(TUTORIAL, "Stop the cluster")
        self.assertIn("Stopped 5 nodes", self.shell(stop))
