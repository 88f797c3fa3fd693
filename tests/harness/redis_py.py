"""The newest redis-py, from conda-forge."""

import os

from tests.harness.cluster import BUILD_DIR
from tests.harness.downloads import install_from_conda_forge

NEWEST_REDIS_PY = "redis-py=7.4.0"


def install_newest_redis_py():
    """Returns the interpreter that has it."""
    home = os.path.join(BUILD_DIR, "integration", NEWEST_REDIS_PY)
    install_from_conda_forge(home, "pytest", NEWEST_REDIS_PY, "pytest", "pytest-timeout")
    return os.path.join(home, "bin", "python")
