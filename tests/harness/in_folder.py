"""Runs raftkv-server as redis-server is run: in a folder, with the default ports. It needs the marker own_network."""

import contextlib
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, SERVER, TIME_FACTOR, die_with_parent, until
from tests.harness.wire import Connection, ConnectionLost

READY = "Ready to accept connections"
SECONDS = 30 * TIME_FACTOR


def call(*words, port=6379, host=HOST, login=(), tls=None):
    with Connection(port if isinstance(port, str) else (host, port), SECONDS, tls) as client:
        if login:
            assert (reply := client.call("AUTH", *login)) == "OK", reply
        return client.call(*words)


def setting(name, **where):
    return call("CONFIG", "GET", name, **where)[1].decode()


class InFolder(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.program = [SERVER]

    def write(self, name, *lines):
        (self.home / name).parent.mkdir(exist_ok=True)
        (self.home / name).write_text("".join(line + "\n" for line in lines))
        return name

    def start(self, *words, awaited=READY, preexec_fn=die_with_parent):
        log = self.enterContext(tempfile.NamedTemporaryFile())
        process = subprocess.Popen([*self.program, *words], cwd=self.home, stdout=log, stderr=log, preexec_fn=preexec_fn)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        process.log = Path(log.name).read_text
        until(lambda: awaited in process.log() or process.poll() is not None, 30, awaited)
        self.assertIsNone(process.poll(), process.log())
        return process

    @contextlib.contextmanager
    def running(self, *words, **options):
        process = self.start(*words, **options)
        yield process
        process.terminate()
        self.assertEqual(process.wait(SECONDS), 0, process.log())

    def run_to_end(self, *words, **options):
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.run([*self.program, *words], cwd=self.home, timeout=SECONDS, **output, **options)

    def refusal(self, *words, **options):
        done = self.run_to_end(*words, **options)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertNotIn(READY, done.stdout)
        return done.stdout

    def follow(self, refusal, choice):
        """Runs the command that a refusal gives for "import" or "keep"."""
        subprocess.run(re.search(f"To {choice} .*? run '(.*?)'", refusal)[1], shell=True, check=True)

    @contextlib.contextmanager
    def redis(self, *arguments, program=None):
        """Yields a connection to a stock server in this folder. Afterwards, that server has exited."""
        with Connection((HOST, start_redis(self, ["--dir", str(self.home), *arguments], program=program))) as client:
            pid = int(re.search(rb"process_id:(\d+)", client.call("INFO", "server"))[1])
            yield client
            self.assertRaises(ConnectionLost, client.call, "SHUTDOWN")
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)

    def leave_redis_data(self):
        """Returns the dump of a Redis that has run in this folder."""
        with self.redis("--save", "3600 1") as redis:
            redis.call("RPUSH", "jobs", "a", os.urandom(100_000))
        return self.home / "dump.rdb"
