"""Sends the same commands to a stock redis-server and to a cluster, and compares the keyspace notifications.

    python3 -m tests.compat.differential.diff_events --redis-port 6379 --node-port 7001 [--other-port 7002 ...] [--seed 1] [--rounds 20]

The reference is Redis 7.0, or Redis 8 with --newer.

After each command comes a SET of another key. Its event marks the end of the command's events, so each command is
compared separately. The other nodes must send the same events to their subscribers, except for misses. Exit code 0:
no difference; 1: differences, each printed with its command.
"""

import argparse
import random
import re
import sys

from tests.compat.differential import diff_bitmap
from tests.compat.differential import diff_commands
from tests.compat.differential import diff_containers
from tests.compat.differential import diff_databases
from tests.compat.differential import diff_geo
from tests.compat.differential import diff_hyperloglog
from tests.compat.differential import diff_newer
from tests.compat.differential import diff_redis
from tests.compat.differential import diff_redis_8
from tests.compat.differential import diff_scripts
from tests.compat.differential import diff_sort
from tests.compat.differential import diff_stream

MARK = b"the-end-of-a-command"

# Commands that the reference does not have.
NOT_IN_REDIS_8 = {b"delifeq"}
NOT_IN_REDIS_7 = {b"msetex", b"delex", b"digest", *NOT_IN_REDIS_8}
# A SET whose time has passed. Redis 7 sets the key, and Redis 8 deletes it.
IN_THE_PAST = re.compile(rb"set .* (exat \d{1,9}|pxat \d{1,12})( |$)", re.IGNORECASE | re.DOTALL)

# SORT looks up other keys in the order of hash tables, and XREAD looks up keys more than once.
LOOKS_AROUND = {b"sort", b"sort_ro", b"xread", b"eval", b"eval_ro", b"evalsha", b"evalsha_ro"}

BY_HAND = r"""
SET s 1 EX 100
SET s 2 PXAT 1
GET s
SET s 2 KEEPTTL GET
SETNX s 1
SETNX s2 1
GETEX s PERSIST
GETEX s EX 100
GETEX s PERSIST
GETEX s PXAT 1
GETDEL s2
APPEND a x
APPEND a x
SETRANGE a 5 x
SETRANGE a 5 ""
INCR n
DECRBY n 5
INCRBYFLOAT n 1.5
MSET a 1 b 2 a 3
MSETNX a 1 c 2
MSETNX c 1 d 2
EXPIRE a 100
PEXPIRE a -1
PERSIST b
RENAME b b
RENAME b c
RENAMENX c d
COPY c e
COPY c d REPLACE
MOVE e 1
COPY c e DB 1 REPLACE
UNLINK c d nothing
EXISTS nothing
OBJECT ENCODING nothing
TYPE nothing
TTL nothing
RPUSH l a b c
LMOVE l l LEFT RIGHT
LMOVE l m LEFT RIGHT
LPOP l 0
LPOP l 5
LMPOP 2 l m LEFT COUNT 5
SADD p 1 2
SADD p 1 2
SADD q 3
SMOVE p q 1
SMOVE p q 2
SINTERSTORE r q nothing
SUNIONSTORE r q nothing
SDIFFSTORE r nothing q
SPOP q 0
SPOP q 2
SPOP q 9
ZADD z 1 a 2 b
ZADD z 1 a
ZADD z XX 5 x
ZADD y XX 5 x
ZADD z INCR 1 a
ZINCRBY z 0 a
ZRANGESTORE y z 0 0
ZRANGESTORE y nothing 0 0
ZUNIONSTORE y 2 z nothing
ZPOPMIN z 0
ZPOPMAX z
ZREMRANGEBYSCORE z -inf inf
GEOADD g 1 1 a 2 2 b
GEOSEARCHSTORE h g FROMLONLAT 1 1 BYRADIUS 10 km
GEORADIUS g 1 1 1 km STORE h
GEORADIUS g 50 50 1 km STORE h
HSET h a 1
HSETNX h a 1
HINCRBY h b 1
HINCRBYFLOAT h b 1
HDEL h a b c
SETBIT t 1 0
SETBIT t 1 0
SETBIT t 1 1
BITFIELD t SET u8 0 64
BITFIELD t SET u8 0 65 GET u8 0
BITFIELD t OVERFLOW FAIL INCRBY u8 100 1000
BITFIELD t2 OVERFLOW FAIL INCRBY u8 0 1000
BITOP AND u nothing t nothing
BITOP AND u nothing
PFADD f a
PFADD f a
PFMERGE f2 f nothing nothing
XADD x 1-1 a 1
XADD x MAXLEN 1 1-2 a 1
XADD x NOMKSTREAM 1-3 a 1
XGROUP CREATE x g 0
XGROUP CREATE x2 g 0 MKSTREAM
XGROUP SETID x g 0
XREADGROUP GROUP g c COUNT 1 STREAMS x >
XREADGROUP GROUP g c2 COUNT 1 STREAMS x 0
XREADGROUP GROUP g c NOACK STREAMS x >
XCLAIM x g c3 0 1-2
XAUTOCLAIM x g c4 0 0
XGROUP CREATECONSUMER x g c
XGROUP CREATECONSUMER x g c5
XGROUP DELCONSUMER x g c5
XACK x g 1-2
XDEL x 1-2 9-9
XTRIM x MAXLEN 0
XSETID x 5-5
XGROUP DESTROY x g
SORT nothing STORE sorted
RPUSH l 3 1 2
SORT l STORE sorted
MULTI
SET in-multi 1
DEL in-multi
EXEC
EVAL "redis.call('SET', KEYS[1], 1); redis.call('DEL', KEYS[1])" 1 in-script
SELECT 3
SET elsewhere 1
SELECT 0
SWAPDB 0 3
FLUSHDB
FLUSHALL
"""

NEWER_BY_HAND = """
MSETEX 2 a 1 b 2 EX 100
MSETEX 1 a 1 PXAT 1
MSETEX 1 b 1 NX
SET b 3 IFEQ 2
SET b 4 IFEQ 2
DELEX b IFNE 3
DELEX b IFEQ 3
HSETEX h EX 100 FIELDS 2 a 1 b 2
HSETEX h KEEPTTL FIELDS 1 a 2
HSETEX h FIELDS 2 c 3 d 4
HSETEX h FNX FIELDS 1 c 3
HSETEX h PXAT 1 FIELDS 1 c 3
HSETEX gone PXAT 1 FIELDS 1 c 3
HEXPIRE h 100 FIELDS 2 d absent
HEXPIRE h 100 NX FIELDS 1 d
HEXPIRE absent 100 FIELDS 1 d
HPERSIST h FIELDS 1 d
HPERSIST h FIELDS 1 d
HTTL absent FIELDS 1 d
HGETEX h EX 100 FIELDS 1 d
HGETEX h PERSIST FIELDS 1 d
HGETEX h PXAT 1 FIELDS 1 d
HGETEX absent PERSIST FIELDS 1 d
HGETDEL h FIELDS 1 a
HGETDEL absent FIELDS 1 a
HEXPIRE h 0 FIELDS 1 b
"""


def by_hand():
    import shlex

    for line in BY_HAND.strip().splitlines():
        yield [word.encode() for word in shlex.split(line)]


def calls_of(commands):
    """Each command alone, but a transaction as a whole: inside of it the mark would be queued as well."""
    call = []
    for args in commands:
        call.append(args)
        name = args[0].lower()
        if name in (b"exec", b"discard") or call[0][0].lower() != b"multi":
            yield call
            call = []
    if call:
        yield call + [[b"DISCARD"]]


def changes_of(events):
    """Without events of expired keys, because each server decides when it deletes a key."""
    return [event for event in events if b"expired" not in (event[1], event[0].split(b"__:", 1)[1])]


def without_misses(events):
    return [event for event in events if b"keymiss" not in event[0] + event[1]]


class Listener:
    def __init__(self, port):
        self.connection = diff_redis.Connection(port)
        self.connection.call(b"PSUBSCRIBE", b"__key*")

    def events(self):
        """The events of one command, which are those before the mark. Each event comes on two channels."""
        found = []
        while True:
            _, (_, _, channel, message) = self.connection.receive()
            if MARK in (message, channel.split(b"__:", 1)[1]):
                if channel.startswith(b"__keyevent") and channel.endswith(b":set"):
                    return found
                continue
            found.append((channel, message))


class Comparison:
    def __init__(self, redis_port, node_port, other_ports, newer):
        self.newer = newer
        self.servers = [diff_redis.Connection(port) for port in (redis_port, node_port)]
        for server in self.servers:
            assert server.call(b"CONFIG", b"SET", b"notify-keyspace-events", b"KEAmn")[0] == b"+OK\r\n"
            server.call(b"FLUSHALL")
        self.names = ["redis", "node"] + [f"node at {port}" for port in other_ports]
        self.listeners = [Listener(port) for port in [redis_port, node_port] + other_ports]
        self.compared = self.events = self.differences = 0

    def can_compare(self, args):
        if not self.newer:
            return args[0].lower() not in NOT_IN_REDIS_7 and not IN_THE_PAST.match(b" ".join(args))
        return args[0].lower() not in NOT_IN_REDIS_8 and not diff_newer.is_left_out(args)

    def run(self, label, commands):
        calls = list(calls_of([args for args in commands if args and self.can_compare(args)]))
        for at in range(0, len(calls), 100):
            part = calls[at : at + 100]
            sent = [args for call in part for args in call + [[b"SET", MARK, b""]]]
            for server in self.servers:
                server.send(sent)
            for server in self.servers:
                for _ in sent:
                    server.receive()
            for place, call in enumerate(part):
                self.compare(label, part[max(0, place - 8) : place], call)

    def compare(self, label, before, call):
        told = [changes_of(listener.events()) for listener in self.listeners]
        if any(args[0].lower() in LOOKS_AROUND for args in call):
            told = [without_misses(events) for events in told]
        self.compared += 1
        self.events += len(told[0])
        # The nodes that have looked up a key report a miss: all nodes for a write, one node for a read.
        changes = without_misses(told[0])
        if told[1] == told[0] and all(without_misses(events) == changes for events in told[2:]):
            return
        self.differences += 1
        if self.differences > 25:
            return
        print(f"--- {label}:", *map(diff_redis.show, call), sep="\n      ")
        for earlier in [args for others in before for args in others]:
            if any(word in earlier for args in call for word in args[1:3]):
                print("      after", diff_redis.show(earlier))
        for name, events in zip(self.names, told):
            print(f"    {name}: ", *(f"{channel.decode('latin1')} {message!r}" for channel, message in events))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--redis-port", type=int, required=True)
    parser.add_argument("--node-port", type=int, required=True)
    parser.add_argument("--other-port", type=int, action="append", default=[])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--newer", action="store_true")
    options = parser.parse_args()

    comparison = Comparison(options.redis_port, options.node_port, options.other_port, options.newer)
    comparison.run("by hand", by_hand())
    families = [diff_commands, diff_containers, diff_stream, diff_scripts]
    families += [diff_bitmap, diff_databases, diff_hyperloglog, diff_geo, diff_sort]
    for family in families:
        comparison.run(f"{family.__name__} by hand", [[b"FLUSHALL"], *family.by_hand()])
        generator = family.Generator(f"{options.seed}/2")
        for number in range(options.rounds):
            comparison.run(f"seed {options.seed} {family.__name__} {number}", generator.round())
    if options.newer:
        r, queues = random.Random(options.seed), diff_redis_8.Queues(options.seed)
        for text in (NEWER_BY_HAND, diff_redis_8.BY_HAND):
            comparison.run("Redis 8 by hand", diff_newer.lines(text))
        for number in range(options.rounds):
            for commands in (queues.round(), diff_redis_8.messages(r), diff_redis_8.strings(r)):
                comparison.run(f"seed {options.seed} Redis 8 {number}", commands)
    print(f"{comparison.compared} commands, {comparison.events} events, {comparison.differences} differences")
    return 1 if comparison.differences else 0


if __name__ == "__main__":
    sys.exit(main())
