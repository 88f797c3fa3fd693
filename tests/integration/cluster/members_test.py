"""Members are added and removed while clients write. No acknowledged write may be lost, clients must find the
leader, and invalid changes must be refused with a clear error."""

import json
import shutil
import time
import unittest

import pytest

from tests.harness.cluster import HOST, ONE_LEADER, PEER_OFFSET, TIME_FACTOR, Cluster, until
from tests.harness.load import Bench, Load, check_writes
from tests.harness.wire import ErrorReply, encode

# A node that is going to campaign does so within twice the election timeout of ONE_LEADER.
ELECTION_WINDOW_S = 7 * TIME_FACTOR


def members(cluster, node=None):
    """The roles by id, according to `node` (the leader)."""
    node = node or cluster.wait_leader()
    fields = node.call("RAFT.MEMBERS", "LIST")
    listed = dict(zip(fields[0::2], fields[1::2]))[b"members"]
    each = [dict(zip(one[0::2], one[1::2])) for one in listed]
    return {one[b"id"]: one[b"role"].decode() for one in each}


class Members(unittest.TestCase):
    def cli(self, cluster, *args, code=0, seconds=60):
        result = cluster.run_cli(*args, seconds=seconds)
        self.assertEqual(result.returncode, code, result)
        return result

    def add(self, cluster, node, *flags, **more):
        where = ("--client", f"{HOST}:{node.port}", "--peer", f"{HOST}:{node.peer_port}")
        return self.cli(cluster, "members", "add", "--id", str(node.id), *where, *flags, **more)

    @pytest.mark.timing
    def test_nodes_come_and_go_under_load(self):
        with Cluster(3, spare=2) as cluster, Load(cluster) as load, Bench(cluster, 14) as bench:
            load.wait_acknowledged_after(0, seconds=10)
            for node_id in (4, 5):
                node = cluster.new_node(node_id)
                until(node.answers, 20, f"{node} answers")
                refusal = node.call("SET", "x", "y")
                self.assertTrue(refusal.startswith("CLUSTERDOWN node"), refusal)
                out = self.add(cluster, node)
                self.assertIn(f"node {node_id} is now a voter", out.stdout)
            self.assertEqual(members(cluster), {i: "voter" for i in range(1, 6)})
            for node in cluster.nodes:
                until(lambda node=node: len(members(cluster, node)) == 5, 10, f"{node} knows all five")
                self.assertEqual(node.call("CLUSTER", "NODES").decode().count("\n"), 5)
            # The leader is removed, and then another node.
            leader = cluster.wait_leader(agreed=True)
            self.cli(cluster, "members", "remove", "--id", str(leader.id))
            self.assertNotIn(leader.id, members(cluster, self.leader_besides(cluster, leader)))
            self.see_off(cluster, leader)
            gone = cluster.followers()[0]
            self.cli(cluster, "members", "remove", "--id", str(gone.id))
            self.see_off(cluster, gone)
            self.assertEqual(len(members(cluster)), 3)
            outcome = bench.check(self)
            records = load.finish()
            counts = check_writes(self, cluster, records)
            print(
                f"\nadd, add, remove the leader, remove: longest gap of a client {outcome['longest_gap_ms']:.0f} ms; "
                "other writers: acknowledged %d, refused %d, unknown %d" % counts,
                flush=True,
            )
            for node in cluster.nodes:
                cluster.wait_caught_up(node)

    @staticmethod
    def leader_besides(cluster, node):
        return cluster.wait_leader(besides=node)

    def see_off(self, cluster, node):
        """Checks that a removed node knows that it is removed and refuses commands, and stops it."""
        until(lambda: node.raft()["raft_membership"] == "removed", 20, f"{node} knows that it is removed")
        refusal = node.call("SET", "removed", "x")
        self.assertTrue(refusal.startswith("CLUSTERDOWN node"), refusal)
        before = node.raft()["raft_elections_started"]
        time.sleep(1.0)
        self.assertEqual(node.raft()["raft_elections_started"], before)
        self.assertIn("is no longer a member of the cluster", node.log_tail(200))
        node.terminate()
        cluster.nodes.remove(node)
        cluster.addresses = [other.address for other in cluster.nodes]

    def test_members_are_kept_over_restarts(self):
        with Cluster(3, spare=1) as cluster:
            node = cluster.new_node(4)
            until(node.answers, 20, f"{node} answers")
            self.add(cluster, node)
            for one in cluster.nodes:
                one.terminate()
            for one in cluster.nodes:
                one.start()
            cluster.wait_all()
            self.assertEqual(members(cluster), {i: "voter" for i in range(1, 5)})
            # The flags of the first three nodes still name three members.
            self.assertIn("The stored membership takes precedence", cluster.nodes[0].log_tail(200))

    def test_a_node_whose_directory_was_lost_is_replaced(self):
        with Cluster(3) as cluster:
            self.assertEqual(cluster.call("SET", "kept", "yes"), "OK")
            lost = cluster.followers()[0]
            lost.kill()
            fresh = cluster.new_node(6, port=lost.port)
            until(fresh.answers, 20, f"{fresh} answers")
            out = self.cli(
                cluster, "members", "replace", "--id", str(lost.id), "--new_id", "6",
                "--client", f"{HOST}:{fresh.port}", "--peer", f"{HOST}:{fresh.peer_port}",
            )
            self.assertIn(f"node 6 has replaced node {lost.id} as a voter", out.stdout)
            leader = cluster.wait_leader()
            until(lambda: f"n6 replaced n{lost.id}." in str(leader.call("RAFT.EVENTS")), 5, "the event")
            cluster.wait_caught_up(fresh)
            with fresh.connect() as connection:
                self.assertEqual(connection.call("READONLY"), "OK")
                self.assertEqual(connection.call("GET", "kept"), b"yes")
            # The new node must count: after another node has ended, the two others are a majority.
            others = [node for node in cluster.followers() if node is not fresh]
            others[0].kill()
            self.assertEqual(cluster.call("SET", "kept", "still"), "OK")

    def move(self, cluster, node):
        """Follows docs/operating/members.md, "Moving a node to another address"."""
        port = cluster.spare_ports.pop(0)
        where = ("--client", f"{HOST}:{port}", "--peer", f"{HOST}:{port + PEER_OFFSET}")
        self.cli(cluster, "members", "update", "--id", str(node.id), *where)
        self.assertEqual(node.terminate(), 0)
        node.port, node.peer_port, node.address = port, port + PEER_OFFSET, (HOST, port)
        node.start()
        until(node.answers, 20, f"{node} answers")

    def test_a_node_that_was_down_finds_the_cluster_after_membership_changes(self):
        """While a node is down, one node is replaced by another one at its address, and one moves. Each of them
        leads for a while."""
        with Cluster(5, spare=1) as cluster:
            cluster.shard_id()
            moved, away, lost = cluster.nodes[2:]
            away.kill()
            lost.kill()
            shutil.rmtree(lost.data_dir)
            self.cli(cluster, "members", "remove", "--id", str(lost.id))
            anew = cluster.new_node(6, port=lost.port)
            until(anew.answers, 20, f"{anew} answers")
            self.add(cluster, anew)
            self.move(cluster, moved)
            away.start()
            for node in (moved, anew):
                # A node can take over only after the leader has heard from it.
                until(
                    lambda node=node: cluster.run_cli("transfer", "--to", str(node.id)).returncode == 0,
                    10, f"{node} leads",
                )  # fmt: skip
                self.assertEqual(cluster.call("SET", "leader", node.id), "OK")
                cluster.wait_caught_up(away, seconds=10)

    def test_a_change_that_was_never_committed_does_not_shut_out_a_new_leader(self):
        """The old leader's last membership has a higher index than the one that adds the new leader."""
        with Cluster(3, ONE_LEADER, spare=2) as cluster:
            cluster.shard_id()
            self.assertEqual(cluster.call("SET", "a", "1"), "OK")
            old, others = cluster.wait_leader(), cluster.followers()
            port = cluster.spare_ports.pop()
            add = ("RAFT.MEMBERS", "ADD", 9, f"{HOST}:{port}", f"{HOST}:{port + PEER_OFFSET}", "NOPROMOTE")
            for node in others:
                node.kill()
            last = int(old.raft()["raft_last_index"])
            for command in [("SET", "lost", "x")] * 4 + [add]:
                with old.connect() as connection:
                    connection.send_raw(encode(*command))
                    last += 1
                    until(lambda: int(old.raft()["raft_last_index"]) >= last, 10, f"{old} has appended entry {last}")
            # Only now, because the leader might step down before five slow syncs have finished.
            until(lambda: int(old.raft()["raft_durable_index"]) >= last, 10, f"{old} has written entry {last}")
            old.kill()
            for node in others:
                node.start()
            cluster.wait_leader(30)
            new = cluster.new_node(4)
            until(new.answers, 20, f"{new} answers")
            self.add(cluster, new)
            until(lambda: cluster.run_cli("transfer", "--to", "4").returncode == 0, 10, f"{new} leads")
            listed = json.loads(self.cli(cluster, "members", "list", "--json").stdout)
            self.assertLess(listed["index"], last, "the lost change must look newer")
            old.start()
            self.assertEqual(cluster.call("SET", "a", "2"), "OK")
            cluster.wait_caught_up(old, seconds=10)
            self.assertIs(cluster.wait_leader(), new)

    def test_a_node_that_was_removed_while_it_was_down_says_so(self):
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            node.terminate()
            self.cli(cluster, "members", "remove", "--id", str(node.id))
            node.start()
            until(node.answers, 10, f"{node} answers")
            until(
                lambda: "is no longer a member of this cluster" in str(node.call("SET", "a", "b")),
                10, f"{node} tells its clients that it was removed",
            )  # fmt: skip

    def test_a_node_that_is_needed_serves_until_it_moves(self):
        with Cluster(3, spare=1) as cluster:
            cluster.shard_id()
            away, needed = cluster.followers()
            away.kill()

            def known_to_be_silent():
                listed = json.loads(self.cli(cluster, "members", "list", "--json").stdout)["members"]
                return any(member["active"] is False for member in listed)

            until(known_to_be_silent, 10, f"{away} is missed")
            port = cluster.spare_ports[0]
            where = ("--client", f"{HOST}:{port}", "--peer", f"{HOST}:{port + PEER_OFFSET}")
            announce = ("members", "update", "--id", str(needed.id), *where)
            refused = cluster.run_cli(*announce)
            self.assertEqual(refused.returncode, 1, refused)
            self.assertIn("there is no response from", refused.stderr)
            self.cli(cluster, *announce, "--force")
            before = cluster.wait_leader().raft()["raft_term"]
            end = time.monotonic() + ELECTION_WINDOW_S
            while time.monotonic() < end:
                self.assertEqual(cluster.wait_leader().call("SET", "a", "b"), "OK")
            self.assertEqual(cluster.wait_leader().raft()["raft_term"], before)

    def test_administration_in_every_order(self):
        with Cluster(3, spare=2) as cluster:
            leader = cluster.wait_leader(agreed=True)
            follower = cluster.followers()[0]

            def refused(code, *args, node=leader):
                reply = node.call(*args)
                self.assertIsInstance(reply, ErrorReply, args)
                self.assertEqual(reply.code, code, reply)
                return reply

            refused("MOVED", "RAFT.MEMBERS", "REMOVE", leader.id, node=follower)
            refused("ERR", "RAFT.MEMBERS", "REMOVE", 9)
            refused("ERR", "RAFT.MEMBERS", "PROMOTE", follower.id)
            refused("ERR", "RAFT.MEMBERS", "PROMOTE", 9)
            refused("ERR", "RAFT.TRANSFER", 9)
            refused("ERR", "CLUSTER", "FORGET", "0" * 40)
            refused("ERR", "CLUSTER", "MEET", HOST, 1)
            refused("ERR", "CLUSTER", "FAILOVER", node=follower)
            # This node is added before it runs. So it is a learner that does not answer yet.
            port = cluster.spare_ports[0]
            add = ("RAFT.MEMBERS", "ADD", 4, f"{HOST}:{port}", f"{HOST}:{port + 10000}")
            self.assertEqual(leader.call(*add), "OK")
            refused("ERR", *add)
            refused("ERR", "RAFT.MEMBERS", "ADD", 5, f"{HOST}:{port}", f"{HOST}:{port + 10001}")
            self.assertEqual(members(cluster)[4], "learner")
            node = cluster.new_node(4)
            until(lambda: members(cluster)[4] == "voter", 20, "the late comer votes")
            # The other node is started before it is added, and stays a learner because of --no_promote.
            other = cluster.new_node(5)
            until(other.answers, 20, f"{other} answers")
            self.add(cluster, other, "--no_promote")
            cluster.wait_caught_up(other)
            self.assertEqual(members(cluster)[5], "learner")
            self.cli(cluster, "members", "promote", "--id", "5")
            self.assertEqual(members(cluster)[5], "voter")
            # The node is removed, and then removed again, which must be reported as an error.
            self.cli(cluster, "members", "remove", "--id", "4")
            self.cli(cluster, "members", "remove", "--id", "4", code=1)
            until(lambda: node.raft()["raft_membership"] == "removed", 20, f"{node} knows that it is removed")
            table = self.cli(cluster, "members", "list").stdout
            self.assertIn("n5", table)
            self.assertIn(cluster.shard_id(), table)
            node.terminate()
            cluster.nodes.remove(node)

    def test_a_change_on_a_minority_never_succeeds(self):
        with Cluster(3, spare=1) as cluster:
            leader = cluster.wait_leader(agreed=True)
            for node in cluster.nodes:
                if node is not leader:
                    node.kill()
            port = cluster.spare_ports[0]
            reply = leader.call(
                "RAFT.MEMBERS", "ADD", 4, f"{HOST}:{port}", f"{HOST}:{port + 10000}", timeout=20
            )
            self.assertIsInstance(reply, ErrorReply)
            self.assertIn(reply.code, ("UNKNOWN", "CLUSTERDOWN", "MOVED", "TRYAGAIN"), reply)
            refusal = leader.call("RAFT.MEMBERS", "REMOVE", leader.id % 3 + 1)
            self.assertIsInstance(refusal, ErrorReply)
            for node in cluster.nodes:
                if node is not leader:
                    node.start()
            cluster.wait_all()
            self.assertEqual(cluster.call("SET", "after", "1"), "OK")


class FollowerReads(unittest.TestCase):
    def test_linearizable_reads_on_followers_see_every_acknowledged_write(self):
        with Cluster(3, flags=["--follower_reads=linearizable"]) as cluster:
            leader = cluster.wait_leader(agreed=True)
            readers = [node.connect() for node in cluster.followers()]
            with leader.connect() as writer:
                for reader in readers:
                    self.assertEqual(reader.call("READONLY"), "OK")
                for i in range(300):
                    self.assertEqual(writer.call("SET", "counter", i), "OK")
                    for reader in readers:
                        self.assertEqual(reader.call("GET", "counter"), str(i).encode())
                # In a pipeline: in order, and with a command in between that needs no data.
                readers[0].send_raw(encode("GET", "counter") + encode("ECHO", "x") + encode("GET", "nothing"))
                self.assertEqual([readers[0].read() for _ in range(3)], [b"299", b"x", None])
                self.assertEqual(writer.call("SET", "short", "1", "PX", "60"), "OK")
                until(lambda: readers[1].call("GET", "short") is None, 5, "a key ends on a follower too")
            for reader in readers:
                reader.close()

    def test_a_partitioned_follower_answers_no_reads(self):
        with Cluster(3, flags=["--follower_reads=linearizable"]) as cluster:
            leader = cluster.wait_leader(agreed=True)
            lonely, other = cluster.followers()
            with lonely.connect() as reader:
                self.assertEqual(reader.call("READONLY"), "OK")
                other.kill()  # first, or it would help to elect the reader's node
                leader.kill()
                reply = reader.call("GET", "x")
                self.assertIsInstance(reply, ErrorReply)
                self.assertTrue(reply.definite, reply)
