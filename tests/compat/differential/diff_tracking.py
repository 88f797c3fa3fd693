"""Clients cache what they read from a stock redis-server and from a RaftKV leader. Compares the messages they get.

    python3 -m tests.compat.differential.diff_tracking --redis-port 6379 --node-port 7001 [--seed 1] [--rounds 3000]

Each client uses other options of CLIENT TRACKING, and all of them read and write. After each call, every client sends
PING: all messages before the PONG belong to the call. Exit code 0: no difference; 1: differences, each printed with
its call.
"""

import argparse
import random
import sys

from tests.compat.differential import diff_redis

# How each client tracks, and the version of its protocol.
CLIENTS = {
    "plain": (b"3", b"ON"),
    "no loop": (b"3", b"ON NOLOOP"),
    "opt in": (b"3", b"ON OPTIN"),
    "opt out": (b"3", b"ON OPTOUT NOLOOP"),
    "all keys": (b"3", b"ON BCAST"),
    "prefixes": (b"3", b"ON BCAST NOLOOP PREFIX a PREFIX b1"),
    "redirected": (b"2", b"ON REDIRECT %d"),
    "not tracking": (b"3", b"OFF"),
}

ERRORS = """
CLIENT CACHING YES
CLIENT TRACKING MAYBE
CLIENT TRACKING ON REDIRECT 999999
CLIENT TRACKING ON REDIRECT x
CLIENT TRACKING ON PREFIX a
CLIENT TRACKING ON BCAST OPTIN
CLIENT TRACKING ON OPTIN OPTOUT
CLIENT TRACKING ON BCAST PREFIX a PREFIX ab
CLIENT TRACKING ON FOO
CLIENT TRACKINGINFO
CLIENT GETREDIR
CLIENT TRACKING ON BCAST PREFIX a PREFIX b
CLIENT TRACKING ON BCAST PREFIX abc
CLIENT TRACKING ON BCAST PREFIX c NOLOOP
CLIENT TRACKINGINFO
CLIENT TRACKING ON
CLIENT CACHING NO
CLIENT GETREDIR
CLIENT TRACKING OFF
CLIENT TRACKING OFF
CLIENT TRACKING ON OPTIN
CLIENT CACHING NO
CLIENT CACHING MAYBE
CLIENT CACHING YES
CLIENT TRACKINGINFO
PING
CLIENT TRACKINGINFO
CLIENT TRACKING ON OPTOUT
CLIENT TRACKING ON
CLIENT TRACKINGINFO
RESET
CLIENT TRACKINGINFO
"""

KEYS = [letter + digit for letter in (b"a", b"b", b"c") for digit in (b"1", b"2", b"3")]


class Side:
    """One server with its clients."""

    def __init__(self, port):
        self.port = port
        self.listener = diff_redis.Connection(port)
        listener_id = self.listener.call(b"CLIENT", b"ID")[1]
        self.listener.call(b"SUBSCRIBE", b"__redis__:invalidate")
        self.clients = {}
        for name, (protocol, options) in CLIENTS.items():
            client = self.clients[name] = diff_redis.Connection(port)
            client.call(b"HELLO", protocol)
            if b"%d" in options:
                options %= listener_id
            reply = client.call(b"CLIENT", b"TRACKING", *options.split())
            assert reply[0] == b"+OK\r\n", reply

    def run(self, name, commands):
        """Returns all bytes that each client gets: replies and messages."""
        client = self.clients[name]
        client.send(commands)
        got = {name: [self.reply(client) for _ in commands]}
        for other in self.clients:
            self.clients[other].send([[b"PING", b"end"]])
            got.setdefault(other, []).extend(self.until_pong(self.clients[other]))
        self.listener.send([[b"PING"]])
        got["listener"] = self.until_pong(self.listener)
        return got

    @staticmethod
    def reply(client):
        """The reply, with the messages that were pushed before it."""
        raw = b""
        while True:
            part, _ = client.receive()
            raw += part
            if not part.startswith(b">"):
                return raw

    @staticmethod
    def until_pong(client):
        got = []
        while True:
            raw, value = client.receive()
            if value == b"end" or value == [b"pong", b""]:
                return got
            got.append(raw)


def drawn(r):
    """Random commands of one client, which are sent together."""
    key, other = r.choice(KEYS), r.choice(KEYS)
    reads = [[b"GET", key], [b"MGET", key, other], [b"EXISTS", key], [b"TYPE", other], [b"STRLEN", key]]
    writes = [
        [b"SET", key, b"1"],
        [b"SET", key, b"1", b"EX", b"100"],
        [b"MSET", key, b"1", other, b"2"],
        [b"DEL", key, other],
        [b"INCR", key],
        [b"APPEND", key, b"1"],
        [b"RENAME", key, other],
        [b"COPY", key, other],
        [b"EXPIRE", key, b"100"],
        [b"PERSIST", key],
        [b"GETDEL", key],
        [b"SETNX", key, b"1"],
        [b"SUNIONSTORE", key, b"nothing"],
        [b"PEXPIRE", key, b"0"],
    ]
    kind = r.randrange(20)
    if kind < 8:
        return [r.choice(reads)]
    if kind < 14:
        return [r.choice(writes)]
    if kind < 16:
        return [[b"CLIENT", b"CACHING", r.choice([b"YES", b"NO"])], r.choice(reads), r.choice(reads)]
    if kind < 19:
        steps = [r.choice(reads + writes) for _ in range(r.randrange(1, 5))]
        return [[b"MULTI"], *steps, [b"EXEC"]]
    # It reads all keys that it declares. Redis 7.0 tracks those that are declared, later releases those that are read.
    script = b"redis.call('MGET', KEYS[1], KEYS[2]) return redis.call('SET', KEYS[2], '1')"
    # Without ASYNC, Redis 8.0 blocks the client meanwhile, and so sends its invalidation before its reply.
    return [r.choice([[b"FLUSHDB", b"ASYNC"], [b"EVAL", script, b"2", key, other]])]


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--redis-port", type=int, required=True)
    parser.add_argument("--node-port", type=int, required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=3000)
    options = parser.parse_args()

    ports = (options.redis_port, options.node_port)
    differences = told = 0
    direct = [diff_redis.Connection(port) for port in ports]
    for line in ERRORS.strip().splitlines():
        a, b = (connection.call(*line.encode().split())[0] for connection in direct)
        if a != b:
            differences += 1
            print(f"--- {line}\n    redis  {a}\n    node   {b}")
    for connection in direct:
        connection.call(b"FLUSHALL")
    sides = [Side(port) for port in ports]
    r = random.Random(options.seed)
    for _ in range(options.rounds):
        name, commands = r.choice(list(CLIENTS)), drawn(r)
        # For Redis, a change by a client's script is not a change by that client.
        if commands[0][0] == b"EVAL" and b"NOLOOP" in CLIENTS[name][1]:
            continue
        a, b = (side.run(name, commands) for side in sides)
        told += sum(raw.startswith(b">") for got in a.values() for raw in got)
        if a == b:
            continue
        differences += 1
        if differences > 25:
            continue
        print(f"--- {name}:", *map(diff_redis.show, commands), sep="\n      ")
        for client in a:
            if a[client] != b[client]:
                print(f"    {client}\n      redis  {a[client]}\n      node   {b[client]}")
    print(f"{options.rounds} calls, {told} messages, {differences} differences")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
