"""A migration from a stock Redis or Valkey beside writers, while the leader, raftkv-cli and the link to the source fail.
scripts/dev/migration.sh describes the options."""

import argparse
import contextlib
import json
import random
import re
import sys
import threading
import time

from tests.harness.background_cli import BackgroundCli
from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, TIME_FACTOR, Cluster, LeaderClient, free_port_base, until
from tests.harness.wire import Connection, ErrorReply, moved_to

TAGS = ["{a}", "{b}", "{c}"]  # one in each third of the slots
NO_PSYNC = 'rename-command PSYNC ""\nnotify-keyspace-events EA\n'
# Writes the keys ARGV[1] to ARGV[2] with the tag KEYS[1].
FILL = """
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key, kind, text = KEYS[1] .. i, i % 10, string.rep(redis.sha1hex(i), 2)
  if kind == 0 then redis.call('HSET', key, 'name', text, 'number', i)
  elseif kind == 1 then redis.call('RPUSH', key, text, i)
  elseif kind == 2 then redis.call('SADD', key, i, i + 1, i % 3 == 0 and 7 or text)
  elseif kind == 3 then redis.call('ZADD', key, i / 7, text, '-inf', i)
  elseif kind == 4 then redis.call('XADD', key, '*', 'text', text)
  else redis.call('SET', key, text) end
  if i % 7 == 0 then redis.call('EXPIRE', key, 100000) end
end"""
# Adds ARGV[2] elements of a kilobyte to the key of the type ARGV[1], numbered from ARGV[3].
GROW = """
for i = tonumber(ARGV[3]), ARGV[3] + ARGV[2] - 1 do
  local parts = {}
  for j = 1, 25 do parts[j] = redis.sha1hex(i * 25 + j) end
  local text = table.concat(parts)
  local words = ({HSET = {i, text}, ZADD = {i / 3, text}, XADD = {'1-' .. i + 1, 'f', text}})[ARGV[1]] or {text}
  redis.call(ARGV[1], KEYS[1], unpack(words))
end"""
COUNT_IN_SCRIPT = "redis.call('SET', KEYS[2], redis.call('TIME')[2], 'EX', 1000) return redis.call('INCR', KEYS[1])"


def checked(reply):
    assert not isinstance(reply, ErrorReply), reply
    return reply


class Source:
    """A server, or a Redis Cluster with three primaries. `owner` has addCleanup(), like a test."""

    def __init__(self, owner, program=None, cluster=False, config=""):
        self.owner, self.program = owner, program
        self.config = "repl-diskless-sync-delay 0\nrepl-backlog-size 64mb\n" + config
        self.ports, self.servers = [], []
        if cluster:
            for _ in range(3):
                self.add_primary()
            self.assign_slots()
        else:
            self.start_server()
        self.address = f"{HOST}:{self.ports[0]}"

    def start_server(self, *arguments):
        self.ports.append(start_redis(self.owner, arguments, self.config, self.program))
        self.servers.append(Connection((HOST, self.ports[-1]), timeout=120))
        self.owner.addCleanup(self.servers[-1].close)
        return self.servers[-1]

    def add_primary(self):
        server = self.start_server("--cluster-enabled", "yes", "--cluster-port", str(free_port_base(1)))
        self.introduce(len(self.servers) - 1)
        return server

    def introduce(self, index):
        bus = self.servers[index].call("CONFIG", "GET", "cluster-port")[1]
        for other in self.servers[:index]:
            checked(other.call("CLUSTER", "MEET", HOST, self.ports[index], bus))

    def assign_slots(self):
        for i, server in enumerate(self.servers[:3]):
            checked(server.call("CLUSTER", "ADDSLOTSRANGE", 16384 * i // 3, 16384 * (i + 1) // 3 - 1))
        self.wait_agreed()

    def reset_cluster(self):
        """Makes a new cluster of the same processes, without keys and without a fence."""
        for index, server in enumerate(self.servers):
            checked(server.call("CONFIG", "SET", "min-replicas-to-write", 0))
            checked(server.call("FLUSHALL"))
            checked(server.call("CLUSTER", "RESET", "HARD"))
            checked(server.call("CLUSTER", "SET-CONFIG-EPOCH", index + 1))
        for index in range(len(self.servers)):
            self.introduce(index)
        self.assign_slots()

    def wait_agreed(self):
        """Waits until all nodes of the cluster serve, know each other, and have the same slots and epochs."""

        def state_of(line):
            return int(line[6]) if "master" in line[2] else None, [word for word in line[8:] if word[0] != "["]

        def view_of(server):
            lines = [line.split() for line in server.call("CLUSTER", "NODES").decode().splitlines()]
            return {line[0]: state_of(line) for line in lines if "handshake" not in line[2]}

        def agree():
            views = [view_of(server) for server in self.servers]
            serve = all(b"cluster_state:ok" in server.call("CLUSTER", "INFO") for server in self.servers)
            # One of two primaries with the same epoch will raise it, which migrate takes for a moved slot.
            epochs = [epoch for epoch, _ in views[0].values() if epoch is not None]
            settled = len(set(epochs)) == len(epochs)
            return serve and settled and all(view == views[0] and len(view) == len(views) for view in views)

        until(agree, 60, "the source's nodes agree")

    def port_of(self, key):
        reply = self.servers[0].call("EXISTS", key)
        return moved_to(reply)[1] if isinstance(reply, ErrorReply) else self.ports[0]

    def server_of(self, key):
        return self.servers[self.ports.index(self.port_of(key))]

    def fill(self, keys, large_mb):
        for first in range(0, keys, 1000):
            tag = TAGS[first // 1000 % 3]
            checked(self.server_of(tag).call("EVAL", FILL, 1, tag, first, min(first + 1000, keys) - 1))
        server = self.server_of("{a}")
        for command in ("HSET", "APPEND", "RPUSH", "SADD", "ZADD", "XADD"):
            for first in range(0, large_mb * 1000 if command == "HSET" else 500, 500):
                checked(server.call("EVAL", GROW, 1, "{a}large " + command, command, 500, first))
            server.call("EXPIRE", "{a}large " + command, 100000)
        stream = "{a}large XADD"
        server.call("XGROUP", "CREATE", stream, "group", 0)
        server.call("XREADGROUP", "GROUP", "group", "reader", "COUNT", 9, "STREAMS", stream, ">")
        server.pipeline([("XDEL", stream, "1-3", "1-500"), ("HEXPIRE", "{a}large HSET", 100000, "FIELDS", 1, 7)])
        for server in self.servers:
            server.call("CONFIG", "RESETSTAT")  # a Redis 6 that has run scripts can't be fenced


class Writer(threading.Thread):
    """Writes to the source until that refuses, and then once to the cluster."""

    def __init__(self, source, cluster, tag, step):
        super().__init__(daemon=True)
        self.server = Connection((HOST, source.port_of(tag)), timeout=60 * TIME_FACTOR)
        self.cluster, self.tag, self.step = cluster, tag, step
        info = self.server.call("INFO", "server")
        self.may_run_scripts = b"redis_version:6" not in info
        # Redis 8.0.2 replicates HINCRBYFLOAT as HSET, so each of its replicas loses the field's TTL.
        self.hash_for_floats = "f" if re.search(rb"redis_version:(7\.4|8\.0)\.", info) else "h"
        self.done = 0  # the sum of what step() has returned
        self.pause_s = None

    def call(self, *commands):
        replies = self.server.pipeline(commands)
        if any("NOREPLICAS" in reply for reply in replies if isinstance(reply, ErrorReply)):
            raise PermissionError
        return replies[-1]

    def run(self):
        with self.server, contextlib.suppress(PermissionError):
            while True:
                written = time.monotonic()
                self.done += self.step(self, self.tag)
                time.sleep(0.002)
        with contextlib.closing(LeaderClient(self.cluster.addresses)) as client:
            until(lambda: client.call("DEL", "absent") == 0, 600, "the cluster takes writes", pause=0.002)
        self.pause_s = time.monotonic() - written


def transaction(writer, tag):
    checked(writer.call(("MULTI",), ("INCR", tag + "transactions"), ("RPUSH", tag + "jobs", "job"), ("EXEC",)))
    return 1


def script(writer, tag):
    command = ("EVAL", COUNT_IN_SCRIPT, 2, tag + "scripts", tag + "time")
    checked(writer.call(command if writer.may_run_scripts else ("INCR", tag + "scripts")))
    return 1


def blocking_pop(writer, tag):
    return checked(writer.call(("BLPOP", tag + "jobs", 0.01))) is not None


def anything(writer, tag):
    """Errors don't matter here: older servers lack some of the commands."""
    key, n, ms = f"{tag}any{random.randrange(20)}", random.randrange(5), random.choice((5, 50, 500, 10**8))
    lines = f"""SET @s {n} PX {ms}, PERSIST @s, INCRBYFLOAT @s 0.1, GETEX @s PX {ms}, APPEND @s 1, RENAME @s @t, GETDEL @t
        SETEX @t 1000 v, COPY @s @t REPLACE, DEL {tag}{random.randrange(3000)}, PEXPIRE {tag}{random.randrange(3000)} {ms}
        SADD @set {n} {ms}, SPOP @set, SORT @set STORE @list, LMOVE @list @list LEFT RIGHT, PEXPIRE @set {ms}
        ZINCRBY @z 0.3 {n}, ZPOPMIN @z, ZUNIONSTORE @u 2 @z @set, GEOADD @geo 1.{ms} 2.{n} {n}, PFADD @p {ms} {n}, PFCOUNT @p
        HSET @h {n} 1, HINCRBYFLOAT @{writer.hash_for_floats} {n} 0.1
        HPEXPIRE @h {ms} FIELDS 1 {n}, HPERSIST @h FIELDS 1 {n}, HGETDEL @h FIELDS 1 {n}
        HSETEX @h PX {ms} FIELDS 1 {n} 2, HGETEX @h PX {ms} FIELDS 1 {n}, MSETEX 2 @s 1 @t 2 PX {ms}, SET @s 2 IFEQ 1
        DELEX @s IFEQ 1, DELIFEQ @s 2, INCREX @s PX {ms}, BITFIELD @b INCRBY u8 {n} 1, PUBLISH channel {n}
        XADD @x MAXLEN ~ 9 * f {n}, XADD @x {n + 1}-* f v, XGROUP CREATE @x g 0 MKSTREAM, XAUTOCLAIM @x g c{n} 0 0 COUNT 1
        XREADGROUP GROUP g c{n} COUNT 2 STREAMS @x >, XACK @x g {n}-0, XDEL @x {n}-0, XTRIM @x MAXLEN {n}, DEL @x
        XADD @x IDMP producer {n} * f v, XNACK @x g FAIL IDS 1 {n}-0, XACKDEL @x g IDS 1 {n}-0, XDELEX @x DELREF IDS 1 {n}-0"""
    commands = lines.replace("@", key).replace("\n", ",").split(",")
    writer.call(*(random.choice(commands).split() for _ in range(5)))
    return 0


class Migrate(BackgroundCli):
    """raftkv-cli migrate, or its cutover, in the background."""

    patience_s = 60

    def __init__(self, owner, cluster, *flags):
        super().__init__(owner, cluster, "migrate", *flags, *([] if "cutover" in flags else ["--spool_dir", cluster.home]))

    def wait(self, condition, what):
        def holds():
            ended = self.process.poll() is not None
            found = condition()
            assert not ended or found, self.output()
            return found

        try:
            until(holds, self.patience_s, what)
        except TimeoutError as error:
            raise TimeoutError(self.output()) from error
        return self

    def wait_for_text(self, text, times=1):
        return self.wait(lambda: self.output().count(text) >= times, f"raftkv-cli migrate says '{text}'")

    def wait_following(self):
        return self.wait(lambda: re.search("now following the source|resuming the migration", self.output()), "raftkv-cli migrate follows")

    def wait_copying(self):
        def keys_copied():
            return json.loads(self.cluster.run_cli("migrate", "status", "--json").stdout or "{}").get("keys_copied")

        return self.wait(keys_copied, "the copy has begun")


def cli(cluster, *args):
    result = cluster.run_cli(*args, seconds=1200)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout.strip()


def survive_faults(owner, cluster, source, say):
    """Returns the longest pause of a writer, in seconds."""
    steps = (transaction, script, blocking_pop, anything)
    writers = {(tag, step): Writer(source, cluster, tag, step) for tag in TAGS for step in steps}
    for writer in writers.values():
        writer.start()

    def let_write():
        goal = writers["{a}", script].done + 30
        until(lambda: writers["{a}", script].done >= goal, 60, "the writers go on")

    def kill_leader():
        leader = cluster.wait_leader(60)
        leader.kill()
        cluster.wait_leader(60)
        leader.start()

    def cut_links():
        for server in source.servers:
            server.pipeline([("CLIENT", "KILL", "TYPE", kind) for kind in ("replica", "pubsub")])

    Migrate(owner, cluster, "--from", source.address).wait_copying().kill()
    migrate = Migrate(owner, cluster, "--from", source.address).wait_copying()
    say("raftkv-cli was killed and started again; the leader is killed")
    kill_leader()
    migrate.wait_following()
    say("the copy is complete; the link is cut, and raftkv-cli and the leader are killed")
    cut_links()
    let_write()
    migrate.kill()
    let_write()
    migrate = Migrate(owner, cluster, "--from", source.address).wait_following()
    assert "SCAN" in migrate.output() or "resuming the migration" in migrate.output(), migrate.output()
    kill_leader()
    with contextlib.ExitStack() as on_error:
        on_error.callback(lambda: print(migrate.output()))
        say("beside the writers: " + cli(cluster, "compare", "--from", source.address))
        on_error.pop_all()
    say(cli(cluster, "migrate", "cutover", "--wait_ms", "60000"))
    assert migrate.exit_code() == 0, migrate.output()
    for writer in writers.values():
        writer.join(60)
    say(cli(cluster, "compare", "--from", source.address))
    for tag in TAGS:
        pushed, scripts, popped = (writers[tag, step].done for step in steps[:3])
        found = [int(cluster.call(*read)) for read in (("GET", tag + "transactions"), ("GET", tag + "scripts"), ("LLEN", tag + "jobs"))]
        assert found == [pushed, scripts, pushed - popped], (found, pushed, scripts, popped)
    say(f"the counters are exact, after {sum(writer.done for writer in writers.values())} counted writes")
    return max(writer.pause_s for writer in writers.values())


def measure_copy(owner, cluster, source, program):
    with Connection((HOST, start_redis(owner, program=program)), timeout=120) as replica:
        begun = time.monotonic()
        replica.call("REPLICAOF", HOST, source.ports[0])
        until(lambda: b"master_link_status:up" in replica.call("INFO", "replication"), 600, "the replica is in sync")
        stock_s = time.monotonic() - begun
        replica.call("REPLICAOF", "NO", "ONE")
    begun = time.monotonic()
    Migrate(owner, cluster, "--from", source.address).wait_following()
    ours_s = time.monotonic() - begun
    print(f"full sync of a stock replica: {stock_s:.2f} s, raftkv-cli migrate: {ours_s:.2f} s, speed ratio: {stock_s / ours_s:.2f}")


class Cleanups(contextlib.ExitStack):
    addCleanup = contextlib.ExitStack.callback


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--source")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--large_mb", type=int, default=200)
    for toggle in ("--cluster", "--no_psync", "--speed"):
        parser.add_argument(toggle, action="store_true")
    options = parser.parse_args()
    Migrate.patience_s += options.keys // 1000
    begun = time.monotonic()
    with Cleanups() as owner, Cluster(3) as cluster:
        source = Source(owner, options.source, options.cluster, NO_PSYNC if options.no_psync else "")
        source.fill(options.keys, options.large_mb)
        if options.speed:
            return measure_copy(owner, cluster, source, options.source)
        pause_s = survive_faults(owner, cluster, source, lambda text: print(f"{time.monotonic() - begun:6.1f} s  {text}", flush=True))
    # Without PSYNC the pause includes a comparison of all keys.
    passed = pause_s < 1 or options.no_psync
    print(f"the writers paused for {pause_s * 1000:.0f} ms\n{'PASS' if passed else 'FAIL'}")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
