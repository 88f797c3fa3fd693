"""Three stacks keep jobs, locks and sessions beside a cache, with the settings that docs/using/cache.md recommends.

Each script in tests/compat/apps takes orders while the leader is killed. An order caches 200 KB, and leaves a session, a
lock and a waiting job. The script then caches another 20 MB, runs the jobs, and prints how much of each kind it has lost."""

import re
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.compat.apps import apps
from tests.harness.cluster import ROOT
from tests.harness.node_clients import install_node_packages

pytestmark = pytest.mark.long

KINDS = {"jobs", "locks", "sessions"}


def recommended_lists(stack):
    """The values of maxmemory-evict-only and maxmemory-no-evict in the guide's table."""
    row = re.search(rf"^\| {stack}.*", Path(ROOT, "docs/using/cache.md").read_text(), re.MULTILINE)[0]
    return [cell.strip(" `") for cell in row.split("|")[2:4]]


class FullCache(apps.OurCluster):
    def __init__(self):
        super().__init__(["--maxmemory=4MiB"])

    def evicted(self):
        return int(self.cluster.wait_leader().info("stats")["evicted_keys"])

    def lose_leader(self):
        self.evicted_before_failover = self.evicted()
        super().lose_leader()
        self.evicted_at_takeover = self.evicted()


class CacheStacks(unittest.TestCase):
    def lost_kinds(self, script, folder, policy, evict_only="", no_evict=""):
        with FullCache() as place, tempfile.TemporaryFile("a+") as log:
            settings = ("maxmemory-policy", policy, "maxmemory-evict-only", evict_only, "maxmemory-no-evict", no_evict)
            self.assertEqual(place.cluster.call("CONFIG", "SET", *settings), "OK")
            finished = apps.run_scenario(place, apps.Scenario(script, ()), folder, log)
            log.seek(0)
            output = log.read()
            print(policy, evict_only, no_evict, output, sep="\n")
            self.assertTrue(finished)
            self.assertGreater(place.evicted_before_failover, 100)
            self.assertGreater(place.evicted() - place.evicted_at_takeover, 500)
            place.compare_replicas()
        lost = dict(re.findall(r"^lost (\w+): (\d+)$", output, re.MULTILINE))
        self.assertEqual(set(lost), KINDS)
        return {kind for kind in KINDS if lost[kind] != "0"}

    def check(self, stack, script, folder=apps.HERE):
        for policy in ("allkeys-lfu", "allkeys-lru"):
            self.assertEqual(self.lost_kinds(script, folder, policy, *recommended_lists(stack)), set())
        # The control. LFU may spare a queue, because its counter takes minutes to decay.
        self.assertIn("locks", self.lost_kinds(script, folder, "allkeys-lfu"))
        self.assertEqual(self.lost_kinds(script, folder, "allkeys-lru"), KINDS)

    def test_laravel_loses_data_only_without_the_settings(self):
        self.check("Laravel", "laravel_stack.php")

    def test_django_with_celery_loses_data_only_without_the_settings(self):
        self.check("Django", "django_stack.py")

    def test_bullmq_with_cache_manager_loses_data_only_without_the_settings(self):
        self.check("BullMQ", "bullmq_stack.js", install_node_packages(apps.NODE_SOURCES, "apps", apps.INSTALL_S))
