"""Transfers the leadership while the suite runs through the sidecar proxy.

Some tests depend on what a failover is documented to change. Instead of being allowed to fail at random, they must pass without a
transfer. The leadership always returns to the first leader, because earlier tests may have changed that node's settings."""

import concurrent.futures
import contextlib
import enum
import itertools
import os
import re
import select
import socket

from tests.harness.cluster import HOST, until

HOOKS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "transfers.tcl")
CHANGES = (
    ("test_helper.tcl", "source tests/support/util.tcl\n", f"source tests/support/util.tcl\nsource {{{HOOKS}}}\n"),
    ("support/test.tcl", "set retval [uplevel 1 $code]", "set retval [with_transfers $code]"),
    # The proxy restores the connection's database with the rights of its current user.
    ("unit/scripting.tcl", "{+@scripting} {+set}", "{+@scripting} {+set} {+select}"),
)
FIRST_PAUSE_S = 0.25  # it doubles within a test, so that the long tests do not take even longer

# In these units, subscriptions, revoked logins or a node's own statistics carry over from one test to the next.
UNDISTURBED_UNITS = re.compile(r"unit/(acl|auth|pubsub|tracking|introspection|info|slowlog|latency-monitor|querybuf|limits|pause|lazyfree)")
UNDISTURBED_CODE = (
    r"subscribe|\bmonitor\b",  # a failover can close the connection
    r"\bwatch\b",  # a failover can abort the transaction
    r"\bclient (id|list|info|kill|unblock|pause)|(script|function) kill",  # the server's connections
    r"\[s (?!blocked_clients)|\br info|(cmd|error)r?stat|object (idletime|freq)",  # a node's statistics
    r"config[ _]set (?!\S+-max-(ziplist|listpack|intset))|\bdebug ",  # a node's settings
    r"\b(pttl|pexpire|pexpireat|psetex)\b",  # deadlines that may be shorter than a transfer
)


class When(enum.Enum):
    NEVER = enum.auto()
    ALWAYS = enum.auto()
    BLOCKED = enum.auto()  # only while exactly one client is blocked, because a failover reorders waiting clients


class Transfers:
    def __init__(self, cluster, unit):
        self.cluster, self.unit = cluster, unit
        self.leader, self.followers = cluster.wait_leader(), cluster.followers()
        self.count = 0

    @contextlib.contextmanager
    def running(self):
        """Serves the suite that this process starts meanwhile."""
        with socket.create_server((HOST, 0)) as listener, concurrent.futures.ThreadPoolExecutor() as pool:
            os.environ["TRANSFERS_PORT"] = str(listener.getsockname()[1])
            serving = pool.submit(self._serve, listener)
            try:
                yield self
            finally:
                socket.create_connection(listener.getsockname()).close()  # ends accept() if no test has run
            serving.result()

    def _when(self, code):
        if UNDISTURBED_UNITS.match(self.unit) or re.search("|".join(UNDISTURBED_CODE), code, re.IGNORECASE):
            return When.NEVER
        return When.BLOCKED if re.search(r"deferring_client|\$rd", code) else When.ALWAYS

    def _serve(self, listener):
        tests = [When.NEVER]  # a stack, because tests can be nested
        with listener.accept()[0] as suite, suite.makefile(errors="replace") as lines:
            for line in lines:
                event, _, code = line.partition(" ")
                if event == "begin":
                    tests.append(self._when(code))
                elif event == "end":
                    tests.pop()
                elif tests[-1] is When.BLOCKED and self._one_is_blocked():
                    self._there_and_back()
                    with contextlib.suppress(TimeoutError):  # the command's own timeout may have expired
                        until(self._one_is_blocked, 5, "the client is blocked again")
                suite.sendall(b"ok\n")
                pause_s = FIRST_PAUSE_S
                while tests[-1] is When.ALWAYS:
                    self._there_and_back()
                    if select.select([suite], [], [], pause_s)[0]:
                        break
                    pause_s *= 2

    def _one_is_blocked(self):
        return self.leader.info("clients")["blocked_clients"] == "1"

    def _there_and_back(self):
        self.followers.reverse()
        for source, target in itertools.permutations((self.leader, self.followers[0])):
            until(lambda: any(node.call("RAFT.TRANSFER", target.id, timeout=60) == "OK" for node in (source, *self.cluster.nodes)), 60, f"{target} leads")
            self.count += 1
