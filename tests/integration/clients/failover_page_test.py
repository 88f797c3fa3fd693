"""Real clients, configured by the blocks of docs/using/failover.md, behave as that page's tables say. Prints the stalls.

To add a route, give it a section on the page, with a table and a block for each row, and a subclass of Route here."""

import collections
import re
import sys
import time

import pytest

from tests.harness.cluster import HOST, TIME_FACTOR, ClusterTestCase, until
from tests.harness.failover import Application
from tests.harness.pages import blocks_of, section_of
from tests.harness.sidecar import Sidecar

pytestmark = [pytest.mark.long, pytest.mark.timing]

PAGE = "../using/failover.md"

Row = collections.namedtuple("Row", "library transfer crash freeze resends")


class Route:
    """One set of applications lives through all events. Each event begins with the first node as the leader, which is the worst
    case for a client that tries its addresses in order."""

    NODES = 3
    SENTINEL = True
    PASSWORD = "secret"
    # On a busy machine a transaction can outlast the default timeout. The longer one adds 80 ms to each transfer.
    FLAGS = ["--safe_point_timeout_ms=1000", "--slow_leader_transfer=false"]
    HEADING = None
    RESENT = "yes"  # in the table, for a client whose interrupted write succeeds
    WORKLOADS = ["counter", "pipeline", "pop", "lock"]

    @classmethod
    def addresses(cls):
        """Maps each host in the section's blocks to the port that replaces it. May start what else the route needs."""
        raise NotImplementedError

    def judge(self, app, since, planned):
        """What the route promises for every event."""
        self.assertEqual(app.lost_writes(since), [])
        if planned:
            self.assertEqual(app.anomalies(since), {})

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        ports = cls.addresses()
        rows = [Row(*line.split(" | ")) for line in re.findall(r"^\| (.*) \|$", section_of(PAGE, cls.HEADING), re.MULTILINE)[2:]]
        cls.apps = {}
        for row, block in zip(rows, blocks_of(PAGE, cls.HEADING), strict=True):
            block = re.sub(r"(\d+\.0\.0\.\d)(\D+)\d+", lambda found: f"{HOST}{found[2]}{ports[found[1]]}", block)
            cls.apps[row] = Application(cls.cluster, row.library, block, cls.WORKLOADS)
            cls.addClassCleanup(cls.apps[row].close)

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.nodes[0]
        self.await_apps()
        self.transfer_to(self.leader)
        self.await_apps()
        self.began = time.monotonic()

    def transfer_to(self, node):
        until(lambda: self.cluster.call("RAFT.TRANSFER", node.id) == "OK", 20, f"{node} leads")

    def await_apps(self, rows=None):
        since = time.monotonic()
        for row in rows or self.apps:
            until(lambda row=row: self.apps[row].works(since), 30, self.apps[row], pause=0.1)

    def check(self, column=None, planned=False):
        """Waits until the applications have recovered, and compares their stalls with a column of the table."""
        rows = [row for row in self.apps if column is None or getattr(row, column) != "hangs"]
        self.await_apps(rows)
        for row in rows:
            app = self.apps[row]
            stall_s = app.stall_s(self.began)
            print(f"\n  {row.library}: {stall_s:.2f} s, {len(app.errors(self.began))} errors", end=" ", file=sys.stderr)
            with self.subTest(row.library):
                self.judge(app, self.began, planned)
                if column:
                    self.assertLess(stall_s, (2 * float(getattr(row, column).removesuffix(" s")) + 2) * TIME_FACTOR)

    def test_transfers(self):
        for node in reversed(self.cluster.nodes):
            self.await_apps()
            self.transfer_to(node)
        self.check("transfer", planned=True)

    def test_a_rolling_restart(self):
        for node in reversed(self.cluster.nodes):
            self.await_apps()
            self.assertEqual(node.terminate(), 0)
            self.cluster.wait_caught_up(node.start())
        self.check(planned=True)

    def test_the_leader_crashes_and_stays_down(self):
        self.leader.kill()
        self.addCleanup(self.leader.start)
        self.check("crash")

    def test_the_leader_freezes(self):
        self.leader.pause()
        self.addCleanup(self.leader.resume)
        self.check("freeze")

    def test_whether_an_unanswered_write_is_resent(self):
        loops = len(self.apps) * len(self.WORKLOADS)
        with self.leader.connect() as operator:
            self.assertEqual(operator.call("CLIENT", "PAUSE", 60_000, "WRITE"), "OK")
            self.addCleanup(self.leader.call, "CLIENT", "UNPAUSE")

            def paused():
                return re.findall(rb"^id=(\d+) .* flags=\w*b", operator.call("CLIENT", "LIST"), re.MULTILINE)

            until(lambda: len(paused()) >= loops, 10, "each loop has a write in flight")
            for client_id in paused():
                operator.call("CLIENT", "KILL", "ID", client_id)
            operator.call("CLIENT", "UNPAUSE")
        self.check()
        resends = {row.library: "no" if app.errors(self.began, ["counter"]) else self.RESENT for row, app in self.apps.items()}
        self.assertEqual(resends, {row.library: row.resends for row in self.apps})


class Standalone(Route, ClusterTestCase):
    HEADING = "Standalone clients"
    WORKLOADS = [*Route.WORKLOADS, "watch", "watch"]

    @classmethod
    def addresses(cls):
        return {"10.0.0.2": cls.cluster.nodes[1].single_port}


class SidecarProxy(Route, ClusterTestCase):
    HEADING = "The sidecar proxy"
    RESENT = "never needed"
    WORKLOADS = Standalone.WORKLOADS

    @classmethod
    def addresses(cls):
        cls.proxy = cls.enterClassContext(Sidecar(cls.cluster))
        return {"127.0.0.1": cls.proxy.port}

    def judge(self, app, since, planned):
        self.assertEqual((app.lost_writes(since), app.anomalies(since), app.errors(since)), ([], {}, []))
        self.assertEqual(self.proxy.metric("connections_total"), self.proxy.metric("connected_clients"), "a connection was closed")


class Sentinel(Route, ClusterTestCase):
    HEADING = "Sentinel clients"

    @classmethod
    def addresses(cls):
        return {f"10.0.0.{node.id}": node.sentinel_address[1] for node in cls.cluster.nodes}


class ClusterMode(Route, ClusterTestCase):
    HEADING = "Cluster clients"

    @classmethod
    def addresses(cls):
        return {f"10.0.0.{node.id}": node.port for node in cls.cluster.nodes}
