"""A revoked user gets nothing from a node that is behind: while it loads, joins, is cut off, or has lost its users."""

import contextlib
import pathlib
import time
import unittest

from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, Cluster, ClusterTestCase, until
from tests.harness.wire import Connection, ConnectionLost, ErrorReply

ALL = ("~*", "&*", "+@all")
PATIENCE_S = 20 * TIME_FACTOR
CLOSED = (ConnectionLost, ConnectionError)


def connect(node):
    """As soon as the port is open, and without a login."""

    def attempt():
        with contextlib.suppress(OSError):
            return Connection(node.address, PATIENCE_S)

    return until(attempt, 20, f"{node} listens", pause=0.001)


def wait_for_file(node, text):
    path = pathlib.Path(node.data_dir, "users")
    until(lambda: path.exists() and text in path.read_bytes(), 20, "the node has written its users")


class HealthyFollower(ClusterTestCase):
    NODES = 3
    FLAGS = ONE_LEADER

    def test_a_subscriber_gets_no_message_from_after_it_lost_the_channel(self):
        leader, (node, other) = self.cluster.wait_leader(agreed=True), self.cluster.followers()
        for publisher in (leader, other, node) * 3:
            leader.call("ACL", "SETUSER", "reader", "on", ">p", *ALL)
            with connect(node) as revoked, node.connect() as entitled, publisher.connect() as publishing:
                self.cluster.wait_caught_up(node)
                self.assertEqual(revoked.call("AUTH", "reader", "p"), "OK")
                for subscriber in (revoked, entitled):
                    subscriber.call("SUBSCRIBE", "news")
                leader.call("ACL", "SETUSER", "reader", "resetchannels")
                self.assertIsInstance(publishing.call("PUBLISH", "news", "secret"), int)
                self.assertEqual(entitled.read()[-1], b"secret")
                self.assertRaises(CLOSED, revoked.read)

    def test_a_change_of_users_waits_for_a_silent_follower_but_not_forever(self):
        leader, (silent, _) = self.cluster.wait_leader(agreed=True), self.cluster.followers()
        self.cluster.wait_caught_up(silent)
        leader.call("ACL", "SETUSER", "heard")
        election_timeout_s = int(leader.call("CONFIG", "GET", "election_timeout_ms")[1]) / 1000
        began = time.monotonic()
        silent.pause()
        self.addCleanup(silent.resume)
        self.assertEqual(leader.call("ACL", "SETUSER", "unheard", timeout=PATIENCE_S), "OK")
        self.assertGreater(time.monotonic() - began, election_timeout_s / 4)

    def test_further_changes_wait_so_that_the_followers_can_acknowledge_the_latest(self):
        leader, (silent, _) = self.cluster.wait_leader(agreed=True), self.cluster.followers()
        self.cluster.wait_caught_up(silent)
        leader.call("ACL", "SETUSER", "acknowledged")

        def executed():
            return int(leader.info("commandstats")["cmdstat_acl|setuser"].split(",")[0].removeprefix("calls="))

        election_timeout_s = int(leader.call("CONFIG", "GET", "election_timeout_ms")[1]) / 1000
        before, began = executed(), time.monotonic()
        silent.pause()
        self.addCleanup(silent.resume)
        admins = [self.enterContext(connect(leader)) for _ in range(2)]
        for number, admin in enumerate(admins, 1):
            admin.send("ACL", "SETUSER", f"user{number}")
            until(lambda n=number: executed() == before + n, PATIENCE_S, "the leader has executed the change")
        self.assertGreater(time.monotonic() - began, election_timeout_s / 4)
        self.assertEqual([admin.read() for admin in admins], ["OK", "OK"])

    def test_a_new_password_leaves_confirmed_logins_alone(self):
        leader = self.cluster.wait_leader(agreed=True)
        for node in (leader, self.cluster.followers()[0]):
            leader.call("ACL", "SETUSER", "app", "on", ">old", *ALL)
            with connect(node) as app:
                self.assertEqual([app.call("AUTH", "app", "old"), app.call("READONLY")], ["OK", "OK"])
                for _ in range(2):  # the rounds of these reads follow that of the login
                    self.assertIsNone(app.call("GET", "a"))
                leader.call("ACL", "SETUSER", "app", "resetpass", ">new")
                self.assertIsNone(app.call("GET", "a"))

    def test_an_external_replica_gets_no_write_from_after_its_deletion(self):
        leader = self.cluster.wait_leader(agreed=True)
        leader.call("ACL", "SETUSER", "replica", "on", ">p", "+sync")
        with connect(leader) as replica, leader.connect() as admin:
            replica.call("AUTH", "replica", "p")
            replica.send("SYNC")
            received = b""
            while b"before" not in received:
                admin.call("SET", "marker", "before")
                received += replica.socket.recv(1 << 20)
            admin.pipeline([("ACL", "DELUSER", "replica"), ("SET", "marker", "secret")])
            with contextlib.suppress(ConnectionError):
                while more := replica.socket.recv(1 << 20):
                    received += more
            self.assertNotIn(b"secret", received)


class NodeThatIsBehind(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, password="first", spare=1))
        self.assertEqual(self.cluster.call("ACL", "SETUSER", "admin", "on", ">admin", *ALL), "OK")
        self.cluster.user, self.cluster.password = "admin", "admin"
        self.cluster.call("ACL", "SETUSER", "default", "off")
        self.cluster.call("ACL", "SETUSER", "former", "on", ">leaked", *ALL)
        self.node = self.cluster.followers()[0]
        wait_for_file(self.node, b"former")

    @contextlib.contextmanager
    def restarted_alone(self):
        others = [node for node in self.cluster.nodes if node is not self.node]
        for node in others:
            node.pause()
        self.node.start()
        try:
            yield
        finally:
            for node in others:
                node.resume()

    def test_while_it_loads_it_gives_a_deleted_user_neither_entries_nor_control(self):
        for part in range(8):
            self.cluster.call("EVAL", "for i = 1, 25000 do redis.call('SET', ARGV[1] .. ':' .. i, i) end", 0, part)
        self.cluster.wait_caught_up(self.node)
        self.assertEqual(self.node.call("SAVE", timeout=PATIENCE_S), "OK")
        self.node.kill()
        self.cluster.call("ACL", "DELUSER", "former")
        self.cluster.call("SET", "card", "secret")
        self.node.start()
        with connect(self.node) as reader, connect(self.node) as changer:
            for connection in (reader, changer):
                connection.send("AUTH", "former", "leaked")
            changer.send("CONFIG", "SET", "acllog-max-len", 7)
            with contextlib.suppress(*CLOSED):
                reply = reader.read()
                while not isinstance(reply, ErrorReply):
                    self.assertNotIn("secret", str(reply))
                    last = reply[2] if isinstance(reply, list) else 0
                    reply = reader.call("RAFT.BACKUP", "LOG", max(last - 1, 0), 1 << 20)
        self.cluster.wait_caught_up(self.node)
        self.assertEqual(self.node.call("CONFIG", "GET", "acllog-max-len")[1], b"128", self.node.log_tail())

    def test_a_login_with_a_revoked_password_ends_when_the_node_catches_up(self):
        self.node.kill()
        self.cluster.call("ACL", "SETUSER", "former", "resetpass", ">new")
        with self.restarted_alone():
            thief, admin = self.enterContext(connect(self.node)), self.enterContext(connect(self.node))
            self.assertEqual([thief.call("AUTH", "former", "leaked"), admin.call("AUTH", "admin", "admin")], ["OK", "OK"])
            until(lambda: admin.call("CONFIG", "SET", "timeout", 0) == "OK", 20, "a node without a quorum can be administered")
        self.assertTrue(thief.closed_within(PATIENCE_S))
        self.assertEqual(admin.call("PING"), "PONG")

    def test_without_its_file_of_users_it_admits_nobody_until_it_has_learned_them(self):
        self.node.kill()
        pathlib.Path(self.node.data_dir, "users").unlink()
        with self.restarted_alone(), connect(self.node) as stranger:
            for command in (("AUTH", "first"), ("INFO",), ("AUTH", "admin", "admin")):
                self.assertRegex(stranger.call(*command), "^LOADING the users file is missing")
        wait_for_file(self.node, b"former")
        self.assertEqual(self.node.call("PING"), "PONG")
        self.assertNotIn("failed to log in", self.node.log_tail(1000))

    def test_before_it_has_joined_the_first_password_does_not_control_it(self):
        new = self.cluster.new_node(4)
        with connect(new) as early:
            self.assertEqual(early.call("AUTH", "first"), "OK")
            self.assertRegex(early.call("CONFIG", "SET", "acllog-max-len", 7), "^TRYAGAIN")
            self.assertRegex(early.call("ACL", "LOG", "RESET"), "^TRYAGAIN")
            self.assertRegex(early.pipeline([["MULTI"], ["CLIENT", "PAUSE", 1], ["EXEC"]])[-1], "^EXECABORT")
            added = self.cluster.run_cli("members", "add", "--id", "4", "--client", f"{HOST}:{new.port}", "--peer", f"{HOST}:{new.peer_port}")
            self.assertEqual(added.returncode, 0, added.stdout + added.stderr)
            self.assertTrue(early.closed_within(PATIENCE_S))
        self.assertEqual(new.call("CONFIG", "SET", "acllog-max-len", 7), "OK")
