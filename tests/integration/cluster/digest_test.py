"""A replica whose data have diverged must be detected and repaired from the others."""

import json
import unittest
import urllib.request

from tests.harness.cluster import HOST, Cluster, patience, until
from tests.harness.rdb_payloads import crc64
from tests.integration.storage.recovery_test import check_everywhere, has_snapshot, save, write

FLAGS = ["--digest_interval_s=1", "--snapshot_entries=50", "--log_tail_entries=10", "--follower_reads=stale"]


def alter(path, old, new):
    """Replaces a value in a snapshot file, with a valid checksum."""
    assert len(old) == len(new)
    with open(path, "rb") as file:
        data = file.read()
    body, end = data[:-8], data[-8:]
    assert crc64(body) == int.from_bytes(end, "little"), "this is not how the file is summed up"
    assert body.count(old) == 1, body.count(old)
    body = body.replace(old, new)
    with open(path, "wb") as file:
        file.write(body + crc64(body).to_bytes(8, "little"))


def events_of(node):
    """What the page of the node lists, one line for each event."""
    with urllib.request.urlopen(f"http://{HOST}:{node.http_port}/api/events", timeout=patience(10)) as answer:
        return "\n".join(f"{event['severity']}: {event['text']}" for event in json.load(answer)["events"])


def digest_fields(node):
    return {name: value for name, value in node.raft().items() if name.startswith("raft_digest_")}


class Digests(unittest.TestCase):
    def test_replicas_that_agree_say_so(self):
        with Cluster(3, FLAGS) as cluster:
            write(self, cluster, "key", 30)
            for node in cluster.nodes:
                until(lambda node=node: int(digest_fields(node)["raft_digest_checks"]) > 0, 20, f"{node} compares")
                fields = digest_fields(node)
                self.assertEqual(fields["raft_digest_mismatches"], "0", fields)
                self.assertEqual(fields["raft_digest_undecided"], "0", fields)
                self.assertGreater(int(fields["raft_digest_last_ok_time"]), 1_600_000_000, fields)
                self.assertRegex(fields["raft_digest_last_value"], "^[0-9a-f]{32}$")
            # Without new writes the log must come to rest, because there is nothing to compare.
            last = self.last_index(cluster)
            self.assertEqual(self.last_index(cluster), last)

    def last_index(self, cluster):
        """The index of the last entry, once it has not changed for several intervals."""
        seen = []

        def rests():
            seen.append(cluster.wait_leader().raft()["raft_last_index"])
            return len(seen) > 40 and len(set(seen[-40:])) == 1

        until(rests, 30, "the log comes to rest", pause=0.1)
        return seen[-1]

    def test_a_follower_whose_snapshot_holds_another_value(self):
        with Cluster(3, FLAGS) as cluster:
            written = write(self, cluster, "key", 120)
            wrong = cluster.followers()[0]
            until(lambda: has_snapshot(wrong), 20, "a snapshot")
            newest = save(cluster, wrong)
            wrong.terminate()
            alter(newest, b"\x05key:7\x05key-7", b"\x05key:7\x05key-x")
            pid = wrong.start().process.pid
            cluster.wait_all()
            written |= write(self, cluster, "later", 5)
            # The node restarts itself at any moment, so it is asked nothing until then.
            until(lambda: "This node restarted itself" in wrong.log_text(), 30, "it is found")
            cluster.wait_all()
            self.assertEqual(wrong.process.pid, pid, "the process starts itself again")
            self.assert_everybody_tells(cluster, wrong)
            until(lambda: wrong.raft()["raft_repairing"] == "0", 20, "it has what it had acknowledged")
            written |= write(self, cluster, "healed", 5)
            check_everywhere(self, cluster, written)
            text = wrong.log_text()
            self.assertIn("THIS NODE'S DATA HAS DIVERGED FROM THE OTHER NODES", text)
            self.assertIn("log and snapshots", text)
            for node in cluster.nodes:
                if node is not wrong:
                    self.assertEqual(digest_fields(node)["raft_digest_mismatches"], "0")
                    self.assertNotIn("DIVERGED", node.log_text())
            # From now on the node agrees with the others. It remembers the difference in later lives, too.
            until(lambda: int(digest_fields(wrong)["raft_digest_checks"]) > 0, 20, "it compares again")
            fields = digest_fields(wrong)
            self.assertEqual(fields["raft_digest_mismatches"], "1", fields)
            self.assertGreater(int(fields["raft_digest_last_ok_index"]), 0, fields)
            self.assertIn("but the majority of nodes had", fields["raft_digest_last_mismatch"])
            wrong.terminate()
            wrong.start()
            cluster.wait_all()
            self.assertEqual(digest_fields(wrong)["raft_digest_mismatches"], "1")
            self.assertEqual(wrong.call("PING"), "PONG")
            check_everywhere(self, cluster, written)

    def assert_everybody_tells(self, cluster, wrong):
        """The event must be on the pages of all nodes, also on that of the node which has restarted itself."""
        other = f"error: n{wrong.id}'s data diverged from the other nodes"
        own = "error: This node restarted itself because its data diverged from the other nodes: at index"
        for node in cluster.nodes:
            until(lambda node=node: (own if node is wrong else other) in events_of(node), 10, f"{node} tells it")
        listed = cluster.run_cli("events")
        self.assertEqual(listed.stdout.count(other.removeprefix("error: ")), 2, listed)
        self.assertEqual(listed.stdout.count(own.removeprefix("error: ")), 1, listed)
