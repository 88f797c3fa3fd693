"""Unmodified Node.js packages from npm, in the versions of a lock file."""

import glob
import os
import pathlib
import shutil
import subprocess

from tests.harness.cluster import BUILD_DIR, patience
from tests.harness.downloads import installing

NODE_SOURCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "node")


def copy_atomically(path, folder):
    """Another worker may be running the previous copy."""
    os.replace(shutil.copy(path, os.path.join(folder, f".copy-{os.getpid()}")), os.path.join(folder, os.path.basename(path)))


def install_node_clients():
    """Returns the folder with the packages and our scripts."""
    return install_node_packages(NODE_SOURCES, "node")


def install_newest_node_clients():
    """The same with the newest releases, and with valkey-glide."""
    home = install_node_packages(NODE_SOURCES + "_newest", "node_newest")
    for script in glob.glob(os.path.join(NODE_SOURCES, "*.js")):
        copy_atomically(script, home)
    return home


def install_node_packages(sources, name, seconds=240):
    """Installs the packages of the lock file in `sources`, and copies the other files of that folder. Returns the
    new folder. It is in the build folder, so that the source tree stays clean and a second run can use it again."""
    home = os.path.join(BUILD_DIR, "integration", name)
    os.makedirs(home, exist_ok=True)
    with installing(home):
        for file_name in os.listdir(sources):
            if file_name != "node_modules":
                copy_atomically(os.path.join(sources, file_name), home)
        with open(os.path.join(sources, "package-lock.json")) as file:
            wanted = file.read()
        stamp = os.path.join(home, "node_modules", ".installed")
        if not os.path.exists(stamp) or pathlib.Path(stamp).read_text() != wanted:
            result = subprocess.run(
                ["npm", "ci", "--ignore-scripts", "--engine-strict"], capture_output=True, timeout=patience(seconds), cwd=home
            )
            if result.returncode != 0:
                raise AssertionError(f"npm ci failed: {result.stderr.decode()}")
            with open(stamp, "w") as file:
                file.write(wanted)
    return home
