"""The comparison of change streams with a history finds each kind of violation, and accepts what concurrency allows."""

import unittest

from tests.chaos.checks import Problems
from tests.chaos.witness_checks import Event, check_delivery, check_events

KEY, OTHER = "reg:0:0", "reg:0:1"


def op(name, call, returned, value=None, key=KEY, ok=True, **fields):
    return {"op": name, "key": key, "value": value, "call": call, "return": returned, "ok": ok, **fields}


def put(value, key=KEY):
    return "put", key, value


def found(operations, *changes, since=0):
    problems = Problems()
    events = [Event(f"1-{number}", *change) for number, change in enumerate([("start",), *changes], 1)]
    check_events([events], operations, since, problems)
    return set(problems.counts)


class Events(unittest.TestCase):
    def test_the_outcome_of_a_write_determines_its_number_of_events(self):
        for ok, expected in (
            (True, [{"lost event"}, set(), {"event twice"}]),
            ("unknown", [set(), set(), {"event twice"}]),
            (False, [set(), {"event of a refused write"}]),
        ):
            for count, problems in enumerate(expected):
                self.assertEqual(found([op("set", 1, 2, "a", ok=ok)], *[put("a")] * count), problems, (ok, count))

    def test_an_event_needs_a_write_that_has_changed_the_key(self):
        self.assertEqual(found([], put("a")), {"invented event"})
        self.assertEqual(found([], ("expired", KEY)), {"invented event"})
        self.assertEqual(found([op("del", 1, 2, result=0)], ("del", KEY)), {"invented event"})
        self.assertEqual(found([op("cas", 1, 2, "a", result=False)], put("a")), {"event of a refused write"})

    def test_transactions_appends_counters_and_containers_need_their_events(self):
        steps = [{"op": "set", "key": "{bank:0}:%d" % number, "value": "7"} for number in (0, 1)]
        for operations, changes in (
            ([op("txn", 1, 2, ops=steps)], [put("7", step["key"]) for step in steps]),
            ([op("append", 1, 2, "a;", "app:0"), op("append", 3, 4, "b;", "app:0")], [put("a;", "app:0"), put("a;b;", "app:0")]),
            ([op("incr", 1, 2, 1, "ctr:0", result=n) for n in (1, 2)], [put("1", "ctr:0"), put("2", "ctr:0")]),
            ([op(name, 1, 2, "a", "set:0", result=1) for name in ("sadd", "srem")], [put(None, "set:0"), ("del", "set:0")]),
        ):
            self.assertEqual(found(operations, *changes), set())
            self.assertEqual(found(operations, changes[0]), {"lost event"})

    def test_only_concurrent_or_unknown_writes_may_be_overtaken(self):
        def overtaken(first):
            return found([first, op("set", 3, 4, "b", OTHER)], put("b", OTHER), put("a"))

        self.assertEqual(overtaken(op("set", 1, 2, "a")), {"events out of order"})
        self.assertEqual(overtaken(op("set", 1, 5, "a")), set())
        self.assertEqual(overtaken(op("set", 1, 2, "a", ok="unknown")), set())

    def test_the_event_of_an_unknown_write_does_not_stand_in_for_a_later_one(self):
        operations = [op("set", 1, 2, "a"), op("del", 3, 4, ok="unknown"), op("set", 5, 6, "b"), op("del", 7, 8, result=1)]
        self.assertEqual(found(operations, put("a"), put("b"), ("del", KEY)), set())
        self.assertEqual(found(operations, put("a"), ("del", KEY), put("b")), {"events out of order"})

    def test_the_order_of_concurrent_writes_must_explain_the_reads(self):
        operations = [op("set", 1, 2, "a"), op("set", 1, 2, "b"), op("get", 3, 4, "b")]
        self.assertEqual(found(operations, put("a"), put("b")), set())
        self.assertEqual(found(operations, put("b"), put("a")), {"unexplained read"})

    def test_reads_also_order_the_events_of_different_keys(self):
        operations = [op("set", 1, 9, "a"), op("set", 1, 9, "b", OTHER), op("get", 2, 3, "a"), op("get", 4, 5, None, OTHER)]
        self.assertEqual(found(operations, put("a"), put("b", OTHER)), set())
        self.assertEqual(found(operations, put("b", OTHER), put("a")), {"events out of order"})

    def test_an_unknown_write_that_was_read_needs_its_event(self):
        self.assertEqual(found([op("set", 1, 2, "a", ok="unknown"), op("get", 3, 4, "a")]), {"unexplained read"})

    def test_only_keys_that_were_written_before_the_rule_are_skipped(self):
        self.assertEqual(found([op("set", 1, 4, "a")], since=3), set())
        self.assertEqual(found([op("get", 1, 2), op("set", 4, 5, "a")], since=3), {"lost event"})


class Delivery(unittest.TestCase):
    def found(self, read, delivered, change=put("a")):
        problems = Problems()
        events = [Event("1-1", "start"), *(Event(f"1-{number}", *change) for number in read)]
        check_delivery("changes", events, {f"1-{number}" for number in (1, *delivered)}, problems)
        return set(problems.counts)

    def test_xread_gets_each_number_once_and_in_order(self):
        self.assertEqual(self.found([2, 3], [2, 3]), set())
        for numbers in ([2, 4], [2, 2], [3, 2]):
            self.assertEqual(self.found(numbers, numbers), {"events not consecutive"})

    def test_the_group_gets_the_same_events_without_a_gap(self):
        self.assertEqual(self.found([2, 3], [3]), {"readers differ"})
        self.assertEqual(self.found([2], [2, 3]), {"readers differ"})
        self.assertEqual(self.found([2], [2], change=("gap",)), {"invented event"})
