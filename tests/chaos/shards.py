"""A chaos run with several shards. They are added, rebalanced and removed all the time, while each step of the
schedule disturbs one of them, the links between them, the mover or the archiver, or replaces a shard."""

import binascii
import collections
import math
import os
import random
import shutil
import signal
import subprocess
import time

from tests.chaos import login, schedule
from tests.chaos.chaos_cluster import CLI, TIME_FACTOR, ChaosCluster, Proxy, die_with_parent, preloading, until
from tests.chaos.checks import kind_of, longest_write_gap
from tests.chaos.clients import Load
from tests.chaos.faults import Arena, Fault, Kill, Partition, Pause, Rolling, Slow, Transfer, between
from tests.chaos.finale import PROGRESS_S, compare_digests, compare_replicas, read_everything
from tests.chaos.monitor import Monitor
from tests.chaos.shards_backup import FOUNDERS, Archive, Backup, Moment, Replace, compare_restored, keys_of, rules_of
from tests.chaos.shards_passwords import Passwords
from tests.chaos.upgrade import Upgrade
from tests.chaos.witness import PARTS
from tests.harness.ports import HOST, reserve_ports
from tests.harness.shards import SLOTS, shard_state

SHARDS_MAX = 32  # a number is used once
TICK_S = 0.02
WARM_UP_S = 1.5
LAST_S = 2.0
CHANGE_S = 180  # limit for one change, with all its repetitions


def slot_of(key):
    tag, closed, _ = key.partition("{")[2].partition("}")
    return binascii.crc_hqx((tag if closed and tag else key).encode(), 0) % SLOTS


class Record:
    """What RAFT.SHARD STATE says of a shard's slots and its shared state."""

    def __init__(self, cluster):
        own, *lines = (line.split() for line in shard_state(cluster)["record"].splitlines())
        self.has_hidden_keys = own[3] != "0" or own[7] != "0"  # it cleans up, or imports
        self.shared_version = own[4]
        self.ranges = [tuple(map(int, words[1:5])) for words in lines if words[0] == "slots"]

    def owner_of(self, key):
        slot = slot_of(key)
        return next(shard for first, last, shard, _ in self.ranges if first <= slot <= last)


def read_from_owners(clusters, operations):
    """Reads the keys of these operations. `clusters` are the shards by number, and must agree on the slot map."""
    record = Record(clusters[1])
    by_owner = collections.defaultdict(list)
    for op in operations:
        by_owner[record.owner_of(op["ops"][0]["key"] if op["op"] == "txn" else op["key"])].append(op)
    return [read for number, owned in by_owner.items() for read in read_everything(clusters[number], owned)]


class Operator:
    """Runs raftkv-cli shards, one change after the other. It repeats each until that has succeeded."""

    id = 1  # for the proxies; the ids of the nodes begin at 11

    def __init__(self, shards, seed):
        self.shards = shards
        self.random = random.Random(seed)
        self.log_path = os.path.join(shards.run.folder, "mover.log")
        self.changes = collections.deque()
        self.process = None
        self.began = None  # when the first of the changes was first tried
        self.aborts = False  # the process ends what a failed one has left
        self.done = collections.Counter()
        self.failed = 0

    def plan(self, added, moves):
        """`added`: the number of a shard that has just started, or None."""
        if added:
            address = "%s:%d" % self.shards.arenas[added].cluster.nodes[0].address
            self.changes += [("add", address, "--force"), ("rebalance",)]
        unit = 1 if self.shards.options.no_witness else SLOTS // PARTS  # the slots of a rule only move together
        for _ in range(moves):
            first = self.random.randrange(0, SLOTS // 2, unit)
            slots = f"{first}-{first + self.random.randrange(SLOTS // 4, SLOTS // 2, unit) - 1}"
            self.changes.append(("move", slots, "--to", str(self.random.choice(list(self.shards.arenas)))))
        if added:
            self.changes.append(("remove", str(added)))

    def start(self, *words, nodes=None):
        nodes = nodes or ",".join("%s:%d" % node.address for node in self.shards.nodes)
        with open(self.log_path, "ab", buffering=0) as log:
            log.write(f"--- {time.monotonic_ns()} ns: shards {' '.join(words)}\n".encode())
            self.process = subprocess.Popen(
                [CLI, "shards", *words, "--nodes", nodes, f"--timeout_ms={5000 * TIME_FACTOR:.0f}"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=os.environ | preloading("chaos_redirect") | {"RAFTKV_USER": self.shards.user or "", "RAFTKV_PASSWORD": self.shards.password or ""},
                preexec_fn=die_with_parent,
            )
        return self.process

    def finish_change(self):
        """Returns when no change is half done."""
        while self.began:
            self.tick(begins_next=False)
            time.sleep(TICK_S)

    def finish_joining(self):
        """Returns when no change is half done, and each running shard has joined."""
        if self.changes and self.changes[0][0] == "add":
            self.tick()
        self.finish_change()

    def tick(self, begins_next=True):
        if self.process is not None and self.process.poll() is not None:
            self.ended(self.process.returncode)
        if self.process is None and self.changes and (self.began or begins_next):
            self.began = self.began or time.monotonic()
            self.start(*(["abort"] if self.aborts else self.changes[0]))

    def ended(self, code):
        self.process = None
        change = " ".join(self.changes[0])
        if code < 0 and code != -signal.SIGKILL:
            raise AssertionError(f"shards {change} ended with signal {-code}; see {self.log_path}")
        if code == 0 and not self.aborts:
            self.shards.run.log_fault(f"  done: shards {change}")
            self.done[self.changes.popleft()[0]] += 1
            self.began = None
        elif time.monotonic() - self.began > CHANGE_S * TIME_FACTOR:
            raise AssertionError(f"shards {change} does not succeed; see {self.log_path}")
        else:
            self.failed += not self.aborts
            self.aborts = not self.aborts

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()


class Mover(Fault):
    """The mover is killed several times, or is stopped."""

    HOLD_S = (0.5, 3.0)

    @classmethod
    def draw(cls, source):
        return {"kill": source.random() < 0.5, "after_s": [source.uniform(0, 0.8) for _ in range(4)]}

    def begin(self):
        self.arena.log("killing the mover" if self.parameters["kill"] else "pausing the mover")
        self.waits = list(self.parameters["after_s"])
        self.since = time.monotonic()
        self.stopped = None

    def tick(self):
        process = self.arena.shards.operator.process
        if process is None or self.stopped or not self.waits or time.monotonic() < self.since + self.waits[0]:
            return
        self.since += self.waits.pop(0)
        if self.parameters["kill"]:
            process.kill()
        else:
            process.send_signal(signal.SIGSTOP)
            self.stopped = process

    def heal(self):
        if self.stopped:
            self.stopped.send_signal(signal.SIGCONT)


class MoverApart(Fault):
    """The mover is cut off from one shard, in one direction or in both, sometimes for longer than its timeout. What it has
    sent meanwhile arrives late, or is lost with its connections."""

    HOLD_S = (0.5, 9.0)

    @classmethod
    def draw(cls, source):
        return {"form": source.choice(["deaf", "mute", "deaf and mute"]), "reset": source.random() < 0.3}

    def begin(self):
        form, self.mover = self.parameters["form"], self.arena.shards.operator
        self.arena.log(f"the mover is {form} to it")
        links = between([self.mover], self.cluster.nodes)
        self.links = [link for link in links if ("mute" if link[0] is self.mover else "deaf") in form]
        for link in self.links:
            self.cluster.network.set(*link, blocked=1)

    def heal(self):
        if self.parameters["reset"]:
            for node in self.cluster.nodes:
                self.cluster.network.reset(self.mover, node)
        for link in self.links:
            self.cluster.network.set(*link)


class Apart(Fault):
    """A shard is cut off from the others, in one direction or in both. Clients and the mover still reach it."""

    HOLD_S = (0.8, 4.0)

    @classmethod
    def draw(cls, source):
        return {"form": source.choice(["deaf", "mute", "deaf and mute"])}

    def begin(self):
        form, own = self.parameters["form"], self.cluster.nodes
        self.arena.log(f"it is {form} to the other shards")
        others = [node for arena in self.arena.shards.arenas.values() for node in arena.cluster.nodes if node not in own]
        self.links = [link for link in between(own, others) if ("mute" if link[0] in own else "deaf") in form]
        for source, target in self.links:
            target.cluster.network.set(source, target, blocked=1)

    def heal(self):
        for source, target in self.links:
            target.cluster.network.set(source, target)


class Password(Apart):
    """Shard 1 gets changes of the password while a founder is cut off, so some shard is behind."""

    HOLD_S = (6.0, 9.0)  # each of these changes takes 2 s

    @classmethod
    def draw(cls, source):
        return {"form": "deaf and mute", "shard": source.randint(1, FOUNDERS)}

    def begin(self):
        super().begin()
        self.arena.log("  and the password changes at shard 1")
        self.arena.shards.passwords.only_at_shard_1 = True

    def heal(self):
        self.arena.shards.passwords.only_at_shard_1 = False
        super().heal()


KINDS = {
    "kill": Kill,
    "pause": Pause,
    "partition": Partition,
    "slow": Slow,
    "transfer": Transfer,
    "rolling": Rolling,
    "mover": Mover,
    "mover_apart": MoverApart,
    "apart": Apart,
    "password": Password,
    "replace": Replace,
    "backup": Backup,
}


class ShardArena(Arena):
    def __init__(self, shards, number, cluster):
        super().__init__(cluster, Monitor(cluster), lambda text: shards.run.log_fault(f"shard {number}: {text}"))
        self.shards = shards


class Shards:
    """The part of a run (chaos.Run) that differs if there are several shards."""

    def __init__(self, run, flags):
        self.run = run
        self.options = run.options
        self.flags = flags
        self.random = random.Random(self.options.seed)
        self.security = login.Security(run.folder) if self.options.secure else None
        # For the operator and the archiver.
        self.user, self.password = (login.ADMIN, login.ADMIN_PASSWORD) if self.security else (None, None)
        self.old_server = self.options.upgrade_from  # new shards begin with it until the upgrade is finished
        self.arenas = {}  # of the running shards, by number
        self.last_number = 0
        self.operator = Operator(self, self.options.seed + 1)
        self.passwords = Passwords(self, self.options.seed + 2)
        self.archive = None
        self.moments = {}  # that are restored at the end, by name
        self.load = None
        self.replaced = collections.Counter()  # by number
        self.old_arena = None  # of the shard that has just been replaced
        # The first ports of each founder. Its replacements alternate between two sets, so clients can know all.
        sets = 2 if "replace" in self.options.faults else 1
        self.ports = {number: [reserve_ports(self.options.nodes) for _ in range(sets)] for number in range(1, FOUNDERS + 1)}
        run.changes = 0

    @property
    def nodes(self):
        """Those of the founders."""
        return [node for number in range(1, FOUNDERS + 1) for node in self.arenas[number].cluster.nodes]

    @property
    def node_list(self):
        """The addresses that the clients and the archiver know."""
        firsts = [first for sets in self.ports.values() for first in sets]
        return ",".join(f"{HOST}:{first + i}" for first in firsts for i in range(self.options.nodes))

    def start_shard(self):
        number = self.last_number = self.last_number + 1
        self.start_group(number, f"shard-{number}")
        return number

    def start_replacement(self, number, file):
        self.ports[number].reverse()
        old = self.arenas[number]
        new = self.start_group(number, f"shard-{number}-replacement-{self.replaced[number] + 1}", f"--import_rdb={file}")
        self.old_arena = old
        return new

    def start_group(self, number, name, *flags):
        home = os.path.join(self.run.folder, "nodes", name)
        flags = [*self.flags, f"--shard={number}", *flags]
        # A proxy knows a node only by its id, so ids differ between shards.
        places = {"first_id": 10 * number + 1, "first_port": self.ports.get(number, [None])[0]}
        cluster = ChaosCluster(self.options.nodes, flags, home, Proxy(self.options.seed), old_server=self.old_server, **places)
        self.secure(cluster)
        cluster.probe = ("RAFT.SHARD", "STATE")
        for node in cluster.nodes:
            cluster.network.listen(node.id, node.port, Operator.id)
        if self.arenas:
            shutil.copyfile(self.arenas[1].cluster.secret_file, cluster.secret_file)
        self.arenas[number] = ShardArena(self, number, cluster.__enter__())
        return cluster

    def secure(self, cluster):
        if self.security:
            self.security.apply(cluster)

    def before_finish(self):
        self.operator.finish_joining()
        self.old_server = None
        self.mark("before-finish")

    def after_finish(self):
        self.run.witness.start(self.arenas[1].cluster, self)
        self.mark("after-finish")

    def mark(self, name):
        if self.archive:
            self.moments[name] = Moment(self.archive, [self.arenas[number].cluster for number in self.members()])

    def stop_shard(self, number):
        self.retire(self.arenas.pop(number))

    def stop_replaced(self):
        if self.old_arena:
            self.retire(self.old_arena)
            self.old_arena = None

    def retire(self, arena):
        arena.monitor.stop()
        self.run.changes += arena.monitor.changes()
        self.run.look_at_logs(arena.cluster, replaced=arena is self.old_arena)
        arena.cluster.close()

    def close(self):
        self.operator.kill()
        self.passwords.stop()
        if self.archive:
            self.archive.kill()
        self.stop_replaced()
        for number in list(self.arenas):
            self.stop_shard(number)

    def change(self, *words, nodes=None):
        if self.operator.start(*words, nodes=nodes).wait(timeout=CHANGE_S * TIME_FACTOR) != 0:
            raise AssertionError(f"shards {words[0]} has failed without any fault; see {self.operator.log_path}")
        self.operator.process = None

    def next_cycle(self):
        """Stops the shard that was removed, and starts the next one."""
        for number in [number for number in self.arenas if number > FOUNDERS]:
            cluster = self.arenas[number].cluster
            until(lambda: shard_state(cluster)["keys"] == 0, PROGRESS_S, f"shard {number} has deleted all keys")
            self.stop_shard(number)
        added = self.start_shard() if self.last_number < SHARDS_MAX else None
        # So the numbers last for most of a long run.
        self.operator.plan(added, moves=2 + int(self.options.minutes * 1.5))

    def go(self):
        for _ in range(FOUNDERS):
            self.start_shard()
        self.change("create", *("%s:%d" % arena.cluster.nodes[0].address for arena in self.arenas.values()))
        if self.security:
            login.add_user(self.arenas[1].cluster)
        if self.options.backup or {"backup", "replace"} & set(self.options.faults):
            self.archive = Archive(self)
            self.archive.start()
        if "password" in self.options.faults:
            self.passwords.thread.start()
        seconds = math.ceil(self.options.minutes * 60)
        kinds = {name: KINDS[name] for name in self.options.faults}
        steps = schedule.draw(self.options.seed, max(1.0, seconds - WARM_UP_S - LAST_S), kinds) if kinds else []
        self.run.witness.start(self.arenas[1].cluster, self)
        load = self.load = Load(self, os.path.join(self.run.folder, "histories"), self.options.seed, seconds, False, shards=True)
        begin_ns, end = time.monotonic_ns(), time.monotonic() + seconds
        upgrade = Upgrade(self.arenas.values, self.run.log_fault, self.after_finish, self.before_finish, sharded=True) if self.old_server else None
        try:
            time.sleep(WARM_UP_S)
            while time.monotonic() < end - LAST_S:
                if not self.operator.changes:
                    self.next_cycle()
                self.run_step(steps.pop(0) if steps else schedule.Step([], 0, 0.5), end - LAST_S, load)
                if upgrade:
                    upgrade.advance(1 - (end - time.monotonic()) / seconds)
            if upgrade:
                upgrade.advance(1)
            self.operator.kill()
            self.passwords.stop()
            load.finish(30 * TIME_FACTOR)
        finally:
            load.kill()
            self.run.operations = load.operations()
        self.run.gap = longest_write_gap(self.run.operations, begin_ns, int(end * 1e9))
        self.finish()

    def run_step(self, step, end, load):
        self.run.note(step=step.described())
        begun = []
        try:
            # A replacement needs all other shards, so a second fault begins only when the old nodes are back.
            for kind, parameters in sorted(step.faults, key=lambda fault: fault[0] != "replace"):
                number = parameters.get("shard") or self.random.choice(list(self.arenas))
                begun.append(KINDS[kind](self.arenas[number], parameters))
                begun[-1].begin()
            self.tick_until(min(end, time.monotonic() + step.hold), begun)
        finally:
            self.run.heal(begun, 0)
        for arena in self.arenas.values():
            self.run.look_at_processes(arena.cluster, load)
        self.tick_until(min(end, time.monotonic() + step.rest), [])

    def tick_until(self, end, faults):
        while time.monotonic() < end:
            for ticking in (self.operator, *faults):
                ticking.tick()
            time.sleep(TICK_S)

    def finish(self):
        run, done = self.run, self.operator.done
        counts = ", ".join(f"{done[name]} {name}" for name in ("add", "rebalance", "move", "remove"))
        run.say(f"changes of the shards: {counts}; {self.operator.failed} runs failed or were killed")
        if not done["rebalance"]:
            run.fail("nothing was measured", "no rebalance has ended: give more --minutes")
        for arena in self.arenas.values():
            arena.cluster.wait_leader(PROGRESS_S, agreed=True)
        self.change("abort")
        until(self.settled, PROGRESS_S, "all shards have the same slot map and users, and none imports or cleans up")
        time.sleep(1.0)  # until all locks have expired
        run.operations += read_from_owners({number: arena.cluster for number, arena in self.arenas.items()}, run.operations)
        run.witness.finish()
        for number in self.members():
            cluster = self.arenas[number].cluster
            # This fails if a node has a key that it does not serve.
            index, types = compare_replicas(cluster, run.problems)
            compare_digests(cluster, run.problems)
            run.say(f"shard {number}: all members have the same {types.total()} keys at index {index}, and no hidden one")
        clusters = [self.arenas[number].cluster for number in self.members()]
        if "password" in self.options.faults:
            self.passwords.finish([node for cluster in clusters for node in cluster.nodes])
        if "replace" in self.options.faults:
            self.count_replacements()
        if self.archive:
            self.check_backup(clusters)

    def count_replacements(self):
        self.run.say("replacements: " + ", ".join(f"{self.replaced[number]} of shard {number}" for number in self.ports))
        if not self.replaced:
            self.run.fail("nothing was measured", "no shard was replaced: give more --minutes")

    def check_backup(self, clusters):
        for cluster in clusters:
            self.archive.catch_up(cluster)
        with self.archive.restored("end") as copy:
            restored = keys_of(copy.values())
            compare_restored(rules_of(clusters), rules_of(copy.values()), self.run.problems)
        compare_restored(keys_of(clusters), restored, self.run.problems)
        self.run.say(f"backup: {len(restored)} keys restored and compared; the archiver was killed {self.archive.kills} times")
        if not restored:
            self.run.fail("nothing was measured", "no key was restored")
        for name, moment in self.moments.items():
            self.check_moment(name, moment)

    def check_moment(self, name, moment):
        """The restored strings join the history, as reads at that moment."""
        strings = [op for op in self.run.operations if kind_of(op.get("key", "")) in ("reg", "ctr", "app")]
        with self.archive.restored(name, "--until", moment.time) as copy:
            self.run.operations += [read | moment.interval for read in read_from_owners(copy, strings)]
            compare_restored(moment.rules, rules_of(copy.values()), self.run.problems)
            streams = {key for cluster in copy.values() for key in cluster.call("KEYS", "changes:*")}
        if streams != moment.rules.keys():
            self.run.fail("a restore differs", f"{name} has the change streams {sorted(streams)}, not {sorted(moment.rules)}")
        self.run.say(f"backup: restored to {moment.time} ({name}), with {len(streams)} change streams")

    def members(self):
        """Not the shard that the last mover was adding or removing."""
        return [number for number, arena in self.arenas.items() if shard_state(arena.cluster)["phase"] == "serving"]

    def settled(self):
        records = [Record(self.arenas[number].cluster) for number in self.members()]
        same = len({(tuple(record.ranges), record.shared_version) for record in records}) == 1
        return same and not any(record.has_hidden_keys for record in records)
