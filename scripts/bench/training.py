"""The load by which `scripts/build.sh pgo` optimizes the server. Needs nothing but Python.

GCC optimizes a function that never runs here as usual. But in a function that does run, it optimizes the branches that were
not taken for size. So the load should take each path whose speed matters, and the proportions matter less."""

import contextlib
import random

from tests.harness.cluster import HOST, LONG_TIMEOUTS, Cluster, until
from tests.harness.wire import Connection, ErrorReply, encode

SCRIPT = "local n = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 600) return {n, redis.call('GET', KEYS[1])}"
# {k} is the number of a key, {n} that of an element, and {v} a value. The commands of a line are sent in this order.
STRINGS = (
    "GET key:{k}; SET key:{k} {v}; MSET key:{k} {v} key:{n} {v}; MGET key:{k} key:{n}; EXISTS key:{k}; DEL key:{n}; PING",
    "SET ttl:{k} {v} PX 500; SET lock:{k} {v} NX EX 100; EXPIRE key:{k} 100; TTL key:{k}; GETDEL lock:{n}; SCAN {k} MATCH key:1*",
    "INCR count:{k}; INCRBYFLOAT float:{k} 1.5; APPEND text:{n} {v}; GETRANGE text:{n} 0 9",
    "MULTI; SET key:{k} {v}; INCR count:{k}; EXEC; EVALSHA {script} 1 count:{k}; EVAL return(KEYS) 1 key; PUBLISH news {v}",
)
CONTAINERS = (
    "HSET h:{k} {n} {v}; HGET h:{k} {n}; HINCRBY h:{k} count 1; HDEL h:{k} {n}0; HSCAN h:{k} 0",
    "HSETEX e:{k} EX 100 FIELDS 1 {n} {v}; HEXPIRE e:{k} 200 FIELDS 1 {n}; HGET e:{k} {n}",
    "LPUSH l:{k} {v}; RPUSH l:{k} {v} {n}; LRANGE l:{k} 0 19; RPOP l:{k}; BLPOP l:{k} 0",
    "SADD s:{k} m{n}; SADD i:{k} {n}; SISMEMBER s:{k} m{n}; SREM s:{k} m{n}0; SRANDMEMBER s:{k} 5",
    "ZADD z:{k} {n}.5 m{n}; ZINCRBY z:{k} 7 m{n}; ZRANK z:{k} m{n}; ZRANGE z:{k} 0 9 WITHSCORES; ZREM z:{k} m{n}0",
    "XADD x:{k} MAXLEN 500 * field {v}; XREVRANGE x:{k} + - COUNT 10; XREAD COUNT 10 STREAMS x:{k} 0",
    "GEOADD g:{k} 13.{n} 52.{n} m{n}; GEOSEARCH g:{k} FROMMEMBER m{n} BYRADIUS 100 m COUNT 10",
    "SETBIT b:{k} {n} 1; BITCOUNT b:{k}; PFADD p:{k} {n}; PFCOUNT p:{k}; BF.ADD f:{k} {n}; BF.EXISTS f:{k} {n}",
    'JSON.MERGE j:{k} $ {{"m{n}":{{"a":[1,2.5,"{v}"]}}}}; JSON.NUMINCRBY j:{k} $.m{n}.a[0] 1; JSON.GET j:{k} $.m{n}',
)


def send(port, commands, requests, clients=10, pipeline=8, keys=20_000, elements=1000, value_bytes=(8, 16, 64, 200)):
    """In each request, each client sends the line `commands` `pipeline` times."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(Connection((HOST, port), timeout=300)) for _ in range(clients)]
        script = connections[0].call("SCRIPT", "LOAD", SCRIPT).decode()

        def line():
            k, n, v = random.randrange(keys), random.randrange(elements), random.randbytes(random.choice(value_bytes) // 2).hex()
            return b"".join(encode(*command.split()) for command in commands.format(k=k, n=n, v=v, script=script).split(";"))

        for _ in range(requests):
            for connection in connections:
                connection.send_raw(b"".join(line() for _ in range(pipeline)))
            for connection in connections * pipeline * (commands.count(";") + 1):
                if isinstance(reply := connection.skim(), ErrorReply):
                    raise SystemExit(f"'{commands}' has failed: {reply}")


def serve(cluster, leader):
    def leads():
        cluster.call("RAFT.TRANSFER", leader.id)
        return cluster.wait_leader() is leader

    until(leads, 60, f"{leader} leads")
    for commands in ("SET key:{k} {v}", "GET key:{k}"):
        send(leader.port, commands, 1000, clients=1, pipeline=1)
        send(leader.port, commands, 200, clients=50, pipeline=1)
        send(leader.port, commands, 30, clients=50, pipeline=16)
        send(leader.port, commands, 20, pipeline=1, keys=50, value_bytes=[100_000])
        send(cluster.followers()[0].single_port, commands, 200, pipeline=2)
    for _ in range(200):
        leader.call("GET", "key:0")  # in a new connection
    with leader.connect() as subscriber:
        subscriber.call("SUBSCRIBE", "news")
        for commands in STRINGS:
            send(leader.port, commands, 30)
    for commands in CONTAINERS:
        send(leader.port, commands, 15, keys=200, elements=20, value_bytes=[8, 16])
        send(leader.port, commands, 25, keys=1, elements=5000)


def main():
    random.seed(0)
    with Cluster(3, [*LONG_TIMEOUTS, "--digest_interval_s=10"], single=True) as cluster:
        # The harness gives I/O threads to n1 and n3.
        with_threads, without_threads, follower = cluster.nodes
        serve(cluster, without_threads)
        assert follower.call("SAVE", timeout=60) == "OK"
        serve(cluster, with_threads)
        # A server writes its profile when it exits. At its next start it loads its snapshot, and replays its log.
        assert follower.terminate(60) == 0
        cluster.wait_caught_up(follower.start(), 60)
        for node in reversed(cluster.nodes):
            assert node.terminate(60) == 0


if __name__ == "__main__":
    main()
