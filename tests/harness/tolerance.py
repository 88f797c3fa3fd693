"""How the current case allows for a busy machine. tests/conftest.py decides; campaigns and benchmarks make no allowance."""

import os

long_timeouts = False  # nodes start with ONE_LEADER instead of the production timeouts
longer_waits = False


def slowdown():
    """The factor for time limits that only detect a hang. It grows with the number of threads that compete for each core."""
    return 1 + os.getloadavg()[0] / len(os.sched_getaffinity(0)) if longer_waits else 1
