"""Applications that use real client libraries, and count what a failover does to them.

A program in failover_apps/ takes the library's name, a block of code that creates `client`, the password, and workloads. It runs
each workload in a loop with its own client, and never retries. For each call it prints the workload, and an error or a number:

  counter   the reply to INCR
  pipeline  the highest reply to a pipeline of ten INCR
  pop       the element that BLPOP took from a list of consecutive numbers
  lock      1 if SET NX acquired a lock that nobody else uses, else 0
  watch     the value to which WATCH, GET, MULTI, SET and EXEC incremented a key; 0 if EXEC was aborted
"""

import collections
import itertools
import os
import subprocess
import threading
import time

from tests.harness.cluster import die_with_parent
from tests.harness.node_clients import install_newest_node_clients
from tests.harness.redis_py import install_newest_redis_py

APPS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "failover_apps")
STEPS = {"counter": 1, "pipeline": 10, "pop": 1}  # by how much one call advances the result
QUEUE_LENGTH = 50_000

Call = collections.namedtuple("Call", "ended value error")


def program_for(library, apps=APPS):
    if library == "redis-py":
        return [install_newest_redis_py(), f"{apps}/app.py"]
    if library == "redis-rb":
        return ["ruby", f"{apps}/app.rb"]
    if library in ("phpredis", "Predis"):
        return ["php", f"{apps}/app.php"]
    return ["env", f"NODE_PATH={install_newest_node_clients()}/node_modules", "node", f"{apps}/app.js"]


class Application:
    """All times are those of time.monotonic(). The library's diagnostics go to a file in the cluster's folder."""

    def __init__(self, cluster, library, block, workloads):
        self.library = library
        self.calls = {workload: [] for workload in workloads}
        assert cluster.call("RPUSH", f"{library}:pop", *range(QUEUE_LENGTH)) == QUEUE_LENGTH
        command = [*program_for(library), library, block, cluster.password, *workloads]
        self.log = open(os.path.join(cluster.home, f"{library}.log"), "a")
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=self.log, text=True, preexec_fn=die_with_parent)
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def __str__(self):
        return f"{self.library}, whose last calls were { {workload: calls[-1:] for workload, calls in self.calls.items()} }"

    def close(self):
        with self.log, self.process:
            self.process.kill()
            self.reader.join()

    def _read(self):
        for line in self.process.stdout:
            workload, _, result = line.strip().partition(" ")
            if workload not in self.calls:
                self.log.write(line)
            elif result.isdigit():
                self.calls[workload].append(Call(time.monotonic(), int(result), None))
            else:
                self.calls[workload].append(Call(time.monotonic(), None, result))

    def _successes(self, workload, since):
        return [call for call in self.calls.get(workload, []) if call.ended > since and not call.error]

    def works(self, since):
        """Whether each workload has succeeded since then, more often than calls that were already in flight could explain."""
        assert self.process.poll() is None, f"the application for {self.library} has crashed; see {self.log.name}"
        return all(len(self._successes(workload, since)) >= 3 for workload in self.calls)

    def stall_s(self, since):
        """The longest time for which any workload had no successful call."""
        times = ([since, *(call.ended for call in self._successes(workload, since)), time.monotonic()] for workload in self.calls)
        return max(later - earlier for each in times for earlier, later in itertools.pairwise(each))

    def errors(self, since, workloads=None):
        return [call.error for each in workloads or self.calls for call in self.calls[each] if call.ended > since and call.error]

    def _skews(self, workload, since):
        """For each successful call: how far its result is ahead of the expected one, and how much failed calls can explain."""
        step, previous, failures = STEPS[workload], None, 0
        for call in self.calls[workload]:
            if call.error:
                failures += 1
                continue
            if previous is not None and call.ended > since:
                yield call.value - previous - step, failures * step
            previous, failures = call.value, 0

    def lost_writes(self, since):
        """The workloads in which an acknowledged write was undone."""
        return [workload for workload in STEPS if any(skew < 0 for skew, _ in self._skews(workload, since))]

    def anomalies(self, since):
        """Counts, by workload, what went wrong without an error: repeated writes, lost pops, falsely refused locks, lost updates."""
        found = {workload: sum(skew > explained for skew, explained in self._skews(workload, since)) for workload in STEPS}
        found["lock"] = sum(call.value == 0 for call in self._successes("lock", since))
        written = [call.value for call in self._successes("watch", since) if call.value]
        found["watch"] = len(written) - len(set(written))
        return {workload: count for workload, count in found.items() if count}
