"""Client libraries, BullMQ and Celery know only the Sentinel ports. They go on soon after the leader's node is
killed, and lose no acknowledged write. The scenarios are in tests/compat/apps."""

import os
import re
import unittest

import pytest

from tests.compat.apps import apps
from tests.harness.cluster import TIME_FACTOR
from tests.harness.node_clients import install_node_packages

pytestmark = [pytest.mark.long, pytest.mark.timing]

# Two seconds are usual. This bound also holds on a loaded machine.
PAUSE_MAX_S = 15


class SentinelApps(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.home = install_node_packages(apps.NODE_SOURCES, "apps", apps.INSTALL_S)

    def check(self, name):
        with apps.OurSentinels() as place:
            self.assertTrue(apps.judge(place, name, self.home))
        with open(os.path.join(self.home, f"{name}.log")) as log:
            pauses = re.findall(r"longest pause of (.+): ([\d.]+) s", log.read())
        self.assertTrue(pauses)
        for what, seconds in pauses:
            print(f"      longest pause of {what}: {seconds} s", flush=True)
            self.assertLess(float(seconds), PAUSE_MAX_S * TIME_FACTOR, what)

    def test_ioredis(self):
        self.check("ioredis")

    def test_node_redis(self):
        self.check("node-redis")

    def test_predis(self):
        self.check("predis")

    def test_redis_rb(self):
        self.check("redis-rb")

    def test_bullmq(self):
        self.check("bullmq")

    def test_celery(self):
        self.check("celery")
