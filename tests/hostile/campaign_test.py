"""A few attacks of scripts/dev/hostile.sh, with a fixed seed."""

import unittest

import pytest

from tests.harness.cluster import SANITIZED
from tests.hostile.campaign import Campaign, obstacle

pytestmark = [pytest.mark.long, pytest.mark.timing]

ATTACKS = (
    "app/arguments/subscribe/main",
    "app/size/set/thread",
    "app/connections/subscribe/follower",
    "app/unread/get/thread",
    "app/receivers/prefixes/proxy",
    "stranger/key-updates/peer/leader",
    "stranger/unread-tls/standalone/follower",
)


@unittest.skipIf(SANITIZED, "not applicable: sanitizers need more memory")
@unittest.skipIf(obstacle(), obstacle())
class Attacks(unittest.TestCase):
    def test_no_node_ends_and_well_behaved_clients_are_served(self):
        self.assertEqual(Campaign(seed=1).run(ATTACKS, minutes=0), [])
