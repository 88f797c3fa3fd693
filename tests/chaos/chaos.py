"""Runs real nodes and real clients under faults, and then judges what the clients saw. See docs/internals/chaos.md."""

import argparse
import contextlib
import json
import math
import os
import random
import re
import shlex
import shutil
import signal
import sys
import time
import traceback

from tests.chaos.chaos_cluster import BUILD_DIR, CLI, CLIENT, SERVER, TIME_FACTOR, ChaosCluster, Proxy, Router, can_mount
from tests.chaos.checks import ClockShifts, Problems, check_all, kind_of, longest_write_gap
from tests.chaos.clients import Load
from tests.chaos.faults import Arena, Clock, Disk, Kill, Partition, Pause, Rolling, Slow, SlowDisk, Terminate, Transfer
from tests.chaos.finale import compare_digests, compare_replicas, read_everything, run_checker, wait_progress
from tests.chaos.members import Members
from tests.chaos.monitor import Monitor
from tests.chaos.standalone_port import apart, longest_wait
from tests.chaos.upgrade import Upgrade
from tests.chaos.witness import STREAM_MIB, Witness
from tests.chaos import login, schedule, shards, sidecars
from tests.harness.archiver import Archiver, Digests, wrong_restores
from tests.harness.cluster import SANITIZED

KINDS = {
    "kill": Kill,
    "terminate": Terminate,
    "pause": Pause,
    "partition": Partition,
    "slow": Slow,
    "disk": Disk,
    "slow_disk": SlowDisk,
    "members": Members,
    "clock": Clock,
    "transfer": Transfer,
    "rolling": Rolling,
}
TICK_S = 0.02
CHECKER_S = 300
WARM_UP_S = 1.5
LAST_S = 2.0  # of load after the last fault
# With the default threshold, no node would take a snapshot, and each restart would replay the whole run.
SERVER_FLAGS = ("--digest_interval_s=2", f"--snapshot_log_bytes={4 << 20}")
RESTORES = 20
BACK_WITHIN_S = 1.0  # limit for clients with one address, once there is a leader


class Run:
    def __init__(self, options):
        self.options = options
        self.folder = options.dir
        self.problems = Problems()
        self.begin = time.monotonic()
        self.report_file = open(os.path.join(self.folder, "report.txt"), "w", buffering=1)
        self.fault_file = open(os.path.join(self.folder, "faults.jsonl"), "w", buffering=1)
        self.clock_shifts = []
        self.filled_disks = False
        self.snapshots_installed = 0
        self.operations = []
        self.witness = Witness(self)

    def say(self, text):
        line = f"{time.monotonic() - self.begin:7.2f} s  {text}"
        print(line, flush=True)
        self.report_file.write(line + "\n")

    def note(self, **fields):
        """Writes a line to faults.jsonl, with the same clock as the histories."""
        self.fault_file.write(json.dumps({"ns": time.monotonic_ns(), **fields}) + "\n")

    def log_fault(self, text):
        self.say(text)
        self.note(event=text)

    def fail(self, kind, text):
        self.say(f"problem: {kind}: {text}")
        self.problems.add(kind, text)

    # --- the run

    def go(self):
        options = self.options
        if options.shards:
            return self.go_with_shards()
        disks = "disk" in options.faults and can_mount(self.folder) is None
        clocks = "clock" in options.faults and not SANITIZED
        flags = [f"--shard_id={options.seed % 16**40:040x}", *SERVER_FLAGS]
        if not options.backup:  # compaction would leave gaps in the archive
            flags.append(f"--log_tail_bytes={256 << 10}")
        if options.eviction:  # the keys of the history are never evicted, and need more room in a longer run
            flags.append(f"--maxmemory={4 * STREAM_MIB + math.ceil(options.minutes)}mb")  # a stream may take a quarter
        flags += options.server_flags
        network = (Router if options.netns else Proxy)(options.seed)
        home = os.path.join(self.folder, "nodes")
        cluster = ChaosCluster(options.nodes, flags, home, network, disks, clocks, options.upgrade_from)
        if options.secure:
            login.Security(home).apply(cluster)
        with cluster:
            if options.secure:
                login.add_user(cluster)
            if options.one_address:
                cluster.add_learner()
            if options.eviction:
                reply = cluster.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory-evict-only", "*/evictable:*")
                assert reply == "OK", reply
            monitor = Monitor(cluster)
            arena = Arena(cluster, monitor, self.log_fault)
            try:
                kinds = self.available(arena)
                with self.archived(cluster) if options.backup else contextlib.nullcontext():
                    with sidecars.running(self, cluster) if options.sidecar else contextlib.nullcontext((None, None)) as (proxies, subscribers):
                        self.run_load(arena, kinds, proxies, subscribers)
            except Exception as error:
                self.ended_early(error)
            finally:
                monitor.stop()
            self.say(f"between the nodes: {cluster.network.stats()}")
            self.changes = monitor.changes()
            self.look_at_logs(cluster)

    def go_with_shards(self):
        flags = [*SERVER_FLAGS, *self.options.server_flags]
        with contextlib.closing(shards.Shards(self, flags)) as sharded:
            try:
                sharded.go()
            except Exception as error:
                self.ended_early(error)

    def ended_early(self, error):
        """The run ends, and what is known is judged."""
        self.fail("the run ended early", f"{type(error).__name__}: {error}")
        self.report_file.write(traceback.format_exc())

    @contextlib.contextmanager
    def archived(self, cluster):
        """Runs an archiver meanwhile, and then restores indexes at which the nodes have compared their digests."""
        with Archiver(cluster, os.path.join(self.folder, "archive"), "--snapshot_every", "30s") as archiver:
            with Digests(cluster) as digests:
                yield
            archiver.wait_for(max(digests.seen))
            periods = archiver.periods()
        covered = [index for index in sorted(digests.seen) if any(first <= index <= last for first, last in periods)]
        drawn = random.Random(self.options.seed).sample(covered, min(RESTORES, len(covered)))
        for text in wrong_restores(archiver.directory, {index: digests.seen[index] for index in drawn}):
            self.fail("a restore differs", text)
        self.say(f"{len(drawn)} indexes restored, of {len(digests.seen)} with a digest; the archive has {periods}")
        if len(drawn) < RESTORES:
            self.fail("nothing was measured", f"only {len(drawn)} indexes could be restored: give more --minutes")

    def available(self, arena):
        kinds = {}
        for name in self.options.faults:
            reason = KINDS[name].unavailable(arena)
            if reason is None:
                kinds[name] = KINDS[name]
            else:
                self.say(f"no fault '{name}': {reason}")
        return kinds

    def run_load(self, arena, kinds, proxies, subscribers):
        options = self.options
        seconds = math.ceil(options.minutes * 60)
        steps = schedule.draw(options.seed, max(1.0, seconds - WARM_UP_S - LAST_S), kinds) if kinds else []
        with open(os.path.join(self.folder, "schedule.json"), "w") as file:
            json.dump([step.described() for step in steps], file, indent=1)
        self.witness.start(arena.cluster)
        load = Load(arena.cluster, os.path.join(self.folder, "histories"), options.seed, seconds, options.eviction, sidecars=proxies)
        begin_ns, end = time.monotonic_ns(), time.monotonic() + seconds

        def after_upgrade():
            self.witness.start(arena.cluster)
            if subscribers:
                subscribers.start()

        upgrade = options.upgrade_from and Upgrade(lambda: [arena], self.log_fault, after_upgrade)
        if subscribers and not upgrade:
            subscribers.start()
        try:
            time.sleep(WARM_UP_S)
            for step in steps:
                if time.monotonic() > end - LAST_S:
                    break
                self.run_step(arena, step, end - LAST_S, load)
                if upgrade:
                    upgrade.advance(1 - (end - time.monotonic()) / seconds)
            if upgrade:
                upgrade.advance(1)
            time.sleep(max(0.0, end - time.monotonic()))
            load.finish(30 * TIME_FACTOR)
            if subscribers:
                subscribers.finish()
        finally:
            load.kill()
            self.operations = load.operations()
        self.gap = longest_write_gap(self.operations, begin_ns, int(end * 1e9))
        if options.one_address:
            cuts = apart(arena.cluster.learner, arena.monitor.reigns, arena.cluster.network.changes)
            self.judge_waits(cuts, int(end * 1e9), BACK_WITHIN_S)
        if options.sidecar:
            self.judge_waits([], int(end * 1e9), sidecars.BACK_WITHIN_S)
        arena.cluster.take_members()
        took = wait_progress(arena.cluster)
        self.say(f"all healed; the cluster went on within {took:.2f} s")
        if options.eviction:
            evicted = max(int(node.info("stats")["evicted_keys"]) for node in arena.cluster.serving)
            self.say(f"{evicted} keys were evicted since the last start of a node")
        time.sleep(1.0)  # until all locks have expired
        self.operations += read_everything(arena.cluster, self.operations)
        self.witness.finish()
        index, types = compare_replicas(arena.cluster, self.problems)
        counts = ", ".join(f"{count} {name}" for name, count in sorted(types.items()))
        self.say(f"{len(arena.cluster.serving)} members compared: {types.total()} keys at index {index} ({counts})")
        index = compare_digests(arena.cluster, self.problems)
        self.say(f"they have compared digests themselves, the last time behind index {index}")

    def judge_waits(self, cuts, end_ns, limit_s):
        waited, client = longest_wait(self.operations, cuts, end_ns)
        text = f"client {client} waited for {waited / 1e6:.0f} ms while the leader served others"
        self.say(f"with one address: {text}, the longest time")
        if waited > limit_s * TIME_FACTOR * 1e9:
            self.fail("not served", text)

    def run_step(self, arena, step, end, load):
        faults = [KINDS[kind](arena, parameters) for kind, parameters in step.faults]
        self.note(step=step.described())
        begun = []
        began_ns = time.monotonic_ns()
        try:
            for fault in faults:
                begun.append(fault)
                fault.begin()
            until = min(end, time.monotonic() + step.hold)
            while time.monotonic() < until:
                for fault in faults:
                    fault.tick()
                time.sleep(TICK_S)
        finally:
            self.heal(begun, began_ns)
        self.look_at_processes(arena.cluster, load)
        time.sleep(max(0.0, min(step.rest, end - time.monotonic())))

    def heal(self, faults, began_ns):
        for fault in sorted(faults, key=lambda fault: fault.HEALED):
            fault.heal()
            self.filled_disks |= isinstance(fault, Disk)
            if isinstance(fault, Clock):
                offset = abs(fault.parameters["offset_s"]) * 1e9
                self.clock_shifts.append((began_ns, time.monotonic_ns(), offset))
        self.note(event="healed")

    def look_at_processes(self, cluster, load):
        for node in cluster.serving:
            if not node.alive() and not node.expected_to_end:
                node.expected_to_end = True
                self.fail("a node ended", f"{node} by itself, exit code {node.process.returncode}; see {node.log_path}")
        if load.fault():
            raise AssertionError(load.fault())

    def look_at_logs(self, cluster, replaced=False):
        for crash in cluster.crashes:
            self.fail("a node crashed", f"{crash}; see {cluster.home}")
        for node in cluster.nodes:
            if node.sanitizer_report():
                self.fail("a sanitizer reported", f"{node}; see {node.log_path}")
            log = node.log_tail(sys.maxsize)
            self.snapshots_installed += log.count("installed the snapshot from peer")
            # No fault reverts a whole shard or supersedes the cluster.
            causes = re.findall("has suspended itself(.*)", log)
            if any(not (replaced and cause.startswith(": it was replaced")) for cause in causes):
                self.fail("a healthy shard suspended itself", f"{node}; see {node.log_path}")

    # --- the judgement

    def judge(self):
        operations = self.operations
        history = os.path.join(self.folder, "history.jsonl")
        with open(history, "w") as file:
            for op in sorted(operations, key=lambda op: op["call"]):
                if kind_of(op.get("key", "")) not in ("lock", "queue"):  # only for the quick checks
                    line = {name: value for name, value in op.items() if name != "error"}
                    file.write(json.dumps(line) + "\n")
        shifts = ClockShifts(self.clock_shifts)
        found, holdings = check_all(operations, shifts, self.filled_disks)
        if self.options.sidecar:
            sidecars.check_hidden(operations, found, self.filled_disks)
        self.problems.found += found.found
        self.problems.counts.update(found.counts)
        if not operations:
            self.problems.add("nothing was measured", "no history was written")
        elif not holdings:
            self.problems.add("nothing was measured", "no lock was ever held")
        self.judged = "checked"
        if operations:
            code, output = run_checker(history, self.folder, CHECKER_S * TIME_FACTOR)
            self.judged = "linearizable"
            if code != 0:
                kind = "not linearizable" if code == 1 else "no verdict"
                self.fail(kind, f"raftkv-check ended with {code}: {output.strip()[:600]}")
        with open(os.path.join(self.folder, "problems.json"), "w") as file:
            json.dump({"counts": dict(self.problems.counts), "problems": self.problems.found}, file, indent=1)
        self.summary(operations, holdings)

    def summary(self, operations, holdings):
        outcomes = {True: 0, False: 0, "unknown": 0}
        for op in operations:
            outcomes[op["ok"]] += 1
        errors = {}
        for op in operations:
            if "error" in op:
                text = re.sub(r"[0-9]+", "N", op["error"])[:100]
                errors[text] = errors.get(text, 0) + 1
        self.say(f"{outcomes[True]} done, {outcomes[False]} refused, {outcomes['unknown']} unknown; {holdings} locks held")
        self.say(f"followers installed {self.snapshots_installed} snapshots")
        with open(os.path.join(self.folder, "errors.json"), "w") as file:
            json.dump(dict(sorted(errors.items(), key=lambda pair: -pair[1])), file, indent=1)
        if len(self.problems):
            for kind, count in self.problems.counts.most_common():
                example = next(p["what"] for p in self.problems.found if p["kind"] == kind)
                self.say(f"{kind} ({count}): {example}")
            verdict = f"FAIL: {len(self.problems)} problems in {len(operations)} events; all about it is in {self.folder}"
        else:
            gap_ms = self.gap[0] / 1e6
            verdict = (
                f"PASS: checked {len(operations)} events; {self.judged}; no stale reads; "
                f"{self.changes} leader changes; longest write gap {gap_ms:.0f} ms"
            )
        print(verdict, flush=True)
        self.report_file.write(verdict + "\n")


def parse(arguments):
    flags = []
    if "--" in arguments:
        at = arguments.index("--")
        arguments, flags = arguments[:at], arguments[at + 1 :]
    parser = argparse.ArgumentParser(prog="scripts/dev/chaos.sh", description=__doc__)
    parser.add_argument("--minutes", type=float, default=2.0, help="of load, default 2")
    parser.add_argument("--nodes", type=int, help="3 to 9; default 5, with --shards 3 in each")
    parser.add_argument("--faults", help=f"separated by commas; default: {','.join(KINDS)}")
    parser.add_argument("--shards", action="store_true", help="shards are added, rebalanced and removed meanwhile")
    parser.add_argument("--seed", type=int, help="of all draws; default: drawn anew")
    parser.add_argument("--dir", help="where everything goes; default: a new folder in the build folder")
    parser.add_argument("--netns", action="store_true", help="each node in a network namespace, real packets")
    parser.add_argument(
        "--one_address", action="store_true", help="only clients that know one address: the single port of a learner"
    )
    parser.add_argument("--sidecar", action="store_true", help="clients use sidecar proxies, and tolerate no error")
    parser.add_argument("--eviction", action="store_true", help="a small maxmemory, and keys that are evicted")
    parser.add_argument("--secure", action="store_true", help="clients need TLS, and a user with key patterns")
    parser.add_argument("--backup", action="store_true", help="an archiver runs, and restores are compared")
    parser.add_argument("--upgrade_from", help="the raftkv-server with which the nodes begin; see upgrade.sh")
    parser.add_argument("--no_witness", action="store_true", help="no change streams")
    parser.add_argument("--keep", action="store_true", help="keep the folder after a PASS, too")
    options = parser.parse_args(arguments)
    options.server_flags = flags
    kinds = shards.KINDS if options.shards else KINDS
    options.faults = list(kinds) if options.faults is None else [name for name in options.faults.split(",") if name]
    if options.nodes is None:
        options.nodes = 3 if options.shards else 5
    unknown = [name for name in options.faults if name not in kinds]
    if unknown:
        parser.error(f"no fault '{unknown[0]}': {', '.join(kinds)}")
    for name in ("netns", "one_address", "eviction"):
        if options.shards and getattr(options, name):
            parser.error(f"--shards does not work with --{name}")
    for name in ("shards", "one_address", "eviction"):
        if options.sidecar and getattr(options, name):
            parser.error(f"--sidecar does not work with --{name}")
    if options.upgrade_from and options.eviction:
        parser.error("--eviction does not work with an upgrade, because it needs cluster version 5")
    if options.secure and options.netns:
        parser.error("--secure does not work with --netns")
    if not 3 <= options.nodes <= 9:
        parser.error("--nodes takes a number from 3 to 9")
    if not 0.1 <= options.minutes <= 1440:
        parser.error("--minutes takes a number from 0.1 to 1440")
    if options.seed is None:
        options.seed = int.from_bytes(os.urandom(4), "little")
    if not 0 <= options.seed < 2**62:
        parser.error("--seed takes a number from 0 to 2^62")
    return options


def prepare_folder(options):
    """Makes an empty folder, so that no file of another run is taken for one of this run."""
    if options.dir is None:
        root = os.path.join(BUILD_DIR, "chaos")
        options.dir = os.path.join(root, time.strftime("%Y%m%d-%H%M%S-") + str(options.seed))
        options.keep_on_pass = options.keep
    else:
        options.keep_on_pass = True
    options.dir = os.path.abspath(options.dir)
    if os.path.exists(options.dir) and os.listdir(options.dir):
        sys.exit(f"{options.dir} is not empty: give another --dir, or remove it")
    os.makedirs(options.dir, exist_ok=True)


def command_line(options):
    words = ["scripts/dev/chaos.sh", "--seed", str(options.seed), "--minutes", f"{options.minutes:g}"]
    words += ["--nodes", str(options.nodes), "--faults", ",".join(options.faults)]
    toggles = ("shards", "sidecar", "netns", "one_address", "eviction", "secure", "backup", "no_witness")
    words += [f"--{name}" for name in toggles if getattr(options, name)]
    if options.upgrade_from:
        words += ["--upgrade_from", options.upgrade_from]
    if options.server_flags:
        words += ["--", *options.server_flags]
    return shlex.join(words)


def main(arguments):
    options = parse(arguments)
    reason = Router.unavailable() if options.netns else None
    if reason is not None:
        sys.exit(f"--netns: {reason}")
    for binary in (SERVER, CLI, (Router if options.netns else Proxy).PROGRAM, CLIENT):
        if not os.access(binary, os.X_OK):
            sys.exit(f"{binary} is missing: build first, or set RAFTKV_BUILD_DIR")
    prepare_folder(options)
    # All processes must end with this one, so a signal raises an exception, which cleans up.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    run = Run(options)
    command = command_line(options)
    with open(os.path.join(options.dir, "repeat.sh"), "w") as file:
        file.write(f"#!/bin/sh\n{command}\n")
    run.say(command)
    with contextlib.closing(run.witness):
        run.go()
    run.judge()
    if len(run.problems):
        return 1
    if not options.keep_on_pass:
        shutil.rmtree(options.dir, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
