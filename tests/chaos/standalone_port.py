"""How long clients of the standalone port have to wait although there is a leader. A learner forwards their
commands."""

import collections

from tests.chaos.clients import FOLLOWING_CLIENTS

# If the cluster acknowledges nothing for this long, it has no leader, or the leader is too busy.
PAUSE_NS = 200e6


def served(times):
    """[begin, end] of each period in which acknowledgements came without a long pause."""
    spans = []
    for at in sorted(times):
        if spans and at - spans[-1][1] <= PAUSE_NS:
            spans[-1][1] = at
        else:
            spans.append([at, at])
    return spans


def without(spans, cuts):
    """The parts of the periods that do not overlap with the cuts."""
    for begin, end in cuts:
        spans = [part for a, b in spans for part in ((a, min(b, begin)), (max(a, end), b)) if part[0] < part[1]]
    return spans


def apart(node, reigns, changes):
    """(begin, end) of each period in which the links between a node and the leader were disturbed or changed.
    `reigns`: (when, leader); `changes`: the changes of Network."""
    disturbed, leader = set(), None
    cuts, since = [], None
    events = [(at, "leads", who, None) for at, who in reigns]
    events += [(at, "rules", frozenset((source, target)), (source, ruled)) for at, source, target, ruled in changes]
    for at, kind, who, rule in sorted(events, key=lambda event: event[0]):
        if kind == "leads":
            leader = who
        else:
            (disturbed.add if rule[1] else disturbed.discard)((who, rule[0]))
        cut = any(link == {node, leader} for link, _ in disturbed)
        if cut and since is None:
            since = at
        elif not cut and since is not None:
            cuts.append((since, at))
            since = None
    return cuts + ([(since, float("inf"))] if since is not None else [])


def longest_wait(operations, cuts, end):
    """(nanoseconds, client) of the longest time that a client got no reply while the clients that follow the
    leader by themselves did."""
    answers = collections.defaultdict(list)
    for op in operations:
        times = answers[op["client"]]
        if not times:
            times.append(op["call"])  # the call of its first command
        if op["ok"] is True:
            times.append(op["return"])
    following = [answers.pop(client, []) for client in range(1, FOLLOWING_CLIENTS + 1)]
    spans = without(served(at for times in following for at in times), cuts)
    worst = (0, None)
    for client, times in answers.items():
        times = [*sorted(times), end]
        for earlier, later in zip(times, times[1:]):
            if later - earlier > worst[0]:
                waited = max((min(b, later) - max(a, earlier) for a, b in spans), default=0)
                worst = max(worst, (waited, client), key=lambda pair: pair[0])
    return worst
