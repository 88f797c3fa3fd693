"""The scale test passes on healthy nodes, and detects each kind of damage that it claims to rule out."""

import contextlib
import io
import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import pytest

from tests.harness.cluster import ONE_LEADER, until
from tests.scale.campaign import SingleNode, ThreeNodes

TINY_GB = 0.003
AMPLE_MEMORY = ["--maxmemory=100mb"]


class Verdict(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, RAFTKV_TEST_DIR=str(self.folder)))

    def expect(self, verdict, campaign):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            passed = campaign.run()
        text = output.getvalue()
        self.assertEqual((text.split()[-1], passed), (verdict, verdict == "PASS"), text)
        return text

    def after(self, damage):
        """The output of a campaign whose only phase calls damage(campaign)."""
        campaign = ThreeNodes(TINY_GB, [*AMPLE_MEMORY, *ONE_LEADER], ["damage"])
        campaign.damage = lambda: damage(campaign)
        return self.expect("FAIL", campaign)

    def after_command(self, *command):
        return self.after(lambda campaign: campaign.cluster.call(*command))

    def test_a_single_node_passes_and_leaves_only_its_log(self):
        self.assertIn("has 20,001 keys", self.expect("PASS", SingleNode(TINY_GB, AMPLE_MEMORY)))
        self.assertEqual([path.name for path in self.folder.glob("*/n1/*")], ["server.log"])

    def test_a_lost_key_fails_its_phase_and_leaves_evidence(self):
        self.assertRegex(self.after_command("DEL", "board:00000"), r"damage: n1\S* has \S+ keys instead of")
        self.assertEqual({path.name for path in self.folder.glob("*/n1/*")}, {"server.log", "info.txt", "data"})

    @pytest.mark.long
    def test_all_phases_pass(self):
        # These flags spare the minute for which a leader keeps its log for a silent follower.
        self.expect("PASS", ThreeNodes(0.02, [*ONE_LEADER, "--snapshot_log_bytes=0", "--log_tail_bytes=0"]))

    @pytest.mark.long
    def test_a_changed_value_fails(self):
        self.assertIn("read_all: HGETALL user:00001:7: expected", self.after_command("HSET", "user:00001:7", "field19", "x" * 20))

    @pytest.mark.long
    def test_a_lost_write_fails(self):
        self.assertRegex(self.after_command("SETBIT", "writer:2", 1, 0), "damage: found .* acknowledged writes of writer:2")

    @pytest.mark.long
    def test_an_eviction_fails(self):
        self.assertRegex(self.after_command("CONFIG", "SET", "maxmemory", "2mb"), "damage: .* reports .*evicted_keys")

    @pytest.mark.long
    def test_a_rejected_write_fails(self):
        def damage(campaign):
            campaign.cluster.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
            campaign.cluster.call("CONFIG", "SET", "maxmemory", "2mb")

        self.assertRegex(self.after(damage), r"damage: write \d+ of writer:\d failed: OOM")

    @pytest.mark.long
    def test_a_stalled_leader_fails_and_the_slow_writes_are_traced(self):
        def damage(campaign):
            leader, follower = campaign.leader(), campaign.cluster.followers()[0]
            leader.pause()
            until(lambda: follower.raft()["raft_leader_id"] not in ("0", str(leader.id)), 60, "there is a new leader")
            leader.resume()

        output = self.after(damage)
        self.assertIn("damage: an unplanned election", output)
        self.assertRegex(output, r"damage: write \d+ of writer:\d waited .* s\n(    .*\n)*    n\d .* term \d+: leader,")
