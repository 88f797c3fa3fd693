"""raftkv-cli shards create, add and replace: what they join, and what they refuse."""

import unittest

from tests.harness.cluster import main
from tests.harness.shards import Deployment, shard_state
from tests.harness.wire import Connection

LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)"


class JoiningTestCase(unittest.TestCase):
    def start(self, *numbers, **options):
        """Starts clusters that have not joined."""
        self.deployment = self.enterContext(Deployment(0, nodes=1, **options))
        self.shards = self.deployment.shards
        for number in numbers:
            self.deployment.start_shard(number)
        return [self.deployment.address_of(number) for number in numbers]

    def states(self):
        running = [cluster for cluster in self.shards.values() if cluster.nodes[0].alive()]
        return [(state["phase"], state["record"].count("\nshard ")) for state in map(shard_state, running)]

    def assert_refused(self, reason, *args):
        before = self.states()
        done = self.deployment.run_cli("shards", *args)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(reason, done.stderr)
        self.assertEqual(self.states(), before)


class Create(JoiningTestCase):
    def test_bad_input_changes_nothing_and_a_repetition_is_safe(self):
        a, b, c = self.start(1, 2, 3)
        self.assert_refused("shard 1 is missing", "create", b, c)
        self.assert_refused("is given twice", "create", a, b, b)
        self.shards[1].call("SET", "k", "v")
        self.assert_refused("has 1 keys", "create", a, b)
        self.shards[1].call("DEL", "k")
        self.shards[2].call("FUNCTION", "LOAD", LIBRARY)
        self.assert_refused("its own library greetings", "create", a, b)
        self.shards[1].call("FUNCTION", "LOAD", LIBRARY)
        self.shards[1].call("ACL", "SETUSER", "writer", "on")
        self.shards[2].call("ACL", "SETUSER", "reader", "on")
        self.assert_refused("its own user reader", "create", a, b)
        for _ in range(2):
            self.deployment.change("create", b, a, "--force")
            slots = {number: shard["slots"] for number, shard in self.deployment.listing().items()}
            self.assertEqual(slots, {1: "0-8191", 2: "8192-16383"})
        self.assertEqual(self.shards[2].call("ACL", "USERS"), [b"default", b"writer"])
        self.assert_refused("is not in the deployment", "create", a, b, c)


class Add(JoiningTestCase):
    def test_a_single_cluster_is_warned_of_programs_that_would_break(self):
        _, new = self.start(1, 2, single=True)
        node = self.shards[1].nodes[0]
        with Connection((node.host, node.single_port), 10) as plain:
            plain.call("SET", "a", 1)
            self.assert_refused("1 clients are at a standalone", "add", new)
        node.call("MGET", "a", "b")
        self.assert_refused("1 calls would have failed", "add", new)
        node.call("FUNCTION", "LOAD", LIBRARY)
        self.deployment.change("add", new, "--force")
        self.deployment.change("add", new)
        self.assertEqual([shard["slot_count"] for shard in self.deployment.listing().values()], [16384, 0])
        self.assertEqual(self.shards[2].call("FCALL", "greet", 0), b"hello")
        self.assertEqual(self.deployment.call("GET", "a"), b"1")

    def test_a_cluster_that_does_not_fit_is_refused(self):
        self.start(1, 2)
        self.deployment.create()
        other = self.enterContext(Deployment(0, nodes=1))
        other.start_shard(1)
        other.start_shard(2)
        other.start_shard(3, ["--databases=4"])
        self.assert_refused("needs a number of its own", "add", other.address_of(1))
        self.assert_refused("number that is taken", "add", other.address_of(2))
        self.assert_refused("has databases = 4", "add", other.address_of(3))
        other.change("add", other.address_of(2))
        self.assert_refused("belongs to another deployment", "add", other.address_of(2))


if __name__ == "__main__":
    main()
