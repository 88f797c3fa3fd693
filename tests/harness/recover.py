"""Runs raftkv-recover without systemd. A stand-in for systemctl prints its arguments."""

import os
import subprocess
from pathlib import Path

from tests.harness.cluster import BUILD_DIR, ROOT


def run_recover(folder, shards, *args):
    """Acts on a machine that has the first node of each of the shards, which are given by number."""
    for name, script in (("systemctl", 'echo "systemctl $*."'), ("runuser", 'shift 3; exec "$@"')):
        Path(folder, name).write_text(f"#!/bin/sh\n{script}\n")
        Path(folder, name).chmod(0o755)
    for number, shard in shards.items():
        name = "raftkv.conf" if number == 1 else f"shard-{number}.conf"
        settings = dict(flag[2:].split("=", 1) for flag in shard.nodes[0].arguments()[1:])
        Path(folder, name).write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
    environment = {**os.environ, "PATH": f"{folder}:{BUILD_DIR}:{os.environ['PATH']}", "RAFTKV_CONFIG": f"{folder}/raftkv.conf"}
    return subprocess.run([f"{ROOT}/packaging/raftkv-recover", *args], env=environment, capture_output=True, text=True)
