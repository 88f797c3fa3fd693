"""Sends the same commands to a stock redis-server and to a RaftKV leader and compares the replies.

    python3 -m tests.compat.differential.diff_redis --redis-port 6379 --node-port 7001 [--seed 1] [--rounds 200]

The reference is Redis 7.0. With --valkey-port it is Redis 8 and Valkey 9 instead: a reply must be that of one of them,
so that of both where they agree. Then the commands of diff_newer.py and diff_redis_8.py are sent, too.

All keys of both servers are deleted first. Replies must be equal byte for byte, with a few exceptions: the order of
KEYS, times that were measured some milliseconds apart, and the texts of documentation. After each round the dumps of
all keys are compared. Exit code 0: no difference; 1: differences, each printed with the commands before it.
"""

import argparse
import contextlib
import re
import socket
import sys
import time

from tests.compat.differential import diff_bitmap
from tests.compat.differential import diff_containers
from tests.compat.differential import diff_databases
from tests.compat.differential import diff_dumps
from tests.compat.differential import diff_functions
from tests.compat.differential import diff_geo
from tests.compat.differential import diff_hash
from tests.compat.differential import diff_hyperloglog
from tests.compat.differential import diff_newer
from tests.compat.differential import diff_redis_8
from tests.compat.differential import diff_scripts
from tests.compat.differential import diff_sort
from tests.compat.differential import diff_stream
from tests.compat.differential.diff_commands import Generator, by_hand

# Modules with more commands. Each has by_hand(), DESCRIBED and a Generator of rounds, and may say how to compare
# replies.
FAMILIES = [diff_bitmap, diff_databases, diff_functions, diff_hyperloglog, diff_geo, diff_sort]


class Connection:
    """One connection. Replies are returned both as bytes and as Python values."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.file = self.socket.makefile("rb")

    def send(self, commands):
        out = bytearray()
        for args in commands:
            out += b"*%d\r\n" % len(args)
            for arg in args:
                out += b"$%d\r\n%s\r\n" % (len(arg), arg)
        self.socket.sendall(out)

    def receive(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("connection closed in the middle of a reply")
        mark, text = line[:1], line[1:-2]
        if mark in b"$=":
            size = int(text)
            if size < 0:
                return line, None
            body = self.file.read(size + 2)
            return line + body, body[:-2]
        if mark in b"*~>%":
            if int(text) < 0:
                return line, None
            raw, values = line, []
            for _ in range(int(text) * (2 if mark == b"%" else 1)):
                part, value = self.receive()
                raw += part
                values.append(value)
            return raw, values
        if mark == b":":
            return line, int(text)
        if mark == b"_":
            return line, None
        return line, (mark.decode(), text)

    def call(self, *args):
        self.send([args])
        return self.receive()


# --- how replies are compared ---------------------------------------------------------------------


def near(bound):
    def compare(a, b):
        (raw_a, value_a), (raw_b, value_b) = a, b
        if isinstance(value_a, int) and isinstance(value_b, int) and value_a >= 0 and value_b >= 0:
            return abs(value_a - value_b) <= bound
        return raw_a == raw_b

    return compare


def exact(a, b):
    return a[0] == b[0]


def unordered(a, b):
    if not isinstance(a[1], list) or not isinstance(b[1], list):
        return exact(a, b)
    return sorted(a[1]) == sorted(b[1])


def scanned(a, b, normalized=bytes):
    """A complete iteration in one call: the cursor is 0 on both sides."""
    if not isinstance(a[1], list) or not isinstance(b[1], list):
        return exact(a, b)
    found = [sorted(map(normalized, side[1][1])) for side in (a, b)]
    return a[1][0] == b[1][0] and found[0] == found[1]


DOUBLE = re.compile(rb"(?:\$\d+\r\n|(,))(-?\d+(?:\.\d+)?(?:e[+-]\d+)?)\r\n")


def same_digits(text):
    """One text for each double. Redis 7.0 writes 17 digits; we write the fewest, as later releases do. And a score of
    -0 is stored as 0 here. Redis stores -0 in large sorted sets, but not in small ones."""
    return b"%.17g" % (float(text) + 0.0) if DOUBLE.fullmatch(b",%s\r\n" % text) else text


def scored(a, b):
    def normalized(match):
        return (match[1] or b"$") + same_digits(match[2]) + b" "

    return DOUBLE.sub(normalized, a[0]) == DOUBLE.sub(normalized, b[0])


def in_pairs(values):
    return sorted([values[i : i + 2] for i in range(0, len(values), 2)])


def pairs(a, b):
    """Fields with values, or members with scores, in any order."""
    if not isinstance(a[1], list) or not isinstance(b[1], list):
        return exact(a, b)
    return in_pairs(a[1]) == in_pairs(b[1])


def scanned_pairs(a, b):
    if not isinstance(a[1], list) or not isinstance(b[1], list):
        return exact(a, b)
    return a[1][0] == b[1][0] and in_pairs(a[1][1]) == in_pairs(b[1][1])


def drawn(a, b):
    """Any element, or all of them, perhaps with values: in pairs (RESP3) or one after the other."""
    if isinstance(a[1], bytes) and isinstance(b[1], bytes):
        return True
    return unordered(a, b) or pairs(a, b)


def same_nullness(a, b):
    return (a[1] is None) == (b[1] is None)


def encoding(a, b):
    # INCRBYFLOAT leaves an "embstr" in Redis even if the result is an integer.
    return a[0] == b[0] or (a[1], b[1]) == (b"embstr", b"int")


def encoding_of_redis_7(a, b):
    return encoding(a, b) or (a[1] in (b"quicklist", b"hashtable") and b[1] == b"listpack")


def refcount(a, b):
    # Redis shares small integers.
    return (a[1], b[1]) == (2147483647, 1) or exact(a, b)


COMPARE = {
    b"keys": unordered,
    b"scan": scanned,
    b"randomkey": same_nullness,
    # Large sets have another order here.
    **dict.fromkeys([b"smembers", b"sinter", b"sunion", b"sdiff", b"spop"], unordered),
    b"sscan": scanned,
    b"zscan": lambda a, b: scanned(a, b, same_digits),
    # Large hashes have another order here.
    b"hgetall": pairs,
    b"hkeys": unordered,
    b"hvals": unordered,
    b"hrandfield": drawn,
    b"hscan": scanned_pairs,
    **diff_stream.COMPARE,
    **diff_functions.COMPARE,
    b"object|encoding": encoding,
    b"object|refcount": refcount,
    b"object|idletime": near(10),
}
# Replies that depend on when each server has executed the commands, with their units per second.
TIMES = {b"ttl": 1, b"pttl": 1000, b"expiretime": 1, b"pexpiretime": 1000}

# Where we follow later releases.
COMPARE_WITH_REDIS_7 = {b"object|encoding": encoding_of_redis_7, **diff_stream.COMPARE_WITH_REDIS_7}


def comparison(args, special, age_s):
    """`age_s`: no key is older than this, so it limits how far apart the servers have set or read a TTL."""
    name = args[0].lower() if args else b""
    with_subcommand = b"|".join(args[:2]).lower()
    if with_subcommand in special or with_subcommand in COMPARE:
        name = with_subcommand
    if name in special:
        return special[name]
    if name in TIMES:
        return near((1 + age_s) * TIMES[name])
    return COMPARE.get(name, scored if name.startswith((b"z", b"bz")) else exact)


class Pair:
    """The servers, and the commands that were sent since they were last emptied."""

    def __init__(self, redis_port, node_port, valkey_port=None):
        self.redis = Connection(redis_port)
        self.node = Connection(node_port)
        self.newer = valkey_port is not None
        self.references = [self.redis] + ([Connection(valkey_port)] if self.newer else [])
        self.emptied_at = time.monotonic()
        self.sent = 0
        self.dumps = 0
        self.differences = 0

    @contextlib.contextmanager
    def without_valkey(self, leave_out=True):
        references = self.references
        self.references = references[:1] if leave_out else references
        yield
        self.references = references

    def run(self, commands, label, apart=False, special={}):
        """With `apart`, Redis gets each command some milliseconds after the one before, and the node gets all at
        once. So a command whose reply depends on the millisecond always differs, and not once in many runs."""
        special = {**(diff_newer.COMPARE if self.newer else COMPARE_WITH_REDIS_7), **special}
        commands = [args for args in commands if not (self.newer and diff_newer.is_left_out(args))]
        for i in range(0, len(commands), 200):
            part = commands[i : i + 200]
            sent_at = time.monotonic()
            for side in [self.node] + ([] if apart else self.references):
                side.send(part)
            for j, args in enumerate(part):
                if apart:
                    time.sleep(0.002)
                    for side in self.references:
                        side.send([args])
                theirs, ours = [side.receive() for side in self.references], self.node.receive()
                self.sent += 1
                if args == [b"FLUSHALL"]:
                    self.emptied_at = sent_at
                same = comparison(args, special, time.monotonic() - self.emptied_at)
                if not any(same(reply, ours) for reply in theirs):
                    self.report(label, commands[max(0, i + j - 12) : i + j], args, theirs[0], ours)

    def run_and_dump(self, commands, label, special={}):
        self.run(commands, label, special=special)
        (diff_dumps.exchange if self.newer else diff_dumps.compare)(self, label)

    def report(self, label, before, args, a, b):
        self.differences += 1
        if self.differences > 25:
            return
        print(f"--- {label}: {show(args)}")
        for earlier in before:
            if any(key in earlier for key in args[1:3]):
                print("      after", show(earlier))
        print("    redis ", shorten(a[0]))
        print("    node  ", shorten(b[0]))


def show(args):
    return " ".join(repr(arg)[1:] if len(arg) < 60 else repr(arg[:57])[1:] + "..." for arg in args)


def shorten(raw):
    return raw if len(raw) <= 300 else raw[:300] + b"..."


# --- COMMAND ----------------------------------------------------------------------------------------

DESCRIBED = b"""
set get getex getdel getset setnx setex psetex mset msetnx mget append strlen getrange setrange substr
incr decr incrby decrby incrbyfloat lcs del unlink exists type touch expire pexpire expireat pexpireat
ttl pttl expiretime pexpiretime persist rename renamenx copy keys scan randomkey dbsize flushall flushdb
object multi exec discard watch unwatch wait command object|encoding object|freq object|idletime
object|refcount object|help command|count command|docs command|getkeys command|getkeysandflags
command|help command|info command|list
""".split()


# Later releases have added arguments to these, or changed their flags.
CHANGED = b"wait command command|getkeys command|getkeysandflags hscan bitcount xadd xtrim xreadgroup".split()
CHANGED += b"set bitop geosearch geosearchstore".split()
# The options of Valkey 9.2 and Redis 8.10, which no reference server has (see recent_options_test.py).
RECENT_OPTIONS = {
    b"exec": b"IFEQ IFNE NX XX",
    b"increx": b"NX XX",
    b"move": b"REPLACE",
    **dict.fromkeys(b"xread xreadgroup".split(), b"MAXCOUNT MAXSIZE"),
    **dict.fromkeys(b"sismember zrange zrevrange zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex".split(), b"XX"),
}
CHANGED += RECENT_OPTIONS


def pairs_of(values):
    return {values[i]: values[i + 1] for i in range(0, len(values), 2)}


# Their tips are those of Redis 8, which has corrected them.
NEWER_TIPS = (b"msetnx", b"randomkey", b"scan", b"latency|reset")


def facts(info):
    """COMMAND INFO without the notes in key specifications, and with subcommands by name."""
    specifications = []
    for specification in info[8]:
        fields = pairs_of(specification)
        specifications.append([fields[b"flags"], fields[b"begin_search"], fields[b"find_keys"]])
    tips = [] if info[0] in NEWER_TIPS else info[7]
    return info[:7] + [tips, specifications, sorted(facts(sub) for sub in info[9])]


def arguments(docs):
    """The parts that clients use to complete a command: names, types, tokens and flags of arguments."""
    wanted = (b"name", b"type", b"key_spec_index", b"token", b"flags")
    out = []
    for argument in docs.get(b"arguments", []):
        fields = pairs_of(argument)
        out.append([[name, fields.get(name)] for name in wanted] + [arguments(fields)])
    return out


def compare_descriptions(pair):
    families = [name for family in FAMILIES for name in family.DESCRIBED]
    for name in DESCRIBED + diff_hash.DESCRIBED + diff_scripts.DESCRIBED + diff_stream.DESCRIBED + families:
        if name in CHANGED:
            continue
        a, b = (side.call(b"COMMAND", b"INFO", name)[1][0] for side in (pair.redis, pair.node))
        pair.sent += 2
        if facts(a) != facts(b):
            pair.report("COMMAND INFO", [], [name], (repr(facts(a)).encode(),), (repr(facts(b)).encode(),))
        a, b = (pairs_of(side.call(b"COMMAND", b"DOCS", name)[1][1]) for side in (pair.redis, pair.node))
        same = all(a[field] == b[field] for field in (b"since", b"group"))
        if not same or arguments(a) != arguments(b):
            pair.report("COMMAND DOCS", [], [name], (repr(a).encode(),), (repr(b).encode(),))


def described(server):
    """By full name, for each command and subcommand: the facts by which clients route it, and its options."""

    def tokens(docs):
        parts = [pairs_of(argument) for argument in docs.get(b"arguments", [])]
        return {part[b"token"].upper() for part in parts if b"token" in part}.union(*map(tokens, parts))

    def each(infos, documents):
        for info in infos:
            docs = pairs_of(pairs_of(documents)[info[0]])
            flags = {flag for _, flag in info[2]} & {b"write", b"blocking", b"movablekeys"}
            yield info[0].lower(), ((info[1], info[3:6], flags), tokens(docs))
            yield from each(info[9], docs.get(b"subcommands", []))

    return dict(each(server.call(b"COMMAND")[1], server.call(b"COMMAND", b"DOCS")[1]))


def compare_newer_descriptions(pair):
    """Each command that we have is described with all options of Redis 8, and with none that neither server has."""
    redis, valkey, ours = map(described, (*pair.references, pair.node))
    for name in ours.keys() & redis.keys():
        pair.sent += 1
        (our_facts, our_tokens), stock = ours[name], [side[name] for side in (redis, valkey) if name in side]
        if name in RECENT_OPTIONS:
            our_tokens -= set(RECENT_OPTIONS[name].split())
            stock = [((-abs(facts[0]), *facts[1:]), tokens) for facts, tokens in stock]
        if all(our_facts != facts for facts, _ in stock):
            pair.report("COMMAND INFO", [], [name], (repr(stock[0][0]).encode(),), (repr(our_facts).encode(),))
        # Both servers take TYPE SLAVE in CLIENT LIST, and describe it only for CLIENT KILL.
        missing, unknown = stock[0][1] - our_tokens, our_tokens - stock[0][1] - stock[-1][1] - {b"SLAVE"}
        if missing or unknown:
            pair.report("COMMAND DOCS", [], [name], (b" ".join(missing),), (b" ".join(unknown),))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--redis-port", type=int, required=True)
    parser.add_argument("--node-port", type=int, required=True)
    parser.add_argument("--valkey-port", type=int)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=200)
    options = parser.parse_args()

    pair = Pair(options.redis_port, options.node_port, options.valkey_port)
    pair.redis.call(b"CONFIG", b"SET", b"rdbcompression", b"no")  # so that DUMP returns the same bytes
    for protocol in (b"2", b"3"):
        for side in (*pair.references, pair.node):
            side.call(b"HELLO", protocol)
            side.call(b"FLUSHALL")
        pair.emptied_at = time.monotonic()
        pair.run(list(by_hand()), "by hand, RESP" + protocol.decode(), apart=True)
        pair.run(list(diff_containers.by_hand()), "containers by hand, RESP" + protocol.decode())
        pair.run(list(diff_stream.by_hand()), "streams by hand, RESP" + protocol.decode())
        pair.run(list(diff_scripts.by_hand()), "scripts by hand, RESP" + protocol.decode())
        for family in FAMILIES:
            with pair.without_valkey(family is diff_functions):  # some of these calls crash Valkey 9.1
                commands = [[b"FLUSHALL"]] + list(family.by_hand())
                pair.run(commands, f"{family.__name__} by hand, RESP" + protocol.decode())
        if pair.newer:
            compare_newer_descriptions(pair)
            diff_newer.compare(pair, f"{options.seed}/{protocol.decode()}", options.rounds // 2)
            with pair.without_valkey():
                diff_redis_8.compare(pair, f"{options.seed}/{protocol.decode()}", options.rounds // 2)
        else:
            compare_descriptions(pair)
        drawn_families = [family.Generator(f"{options.seed}/{protocol.decode()}") for family in FAMILIES]
        generator = Generator(f"{options.seed}/{protocol.decode()}")
        containers = diff_containers.Generator(f"{options.seed}/{protocol.decode()}")
        scripts = diff_scripts.Generator(f"{options.seed}/{protocol.decode()}")
        streams = diff_stream.Generator(f"{options.seed}/{protocol.decode()}")
        for number in range(options.rounds // 2):
            pair.run_and_dump(generator.round(), f"seed {options.seed} round {number}")
            pair.run_and_dump(containers.round(), f"seed {options.seed} containers {number}")
            pair.run_and_dump(streams.round(), f"seed {options.seed} streams {number}")
            diff_stream.exchange(pair)
            with pair.without_valkey():
                pair.run(scripts.round() + scripts.registration(), f"seed {options.seed} scripts {number}")
            for family in drawn_families:
                special = getattr(sys.modules[family.__module__], "COMPARE", {})
                with pair.without_valkey(isinstance(family, diff_functions.Generator)):
                    pair.run_and_dump(family.round(), f"seed {options.seed} {family.__module__} {number}", special)
            if number % 4 == 0:
                pair.run(generator.glob_round(), f"seed {options.seed} patterns {number}")
    print(f"{pair.sent} commands, {pair.dumps} dumps, {pair.differences} differences")
    return 1 if pair.differences else 0


if __name__ == "__main__":
    sys.exit(main())
