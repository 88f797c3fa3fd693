"""The newest redis-py, from conda-forge."""

import os
import subprocess

from tests.harness.cluster import BUILD_DIR, TIME_FACTOR

NEWEST_REDIS_PY = "redis-py=7.4.0"


def install_newest_redis_py():
    """Returns the interpreter that has it."""
    home = os.path.join(BUILD_DIR, "integration", NEWEST_REDIS_PY)
    python = os.path.join(home, "bin", "python")
    if not os.path.exists(python):
        command = ["micromamba", "create", "-y", "-p", home, "-c", "conda-forge", NEWEST_REDIS_PY]
        installed = subprocess.run(command, capture_output=True, text=True, timeout=300 * TIME_FACTOR)
        assert installed.returncode == 0, installed.stderr
    return python
