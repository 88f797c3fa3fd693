"""Compares which commands a stock Redis 8 and a RaftKV leader refuse while their data exceed maxmemory.

    python3 -m tests.compat.differential.diff_maxmemory --redis-port 6379 --node-port 7001

Each command with keys is sent alone, in a transaction, and from scripts of each kind. Exit code 0: no difference; 1:
differences, each printed with its commands.
"""

import argparse
import sys

from tests.compat.differential import diff_redis
from tests.harness import any_command
from tests.harness.wire import Connection

SCRIPT = "return redis.pcall(unpack(ARGV))"
HEADS = ["", "#!lua\n", "#!lua flags=allow-oom\n", "#!lua flags=no-writes\n"]
# They would end the state, or wait.
LEFT_OUT = ("flushall", "flushdb", "swapdb", "migrate", "wait", "waitaof")


def forms_of(call):
    """The arguments need not be valid, because memory is checked before them."""
    yield [call]
    yield [["MULTI"], call, ["EXEC"]]
    yield [["MULTI"], ["DEL", "absent"], call, ["PING"], ["EXEC"]]
    yield from ([["EVAL", head + SCRIPT, 0, *call]] for head in HEADS)
    yield from ([["MULTI"], ["EVAL", head + SCRIPT, 0, *call], ["EXEC"]] for head in HEADS)


def refusals(server, commands):
    replies = server.pipeline(commands)
    return [isinstance(reply, str) and reply.startswith(("OOM", "EXECABORT")) for reply in replies]


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--redis-port", type=int, required=True)
    parser.add_argument("--node-port", type=int, required=True)
    options = parser.parse_args()

    redis, node = servers = [Connection(("127.0.0.1", port), 60) for port in (options.redis_port, options.node_port)]
    arities = {name.decode(): facts[0] for name, (facts, _) in diff_redis.described(diff_redis.Connection(options.redis_port)).items()}
    for server in servers:
        server.pipeline([("FLUSHALL",), ("SETRANGE", "large", 8 << 20, "x"), ("CONFIG", "SET", "maxmemory", "4mb")])
        assert refusals(server, [("SET", "a", 1)]) == [True]
    compared = differences = 0
    for command in any_command.read_commands(node):
        arity = arities.get("|".join(command.words))
        if arity is None or command.group not in any_command.GROUPS_OF_KEYS or command.words[0] in LEFT_OUT:
            continue
        for commands in forms_of([*command.words, *["1x"] * (abs(arity) - len(command.words))]):
            theirs, ours = refusals(redis, commands), refusals(node, commands)
            compared += 1
            if theirs != ours:
                differences += 1
                print(f"--- {commands}\n    redis refuses {theirs}\n    node refuses  {ours}")
    for server in servers:
        server.pipeline([("CONFIG", "SET", "maxmemory", 0), ("FLUSHALL",)])
    print(f"{compared} calls, {differences} differences")
    return 1 if differences or not compared else 0


if __name__ == "__main__":
    sys.exit(main())
