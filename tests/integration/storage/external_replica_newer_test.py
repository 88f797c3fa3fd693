"""Redis 8 and Valkey 9 follow a cluster, also with TTLs of hash fields."""

import os
import shutil
import subprocess
import unittest

from tests.harness.cluster import BUILD_DIR, SCRIPTS, main
from tests.harness.external_replica import Followed, Follows

SERVERS = os.path.join(BUILD_DIR, "newer_servers")


def setUpModule():
    if not os.path.isdir(SERVERS) and not shutil.which("micromamba"):
        raise unittest.SkipTest("micromamba is needed to install the servers")
    subprocess.run([os.path.join(SCRIPTS, "dev/newer_servers.sh")], env={**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR}, check=True)


class Redis8(Follows, Followed):
    PROGRAM = os.path.join(SERVERS, "redis/bin/redis-server")
    FIELD_TTLS = True


class Valkey9(Follows, Followed):
    PROGRAM = os.path.join(SERVERS, "valkey/bin/valkey-server")
    FIELD_TTLS = True


if __name__ == "__main__":
    main()
