"""Changes of a password during a run with shards, and what the shards promise about them (docs/operating/security.md).

The passwords have numbers, and each change sets the next one. A late change can't undo a later one, so the number
that a shard has only grows, even if outcomes are unknown."""

import collections
import contextlib
import hashlib
import random
import threading

from tests.chaos.chaos_cluster import ConnectionLost, ErrorReply, until
from tests.chaos.finale import PROGRESS_S

USER = "rotated"
INTRUSION = ("ACL", "SETUSER", "intruder", "on")  # only those who have no right to it send this
PROBE_KEYS = [f"probe:{i}" for i in range(32)]  # so that nearly every shard with slots has one
LOST = (OSError, ConnectionLost)
PAUSE_S = 0.3
PROBE_S = 0.5
INTRUSION_S = 3.0  # a change is answered within 2 s
REPLY_S = 60.0  # longer than any fault


def password(number):
    return f"password-{number}"


class Ledger:
    """What is known about the passwords. To be used by one thread at a time."""

    def __init__(self, fail):
        self.fail = fail
        self.acknowledged = 0
        self.refused = set()
        self.counts = collections.Counter()  # of the changes, by their outcome
        self.served = collections.Counter()  # by shard: the newest password with which it has served a read

    @property
    def newest(self):
        """Shard 1 has committed this one, and so revoked all before it."""
        return max([self.acknowledged, *self.served.values()])

    def changed(self, number, reply):
        outcome = "OK" if reply == "OK" else "unknown" if reply.code == "UNKNOWN" else "refused"
        self.counts[outcome] += 1
        if outcome == "OK":
            self.acknowledged = number
        elif outcome == "refused":
            self.refused.add(number)

    def has_served(self, shard, number):
        text = f"shard {shard} has served a login with password {number}"
        if number in self.refused:
            self.fail("refused and done", f"{text}, whose change was refused")
        elif number < self.acknowledged:
            self.fail("revoked password", f"{text}, after the change to {self.acknowledged} got OK")
        elif number < self.served[shard]:
            self.fail("a password came back", f"{text}, after one with {self.served[shard]}")
        self.served[shard] = max(self.served[shard], number)


class Passwords:
    """A thread changes the password again and again. After each change it tries to log in at every node."""

    def __init__(self, shards, seed):
        self.shards = shards
        self.fail = shards.run.fail
        self.random = random.Random(seed)
        self.ledger = Ledger(self.fail)
        self.numbers = {}  # of all passwords so far, by their hashes
        self.intruders = {}  # by node: a connection that has logged in with a revoked password
        self.revoked_logins = 0
        self.only_at_shard_1 = False
        self.idle = threading.Lock()  # whoever holds it keeps the thread between two rounds
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._work, daemon=True)

    def stop(self):
        self.stopping.set()
        if self.thread.is_alive():
            self.thread.join()

    def _work(self):
        try:
            while not self.stopping.wait(PAUSE_S):
                with self.idle:
                    self._round(dict(self.shards.arenas))
        except Exception as error:
            self.fail("the changes of the password ended early", f"{type(error).__name__}: {error}")

    def _round(self, arenas):
        self._change(arenas[1 if self.only_at_shard_1 else self.random.choice(list(arenas))].monitor.leader())
        for shard, arena in sorted(arenas.items()):
            for node in arena.cluster.nodes:
                with contextlib.suppress(*LOST):
                    self._probe(shard, node)
        for node in list(self.intruders):
            self._intrude(node)

    def _change(self, node):
        number = len(self.numbers) + 1
        if node is None or not node.answers():
            return
        self.numbers[hashlib.sha256(password(number).encode()).hexdigest().encode()] = number
        try:
            reply = node.call("ACL", "SETUSER", USER, "on", "resetpass", f">{password(number)}", "~*", "+@all", timeout=REPLY_S)
        except (ConnectionError, ConnectionLost):  # not a timeout: that change could still overtake the next one
            reply = ErrorReply("UNKNOWN the connection was lost")
        self.shards.run.note(event=f"password {number} at {node}: {reply}")
        self.ledger.changed(number, reply)

    def _listed(self, node):
        """The numbers of the passwords that this node has."""
        reply = node.call("ACL", "GETUSER", USER, timeout=PROBE_S)
        return [self.numbers[one] for one in reply[reply.index(b"passwords") + 1]] if isinstance(reply, list) else []

    def _probe(self, shard, node):
        """A node that is behind may accept a revoked password. So only a linearizable read counts as being served."""
        for number in self._listed(node):
            with contextlib.ExitStack() as stack:
                connection = stack.enter_context(node.connect(PROBE_S))
                if connection.call("AUTH", USER, password(number)) != "OK":
                    continue
                replies = connection.pipeline([("READONLY",), *(("GET", key) for key in PROBE_KEYS)])
                if None in replies:
                    self.ledger.has_served(shard, number)
                if number < self.ledger.newest and node not in self.intruders:
                    self.revoked_logins += 1
                    self.intruders[node] = connection
                    stack.pop_all()

    def _intrude(self, node):
        """Is repeated until the node closes the connection, and so also while its shard catches up."""
        connection = self.intruders[node]
        try:
            connection.socket.settimeout(INTRUSION_S)
            if connection.call(*INTRUSION) == "OK":
                self.fail("revoked password", f"a login with one at {node} has changed the users")
        except LOST:
            self.intruders.pop(node).close()

    def finish(self, nodes):
        """`nodes`: those of all shards, after the last fault."""
        counts = self.ledger.counts
        self.shards.run.say(
            f"changes of the password: {counts['OK']} OK, {counts['unknown']} unknown, {counts['refused']} refused; "
            f"{self.revoked_logins} logins with a revoked one"
        )
        if not counts["OK"] or not self.revoked_logins or not self.ledger.served:
            self.fail("nothing was measured", "no password was changed while a shard was behind: give more --minutes")
        until(lambda: len({str(node.call("ACL", "LIST")) for node in nodes}) == 1, PROGRESS_S, "all nodes have the same users")
        if INTRUSION[2].encode() in nodes[0].call("ACL", "USERS"):
            self.fail("revoked password", "a login with one, or a replaced shard, has changed the users")
        for number in self._listed(nodes[0]) or [0]:
            if number < self.ledger.newest:
                self.fail("a password came back", f"all shards end with {number}, after {self.ledger.newest}")
            for node in nodes:
                accepted = [one for one in (number - 1, number) if node.call("AUTH", USER, password(one)) == "OK"]
                if accepted != [number]:
                    self.fail("revoked password", f"{node} has password {number}, but accepts {accepted}")
