"""Attacks three nodes that have 1 GiB each, as the user `app` and as a stranger. scripts/dev/hostile.sh has the options.

An attack is named `app/DIMENSION/COMMAND/PATH` or `stranger/KIND/PORT/NODE`. Its sizes and options follow from its
name and the seed, so it can be repeated alone."""

import argparse
import asyncio
import collections
import contextlib
import fnmatch
import itertools
import multiprocessing
import os
import random
import resource
import signal
import sys
import time

from tests.harness.cluster import BUILD_DIR, die_with_parent
from tests.harness.memory_limit import PARENT_GROUP
from tests.hostile import app, stranger
from tests.hostile.arena import PATIENCE_S, Arena, Failure
from tests.hostile.crowd import Crowd

# Which node leads, and which one is attacked. Only node 2 has no I/O threads.
PATHS = {"main": (2, 2, "client"), "thread": (1, 1, "client"), "proxy": (2, 1, "standalone"), "follower": (1, 2, "client")}
NODES = {"leader": (2, 2), "follower": (1, 3)}
SERIES = 12  # attacks between two changes of the leader
FILES_MIN = 12_000
# Not the usual folder of the tests: files in /dev/shm would count as memory of the nodes.
FOLDER = os.path.join(BUILD_DIR, "hostile")

Attack = collections.namedtuple("Attack", "name leader node port method subject")


def all_attacks(commands):
    for method, subject in app.attacks(commands):
        for path, place in PATHS.items():
            if path != "follower" or method == "receivers" or "write" not in subject.flags:
                yield Attack(f"app/{method}/{str(subject).replace(' ', '-')}/{path}", *place, method, subject)
    for kind in stranger.KINDS:
        for port in stranger.PORTS:
            for role, nodes in NODES.items():
                yield Attack(f"stranger/{kind}/{port}/{role}", *nodes, port, None, kind)


def schedule(attacks, seed):
    """Endless. Each dimension, and the stranger, gets an equal share of the attacks, however many it has."""
    chance = random.Random(seed)
    decks = collections.defaultdict(list)
    leaders = sorted({attack.leader for attack in attacks})
    while True:
        for leader in leaders:
            groups = collections.defaultdict(list)
            for attack in attacks:
                if attack.leader == leader:
                    groups[attack.method].append(attack)
            for method in chance.choices(list(groups), k=SERIES):
                deck = decks[leader, method]
                deck += [] if deck else chance.sample(groups[method], len(groups[method]))
                yield deck.pop()


def attacker(pipe):
    """A process of its own, for its priority, and so that it does not delay the threads of the bystanders."""
    die_with_parent()
    os.nice(3)

    async def run(attack, seed, address, leader_address, commands):
        crowd, chance, choices = Crowd(), random.Random(f"{seed} {attack.name}"), []
        if attack.method:
            work = getattr(app.App(crowd, chance, address, leader_address, choices.append), attack.method)(attack.subject)
        else:
            work = stranger.Stranger(crowd, chance, address, attack.port, commands).attack(attack.subject, choices.append)
        with contextlib.suppress(ConnectionError, TimeoutError):
            await asyncio.wait_for(work, PATIENCE_S)
        await crowd.close()
        return f"{choices[0]}: {crowd}"

    while True:
        pipe.send(asyncio.run(run(*pipe.recv())))


def obstacle():
    """Why the campaign can't run here, or None."""
    if PARENT_GROUP is None:
        return "it needs the right to make memory control groups; with version 2, name a parent in RAFTKV_CGROUP"
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < FILES_MIN:
        return f"it needs {FILES_MIN} open files (ulimit -Hn)"
    return None


class Campaign:
    def __init__(self, seed, folder=FOLDER):
        self.seed = seed
        self.folder = folder
        self.done = []
        self.failures = []

    def run(self, patterns, minutes):
        """Runs the attacks that match a pattern: at random for that time, or else once each. Returns the failures."""
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        context = multiprocessing.get_context("spawn")
        self.pipe, other_end = context.Pipe()
        process = context.Process(target=attacker, args=(other_end,), daemon=True)
        process.start()
        other_end.close()
        self.began = time.monotonic()
        try:
            with Arena(self.folder) as arena:
                attacks = self.choose(arena.permitted, patterns, minutes)
                self.until_failure(arena, attacks)
            for attack in attacks:  # a failure ends the cluster, but not the campaign
                with Arena(self.folder) as arena:
                    self.until_failure(arena, itertools.chain([attack], attacks))
            return self.failures
        finally:
            process.kill()
            process.join()

    def choose(self, commands, patterns, minutes):
        known = {attack.name: attack for attack in all_attacks(commands)}
        chosen = []
        for pattern in patterns:
            chosen += [known[name] for name in fnmatch.filter(known, pattern)] or sys.exit(f"no attack is named {pattern}")
        end = time.monotonic() + minutes * 60
        for attack in schedule(chosen, self.seed) if minutes else sorted(chosen, key=lambda attack: attack.leader):
            if minutes and time.monotonic() > end:
                return
            yield attack

    def until_failure(self, arena, attacks):
        try:
            for attack in attacks:
                self.attack(arena, attack)
        except Failure as failure:
            arena.has_failed = True
            self.failures.append(
                f"{failure}\n  repeat it: scripts/dev/hostile.sh --seed {self.seed_of_last()} --attack {self.done[-1]}\n"
                f"  before it: {' '.join(self.done[-6:-1]) or 'nothing'}\n  the logs:  {arena.cluster.home}/n*/server.log"
            )
            print(f"FAILED: {self.failures[-1]}", flush=True)

    def seed_of_last(self):
        """An attack that comes again has other sizes."""
        return self.seed + self.done.count(self.done[-1]) - 1

    def attack(self, arena, attack):
        print(f"{time.monotonic() - self.began:5.0f} s  {attack.name}", flush=True)
        self.done.append(attack.name)
        arena.lead(attack.leader)
        arena.begin()
        self.pipe.send((attack, self.seed_of_last(), arena.address(attack.node, attack.port), arena.leader.address, arena.commands))
        print(f"           {self.pipe.recv()}", flush=True)
        try:
            arena.judge(by_stranger=attack.method is None)
        finally:
            print(f"           {arena.measurements()}", flush=True)


def terminate(*_):
    """The control groups must be removed, also if the signal comes twice."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(143)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--minutes", type=float)
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("--attack", action="append")
    parser.add_argument("--dir", default=FOLDER)
    options = parser.parse_args()
    if reason := obstacle():
        sys.exit(f"The campaign can't run: {reason}.")
    signal.signal(signal.SIGTERM, terminate)
    print(f"seed {options.seed}", flush=True)
    campaign = Campaign(options.seed, options.dir)
    failures = campaign.run(options.attack or ["*"], options.minutes or (0 if options.attack else 2))
    print(*failures, f"seed {options.seed}: {len(campaign.done)} attacks, {len(failures)} failed", sep="\n")
    print("FAIL" if failures else "PASS")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
