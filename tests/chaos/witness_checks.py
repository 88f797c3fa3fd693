"""Compares the events of change streams with the history: they must be exactly its writes, in an order that respects real
time and explains the reads.

The history bounds the moment at which each event took effect. The order is a linearization only if moments within these
bounds can increase along the stream."""

import collections
import dataclasses
import itertools

from tests.chaos.checks import NEVER, READS, by_key, kind_of, may_have

REGISTERS = ("reg", "cas", "{bank")
# The history has every write to these kinds of keys, and each such write is an item of its own or a transaction.
WITNESSED = (*REGISTERS, "app", "ctr", "fence", "list", "set", "zset")
REMOVALS = ("del", "srem", "zrem")


@dataclasses.dataclass(slots=True)
class Event:
    id: str
    op: str
    key: str = ""
    value: str | None = None
    earliest: float = 0
    latest: float = NEVER

    def __str__(self):
        return f"event {self.id} ({self.op} {self.key})"


def number_of(event_id):
    return int(event_id.partition("-")[2])


def check_delivery(stream, events, delivered, problems):
    """`events` are from XREAD. `delivered` is the set of IDs that the group has received."""
    last = 0
    for event in events:
        if number_of(event.id) != last + 1:
            problems.add("events not consecutive", f"{stream}: {event} follows number {last}")
        if not event.key and (event.op, last) != ("start", 0):
            problems.add("invented event", f"{stream}: {event}, although the rule never changes and keeps all events")
        last = number_of(event.id)
    for event_id in delivered ^ {event.id for event in events}:
        problems.add("readers differ", f"{stream}: only {'the group' if event_id in delivered else 'XREAD'} got {event_id}")


def steps_of(operations):
    """Replaces each transaction with its steps."""
    for op in operations:
        yield from ({**op, **step} for step in op["ops"]) if op["op"] == "txn" else [op]


def effect_of(key, value):
    """What a write and its event have in common. The writes to a counter or to a container are interchangeable."""
    if kind_of(key) == "app":
        return (value or "").removesuffix(";").rpartition(";")[2]
    return value if kind_of(key) in REGISTERS else None


def check_writes(key, events, operations, problems):
    alike = collections.defaultdict(lambda: ([], []))
    for event in events:
        if event.op in ("put", "del"):
            alike[effect_of(key, event.value)][0].append(event)
        else:
            problems.add("invented event", f"{event}, although the key has no TTL")
    for op in operations:
        if op["op"] not in READS and not (op["op"] in REMOVALS and op.get("result") == 0):
            alike[effect_of(key, op.get("value"))][1].append(op)
    for its_events, writes in alike.values():
        match_writes(key, its_events, writes, problems)


def match_writes(key, events, writes, problems):
    """All `events` and `writes` have the same effect. Mostly there is one of each."""
    possible = [op for op in writes if may_have(op)]
    done = [op for op in possible if op["ok"] is True]
    if len(events) < len(done):
        return problems.add("lost event", f"{key}: events are missing for {len(done) - len(events)} of these writes", *done)
    if len(events) > len(possible):
        kind = "event twice" if possible else "event of a refused write" if writes else "invented event"
        return problems.add(kind, f"no write is left for {events[-1]}", *writes)
    # The nth event follows n calls and precedes the nth acknowledgement. Each acknowledged call has a later event.
    for event, call in zip(events, sorted(op["call"] for op in possible)):
        event.earliest = call
    for event, returned in zip(events, sorted(op["return"] for op in done)):
        event.latest = returned
    for event, call in zip(events[len(events) - len(done) :], sorted(op["call"] for op in done)):
        event.earliest = max(event.earliest, call)


def check_order(events, problems):
    """Also narrows the bounds of each event by those of its neighbours."""
    for before, event in itertools.pairwise(events):
        event.earliest = max(event.earliest, before.earliest)
        if event.earliest > event.latest:
            text = f"{event} had happened by {event.latest} ns, but its position requires {event.earliest} ns or later"
            problems.add("events out of order", text)
    for after, event in itertools.pairwise(reversed(events)):
        event.latest = min(event.latest, after.latest)


def values_seen(operations):
    """Yields (operation, a value that the string had during it)."""
    for op in operations:
        if op["ok"] is True and op["op"] in ("get", "incr", "del"):
            yield op, str(op["result"]) if op["op"] == "incr" else op.get("value")


def check_reads(key, events, operations, problems):
    lifetimes = collections.defaultdict(list)  # by value: the events that begin and end it
    for begin, end in itertools.pairwise([Event("-", "del"), *events, Event("+", "del")]):
        lifetimes[begin.value].append((begin, end))
    for op, value in values_seen(operations):
        fitting = [(begin, end) for begin, end in lifetimes[value] if begin.earliest <= op["return"] and op["call"] <= end.latest]
        if not fitting:
            problems.add("unexplained read", f"{key}: according to the events, it was not {value!r} at that time", op)
            continue
        begin, end = fitting[0][0], fitting[-1][1]
        begin.latest = min(begin.latest, op["return"])
        end.earliest = max(end.earliest, op["call"])


def check_events(streams, operations, since, problems):
    """`streams` has a list of events for each stream. Keys that were written before the time `since` may lack events, and
    are skipped. Returns the number of events that were compared."""
    history = by_key(steps_of(operations))
    events = collections.defaultdict(list)
    for event in itertools.chain(*streams):
        events[event.key].append(event)
    keys = [
        key
        for key in sorted(history.keys() | events.keys())
        if kind_of(key) in WITNESSED and all(op["call"] >= since or op["op"] in READS for op in history[key])
    ]
    known = len(problems)
    for check in (check_writes, check_reads):
        for key in keys:
            check(key, events[key], history[key], problems)
        for stream in streams:
            check_order(stream, problems)
        if len(problems) > known:
            break  # with contradictory bounds, correct reads would be reported, too
    return sum(len(events[key]) for key in keys)
