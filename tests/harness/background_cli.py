"""raftkv-cli as a process beside a test."""

import os
import subprocess
import tempfile

from tests.harness.cluster import CLI, die_with_parent, patience


class BackgroundCli:
    """`owner` has addCleanup(), like a test."""

    def __init__(self, owner, cluster, *args):
        self.cluster = cluster
        self.log = tempfile.TemporaryFile("a+")
        self.process = subprocess.Popen(
            [CLI, *map(str, args), "--nodes", cluster.node_list],
            stdout=self.log,
            stderr=self.log,
            env={**os.environ, "RAFTKV_PASSWORD": cluster.password or ""},
            preexec_fn=die_with_parent,
        )
        owner.addCleanup(self.log.close)
        owner.addCleanup(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def output(self):
        return os.pread(self.log.fileno(), 1 << 20, 0).decode()

    def exit_code(self):
        return self.process.wait(patience(60))
