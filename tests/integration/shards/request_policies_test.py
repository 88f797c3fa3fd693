"""Each request_policy in COMMAND INFO is true. Clients that obey it follow no redirect."""

import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.harness.cluster import ONE_LEADER
from tests.harness.shards import ShardedCluster
from tests.harness.wire import ErrorReply

LIBRARY = "#!lua name=library\nredis.register_function('f', function() return 1 end)"
# For the commands that need arguments. Each call is made in turn.
ARGUMENTS = {
    "config|set": [("timeout", 0)],  # a cluster-wide setting needs the leader
    "function|delete": [("library",)],
    "function|load": [("REPLACE", LIBRARY)],
    "keys": [("*",)],
    "latency|graph": [("command",)],
    "latency|history": [("command",)],
    "scan": [(0,)],
    "script|exists": [("0" * 40,)],
    "script|load": [("return 1",)],
    "wait": [(0, 0)],
    "waitaof": [(0, 0, 0)],
}
# The replies of a node that has nothing to do.
IDLE = {"function|kill": "^NOTBUSY", "script|kill": "^NOTBUSY", "latency|graph": "^ERR No samples"}
MERGES = {None: lambda replies: sum(replies, []), "agg_sum": sum, "agg_min": min, "all_succeeded": lambda replies: replies[0]}


def with_subcommands(entries):
    for entry in entries:
        yield entry
        yield from with_subcommands(entry[9])


def tip(entry, name):
    tips = (one.decode() if isinstance(one, bytes) else one for one in entry[7])
    return next((one.split(":")[1] for one in tips if one.startswith(f"{name}:")), None)


class OneShard(unittest.TestCase):
    SHARDS = 1

    @classmethod
    def setUpClass(cls):
        cls.sharded = cls.enterClassContext(ShardedCluster(cls.SHARDS, flags=ONE_LEADER))
        for cluster in cls.sharded.shards.values():
            cluster.wait_all()
        cls.leaders = [cluster.wait_leader() for cluster in cls.sharded.shards.values()]
        cls.table = {entry[0].decode(): entry for entry in with_subcommands(cls.leaders[0].call("COMMAND"))}

    def commands(self, policy):
        names = [name for name, entry in self.table.items() if tip(entry, "request_policy") == policy]
        self.assertTrue(names)
        return names

    def check_at(self, nodes, policy):
        for name in self.commands(policy):
            self.assertEqual(self.leaders[0].call("FUNCTION", "LOAD", "REPLACE", LIBRARY), b"library")
            dumped = {"function|restore": [(self.leaders[0].call("FUNCTION", "DUMP"), "REPLACE")]}
            for arguments in (ARGUMENTS | dumped).get(name, [()]):
                for node in nodes:
                    with self.subTest(command=name, arguments=arguments, node=node):
                        reply = node.call(*name.split("|"), *arguments)
                        if isinstance(reply, ErrorReply):
                            self.assertRegex(reply, IDLE.get(name, "no error"))

    def test_there_are_no_other_policies(self):
        policies = {tip(entry, "request_policy") for entry in self.table.values()}
        self.assertEqual(policies, {None, "all_nodes", "all_shards", "multi_shard", "special"})

    def test_all_nodes(self):
        self.check_at(self.sharded.nodes, "all_nodes")

    def test_all_shards(self):
        self.check_at(self.leaders, "all_shards")

    def test_a_leadership_transfer_redirects_no_command_for_a_chosen_node(self):
        cluster, done = self.sharded.shards[1], threading.Event()

        def errors_of(node, *command):
            with node.connect() as connection:
                replies = (connection.call(*command) for _ in iter(done.is_set, True))
                return [(command, reply) for reply in replies if isinstance(reply, ErrorReply)]

        commands = (("SCAN", 0), ("SCRIPT", "LOAD", "return 1"))
        # A real change may get UNKNOWN if its leader is gone before all shards have confirmed it.
        self.assertNotIsInstance(cluster.call(*commands[-1]), ErrorReply)
        with ThreadPoolExecutor(len(cluster.nodes) * len(commands)) as pool:
            loops = [pool.submit(errors_of, node, *command) for node in cluster.nodes for command in commands]
            try:
                for target in [*cluster.followers(), self.leaders[0]] * 3:
                    self.assertEqual(cluster.call("RAFT.TRANSFER", target.id), "OK")
                    for node in cluster.nodes:
                        cluster.wait_caught_up(node)
            finally:
                done.set()
        self.assertEqual([error for loop in loops for error in loop.result()], [])

    def test_multi_shard_commands_do_the_same_when_they_are_split_by_key(self):
        together = ["{tag}a", "{tag}b"]
        apart = [self.sharded.key_of(1, "a"), self.sharded.key_of(self.SHARDS, "b")]

        def outcome(name, calls):
            """Only the first key exists before."""
            keys, values = sum(calls, []), ["new"] * (self.table[name][5] - 1)
            self.sharded.call("SET", keys[0], "old")
            self.sharded.call("DEL", keys[1])
            replies = [self.sharded.call(name, *(word for key in call for word in (key, *values))) for call in calls]
            self.assertFalse([reply for reply in replies if isinstance(reply, ErrorReply)])
            return MERGES[tip(self.table[name], "response_policy")](replies), [self.sharded.call("GET", key) for key in keys]

        for name in self.commands("multi_shard"):
            with self.subTest(command=name):
                self.assertEqual(outcome(name, [[key] for key in apart]), outcome(name, [together]))

    def test_special_is_a_scan_of_one_node_of_each_shard(self):
        self.assertEqual(self.commands("special"), ["scan"])
        for number, cluster in self.sharded.shards.items():
            key = self.sharded.key_of(number, "scanned")
            self.sharded.call("SET", key, 1)
            for node in cluster.nodes:
                self.assertEqual(node.call("SCAN", 0, "MATCH", "*scanned", "COUNT", 1000), [b"0", [key.encode()]])


class TwoShards(OneShard):
    SHARDS = 2
