"""Programs that tests install into the build directory."""

import contextlib
import fcntl
import os
import shutil
import subprocess
import unittest

from tests.harness.cluster import patience


@contextlib.contextmanager
def installing(home):
    """Excludes the other workers, which must neither install into this directory too, nor use it while it is incomplete."""
    os.makedirs(os.path.dirname(home), exist_ok=True)
    with open(home + ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def install_from_conda_forge(home, program, *packages):
    """Does nothing if `home` already has that program."""
    with installing(home):
        if os.path.exists(os.path.join(home, "bin", program)):
            return
        if not shutil.which("micromamba"):
            raise unittest.SkipTest(f"micromamba is needed to install {packages[0]}")
        command = ["micromamba", "create", "--yes", "--quiet", f"--prefix={home}", "--override-channels", "--channel=conda-forge", *packages]
        subprocess.run(command, check=True, timeout=patience(300))
