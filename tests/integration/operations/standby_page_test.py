"""standby.md, run as it is written: with TLS and users, a writer, and a round trip of 100 ms between the regions."""

import contextlib
import datetime
import itertools
import re
import subprocess
import threading
import time
import unittest

from tests.chaos.chaos_cluster import Proxy
from tests.harness.cluster import HOST, SERVER, Node, until
from tests.harness.pages import blocks_of, commands_in, filled
from tests.harness.shards import ShardedCluster
from tests.harness.wire import Connection, ConnectionLost
from tests.integration.operations import recovery_pages_test

PAGE = "standby.md"
ROUND_TRIP_MS = 100


class Regions(recovery_pages_test.Site):
    """Three voters, and three learners. What the voters send to the learners passes a proxy, which delays it."""

    def __init__(self, stack):
        self.proxied = {}
        super().__init__(stack, spare=3, settings=f"election_timeout_ms = {10 * ROUND_TRIP_MS}\n")
        self.network = stack.enter_context(contextlib.closing(Proxy(seed=1)))
        self.voters = list(self.cluster.nodes)
        self.learners = [self.add_learner(node_id) for node_id in (4, 5, 6)]

    def examples(self, node):
        return super().examples(node) | self.proxied

    def add_learner(self, node_id):
        settings, add, _ = blocks_of(PAGE, "Setting it up")
        name = f"10.1.0.{node_id}"
        node = self.machines[name] = Node(self.cluster, node_id, self.cluster.spare_ports.pop(0), self.home)
        self.proxied[f"{name}:17001"] = f"{HOST}:{self.network.listen(node_id, node.peer_port)}"
        self.set_links([node], delay_ms=ROUND_TRIP_MS)
        self.configure(name, node)
        own = {"10.1.0.4": name, "node_id = 4": f"node_id = {node_id}", "--id 4": f"--id {node_id}"}
        settings = filled(settings, own).replace("SHARD_ID", self.cluster.shard_id())
        self.set(node, filled(settings, self.examples(node)), without=["cluster"])
        self.cluster.nodes.append(node)
        self.shell(node, "systemctl start raftkv")
        self.shell(self.voters[0], filled(add, own))
        until(lambda: self.knows_users(node), 30, f"{node} has the users")
        return node

    def knows_users(self, node):
        with Connection(node.address, 10, self.cluster.tls) as connection:
            return connection.call("AUTH", "admin", "admin") == "OK"

    def set_links(self, learners, **rules):
        for voter, learner in itertools.product(self.voters, learners):
            self.network.set(voter, learner, **rules)


class Writer(threading.Thread):
    """Appends 0, 1, 2 ... to a list. It repeats a number until that is acknowledged, and confirms every fifth."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster = cluster
        (wait,) = blocks_of(PAGE, "Writes that must survive the region")
        self.wait = wait.split()
        self.acknowledged = self.confirmed = 0  # how many numbers
        self.ending = threading.Event()

    def run(self):
        while not self.ending.is_set():
            with contextlib.suppress(OSError, ConnectionLost), self.cluster.wait_leader(1).connect() as leader:
                while not self.ending.is_set() and isinstance(leader.call("RPUSH", "history", self.acknowledged), int):
                    self.acknowledged += 1
                    if self.acknowledged % 5 == 0 and leader.call(*self.wait) in (3, 4, 5):
                        self.confirmed = self.acknowledged

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        self.join()

    def advance(self, counter, count):
        goal = getattr(self, counter) + count
        until(lambda: getattr(self, counter) >= goal, 30, f"{count} more writes are {counter}")


class StandbyPage(unittest.TestCase):
    def setUp(self):
        self.site = Regions(self.enterContext(contextlib.ExitStack()))

    def history(self):
        """Returns the length of the history that the cluster has. It must be a prefix of what was written."""
        numbers = [int(number) for number, _ in itertools.groupby(self.site.cluster.call("LRANGE", "history", 0, -1))]
        self.assertEqual(numbers, list(range(len(numbers))))
        return len(numbers)

    def test_a_planned_switch_loses_nothing(self):
        site = self.site
        *_, doctor = blocks_of(PAGE, "Setting it up")
        summary = re.sub(r"n\d", r"n\\d", doctor.splitlines()[1])
        until(lambda: re.search(summary, " ".join(site.shell(site.voters[0], commands_in(doctor).rstrip() + " || true").split())), 20, summary, 0.2)
        self.assertEqual(site.shell(site.voters[0], "raftkv-cli status\n").count(" learner "), 3)
        (switch,) = blocks_of(PAGE, "A planned switch")
        with Writer(site.cluster) as writer:
            writer.advance("confirmed", 10)
            site.shell(site.learners[0], switch)
            for node in site.voters:
                node.kill()
            writer.advance("acknowledged", 5)
        self.assertGreaterEqual(self.history(), writer.acknowledged)
        self.assertIn(site.cluster.wait_leader(), site.learners)

    def test_the_loss_of_the_region_keeps_all_writes_that_wait_has_confirmed(self):
        site = self.site
        report, force = blocks_of(PAGE, "When the region is lost")
        with Writer(site.cluster) as writer:
            writer.advance("confirmed", 10)
            site.set_links(site.learners[::2], blocked=1)
            began = time.time()
            writer.advance("confirmed", 10)
            site.set_links(site.learners, blocked=1)
            writer.advance("acknowledged", 10)
            site.lose(*site.voters)
            ended = time.time()

        def last_entry(node):
            index, term, moment = re.search(r"last log index +(\d+) \(term (\d+)\)\s+last entry at +(\S+)", site.shell(node, report)).groups()
            return int(term), int(index), datetime.datetime.fromisoformat(moment).timestamp()

        reports = {node: last_entry(node) for node in site.learners}
        chosen = max(reports, key=reports.get)
        self.assertIs(chosen, site.learners[1])
        self.assertTrue(began - 1 < reports[chosen][2] < ended + 1, (began, reports, ended))
        site.shell(chosen, force)
        self.assertIn(self.history(), range(writer.confirmed, writer.acknowledged))
        self.assertEqual(site.cluster.call("SET", "after", "the loss"), "OK")


class FailedSwitch(unittest.TestCase):
    def test_no_voter_is_removed_after_a_step_has_failed(self):
        (switch,) = blocks_of(PAGE, "A planned switch")
        for failing in ("members promote --id 5", "transfer --to 4"):
            cli = f'raftkv-cli() {{ echo "$*"; [ "$*" != "{failing}" ]; }}\n'
            calls = subprocess.run(["bash", "-c", cli + switch], capture_output=True, text=True).stdout
            self.assertEqual(calls.splitlines()[-1], failing)


class StandbyOfShards(unittest.TestCase):
    def lose_the_region(self, second_learner_sees_the_move):
        """Moves slots from shard 1 to shard 2, and forces the learner of each. Returns the result of shards create."""
        self.sharded = sharded = self.enterContext(ShardedCluster(2, nodes=1, spare=1))
        learners = {number: cluster.new_node(2) for number, cluster in sharded.shards.items()}
        for number, node in learners.items():
            where = f"--client={HOST}:{node.port}", f"--peer={HOST}:{node.peer_port}"
            added = sharded.run_cli("members", "add", f"--shard={number}", "--id=2", *where, "--no_promote")
            self.assertEqual(added.returncode, 0, added)
        self.assertEqual(sharded.call("SET", "b", "moved"), "OK")  # slot 3300
        sharded.shards[2].wait_caught_up(learners[2])
        if not second_learner_sees_the_move:
            learners[2].kill()
        sharded.change("move", "3300", "--to", 2)
        for number, node in learners.items():
            if node.alive():
                sharded.shards[number].wait_caught_up(node)
        for node in sharded.nodes:
            if node.alive():
                node.kill()
        for node in learners.values():
            force = [SERVER, "--force_new_cluster", "--yes_i_accept_data_loss", *node.arguments()[1:]]
            report = subprocess.run(force, check=True, capture_output=True, text=True).stdout
            node.cluster.known_shard_id = re.search(r"new shard ID +(\w+)", report)[1]
            node.cluster.nodes = [node.start()]
        return sharded.run_cli("shards", "create", *map(sharded.address_of, sharded.shards))

    def test_forced_learners_become_a_cluster_again(self):
        created = self.lose_the_region(second_learner_sees_the_move=True)
        self.assertEqual(created.returncode, 0, created)
        self.assertEqual(self.sharded.call("GET", "b"), b"moved")

    def test_slots_that_a_learner_has_missed_are_named(self):
        created = self.lose_the_region(second_learner_sees_the_move=False)
        self.assertNotEqual(created.returncode, 0, created)
        self.assertIn("none of these shards owns slots 3300", " ".join(created.stderr.split()))
