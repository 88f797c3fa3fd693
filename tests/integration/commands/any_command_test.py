"""Runs the hostile client for a minute with fixed seeds. hostile_client.py runs for any time, with new seeds."""

import unittest

import pytest

from tests.harness.cluster import TIME_FACTOR
from tests.harness.hostile_client import run_round

SEEDS = (1, 2)
SECONDS = 15 * TIME_FACTOR


@pytest.mark.timing
class EveryCommand(unittest.TestCase):
    def test_no_call_crashes_a_node_or_makes_the_replicas_diverge(self):
        rounds = [run_round(seed, SECONDS) for seed in SEEDS]
        for how in ("sent", "in scripts"):
            never = set.intersection(*(trial.never[how] for trial in rounds))
            self.assertEqual(never, set(), f"commands that were never {how}")
