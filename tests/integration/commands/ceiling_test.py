"""Three nodes under a real limit of memory, with data at 90 % of the default maxmemory, take snapshots all the time.
Clients ask for more memory than there is. No node may crash, the term must stay, and all nodes must start again.

Which commands get OOM depends on timing, so that is not checked here.

RAFTKV_CEILING_MINUTES=60 runs each case for 60 minutes, with all attacks in random orders.
RAFTKV_CEILING_SEED=N chooses other orders and calls."""

import contextlib
import os
import time
import unittest

import pytest

from tests.harness.any_command import MIB
from tests.harness.cluster import ONE_LEADER, SANITIZED, Cluster, until
from tests.harness.memory_attacks import LIST_ELEMENTS, PATIENCE_S, VALUES, Attackers, attacks
from tests.harness.memory_limit import PARENT_GROUP, limit_memory

pytestmark = pytest.mark.long

MINUTES = float(os.environ.get("RAFTKV_CEILING_MINUTES", "0"))
SEED = int(os.environ.get("RAFTKV_CEILING_SEED", "1"))

LIMIT = 1024 * MIB
MAXMEMORY = LIMIT * 40 // 100
FLAGS = [
    *ONE_LEADER,
    # On a loaded machine a command may take any time, and that is no reason to hand over here.
    f"--main_thread_busy_ms={PATIENCE_S * 1000}",
    f"--main_thread_stall_ms={PATIENCE_S * 1000}",
    "--snapshot_entries=20",
    "--digest_interval_s=5",
]
RANDOM_CALLS_S = 10 if MINUTES else 1
SHORT_RUN = ("changed copies", "writes in a script", "large requests", "replaced list")
SHORT_RUN_BESIDE_REPLIES = ("sort", "temporary values")


class Clients(Attackers):
    def __init__(self, cluster):
        super().__init__(cluster, SEED)
        self.ballast = 0  # keys of 1 MiB

    def delete_new_keys(self):
        kept = {name.encode() for name in VALUES}
        self.call("DEL", "out", *(k for k in self.call("KEYS", "*") if k not in kept and not k.startswith(b"ballast")))

    def fill(self):
        """Repairs what clients have changed, and brings the data to 90 % of maxmemory."""
        self.delete_new_keys()
        if self.call("STRLEN", "string") > 31 * MIB:
            self.call("DEL", "string")
        if self.call("LLEN", "list") < LIST_ELEMENTS:
            self.call("DEL", "list")
        for key, command in VALUES.items():
            if not self.call("EXISTS", key):
                self.call(*command)
        for node in self.cluster.nodes:
            self.cluster.wait_caught_up(node, PATIENCE_S)
        missing = MAXMEMORY * 9 // 10 - int(self.leader.info("memory")["used_memory_dataset"])
        added = range(self.ballast, self.ballast + max(0, missing // MIB))
        errors = self.ask([("SETRANGE", f"ballast{i}", MIB - 100, "x") for i in added])
        assert not errors, f"there is no room for 90 % of maxmemory: {errors}"
        self.ballast += len(added)

    def round(self, alone, beside_replies):
        for name in alone:
            self.fill()
            self.attack(name)
        self.fill()
        # At first the leader has room for a command, but the followers, which must replay it, have none.
        with contextlib.ExitStack() as stack:
            for nodes in ([node for node in self.cluster.nodes if node is not self.leader], [self.leader]):
                stack.enter_context(self.unread_replies(nodes))
                for name in beside_replies:
                    self.attack(name)
                    self.delete_new_keys()
        self.fill()
        self.full_buffers()
        self.fill()
        self.random_calls(RANDOM_CALLS_S)
        self.fill()
        self.check()
        for node in self.cluster.nodes:
            until(lambda n=node: int(n.info("memory")["mem_retained_values"]) < MIB, PATIENCE_S, "no old value is left")

    def run(self):
        end = time.monotonic() + MINUTES * 60
        self.round(SHORT_RUN, SHORT_RUN_BESIDE_REPLIES)
        while time.monotonic() < end:
            names = self.random.sample(list(attacks()), len(attacks()))
            self.round(names[4:], names[:4])


@unittest.skipIf(SANITIZED, "not applicable: sanitizers need more memory")
class Ceiling(unittest.TestCase):
    def survive(self, control_groups):
        cluster = Cluster(3, FLAGS)
        with limit_memory(cluster.nodes, LIMIT, control_groups), cluster:
            self.assertAlmostEqual(int(cluster.nodes[0].info("memory")["maxmemory"]), MAXMEMORY, delta=MIB)
            Clients(cluster).run()
            for node in cluster.nodes:
                until(lambda node=node: int(node.raft()["raft_snapshot_index"]) > 0, PATIENCE_S, "a snapshot is complete")
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes:
                node.start()
            cluster.wait_all(PATIENCE_S)
            cluster.wait_compared(PATIENCE_S)

    def test_with_a_limit_of_the_address_space(self):
        self.survive(control_groups=False)

    @unittest.skipUnless(MINUTES, "not applicable: only for a campaign with RAFTKV_CEILING_MINUTES")
    @unittest.skipUnless(PARENT_GROUP, "this user cannot create control groups")
    def test_in_control_groups(self):
        self.survive(control_groups=True)
