"""`raftkv-cli status --watch`, in a terminal that the test provides, and with its output in a pipe."""

import fcntl
import os
import pty
import re
import select
import signal
import socket
import struct
import subprocess
import termios
import time

import pytest

from tests.harness.cluster import CLI, TIME_FACTOR, ClusterTestCase, die_with_parent, patience, until


class Terminal:
    """Runs a command and keeps its output. Understands only those codes of a terminal that the command uses."""

    CODES = re.compile(r"\x1b\[\??[0-9;]*[a-zA-Z]")

    def __init__(self, command, columns=120, rows=30):
        self.controller, self.terminal = pty.openpty()
        self.resize(columns, rows)
        self.before = termios.tcgetattr(self.terminal)
        self.process = subprocess.Popen(
            command,
            stdin=self.terminal,
            stdout=self.terminal,
            stderr=self.terminal,
            env={**os.environ, "TERM": "xterm"},
            preexec_fn=die_with_parent,
        )
        self.text = ""

    def resize(self, columns, rows):
        self.columns, self.rows = columns, rows
        fcntl.ioctl(self.terminal, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def read(self):
        while select.select([self.controller], [], [], 0)[0]:
            self.text += os.read(self.controller, 65536).decode()

    def lines(self):
        """The lines of the last complete picture."""
        self.read()
        pictures = re.findall(r"\x1b\[\?2026h(.*?)\x1b\[\?2026l", self.text, re.DOTALL)
        return [self.CODES.sub("", line.rstrip("\r")) for line in pictures[-1].split("\n")] if pictures else []

    def shows(self, words):
        return any(words in line for line in self.lines())

    def press(self, key):
        os.write(self.controller, key)

    def end(self):
        """Returns the exit code. The command must have restored the terminal."""
        code = self.process.wait(timeout=patience(10))
        self.read()
        if not self.text.endswith("\x1b[?25h\x1b[?1049l"):
            raise AssertionError(f"the screen is not given back: {self.text[-40:]!r}")
        if termios.tcgetattr(self.terminal) != self.before:
            raise AssertionError("the keys are not given back")
        os.close(self.controller)
        os.close(self.terminal)
        return code


class Watch(ClusterTestCase):
    NODES = 3

    def watch(self, **size):
        node = self.cluster.nodes[0]
        return Terminal([CLI, "status", "--watch", "--nodes", f"{node.host}:{node.port}"], **size)

    def test_the_picture_follows_the_cluster_and_the_size_of_the_terminal(self):
        terminal = self.watch()
        until(lambda: terminal.shows("3 of 3 nodes are reachable"), 15, "all are there")
        lost = self.cluster.followers()[-1]
        until(lambda: terminal.shows(f"{lost.host}:{lost.port}"), 10, "a row for each")
        lost.kill()
        until(lambda: terminal.shows(f"n{lost.id} has not responded"), 15, "one is missed")
        terminal.resize(50, 12)
        terminal.process.send_signal(signal.SIGWINCH)
        until(lambda: terminal.lines() and max(map(len, terminal.lines())) <= 50, 5, "it fits")
        self.assertLessEqual(len(terminal.lines()), 12)
        terminal.press(b"q")
        self.assertEqual(terminal.end(), 0)
        lost.start()

    @pytest.mark.timing
    def test_it_exits_cleanly_on_ctrl_c_and_signals(self):
        for end in (lambda t: t.press(b"\x03"), lambda t: t.process.send_signal(signal.SIGTERM)):
            terminal = self.watch()
            until(lambda terminal=terminal: terminal.lines(), 10, "a picture")
            begin = time.monotonic()
            end(terminal)
            self.assertEqual(terminal.end(), 0)
            self.assertLess(time.monotonic() - begin, 3 * TIME_FACTOR)

    def test_it_waits_for_a_node_as_long_as_the_user_asks(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            command = [CLI, "status", "--watch", "--timeout_ms=2500", "--nodes", f"127.0.0.1:{silent.getsockname()[1]}"]
            with self.subTest("in a terminal"):
                begin = time.monotonic()
                terminal = Terminal(command)
                until(terminal.lines, 15, "a picture")
                self.assertGreater(time.monotonic() - begin, 2.4)
                terminal.press(b"q")
                self.assertEqual(terminal.end(), 0)
            with self.subTest("in a pipe"):
                begin = time.monotonic()
                with subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=die_with_parent) as process:
                    line = process.stdout.readline()
                    process.kill()
                self.assertTrue(line)
                self.assertGreater(time.monotonic() - begin, 2.4)

    def test_it_exits_while_it_waits_for_a_node(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            silent.settimeout(patience(10))
            terminal = Terminal([CLI, "status", "--watch", "--timeout_ms=3600000", "--nodes", f"127.0.0.1:{silent.getsockname()[1]}"])
            with silent.accept()[0]:
                terminal.press(b"q")
                self.assertEqual(terminal.end(), 0)

    def test_a_pipe_gets_a_block_each_time(self):
        command = [CLI, "status", "--watch", "--nodes", self.cluster.node_list]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent) as process:
            sentences = 0
            for line in process.stdout:
                self.assertNotIn("\x1b", line)
                sentences += "nodes are reachable" in line
                if sentences == 2:
                    break
            process.kill()
