"""A cluster and a stock redis-server, which get the same commands."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
import time

from tests.harness.cluster import BUILD_DIR, HOST, MEMORY_FACTOR, SCRIPTS, SANITIZED, ClusterTestCase, die_with_parent, free_port_base, patience, until
from tests.harness.wire import Connection


def seeds():
    """A fixed seed. When run by hand without a sanitizer, also a new one. CI must not fail at random."""
    return (1,) if os.environ.get("CI") or SANITIZED else (1, int(time.time()))


def rounds(usual):
    """Fewer for a server with a sanitizer, so that the test takes about as long."""
    return max(1, round(usual / MEMORY_FACTOR))


def redis_answers(port):
    try:
        with Connection((HOST, port), timeout=1) as connection:
            return connection.call("PING") == "PONG"
    except OSError:
        return False


def debian_redis():
    """Debian's redis-check-rdb is the server under another name, in a package that does not start a service."""
    return shutil.which("redis-server") or shutil.which("redis-check-rdb")


def newer_server(name):
    """The program of Redis 8 ("redis") or Valkey 9 ("valkey"), which is installed at its first use."""
    program = os.path.join(BUILD_DIR, f"newer_servers/{name}/bin/{name}-server")
    if not os.path.exists(program) and not shutil.which("micromamba"):
        raise unittest.SkipTest(f"micromamba is needed to install {name}")
    subprocess.run([os.path.join(SCRIPTS, "dev/newer_servers.sh")], env={**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR}, check=True)
    return program


def start_redis(test, arguments=(), config="", program=None):
    """Starts Debian's Redis, or `program`, until the test ends. `config` is the text of its file. Returns its port."""
    folder = tempfile.TemporaryDirectory()
    test.addCleanup(folder.cleanup)
    port = free_port_base(1)
    config_path = os.path.join(folder.name, "redis.conf")
    with open(config_path, "w") as file:
        file.write(config)
    redis = subprocess.Popen(
        ["redis-server", config_path, "--port", str(port), "--bind", HOST, "--save", "", "--dir", folder.name, *arguments],
        executable=program or debian_redis(),
        stdout=subprocess.DEVNULL,
        preexec_fn=die_with_parent,
    )
    test.addCleanup(redis.wait)
    test.addCleanup(redis.kill)
    until(lambda: redis_answers(port), 20, "Redis answers")
    return port


class BesideRedis(ClusterTestCase):
    NODES = 3
    REDIS_ARGUMENTS = []
    REDIS_PROGRAM = None

    def setUp(self):
        super().setUp()
        self.redis_port = start_redis(self, self.REDIS_ARGUMENTS, program=self.REDIS_PROGRAM)

    def compare(self, module, leader, *arguments):
        """Runs a module of tests/compat/differential, whose exit code is 1 if the replies differ."""
        result = subprocess.run(
            [sys.executable, "-B", "-m", f"tests.compat.differential.{module}"]
            + ["--redis-port", str(self.redis_port), "--node-port", str(leader.port), *map(str, arguments)],
            capture_output=True,
            text=True,
            timeout=patience(400),
        )
        self.assertEqual(result.returncode, 0, result.stdout[-4000:] + result.stderr[-2000:])
