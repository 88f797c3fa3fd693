"""Migrations from a Redis Cluster whose resharding was interrupted. scripts/dev/migration.sh describes the options."""

import argparse
import random
import re
import subprocess

from tests.chaos.migration import NO_PSYNC, Cleanups, Migrate, Source, checked, cli
from tests.harness.cluster import HOST, until
from tests.harness.shards import Deployment
from tests.harness.wire import ErrorReply

STEPS = ("importing", "migrating", "some keys", "all keys", "target assigned", "owner assigned")


class Resharding:
    """Moves the slot of `tag` to the primary `target`, by the steps of redis-cli --cluster reshard."""

    def __init__(self, source, tag, target):
        self.source, self.owner, self.target = source, source.server_of(tag), target
        self.slot = self.owner.call("CLUSTER", "KEYSLOT", tag)

    def set_slot(self, at, state, node=None):
        checked(at.call("CLUSTER", "SETSLOT", self.slot, state, *([node.call("CLUSTER", "MYID")] if node else [])))

    def move_keys(self, count):
        keys = self.owner.call("CLUSTER", "GETKEYSINSLOT", self.slot, count)
        port = self.source.ports[self.source.servers.index(self.target)]
        checked(self.owner.call("MIGRATE", HOST, port, "", 0, 20000, "KEYS", *keys))

    def run(self, last_step):
        actions = (
            lambda: self.set_slot(self.target, "IMPORTING", self.owner),
            lambda: self.set_slot(self.owner, "MIGRATING", self.target),
            lambda: self.move_keys(5),
            lambda: self.move_keys(1000),
            lambda: self.set_slot(self.target, "NODE", self.target),
            lambda: self.set_slot(self.owner, "NODE", self.target),
        )
        for action in actions[: STEPS.index(last_step) + 1]:
            action()
        self.source.wait_agreed()

    def abandon(self):
        """The keys that have been moved stay at the target, as stray keys."""
        for server in (self.owner, self.target):
            self.set_slot(server, "STABLE")


def fill(source):
    """Writes ten keys into one slot of each primary, and returns their names."""
    keys = [f"{{{tag}}}{i}" for tag in "abc" for i in range(10)]
    for key in keys:
        checked(source.server_of(key).call("SET", key, "value of " + key))
    return keys


def read_as_client(source, key):
    reply = source.servers[0].call("GET", key)
    while isinstance(reply, ErrorReply):
        asking = [("ASKING",)] * reply.startswith("ASK ")
        server = source.servers[source.ports.index(int(reply.rsplit(":", 1)[1]))]
        reply = server.pipeline([*asking, ("GET", key)])[-1]
    return reply


def fix_as_advised(message):
    command = re.search(r"redis-cli --cluster fix \S+", message)[0]
    done = subprocess.run([*command.split(), "--cluster-yes"], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr


def migrate_once(owner, source, deployment, keys):
    """Migrates, and checks the result against a client's view. Returns whether the first attempt was refused."""
    migrate = Migrate(owner, deployment.shards[1], "--from", source.address)

    def has_copied():
        return migrate.output().count("follows the source") == len(deployment.shards)

    until(lambda: has_copied() or migrate.process.poll() is not None, 60, "migrate has copied or refused")
    refused = not has_copied()
    if refused:
        fix_as_advised(migrate.output())
        source.wait_agreed()
        migrate = Migrate(owner, deployment.shards[1], "--from", source.address)
        migrate.wait(has_copied, "the second attempt has copied")
    cli(deployment, "migrate", "cutover", "--wait_ms", "60000")
    for key in keys:
        assert deployment.call("GET", key) == read_as_client(source, key), key
    cli(deployment, "compare", "--from", source.address)
    return refused


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--source")
    parser.add_argument("--runs", type=int, default=30)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    choose = random.Random(options.seed).choice
    print("seed", options.seed)
    for run in range(options.runs):
        shards, step, by_scan = 1 + run % 2, choose(STEPS), choose((False, False, True))
        to_new, abandoned = choose((False, True)), choose((False, True)) and STEPS.index(step) < STEPS.index("target assigned")
        with Cleanups() as owner, Deployment(shards, nodes=1) as deployment:
            source = Source(owner, options.source, cluster=True, config=NO_PSYNC if by_scan else "")
            keys = fill(source)
            new = source.add_primary()
            source.wait_agreed()
            resharding = Resharding(source, "{b}", new if to_new else source.server_of("{a}"))
            resharding.run(step)
            if abandoned:
                resharding.abandon()
            refused = migrate_once(owner, source, deployment, keys)
        assert refused == (step in ("migrating", "some keys", "all keys") and not abandoned)
        print(f"{shards=} {step=} {to_new=} {abandoned=} {by_scan=}:", "equal after the fix" if refused else "equal", flush=True)
    print("PASS")


if __name__ == "__main__":
    main()
