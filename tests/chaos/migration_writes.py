"""A migration during writes that are generated from the source's own COMMAND DOCS, with all their options.
scripts/dev/migration.sh describes the options."""

import argparse
import collections
import json
import random
import re
import time

from tests.chaos.migration import Cleanups, Migrate, Source, checked, cli
from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, Cluster
from tests.harness.wire import ErrorReply

DATABASES = 3
# After this many commands the keys get new names. So a wrong value is rarely overwritten before the comparison.
GENERATION = 300
OUR_TYPES = {"string", "list", "set", "zset", "hash", "stream"}
OUR_GROUPS = ["string", "bitmap", "hyperloglog", "list", "set", "sorted-set", "geo", "hash", "stream"]
WORDS = ["a", "b", "c", "1", "2", "10", "", "1.5", "\xff'\\ \n", "long" * 30]
IDS = ["1-1", "2-1", "3-1", "4-1", "5-1", "6-1", "0", "9"]
FAR_S = 4102444800
LIBRARY = "#!lua name=library\nredis.register_function('f', function() return 1 end)"
# Values for arguments whose names match. With other values few commands would be accepted.
BY_NAME = {
    "error(_rate)?": [0.01, 0.3, 1e-9],
    "seconds": [100_000, 200_000, 300_000, 0],
    "milliseconds|ttl": [10**8, 2 * 10**8, 3 * 10**8, 1, 20],
    "unix-time-seconds": [FAR_S, FAR_S + 1, FAR_S + 2, 1],
    "unix-time-milliseconds": [FAR_S * 1000, FAR_S * 1000 + 1, FAR_S * 1000 + 2, 1],
    "db|destination-db|index[12]": range(DATABASES),
    "group(name)?": ["g", "g", "h"],
    "consumer(name)?": ["c", "d", "e"],
    "(last-?|stream-|max.deleted.*)?id": IDS,
    "threshold": [0, 2, 4, 100],
    "min-idle-time": [0, 0, 10**6],
    "entries.?(read|added)": [0, 3, 7, 100],
    "encoding": ["u1", "i5", "u8", "i64"],
    "longitude|latitude": [1, 1.5, 2, 2.000001, 3],
    "radius|width|height": [1, 200, 10**6],
    "operation": ["AND", "OR", "XOR", "NOT"],
    "subcommand": ["TODENSE", "GETREG"],
    "min": ["-", "-inf", 0, 1, "(1", "[a"],
    "max": ["+", "+inf", -1, 5, "(5", "[c"],
    "(lower|upper)bound": [-5, 0, 5, 100],
    "function-code": [LIBRARY],
    "library-name": ["library"],
    "vector": ["1 0.5"],
    "json|attributes": ["{}"],
    "timeout": [1000],
}
BY_TYPE = {"integer": [0, 1, 1, 2, 3, -1, 10], "double": [0, 1, 1, 0.1, 0.2, 0.3, -2.5, 1e17, "inf", "-inf"]}


def as_dict(pairs):
    return {name.decode(): value for name, value in zip(pairs[::2], pairs[1::2])}


def text_of(value):
    return value.decode() if isinstance(value, bytes) else value


def read_arguments(docs):
    arguments = [{name: text_of(value) for name, value in as_dict(one).items()} for one in docs.get("arguments", [])]
    return [{**one, "flags": list(map(text_of, one.get("flags", []))), "arguments": read_arguments(one)} for one in arguments]


class Writes:
    """Generates the writes of one server. `sink_port`: where MIGRATE sends keys."""

    def __init__(self, server, sink_port, seed):
        self.random = random.Random(seed)
        self.sink_port = sink_port
        self.commands = {}
        rows = server.call("COMMAND")
        for name, _, flags, *_ in rows + [subcommand for row in rows for subcommand in row[9]]:
            if "write" in flags or name == b"pfcount":
                docs = as_dict(server.call("COMMAND", "DOCS", name)[1])
                self.commands[name.decode()] = (docs.get("module", docs["group"]).decode(), read_arguments(docs), "blocking" in flags)
        self.names = sorted(self.commands)
        self.by_name = {}
        self.prefix = ""
        server.pipeline(self.new_generation(""))
        self.payloads = [server.call("DUMP", group + "0") for group in OUR_GROUPS]
        server.call("FUNCTION", "LOAD", LIBRARY)
        self.libraries = server.call("FUNCTION", "DUMP")

    def new_generation(self, prefix):
        """Returns the commands that create its first keys."""
        self.prefix = prefix
        lines = """SET @string0 10, SETBIT @bitmap0 9 1, PFADD @hyperloglog0 a b, RPUSH @list0 2 1 10 a b, SADD @set0 1 2 10
            SADD @set1 a b c 1 2, ZADD @sorted-set0 0.1 a 0.2 b 0.2 c 1 1, GEOADD @geo0 1 1 a 2 2 b 2 2 c 3 1 1, HSET @hash0 a 1 b 2 c x"""
        commands = [line.split() for line in re.split("[,\n]", lines.replace("@", prefix))]
        stream = prefix + "stream0"
        commands += [("XADD", stream, id, "a", 1) for id in IDS[:5]]
        return [*commands, ("XGROUP", "CREATE", stream, "g", 0), ("XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", stream, ">")]

    def key(self, group):
        if group in ("generic", "server") or self.random.random() < 0.05:
            group = self.random.choice(OUR_GROUPS + ["array", "module"])
        # The keys of other types stay few, so that the migration can list them.
        return f"{self.prefix if group in OUR_GROUPS else ''}{group}{self.random.choice('001')}"

    def value(self, command, group, argument):
        name, choice = argument["name"], self.random.choice
        if argument["type"] == "key":
            return self.key(group)
        if argument["type"] == "pattern":
            return choice(["#", "nosort", self.prefix + "string*", self.prefix + "hash*->a", "absent*"])
        if name == "serialized-value":
            return self.libraries if group == "scripting" else choice(self.payloads)
        if name in ("host", "port"):
            return HOST if name == "host" else self.sink_port
        if (command, name) in (("xreadgroup", "id"), ("xautoclaim", "start")):
            return choice([">", ">", "0"] if name == "id" else IDS)
        if name not in self.by_name:
            self.by_name[name] = next((values for names, values in BY_NAME.items() if re.fullmatch(names, name)), None)
        return choice(self.by_name[name] or BY_TYPE.get(argument["type"], WORDS))

    def words(self, command, group, arguments, count):
        """`count`: how often repeated arguments occur, so that it agrees with numkeys and the like."""
        words = []
        for argument in arguments:
            flags, kind = argument["flags"], argument["type"]
            if "optional" in flags and self.random.random() < 0.6:
                continue
            for i in range(count if "multiple" in flags else 1):
                if "token" in argument and (i == 0 or "multiple_token" in flags):
                    words.append(argument["token"])
                if kind in ("oneof", "block"):
                    parts = argument["arguments"]
                    words += self.words(command, group, parts if kind == "block" else [self.random.choice(parts)], count)
                elif re.fullmatch("num-?(keys|fields|ids|ranges|vertices)", argument["name"]):
                    words.append(count)
                elif argument["name"] == "vector":
                    words += self.value(command, group, argument).split()
                elif kind != "pure-token":
                    words.append(self.value(command, group, argument))
        return words

    def next(self, may_flush):
        """Returns the name of a command, and its words."""
        name = self.random.choice(self.names)
        while name.startswith("flush") and not may_flush:
            name = self.random.choice(self.names)
        group, arguments, _ = self.commands[name]
        words = name.split("|") + self.words(name, group, arguments, self.random.choice((1, 1, 2, 3)))
        if name == "bitfield" and "FAIL" in words:
            # Redis replicates nothing if all operations fail, although it pads the key. Only --compare_all finds that.
            words += ["OVERFLOW", "WRAP", "INCRBY", "u8", 0, 1]
        return name, words

    def send_generation(self, server, number, may_flush, accepted):
        """Sends GENERATION writes: alone, in transactions and in scripts. Counts those without an error in `accepted`."""
        pipeline = [("SELECT", self.random.randrange(DATABASES)), *self.new_generation(f"{number}:")]
        names = {}  # of the writes, by the index of their reply
        for _ in range(GENERATION // 3):
            writes = [self.next(may_flush) for _ in range(3)]
            way = self.random.random()
            # A blocking command does not block in a transaction. A wrong number of arguments would discard all of it.
            if way < 0.1 or any(self.commands[name][2] for name, _ in writes):
                pipeline += [("MULTI",), *(words for _, words in writes), ("EXEC",)]
                names[len(pipeline) - 1] = [name for name, _ in writes]
                continue
            for name, words in writes:
                names[len(pipeline)] = name
                pipeline.append(("EVAL", "return redis.call(unpack(ARGV))", 0, *words) if way > 0.9 else words)
        replies = server.pipeline(pipeline)
        assert len(replies) == len(pipeline), f"the source has died of {pipeline[len(replies)]}"
        # Redis 8.8 answers some wrong commands twice.
        server.send("ECHO", "end")
        if sum(1 for _ in iter(server.read, b"end")):
            return
        for index, name in names.items():
            results = [(name, replies[index])] if isinstance(name, str) else zip(name, replies[index])
            if not isinstance(replies[index], ErrorReply):
                accepted.update(one for one, reply in results if not isinstance(reply, ErrorReply))


def stream_without_times(reply):
    stream = as_dict(reply)
    groups = [as_dict(group) for group in stream["groups"]]
    return [stream[name] for name in ("last-generated-id", "max-deleted-entry-id", "entries-added", "entries")] + [
        (
            [group[name] for name in ("name", "last-delivered-id", "entries-read")],
            [(id, consumer, count) for id, consumer, _, count in group["pending"]],
            [as_dict(consumer)["name"] for consumer in group["consumers"]],
        )
        for group in groups
    ]


def without_cached_count(string):
    return string[:8] + string[16:] if string.startswith(b"HYLL") else string


# For each type: the command that reads a key, and what is compared of its reply.
READERS = {
    "string": (lambda key: ("GET", key), without_cached_count),
    "list": (lambda key: ("LRANGE", key, 0, -1), list),
    "set": (lambda key: ("SMEMBERS", key), sorted),
    "zset": (lambda key: ("ZRANGE", key, 0, -1, "WITHSCORES"), lambda reply: (reply[::2], list(map(float, reply[1::2])))),
    "hash": (lambda key: ("HGETALL", key), lambda reply: dict(sorted(zip(reply[::2], reply[1::2])))),
    "stream": (lambda key: ("XINFO", "STREAM", key, "FULL", "COUNT", 0), stream_without_times),
}


def read_database(server, database, has_field_ttls):
    """Returns the keys by ordinary commands, and the names of those with other types."""
    checked(server.call("SELECT", database))
    keys = server.call("KEYS", "*")
    types = dict(zip(keys, server.pipeline([("TYPE", key) for key in keys])))
    keys = [key for key in keys if types[key] in OUR_TYPES]
    values = server.pipeline([READERS[types[key]][0](key) for key in keys])
    expiries = server.pipeline([("PEXPIRETIME", key) for key in keys])
    found = {key: [types[key], READERS[types[key]][1](value), expiry] for key, value, expiry in zip(keys, values, expiries) if value}
    hashes = [key for key in found if types[key] == "hash" and has_field_ttls]
    questions = [("HPEXPIRETIME", key, "FIELDS", len(found[key][1]), *found[key][1]) for key in hashes]
    for key, times in zip(hashes, server.pipeline(questions)):
        found[key].append(times)
    return found, {key.decode() for key, kind in types.items() if kind not in OUR_TYPES | {"none"}}


def skipped_keys(output):
    return {(int(database or 0), key) for key, database in re.findall(r"skipped key '(.*?)'(?: in database (\d+))?", output)}


def migrate_any_writes(owner, cluster, program, commands, seed, say):
    source = Source(owner, program)
    theirs = source.servers[0]
    writes = Writes(theirs, start_redis(owner, program=program), seed)
    accepted = collections.Counter()
    flags = ("--from", source.address, "--skip_unsupported")
    generations = commands // GENERATION + 1
    migrate = Migrate(owner, cluster, *flags)
    for number in range(generations):
        if number == generations // 10:
            migrate.wait_following()
        if number == generations // 2:
            migrate.kill()
            migrate = Migrate(owner, cluster, *flags)
        if number == generations // 2 + 3:
            migrate.wait_for_text("resuming the migration")
        if number % 500 == 499:
            say(f"{number * GENERATION} commands; {cli(cluster, 'migrate', 'status').splitlines()[-1]}")
        writes.send_generation(theirs, number, number < generations // 5, accepted)
    say(f"the source has accepted {accepted.total()} writes; never: {sorted(set(writes.names) - set(accepted))}")
    # A comparison of all keys by the cutover would hide any mistake in the replay.
    cutover = cluster.run_cli("migrate", "cutover", "--wait_ms", "120000", seconds=1200)
    assert cutover.returncode == 0 and "Compared " not in cutover.stdout, cutover.stdout + cutover.stderr + migrate.output()
    assert migrate.exit_code() == 0, migrate.output()
    say(cutover.stdout.splitlines()[0])

    compared = cluster.run_cli("compare", *flags, "--json", seconds=1200)
    differences, other_types, count = [], set(), 0
    with cluster.wait_leader().connect() as ours:
        for database in range(DATABASES):
            there, others = read_database(theirs, database, "hpexpire" in writes.commands)
            here, _ = read_database(ours, database, "hpexpire" in writes.commands)
            differences += [f"{key}:\n  {there.get(key)}\n  {here.get(key)}" for key in {*there, *here} if there.get(key) != here.get(key)]
            other_types |= {(database, key) for key in others}
            count += len(there)
    assert not differences, f"{len(differences)} keys differ:\n" + "\n".join(differences[:8]) + compared.stdout
    assert json.loads(compared.stdout)["equal"], compared.stdout
    assert skipped_keys(cutover.stderr) == skipped_keys(compared.stderr) == other_types, (cutover.stderr, compared.stderr, other_types)
    say(f"no difference in {count} keys; {len(other_types)} keys of other types were named and skipped")
    return accepted, writes.names


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--source")
    parser.add_argument("--commands", type=int, default=1_000_000)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    options = parser.parse_args()
    print(f"seed {options.seed}")
    with Cleanups() as owner, Cluster(1) as cluster:
        migrate_any_writes(owner, cluster, options.source, options.commands, options.seed, lambda text: print(text, flush=True))
    print("PASS")


if __name__ == "__main__":
    main()
