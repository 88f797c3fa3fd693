"""What the proxy, TLS, ACL rules and continuous backups cost, and how long a restore takes."""

import contextlib
import os
import shutil
import tempfile
import time

from scripts.bench.load import GET, KEYS, SET, Load, Target, chosen, column, in_turns, ratios
from scripts.bench.report import machine, print_header, print_row, spread
from scripts.bench.servers import SYNC_ALWAYS, Peer, RaftKV, fill, fill_strings, temporary_folder
from tests.harness.archiver import Archiver, offline, online
from tests.harness.certificates import Authority
from tests.harness.cluster import free_port_base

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


def restore(flags, rounds=3, keys=1_000_000, value_bytes=1000, peer=None):
    """How long it takes from an archive in a directory to a node that serves its data.

    The peer loads the restored file. The values can't be compressed."""

    def timed(action):
        began = time.monotonic()
        return action(), time.monotonic() - began

    print(f"{machine()}; {rounds} rounds; {keys:,} keys of {value_bytes} bytes.")
    seconds = {"raftkv-cli restore": [], "start of a node": [], "both": [], "start of the peer": []}
    with temporary_folder() as folder:
        archive, dump = os.path.join(folder, "archive"), os.path.join(folder, "dump.rdb")
        with RaftKV(1, flags) as cluster:
            for first in range(0, keys, 10_000):
                fill(cluster, [("SET", f"key:{n}", os.urandom(value_bytes)) for n in range(first, min(first + 10_000, keys))])
            assert (made := online(cluster, "backup", "--to", archive))["ok"], made
        for _ in range(rounds):
            restored, restore_s = timed(lambda: offline("restore", archive, "--out", dump))
            assert restored.get("keys") == keys, restored
            with contextlib.ExitStack() as running:
                cluster = RaftKV(1, [*flags, f"--import_rdb={dump}"])
                served, start_s = timed(lambda: running.enter_context(cluster).call("DBSIZE", seconds=300))
                assert served == keys, served
            with Peer(peer, flags=()) as stock:
                stock.kill()
                shutil.move(dump, stock.folder.name)
                _, peer_s = timed(lambda: stock.start(()))
                assert stock.call("DBSIZE") == keys
            for values, value in zip(seconds.values(), (restore_s, start_s, restore_s + start_s, peer_s)):
                values.append(value)
    print_header("step", "seconds")
    for step, values in seconds.items():
        print_row(step.replace("the peer", stock.name), spread(values, ".2f"))
