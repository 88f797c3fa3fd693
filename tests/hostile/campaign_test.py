"""A few attacks of scripts/dev/hostile.sh, with a fixed seed."""

import unittest

from tests.harness.cluster import TIME_FACTOR, main
from tests.hostile.campaign import Campaign, obstacle

ATTACKS = (
    "app/arguments/subscribe/main",
    "app/size/set/thread",
    "app/connections/subscribe/follower",
    "app/unread/get/thread",
    "app/receivers/prefixes/proxy",
    "stranger/key-updates/peer/leader",
    "stranger/unread-tls/standalone/follower",
)


@unittest.skipIf(TIME_FACTOR > 1, "sanitizers need more memory")
@unittest.skipIf(obstacle(), obstacle())
class Attacks(unittest.TestCase):
    def test_no_node_ends_and_well_behaved_clients_are_served(self):
        self.assertEqual(Campaign(seed=1).run(ATTACKS, minutes=0), [])


if __name__ == "__main__":
    main()
