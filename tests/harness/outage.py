"""Real client libraries that a test drives one call at a time, so that an outage can begin between any two calls.

A program in outage_apps/ takes the library's name, a block of code that creates `client`, and the password. Each line of its input has
the name of a client, a step and a key. It answers with a line of JSON that has either "value" or "error".
"""

import json
import os
import socket
import subprocess

from tests.harness.cluster import TIME_FACTOR, die_with_parent
from tests.harness.failover import program_for

APPS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "outage_apps")


class SteppedApplication:
    """The library's diagnostics go to a file in the cluster's folder."""

    def __init__(self, cluster, library, block):
        self.library = library
        command = [*program_for(library, APPS), library, block, cluster.password]
        ours, theirs = socket.socketpair()  # unlike a pipe, it has a timeout
        with ours, theirs, open(os.path.join(cluster.home, f"{library}.log"), "a") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=theirs, stderr=log, text=True, preexec_fn=die_with_parent)
            ours.settimeout(90 * TIME_FACTOR)
            self.output = ours.makefile()

    def close(self):
        with self.output, self.process:
            self.process.kill()

    def run(self, client, steps, key):
        """Returns the result of the first step that fails, or else of the last step."""
        for step in steps.split():
            print(client, step, key, file=self.process.stdin, flush=True)
            line = next((line for line in self.output if line.startswith("{")), None)
            assert line, f"the application for {self.library} has crashed in the step '{step}' of {client}"
            result = json.loads(line)
            if "error" in result:
                break
        return result
