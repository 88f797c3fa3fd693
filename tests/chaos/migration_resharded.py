"""Migrations from a Redis Cluster whose resharding was interrupted. scripts/dev/migration.sh describes the options."""

import argparse
import dataclasses
import pathlib
import random
import re
import subprocess

from tests.chaos.migration import Cleanups, Migrate, Source, checked, cli
from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, until
from tests.harness.shards import ShardedCluster

STEPS = ("importing", "migrating", "some keys", "a key on both", "all keys", "one assigned", "both assigned")
# Two in each third of the slots, and three in each half.
TAGS = ("{b}", "{f}", "{c}", "{1}", "{a}", "{d}")
# By the first letter of a key after its tag: a write with @ for the key and # for a number, and a read of the value.
TYPES = {
    "s": ("APPEND @ #", "GET @"),
    "l": ("RPUSH @ #", "LRANGE @ 0 -1"),
    "h": ("HINCRBY @ n #", "HGETALL @"),
    "u": ("SADD @ #", "SORT_RO @"),
    "z": ("ZADD @ # m#", "ZRANGE @ 0 -1 WITHSCORES"),
}
KEYS = [f"{tag}{kind}{i}" for tag in TAGS for kind in TYPES for i in range(4)]
VALUE_READS = [TYPES[key[3]][1].replace("@", key) for key in KEYS]
EXPIRY_READS = ["PEXPIRETIME " + key for key in KEYS]


class Resharding:
    """Moves the slot of `tag` to the primary `target`, by the steps of redis-cli --cluster reshard."""

    def __init__(self, source, tag, target):
        self.source, self.owner, self.target = source, source.server_of(tag), target
        self.slot = self.owner.call("CLUSTER", "KEYSLOT", tag)

    def set_slot(self, at, state, node=None):
        checked(at.call("CLUSTER", "SETSLOT", self.slot, state, *([node.call("CLUSTER", "MYID")] if node else [])))

    def move_keys(self, count, *options):
        keys = sorted(self.owner.call("CLUSTER", "GETKEYSINSLOT", self.slot, 1000))[:count]
        port = self.source.ports[self.source.servers.index(self.target)]
        if keys:
            checked(self.owner.call("MIGRATE", HOST, port, "", 0, 20000, "REPLACE", *options, "KEYS", *keys))

    def run(self, last_step, owner_first=False):
        """`owner_first`: the old owner is the first to be told the new one, as by older tools."""
        first, second = (self.owner, self.target) if owner_first else (self.target, self.owner)
        actions = (
            lambda: self.set_slot(self.target, "IMPORTING", self.owner),
            lambda: self.set_slot(self.owner, "MIGRATING", self.target),
            lambda: self.move_keys(5),
            lambda: self.move_keys(1, "COPY"),  # as after a MIGRATE that has timed out
            lambda: self.move_keys(1000),
            lambda: self.set_slot(first, "NODE", self.target),
            lambda: self.set_slot(second, "NODE", self.target),
        )
        for action in actions[: STEPS.index(last_step) + 1]:
            action()
        if not (owner_first and last_step == "one assigned"):  # then each of the two names the other, for ever
            self.source.wait_agreed()

    def abandon(self):
        """The keys that have been moved stay at the target, as stray keys."""
        for server in (self.owner, self.target):
            self.set_slot(server, "STABLE")


def redis_cli(source, *arguments, commands=()):
    """Runs the redis-cli that belongs to the source's server."""
    program = pathlib.Path(source.program).with_name("redis-cli") if source.program else "redis-cli"
    text = "".join(command + "\n" for command in commands)
    return subprocess.run([program, *arguments], input=text, capture_output=True, text=True, timeout=120 * TIME_FACTOR)


def call_as_client(source, port, commands):
    """Returns a line for each reply. The client is redis-cli, which follows MOVED and ASK, and shares no code with ours."""
    done = redis_cli(source, "-c", "--csv", "-h", HOST, "-p", str(port), commands=commands)
    replies = [line for line in done.stdout.splitlines() if not line.startswith("-> Redirected")]
    assert len(replies) == len(commands) and "ERROR" not in done.stdout, done.stdout + done.stderr
    return replies


def fix_as_advised(source, message):
    """Repairs the source by the steps that `message` names."""
    named = re.search(r"redis-cli (--cluster fix [\d.]+:(\d+))", message)
    assert named, message
    if moving := re.search(r"is moving slot (\d+) .* MIGRATE \.\.\. REPLACE", message):
        owner = source.servers[source.ports.index(int(named[2]))]
        target = re.search(rf"\[{moving[1]}->-(\w+)", owner.call("CLUSTER", "NODES").decode())[1]
        port = next(port for port, server in zip(source.ports, source.servers) if server.call("CLUSTER", "MYID") == target.encode())
        if keys := owner.call("CLUSTER", "GETKEYSINSLOT", moving[1], 1000):
            checked(owner.call("MIGRATE", HOST, port, "", 0, 20000, "REPLACE", "KEYS", *keys))
    done = redis_cli(source, *named[1].split(), commands=["yes"] * 3)
    assert done.returncode == 0, message + done.stdout + done.stderr
    source.wait_agreed()


@dataclasses.dataclass
class Scenario:
    step: str  # the last one that has run
    to_spare: bool  # to the primary without slots
    owner_first: bool
    abandoned: bool  # closed with SETSLOT STABLE, which leaves stray keys
    slots_done: int  # that the resharding had moved before
    after_copy: bool  # the resharding begins while migrate follows
    by_scan: bool

    @classmethod
    def draw(cls, rng):
        step = rng.choice([*STEPS, "one assigned"])  # that step has two forms
        return cls(
            step=step,
            to_spare=rng.random() < 0.5,
            owner_first=step.endswith("assigned") and rng.random() < 0.5,
            abandoned=not step.endswith("assigned") and rng.random() < 0.3,
            slots_done=rng.choice((0, 0, 1, 2)),
            after_copy=rng.random() < 0.35,
            by_scan=rng.random() < 0.3,
        )

    def leaves_slot_open(self):
        closed = self.step in ("importing", "both assigned") or (self.step == "one assigned" and not self.owner_first)
        return not closed and not self.abandoned

    def redirects_in_a_circle(self):
        return self.owner_first and self.step == "one assigned"

    def may_be_refused(self):
        return self.leaves_slot_open() or (self.after_copy and (self.slots_done > 0 or self.step.endswith("assigned")))


class Round:
    """One migration, by an operator who does only what the messages say. The source's last primary has no slots."""

    STEPS_MAX = 4

    def __init__(self, owner, source, sharded, seed):
        self.owner, self.source, self.sharded = owner, source, sharded
        self.rng = random.Random(seed)
        self.scenario = Scenario.draw(self.rng)
        self.tags = self.rng.sample(TAGS, len(TAGS))
        self.migrate = None
        self.advice_taken = []

    def run(self):
        self.reset()
        self.write(300)
        self.add_stray_keys()
        if self.scenario.after_copy:
            self.start_migrate()
            assert not self.advice_taken, "stray keys and an empty primary have caused a refusal"
        self.reshard()
        if not self.scenario.after_copy:
            self.start_migrate()
        while (cutover := self.sharded.run_cli("migrate", "cutover", "--wait_ms", "60000", seconds=200)).returncode != 0:
            self.take_advice(cutover.stderr)
        assert self.migrate.exit_code() == 0, self.migrate.output()
        self.check_copy()
        assert self.scenario.may_be_refused() or not self.advice_taken, self.advice_taken

    def reset(self):
        self.source.reset_cluster()
        for server in self.source.servers:
            checked(server.call("ACL", "SETUSER", "default", "-psync" if self.scenario.by_scan else "+psync"))
        for shard in self.sharded.shards.values():
            checked(shard.call("FLUSHALL"))

    def write(self, count):
        """As a client, so a key of a half-moved slot is written wherever a client finds it."""
        commands = []
        for key in sorted(self.rng.choices(KEYS, k=count)):
            command = self.rng.choice([TYPES[key[3]][0]] * 4 + ["DEL @", "PEXPIREAT @ 9000000000#"])
            commands.append(command.replace("@", key).replace("#", str(self.rng.randrange(100, 1000))))
        call_as_client(self.source, self.source.ports[0], commands)

    def other_primary(self, tag):
        owner = self.source.server_of(tag)
        return self.rng.choice([server for server in self.source.servers[:-1] if server is not owner])

    def add_stray_keys(self):
        """In two slots that the resharding does not move."""
        for tag in self.tags[-2:]:
            move = Resharding(self.source, tag, self.other_primary(tag))
            move.run("importing")
            for key in self.rng.sample([key for key in KEYS if key.startswith(tag)], 8):
                checked(move.target.pipeline([("ASKING",), ("SET", key, "stray")])[-1])
            move.abandon()

    def reshard(self):
        scenario = self.scenario
        for done, tag in enumerate(self.tags[: scenario.slots_done + 1]):
            move = Resharding(self.source, tag, self.source.servers[-1] if scenario.to_spare else self.other_primary(tag))
            move.run(scenario.step if done == scenario.slots_done else STEPS[-1], scenario.owner_first)
        if scenario.abandoned:
            move.abandon()
        if not scenario.redirects_in_a_circle():
            self.write(100)

    def start_migrate(self):
        """Returns when it follows the source, if need be after the steps that its refusals name."""
        while True:
            self.migrate = Migrate(self.owner, self.sharded.shards[1], "--from", self.source.address)

            def follows():
                return len(re.findall("now following the source|resuming the migration", self.migrate.output())) >= len(self.sharded.shards)

            until(lambda: follows() or self.migrate.process.poll() is not None, 60, "migrate follows or has refused")
            if follows():
                return
            self.take_advice(self.migrate.output())

    def take_advice(self, message):
        assert len(self.advice_taken) < self.STEPS_MAX, f"still refused after {self.advice_taken}: {message}"
        if "--cluster fix" in message:
            self.advice_taken.append("fix")
            # Only the values, because MIGRATE sends relative TTLs.
            before = None if self.scenario.redirects_in_a_circle() else self.read(self.source.ports[0], VALUE_READS)
            fix_as_advised(self.source, message)
            assert before in (None, self.read(self.source.ports[0], VALUE_READS)), "the advice has changed what clients read"
            self.write(50)
        elif "If copying does not start, restart the migration" in message:
            self.advice_taken.append("migrate again")
            self.migrate.kill()
            self.start_migrate()
        elif "Wait until 'raftkv-cli migrate status'" in message:
            self.advice_taken.append("wait")
            self.migrate.wait(lambda: self.status().count("following") == len(self.sharded.shards), "the copy is complete")
        else:
            raise AssertionError("the refusal names no step: " + message)

    def status(self):
        return self.sharded.run_cli("migrate", "status").stdout

    def read(self, port, reads=VALUE_READS + EXPIRY_READS):
        return dict(zip(reads, call_as_client(self.source, port, reads)))

    def check_copy(self):
        theirs, ours = self.read(self.source.ports[0]), self.read(self.sharded.shards[1].wait_leader().port)
        assert ours == theirs, [(read, theirs[read], ours[read]) for read in ours if ours[read] != theirs[read]]
        readable = sum(theirs[read] != "-2" for read in EXPIRY_READS)
        copied = sum(len(shard.call("KEYS", "*")) for shard in self.sharded.shards.values())
        assert copied == readable > len(KEYS) // 2, (copied, readable)
        cli(self.sharded, "compare", "--from", self.source.address)


def run_campaign(seeds, program=None):
    """An odd seed migrates into two shards. All rounds share their servers."""
    with Cleanups() as owner, ShardedCluster(1, 1, ONE_LEADER) as one, ShardedCluster(2, 1, ONE_LEADER) as two:
        source = Source(owner, program, cluster=True, config="notify-keyspace-events EA\n")
        source.add_primary()
        source.wait_agreed()
        for seed in seeds:
            with Cleanups() as processes:
                migration = Round(processes, source, two if seed % 2 else one, seed)
                print(f"seed {seed}, {1 + seed % 2} shard(s), {migration.scenario}: ", end="", flush=True)
                migration.run()
            print(", then ".join([*migration.advice_taken, "equal"]), flush=True)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--source")
    parser.add_argument("--runs", type=int, default=30)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    run_campaign(range(options.seed, options.seed + options.runs), options.source)
    print("PASS")


if __name__ == "__main__":
    main()
