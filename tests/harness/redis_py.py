"""The newest redis-py, from conda-forge."""

import os
import subprocess

from tests.harness.cluster import BUILD_DIR, patience

NEWEST_REDIS_PY = "redis-py=7.4.0"


def install_newest_redis_py():
    """Returns the interpreter that has it."""
    home = os.path.join(BUILD_DIR, "integration", NEWEST_REDIS_PY)
    python = os.path.join(home, "bin", "python")
    if not os.path.exists(os.path.join(home, "bin", "pytest")):
        command = ["micromamba", "create", "-y", "-p", home, "-c", "conda-forge", NEWEST_REDIS_PY, "pytest", "pytest-timeout"]
        installed = subprocess.run(command, capture_output=True, text=True, timeout=patience(300))
        assert installed.returncode == 0, installed.stderr
    return python
