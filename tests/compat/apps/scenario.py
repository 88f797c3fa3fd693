"""Shared by the scenarios in Python: the server's address, and how to lose the leader."""

import os
import sys
import threading
import time

URL = os.environ["REDIS_URL"]
EXACTLY_ONCE = "EXACTLY_ONCE" in os.environ  # through the sidecar proxy
DEADLINE_S = 90
CALLS_BEFORE = 50
CALLS_AFTERWARDS = 20


def lose_leader():
    """tests/compat/apps/apps.py reads this line, kills the leader, and answers once another node leads."""
    print("lose the leader", flush=True)
    assert sys.stdin.readline(), "nobody answered"


def tell_longest_pause(what, times):
    """`times`: when something was done, in seconds and in order."""
    print(f"longest pause of {what}: {max(b - a for a, b in zip(times, times[1:])):.2f} s", flush=True)


def while_leader_is_lost(work, errors):
    """Calls work(0), work(1) and so on, one after the other. Meanwhile the leader is killed. Ends after some
    calls have succeeded under the next leader. Returns the results of all successful calls: only these are
    acknowledged."""
    lost = threading.Thread(target=lose_leader)
    results, times = [], []
    failed = call = afterwards = 0
    while afterwards < CALLS_AFTERWARDS:
        if call == CALLS_BEFORE:
            lost.start()
        late = call > CALLS_BEFORE and not lost.is_alive()
        try:
            results.append(work(call))
            times.append(time.monotonic())
            afterwards += late
        except errors:
            if EXACTLY_ONCE:
                raise
            failed += 1
        call += 1
        time.sleep(0.005)
    lost.join()
    print(f"{len(results)} acknowledged and {failed} failed across the end of the leader", flush=True)
    tell_longest_pause("calls", times)
    return results


def await_jobs(acknowledged, runs):
    """`runs()` has an element for each time that a job has run. A blocking pop removes a job before the worker gets the reply, so
    without the sidecar proxy one job can be lost."""
    until(lambda: len(set(acknowledged) - set(runs())) <= (0 if EXACTLY_ONCE else 1), "the acknowledged jobs are done")
    if EXACTLY_ONCE:
        assert sorted(runs()) == sorted(acknowledged), f"a job was repeated: {runs()}"


def until(condition, what, seconds=DEADLINE_S):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.05)
