"""raftkv-cli shards create, add and replace: what they join, and what they refuse."""

import shutil
import subprocess
import unittest

import pytest

from tests.harness.cluster import TIME_FACTOR, until
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.wire import Connection, ErrorReply

pytestmark = pytest.mark.long

SHORT_TIMEOUT = f"--timeout_ms={round(3000 * TIME_FACTOR)}"
LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)"


class JoiningTestCase(unittest.TestCase):
    def start(self, *numbers, **options):
        """Starts clusters that have not joined."""
        self.sharded = self.enterContext(ShardedCluster(0, nodes=1, **options))
        self.shards = self.sharded.shards
        for number in numbers:
            self.sharded.start_shard(number)
        return [self.sharded.address_of(number) for number in numbers]

    def as_single_cluster(self, number, *commands):
        """A shard that waits takes no users or libraries. But it may have been an ordinary cluster before."""
        cluster = self.shards[number]
        for flags in (["--shard=1"], []):
            cluster.nodes[0].terminate()
            cluster.nodes[0].flags = flags
            cluster.start()
            for command in commands if flags else ():
                self.assertNotIsInstance(cluster.call(*command), ErrorReply)

    def states(self):
        running = [cluster for cluster in self.shards.values() if cluster.nodes[0].alive()]
        return [(state["phase"], state["record"].count("\nshard ")) for state in map(shard_state, running)]

    def assert_refused(self, reason, *args):
        before = self.states()
        done = self.sharded.run_cli("shards", *args)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(reason, done.stderr)
        self.assertEqual(self.states(), before)


class Create(JoiningTestCase):
    def test_bad_input_changes_nothing_and_a_repetition_is_safe(self):
        a, b, c = self.start(1, 2, 3)
        self.assert_refused("shard 1 is missing", "create", b, c)
        self.assert_refused("is specified twice", "create", a, b, b)
        self.assert_refused("with spaces, not commas", "create", f"{a},{b}")
        self.shards[1].call("SET", "k", "v")
        self.assert_refused("contains 1 key,", "create", a, b)
        self.shards[1].call("DEL", "k")
        self.as_single_cluster(2, ("FUNCTION", "LOAD", LIBRARY), ("ACL", "SETUSER", "reader", "on"))
        self.shards[1].call("ACL", "SETUSER", "writer", "on")
        self.assert_refused("defines user reader", "create", a, b)
        self.shards[1].call("ACL", "SETUSER", "reader", "on")
        self.assert_refused("defines library greetings", "create", a, b)
        self.shards[1].call("ACL", "DELUSER", "reader")
        for _ in range(2):
            self.sharded.change("create", b, a, "--force")
            slots = {number: shard["slots"] for number, shard in self.sharded.listing().items()}
            self.assertEqual(slots, {1: "0-8191", 2: "8192-16383"})
        self.assertEqual(self.shards[2].call("ACL", "USERS"), [b"default", b"writer"])
        self.assert_refused("is not part of the cluster", "create", a, b, c)


class Add(JoiningTestCase):
    def test_a_single_cluster_is_warned_of_programs_that_would_break(self):
        _, new = self.start(1, 2, single=True)
        node = self.shards[1].nodes[0]
        with Connection((node.host, node.single_port), 10) as plain:
            plain.call("SET", "a", 1)
            self.assert_refused("there is 1 client on the standalone and Sentinel ports", "add", new)
        node.call("MGET", "a", "b")
        self.assert_refused("At least 1 call made since the nodes started would have failed", "add", new)
        with Connection((node.host, node.port), 10) as client:
            for command in (["MULTI"], ["PING"], ["GET", "a"], ["GET", "b"], ["EXEC"]):
                client.call(*command)
            for _ in range(1000):
                client.call("MGET", "{a}1", "{a}2")
            for _ in range(61):  # of a frequent command only a sample is checked
                client.call("MGET", "a", "b")
        self.assert_refused("At least 3 calls made since the nodes started would have failed", "add", new)
        node.call("FUNCTION", "LOAD", LIBRARY)
        self.as_single_cluster(2, ("ACL", "SETUSER", "own", "on"))
        self.assertIn("ACL users were not copied", self.sharded.change("add", new, "--force"))
        self.sharded.change("add", new)
        self.assertEqual([shard["slot_count"] for shard in self.sharded.listing().values()], [16384, 0])
        self.assertEqual(self.shards[2].call("FCALL", "greet", 0), b"hello")
        self.assertEqual(self.sharded.call("GET", "a"), b"1")

    def test_a_cluster_that_does_not_fit_is_refused(self):
        self.start(1, 2)
        self.sharded.create()
        other = self.enterContext(ShardedCluster(0, nodes=1))
        other.start_shard(1)
        other.start_shard(2)
        other.start_shard(3, ["--databases=4"])
        self.assert_refused("needs its own shard number", "add", other.address_of(1))
        self.assert_refused("number that is already in use", "add", other.address_of(2))
        self.assert_refused("has databases = 4", "add", other.address_of(3))
        self.assertIn("not at the new shard", other.shards[2].run_cli("shards", "add", other.address_of(2)).stderr)
        other.change("add", other.address_of(2))
        self.assert_refused("belongs to a different cluster", "add", other.address_of(2))

    @pytest.mark.ci
    def test_a_cluster_with_keys_neither_becomes_nor_replaces_a_shard(self):
        self.start(1, 2, 3)
        self.as_single_cluster(3, ("SET", "k", "v"))
        self.sharded.change("add", self.sharded.address_of(2))
        self.assert_refused("contains 1 key,", "add", self.sharded.address_of(3), "--force")
        self.shards[2].nodes[0].kill()
        self.sharded.start_shard(2)
        self.as_single_cluster(2, ("SET", "k", "v"))
        self.assert_refused("with an empty one", "replace", self.sharded.address_of(2), "--yes_i_accept_data_loss", SHORT_TIMEOUT)

    @pytest.mark.ci
    def test_a_shard_without_the_password_is_refused_and_opens_no_other(self):
        self.start(1, 2, password="secret")
        second = self.shards[2]

        def restart(flags):
            second.nodes[0].terminate()
            second.nodes[0].flags, second.password = flags, None if flags else "secret"
            second.start()

        restart(["--requirepass_file="])
        self.assert_refused("does not require a password", "add", self.sharded.address_of(2))
        restart([])
        self.sharded.change("add", self.sharded.address_of(2))
        restart(["--requirepass_file="])
        self.assertEqual(second.call("ACL", "SETUSER", "intruder", "on").code, "NOPERM")
        self.assert_refused("does not require a password", "rebalance")

    def test_a_shard_with_another_secret_is_not_added(self):
        self.start(1)
        stranger = self.enterContext(ShardedCluster(0, nodes=1))
        stranger.start_shard(2)
        for flags in (["--dry_run"], []):
            self.assert_refused("the same cluster secret", "add", stranger.address_of(2), SHORT_TIMEOUT, *flags)
        self.assertEqual([shard_state(one)["phase"] for one in (self.shards[1], stranger.shards[2])], ["single", "waiting"])

    def test_a_founder_with_another_secret_is_refused(self):
        (first,) = self.start(1)
        stranger = self.enterContext(ShardedCluster(0, nodes=1))
        stranger.start_shard(2)
        self.assert_refused("the same cluster secret", "create", first, stranger.address_of(2), SHORT_TIMEOUT)

    def test_the_warning_covers_scripts_transactions_and_commands_that_see_one_shard(self):
        _, new = self.start(1, 2)
        node = self.shards[1].nodes[0]
        calls = {
            "would have failed": [
                [("EVAL", "return redis.call('GET', 'undeclared')", 0)],
                [("EVAL", "return redis.call('MGET', KEYS[1], 'b')", 1, "a")],
                [("EVAL", "return redis.call('SWAPDB', 0, 1)", 0)],
                [("EVAL", "#!lua flags=no-cluster\nreturn 1", 0)],
                [("MULTI",), ("FUNCTION", "FLUSH"), ("EXEC",)],
            ],
            "at a time: KEYS": [[("EVAL", "return redis.call('KEYS', '*')", 0)]],
            "at a time: SCAN, SCRIPT LOAD": [[("SCAN", 0), ("SCRIPT", "LOAD", "return 1")]],
            "keyspace notifications": [[("CONFIG", "SET", "notify-keyspace-events", "Ex")]],
        }
        for reason, programs in calls.items():
            for program in programs:
                node.call("CONFIG", "RESETSTAT")
                node.call("EVAL", "return redis.call('MGET', KEYS[1], '{a}2')", 1, "a")
                self.assertEqual(self.sharded.change("add", new, "--dry_run"), "Shard 2 would be added.\n")
                with node.connect() as client:
                    for command in program:
                        client.call(*command)
                done = self.sharded.run_cli("shards", "add", new, "--dry_run")
                self.assertIn(reason, done.stdout + done.stderr)
                self.assertEqual(done.returncode, reason == "would have failed")

    def test_subscribers_of_a_removed_shard_are_disconnected_and_redirected(self):
        self.start(1)
        node = self.sharded.add(2).wait_leader()
        with node.connect() as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            self.sharded.change("remove", 2)
            self.assertTrue(subscriber.closed_within(10))
        self.assertEqual(node.call("SUBSCRIBE", "news").code, "MOVED")

    def test_a_lost_shard_without_slots_is_removed_by_force(self):
        self.start(1)
        self.sharded.add(2).nodes[0].kill()
        until(lambda: b"master,fail?" in self.shards[1].call("CLUSTER", "NODES"), 20, "the lost shard is shown")
        self.assert_refused("use --force", "remove", 2, SHORT_TIMEOUT)
        self.assertEqual(self.sharded.run_cli("shards", "remove", 2, "--force", SHORT_TIMEOUT).returncode, 0)
        self.assertEqual(shard_state(self.shards[1])["phase"], "single")


class AfterALoss(JoiningTestCase):
    def setUp(self):
        self.addresses = self.start(1, 2, 3)
        self.sharded.create()
        self.keys = {number: self.sharded.key_of(number) for number in self.shards}
        for key in self.keys.values():
            self.sharded.call("SET", key, "old")

    def back_up(self, number):
        node = self.shards[number].nodes[0]
        node.terminate()
        subprocess.run(["cp", "-a", "--sparse=always", node.data_dir, node.data_dir + ".old"], check=True)
        self.shards[number].start()

    def lose(self, number, restores=True):
        """Starts the shard from its backup, or else from its present data, with a new cluster id."""
        node = self.shards[number].nodes[0]
        node.kill()
        if restores:
            shutil.rmtree(node.data_dir)
            shutil.move(node.data_dir + ".old", node.data_dir)
        subprocess.run([*node.arguments(), "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True)
        self.shards[number].start()
        self.assertEqual(shard_state(self.shards[number])["phase"], "detached")

    def test_replaced_shards_get_the_slots_and_users_that_the_others_know(self):
        self.back_up(1)
        self.back_up(2)
        self.sharded.change("move", "0-5460", "--to", 3)
        self.assertEqual(self.sharded.call("DEL", self.keys[1]), 1)
        self.assertEqual(self.shards[1].call("ACL", "SETUSER", "later", "on"), "OK")
        self.lose(1)
        self.lose(2)
        self.assert_refused("--yes_i_accept_data_loss", "replace", *self.addresses[:2])
        self.assert_refused("replace both in one command", "replace", self.addresses[0], "--yes_i_accept_data_loss")
        self.assert_refused("is not part of the cluster", "create", *self.addresses)
        for _ in range(2):
            self.sharded.change("replace", *self.addresses[:2], "--yes_i_accept_data_loss")
        self.assertEqual([shard["slot_count"] for shard in self.sharded.listing().values()], [0, 5461, 10923])
        self.assertIn(b"later", self.shards[1].call("ACL", "USERS"))
        self.assertEqual(self.shards[2].call("ACL", "DELUSER", "later"), 1)
        self.sharded.change("move", "0-5460", "--to", 1)
        self.assertEqual([self.sharded.call("GET", key) for key in self.keys.values()], [None, b"old", b"old"])

    def test_an_empty_replacement_of_shard_1_is_refused_once_it_has_taken_a_write(self):
        self.shards.pop(1).nodes[0].kill()
        empty = self.sharded.start_shard(1)
        replace = ("replace", self.sharded.address_of(1), "--yes_i_accept_data_loss")
        self.assertEqual(empty.call("SET", self.keys[2], "stray"), "OK")
        self.assert_refused("contains keys, but was not restored", *replace)
        self.assertEqual(empty.call("FLUSHALL"), "OK")
        self.sharded.change(*replace)
        self.assertEqual(empty.call("GET", self.keys[2]).code, "MOVED")

    def test_a_replacement_with_half_of_an_import_says_so(self):
        source, target = self.shards[1], self.shards[2]
        epoch = source.call("RAFT.SHARD", "FENCE", "0-99")
        self.assertEqual(target.call("RAFT.SHARD", "LEARN", shard_state(source)["record"].split("\n", 1)[1]), "OK")
        self.assertEqual(target.call("RAFT.SHARD", "IMPORT", "token", "0-99", epoch), "OK")
        self.back_up(2)
        self.sharded.change("abort")
        self.sharded.change("move", "0-199", "--to", 2)
        self.lose(2)
        self.assert_refused("--shard 2 --slots 0-199 ", "replace", self.addresses[1], "--yes_i_accept_data_loss")
        before = self.states()
        for flag in ("--dry_run", "--yes_i_accept_data_loss"):
            self.assertEqual(self.states(), before)
            report = self.sharded.change("replace", self.addresses[1], "--force", flag)
            self.assertRegex(report, "100-199: no data for these.*\n  0-99: captured in the middle of a slot move.*\n  5461-10921: rolled back to")

    def test_restored_shards_whose_slots_overlap_are_not_joined(self):
        """Two histories of shard 1 have handed the same slots to different shards."""
        # The copies are of one moment, so that neither shows the other to be outdated.
        for shard in self.shards.values():
            shard.kill_all()
        for shard in self.shards.values():
            shutil.copytree(shard.nodes[0].data_dir, shard.nodes[0].data_dir + ".old")
            shard.start()
        self.sharded.change("move", "0-99", "--to", 2)
        for shard in self.shards.values():
            shard.kill_all()
        for number in (1, 3):
            data = self.shards[number].nodes[0].data_dir
            shutil.rmtree(data)
            shutil.move(data + ".old", data)
            self.shards[number].start()
        moved = self.sharded.run_cli("shards", "move", "0-99", "--to", 3, SHORT_TIMEOUT)
        self.assertEqual(moved.returncode, 0, moved.stderr)
        for number in self.shards:
            self.lose(number, restores=False)
        self.assert_refused("owns slots 0-99, but so does another shard", "create", *self.addresses)

    def test_restored_shards_are_joined_only_with_all_slots(self):
        self.back_up(2)
        self.sharded.change("move", "5461-10921", "--to", 3)
        self.sharded.call("SET", self.keys[2], "new")
        for number in self.shards:
            self.lose(number, restores=number == 2)
        self.assert_refused("none of these shards owns slots 10922-16383", "create", *self.addresses[:2])
        self.sharded.change("create", *self.addresses)
        self.assertEqual([self.sharded.call("GET", key) for key in self.keys.values()], [b"old", b"new", b"old"])
        until(lambda: self.shards[2].call("DBSIZE") == 0, 10, "the shard with the lower epoch has deleted its copy")
        self.lose(1, restores=False)
        self.assert_refused("does not have the keys for slots 5461-16383", "create", self.addresses[0])
        self.assertIn("5461-16383", self.sharded.change("create", self.addresses[0], "--force"))
        self.assertEqual(self.shards[1].call("MGET", self.keys[1], self.keys[2]), [b"old", None])
