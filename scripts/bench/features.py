"""What the proxy, TLS, ACL rules, change streams and continuous backups cost, and how long a restore takes."""

import collections
import contextlib
import functools
import operator
import os
import tempfile
import time

from scripts.bench.load import GET, KEYS, SET, Load, Target, chosen, column, in_turns, ratios
from scripts.bench.report import machine, print_header, print_row, progress, spread
from scripts.bench.servers import SYNC_ALWAYS, Peer, RaftKV, fill, fill_strings, temporary_folder
from tests.harness.archiver import Archiver, offline, online
from tests.harness.certificates import Authority
from tests.harness.cluster import free_port_base
from tests.harness.s3 import S3Server

WRITES = {"SET c50": Load(SET), "SET c50 P16": Load(SET, pipeline=16)}
LOADS = WRITES | {"GET c50": Load(GET), "GET c50 P16": Load(GET, pipeline=16)}
USER = ("ACL", "SETUSER", "app", "on", ">secret", "~session:*", "%R~config:*", "~key:*", "+@all", "-@dangerous", "+config|get")


def print_costs(loads, plain, variants, rounds, seconds):
    """A table of the share of the throughput of the target `plain` that each of the other targets loses."""
    fill_strings(plain.server, plain.keys)
    print_header(plain.server.name, "plain/s", *(f"cost of {name}" for name in variants))
    for name, load in loads.items():
        runs = in_turns(name, load, {"plain": plain} | variants, rounds, seconds)
        costs = [[1 - ratio for ratio in ratios(runs[variant], runs["plain"])] for variant in variants]
        print_row(name, spread(column(runs["plain"])), *(spread(cost, ".0%") for cost in costs))


def proxy(flags, loads="c50$", rounds=3, seconds=2.0, keys=KEYS):
    """What it costs to reach the leader through the single port of a follower."""
    print(f"{machine()}; {rounds} rounds.")
    with RaftKV(3, flags, single=True) as cluster:
        relayed = Target(cluster, keys, port=cluster.followers()[0].single_port)
        print_costs(chosen(LOADS, loads), Target(cluster, keys), {"the proxy": relayed}, rounds, seconds)


def security(flags, loads="", rounds=3, seconds=2.0, nodes=3, keys=KEYS, peer=None):
    """What TLS for clients and a user with key patterns cost, in RaftKV and in the peer.

    The connections between the nodes are encrypted in all runs."""

    def measure(server, tls_port):
        fill(server, [USER])
        variants = {
            "TLS": Target(server, keys, port=tls_port, client_flags=authority.cli_flags()),
            "key patterns": Target(server, keys, client_flags=("--user", "app", "-a", "secret")),
        }
        print_costs(chosen(LOADS, loads), Target(server, keys), variants, rounds, seconds)

    print(f"{machine()}; {rounds} rounds.")
    with temporary_folder() as folder:
        authority = Authority(folder)
        pair = authority.issue("node")
        with RaftKV(nodes, [*authority.server_flags(pair, "allow"), "--tls_auth_clients=no", *flags]) as cluster:
            measure(cluster, None)
        port = free_port_base(1)
        tls = ("--tls-port", str(port), "--tls-auth-clients", "no", "--tls-cert-file", pair.cert, "--tls-key-file", pair.key)
        with Peer(peer, SYNC_ALWAYS + tls) as server:
            measure(server, port)


def backup(flags, loads="", rounds=3, seconds=2.0, nodes=3, keys=KEYS, archive_in=None):
    """What raftkv-cli backup --follow costs.

    The archiver has finished its first snapshot before a run begins."""

    @contextlib.contextmanager
    def archiving():
        with tempfile.TemporaryDirectory(dir=archive_in or cluster.home) as folder:
            with Archiver(cluster, folder + "/archive") as archiver:
                yield
                archiver.wait_for(int(cluster.wait_leader().raft()["raft_applied_index"]))
                if len(archiver.periods()) != 1:
                    raise RuntimeError(f"the archiver did not keep up: {archiver.told()}")

    print(f"{machine()}; {rounds} rounds.")
    with RaftKV(nodes, flags) as cluster:
        archived = Target(cluster, keys, around=archiving)
        print_costs(chosen(WRITES, loads), Target(cluster, keys), {"the archiver": archived}, rounds, seconds)


def changes(flags, loads="", rounds=3, seconds=2.0, nodes=3, keys=KEYS):
    """What a change stream costs its writers. Nobody reads the events."""

    @contextlib.contextmanager
    def watching(*options):
        fill(cluster, [("RAFT.CHANGES", "SET", "changes", *options)])
        yield
        fill(cluster, [("RAFT.CHANGES", "DEL", "changes")])

    rules = {"a rule for other keys": ("PREFIX", "other:"), "events": (), "events with values": ("VALUES", "4kb")}
    print(f"{machine()}; {rounds} rounds.")
    with RaftKV(nodes, flags) as cluster:
        variants = {name: Target(cluster, keys, around=functools.partial(watching, *options)) for name, options in rules.items()}
        print_costs(chosen(WRITES, loads), Target(cluster, keys), variants, rounds, seconds)


def restore(flags, rounds=3, keys=2_000_000, value_bytes=1000, peer=None):
    """How long a restore from S3 takes, beside a plain download and the peer's load of the same snapshot.

    The S3 server runs on this machine, and the values can't be compressed. --dir needs five times the size of the data."""
    location = "s3://backups/bench"
    seconds = collections.defaultdict(list)

    @contextlib.contextmanager
    def timed(step):
        os.sync()  # so that no step pays for the writes of the one before
        began = time.monotonic()
        yield
        seconds[step].append(time.monotonic() - began)
        progress(f"{step}: {seconds[step][-1]:.2f} s")

    with temporary_folder() as folder, S3Server(os.path.join(folder, "s3"), volume_mb=1024) as s3:
        os.environ.update(s3.environment, TMPDIR=folder)
        with RaftKV(1, flags) as cluster:
            for first in range(0, keys, 10_000):
                pairs = [word for n in range(first, min(first + 10_000, keys)) for word in (f"key:{n}", os.urandom(value_bytes))]
                fill(cluster, [("MSET", *pairs[at : at + 200]) for at in range(0, len(pairs), 200)])
            assert (made := online(cluster, "backup", "--to", location))["ok"], made
        archive = made["archive"].replace("s3://", ":s3:")
        (snapshot,) = s3.rclone("lsf", "--include=*.rdb", archive, check=True).stdout.split()
        dump = os.path.join(folder, "dump.rdb")
        for _ in range(rounds):
            with Peer(peer, flags=()) as stock:
                stock.kill()
                with timed("download by rclone"):
                    s3.rclone("copyto", f"{archive}/{snapshot}", os.path.join(stock.folder.name, "dump.rdb"), check=True)
                with timed(f"load by {stock.name}"):
                    stock.start(())
                assert stock.call("DBSIZE") == keys
            with timed("raftkv-cli restore"):
                restored = offline("restore", location, "--out", dump)
            assert restored.get("keys") == keys, restored
            cluster = RaftKV(1, [*flags, f"--import_rdb={dump}"])
            cluster.start_s = 600
            with contextlib.ExitStack() as running, timed("start of a node with that file"):
                assert running.enter_context(cluster).call("DBSIZE", seconds=300) == keys
            size = os.path.getsize(dump)
            os.remove(dump)
    download, load, restoring, start = seconds.values()
    plain = list(map(operator.add, download, load))
    seconds["restore and start (RTO)"] = list(map(operator.add, restoring, start))
    print(f"{machine()}; {rounds} rounds; {keys:,} keys of {value_bytes} bytes, {size / 1e9:.2f} GB.")
    print_header("step", "seconds", "ratio to download plus load")
    for step, values in seconds.items():
        print_row(step, spread(values, ".2f"), spread(list(map(operator.truediv, values, plain)), ".2f"))
