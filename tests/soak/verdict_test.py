"""The soak test's verdict on synthetic runs of two hours."""

import random
import unittest

from tests.soak.verdict import TOLERANCES, judge, keeps_growing

SAMPLES = 3600
TOLERANCE = TOLERANCES["heap MiB"]


def sawtooth(period, trend=lambda progress: 0):
    """Like a node's heap in MiB. `trend` is added; its argument runs from 0 to 1."""
    noise = random.Random(period)
    return [20 + 32 * (i % period) / period + noise.uniform(-2, 2) + trend(i / SAMPLES) for i in range(SAMPLES)]


def healthy_run(samples=SAMPLES):
    return [
        {"seconds": 2 * i, "leader": 1, "gauges": {"n1 heap MiB": heap}, "counters": {"evicted_keys": i}, "outcomes": {"cache": {"ok": 8 * i}}}
        for i, heap in enumerate(sawtooth(53)[:samples])
    ] + [{"failures": []}]


class Growth(unittest.TestCase):
    def assert_growing(self, expected, **trends):
        for name, trend in trends.items():
            for period in (7, 53, 130, 250):
                with self.subTest(name, period=period):
                    self.assertEqual(keeps_growing(sawtooth(period, trend), TOLERANCE), expected)

    def test_a_leak_is_found_under_a_larger_sawtooth(self):
        self.assert_growing(True, steady=lambda t: 14 * t, stairs=lambda t: 4 * int(8 * t), late=lambda t: 80 * max(0, t - 0.5))

    def test_bounded_use_is_not_a_leak(self):
        self.assert_growing(
            False,
            flat=lambda t: 0,
            falling=lambda t: -20 * t,
            warm_up=lambda t: 1000 * min(t, 0.2),
            late_plateau=lambda t: 100 * min(t, 0.5),
            one_step=lambda t: 30 * (t > 0.75),
            final_spike=lambda t: 500 * (t > 0.99),
        )

    def test_rising_peaks_or_rising_troughs_suffice(self):
        self.assertTrue(keeps_growing([i / 100 if i % 2 else 0 for i in range(SAMPLES)], TOLERANCE))
        self.assertTrue(keeps_growing([i / 100 if i % 2 else 50 for i in range(SAMPLES)], TOLERANCE))


class Verdict(unittest.TestCase):
    def assert_fails(self, reason, change):
        """`change` returns new fields for each sample of the second half."""
        records = healthy_run()
        for i in range(SAMPLES // 2, SAMPLES):
            records[i] |= change(i)
        verdict, lines = judge(records)
        self.assertEqual(verdict, "FAIL")
        self.assertIn(reason, lines[-1])

    def test_a_healthy_run_passes(self):
        self.assertEqual(judge(healthy_run())[0], "PASS")

    def test_a_leak_fails(self):
        self.assert_fails("'n1 heap MiB' keeps growing", lambda i: {"gauges": {"n1 heap MiB": i / 30}})

    def test_a_leak_that_begins_near_the_end_does_not_pass(self):
        records = healthy_run()
        for i, sample in enumerate(records[-SAMPLES // 5 : -1]):
            sample["gauges"]["n1 heap MiB"] += i / 30
        self.assertEqual(judge(records)[0], "INCONCLUSIVE")

    def test_a_leak_within_the_last_window_does_not_pass(self):
        records = healthy_run()
        for i, sample in enumerate(records[-SAMPLES // 20 : -1]):
            sample["gauges"]["n1 heap MiB"] += i
        self.assertEqual(judge(records)[0], "INCONCLUSIVE")

    def test_peaks_that_rise_in_the_last_two_windows_do_not_pass(self):
        records = healthy_run()
        for i, sample in enumerate(records[-SAMPLES * 3 // 10 : -1 : 4]):
            sample["gauges"]["n1 heap MiB"] += i
        self.assertEqual(judge(records)[0], "INCONCLUSIVE")

    def test_frequent_wrong_replies_fail(self):
        self.assert_fails("cache got a wrong reply", lambda i: {"outcomes": {"cache": {"ok": 8 * i, "no effect": 7 * (i - SAMPLES // 2)}}})

    def test_work_that_stops_fails(self):
        self.assert_fails("'evicted_keys' did not advance", lambda i: {"counters": {"evicted_keys": SAMPLES}})
        self.assert_fails("cache succeeded in only 0 of 0", lambda i: {"outcomes": {"cache": {"ok": 4 * SAMPLES}}})
        self.assert_fails("cache succeeded in only", lambda i: {"outcomes": {"cache": {"ok": 8 * i, "disconnected": 9 * i}}})
        self.assert_fails("n1 was the leader for less", lambda i: {"leader": 3})

    def test_an_unexpected_error_fails(self):
        self.assert_fails("cache: OOM", lambda i: {"outcomes": {"cache": {"ok": 8 * i, "OOM": 1}}})

    def test_a_crash_fails_even_the_shortest_run(self):
        self.assertEqual(judge([{"failures": ["n1 exited with code -6"]}])[0], "FAIL")

    def test_a_short_or_unfinished_run_does_not_pass(self):
        for records in ([], healthy_run(3), healthy_run(100), healthy_run()[:-1]):
            self.assertEqual(judge(records)[0], "INCONCLUSIVE")
