"""Which commands count as a use of a key, for eviction. Each call of tests/support/command_calls.h, which covers the whole command
table, is sent to Redis 8 and to a node."""

import ast
import re
from pathlib import Path

from tests.harness.beside_redis import newer_server, start_redis
from tests.harness.cluster import HOST, ROOT, ClusterTestCase, patience
from tests.harness.wire import Connection, ErrorReply

IDLE_S, COUNT = 100_000, 100
KEYS = ("HSET hash 1 1 2 2 3 3, HSET timed 1 1 2 2 3 3, HEXPIRE timed 9999 FIELDS 1 2, RPUSH list 1 2 3 2, RPUSH list2 a, "
        "SADD set 1 2 3, SADD set2 1, ZADD zset 1 1 2 2 3 3, ZADD zset2 1 1, GEOADD geo 1 1 1 2 2 2, PFADD hll 1 2 3, "
        "XADD stream 1-1 a b, XADD stream 2-1 a b, XADD stream 3-1 a b, XGROUP CREATE stream g 0, "
        "XREADGROUP GROUP g c COUNT 2 STREAMS stream >, SET str value, SET int 5, SET ttl v")
MODULE_KEYS = 'BF.MADD bloom 1 2 3, JSON.SET json $ {"n":1,"flag":true,"text":"a","list":[1,2,3]}'
MORE_CALLS = ("SET str x NX GET, SET str x XX, EXPIRE ttl 9 NX, EXPIRE ttl 9 GT, SORT list BY str STORE new, SORT list GET str*, "
              "COPY str int REPLACE, RENAME str int, RENAME str str, GET hash, SINTERSTORE set2 set set, MGET str str, WATCH str, "
              "RESTORE str 0 DUMP:str, RESTORE str 0 DUMP:str REPLACE IDLETIME 200000, RESTORE str 0 DUMP:str REPLACE FREQ 50")
FORMS = {
    "alone": lambda call: [call],
    "in a transaction": lambda call: [["MULTI"], call, ["EXEC"]],
    "in a script": lambda call: [["EVAL", "return redis.pcall(unpack(ARGV))", 0, *call]],
    "after NO-TOUCH": lambda call: [["CLIENT", "NO-TOUCH", "ON"], call, ["CLIENT", "NO-TOUCH", "OFF"]],
}


def words_of(calls):
    return [call.split() for call in calls.split(",")]


def all_calls():
    source = Path(ROOT, "tests/support/command_calls.h").read_text()
    lists = [ast.literal_eval(f"({text})") for text in re.findall(r'string_view kCalls\w+ =(.*?");', source, re.DOTALL)]
    # A key that expires within milliseconds may be gone on only one server.
    return words_of(re.sub(r"((?:PEXPIRE \w+|PSETEX \w+|PX|RESTORE new) [1-9]\d?)\b", r"\g<1>00000", ",".join([*lists, MORE_CALLS])))


class Server:
    def __init__(self, connection, policy, keys):
        self.connection, self.by_frequency = connection, policy.endswith("lfu")
        # With these settings, each use adds exactly 1 to the counter.
        connection.pipeline([("CONFIG", "SET", "maxmemory-policy", policy, "lfu-log-factor", 0, "lfu-decay-time", 0), ("FLUSHALL",)])
        connection.pipeline(words_of(keys))
        self.dumps = {key.decode(): connection.call("DUMP", key) for key in connection.call("KEYS", "*")}

    def knows(self, call):
        reply = self.run(call, FORMS["alone"])[0]
        return not (isinstance(reply, ErrorReply) and re.match("ERR unknown (sub)?command", reply))

    def run(self, call, form):
        """Returns the last reply, and what has happened to each key that the call names."""
        keys = sorted({*self.dumps, "new"} & {word.removesuffix("->*") for word in call})
        age = ("FREQ", COUNT) if self.by_frequency else ("IDLETIME", IDLE_S)
        setup = [("RESTORE", key, 9_999_000 if key == "ttl" else 0, self.dumps[key], *age) for key in keys if key != "new"]
        call = [self.dumps[word[5:]] if word.startswith("DUMP:") and word[5:] in self.dumps else word for word in call]
        commands = [("FLUSHALL",), *setup, *form(call)]
        replies = self.connection.pipeline([*commands, *(("OBJECT", age[0], key) for key in keys), ("UNWATCH",)])
        return replies[len(commands) - 1], dict(zip(keys, map(self.describe, replies[len(commands):])))

    def describe(self, usage):
        if usage is None:
            return "absent"
        if self.by_frequency:
            return {COUNT: "unused", COUNT + 1: "used"}.get(usage, "used repeatedly" if usage > COUNT else f"counter {usage}")
        return ("used", "unused", "idle as given")[usage // IDLE_S]


class KeyUse(ClusterTestCase):
    NODES = 1

    def server(self, port, policy, keys=KEYS):
        return Server(self.enterContext(Connection((HOST, port), patience(60))), policy, keys)

    def compare(self, policy, except_for=()):
        redis = self.server(start_redis(self, program=newer_server("redis")), policy)
        node = self.server(self.cluster.wait_leader().port, policy)
        calls = [call for call in all_calls() if not {"DUMP:bloom", "DUMP:json", *except_for} & set(call) and redis.knows(call)]
        self.assertGreater(len(calls), 300)
        differences = []
        for call in calls:
            for name, form in FORMS.items():
                # Redis counts each lookup, so its counter depends on how a command is implemented.
                theirs = {key: use.removesuffix(" repeatedly") for key, use in redis.run(call, form)[1].items()}
                if (ours := node.run(call, form)[1]) != theirs:
                    differences.append(f"{' '.join(call)} {name}: Redis {theirs}, RaftKV {ours}")
        self.assertEqual(len(differences), 0, "\n".join(differences))

    def test_idle_times_are_those_of_redis(self):
        self.compare("allkeys-lru")

    def test_counters_are_those_of_redis(self):
        self.compare("allkeys-lfu")

    def test_modification_times_are_those_of_redis(self):
        # Redis counts the cached result of PFCOUNT as a change, and overlooks the changes of the other commands.
        self.compare("allkeys-lrm", except_for=("PFCOUNT", "PFDEBUG", "ZREMRANGEBYRANK", "ZREMRANGEBYSCORE"))

    def test_commands_that_the_reference_lacks_count_once(self):
        node = self.server(self.cluster.wait_leader().port, "allkeys-lfu", f"{KEYS}, {MODULE_KEYS}")
        for call in all_calls():
            if call[0].startswith(("BF.", "JSON.", "DELIFEQ")):
                for key, use in node.run(call, FORMS["alone"])[1].items():
                    self.assertIn(use, ("absent", "counter 5" if key == "new" else "used"), call)
